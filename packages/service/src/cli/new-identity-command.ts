/** Implements `quorate-service init --new-identity` and `init --new-ipfs-key`. Called by `init-command.ts`. */

import { configuresInviteOnly } from '../cluster/access/trust.ts'
import { isIdentityUnfinished, renewIdentity, renewIpfsKey } from '../cluster/bootstrap/new-identity.ts'
import { isCutShort } from '../cluster/bootstrap/recover.ts'
import { readInviteOnly } from '../node/data-folder/invite-only-file.ts'
import { refuseForeignRaft } from '../node/data-folder/raft-folder.ts'
import type { CommandIo } from '../node/terminal/io.ts'
import { UsageError } from '../node/terminal/values.ts'
import { withLockedFolder } from './locked-folder.ts'

const QUESTION =
  'This peer will get a new peer ID and a new IPFS key, and must join its cluster again. It keeps its content. ' +
  'Do this only on a clone, not on the original.'

/** @returns the exit code: 0 if the identity was replaced, 1 if the user declined */
export function runNewIdentity(folder: string, force: boolean, io: CommandIo): Promise<number> {
  const variable = ['CLUSTER_PRIVATEKEY', 'CLUSTER_ID'].find((name) => io.env[name] !== undefined)
  if (variable !== undefined)
    throw new UsageError(
      `cannot use --new-identity: ${variable} overrides identity.json. Unset it, also for the daemon`
    )
  return withLockedFolder(folder, io, async (config, questions) => {
    await refuseForeignRaft(config.consensus.raft.dataFolder)
    if (await isCutShort(folder))
      throw new Error(
        'cannot use --new-identity: a recovery was interrupted. Run `quorate-service recover` again first'
      )
    if (!force && !(await isIdentityUnfinished(folder)) && !(await questions.confirm(QUESTION))) {
      io.err('nothing was changed\n')
      return 1
    }
    const { id, backup } = await renewIdentity(config)
    const isInviteOnly =
      configuresInviteOnly(config.cluster) || (await readInviteOnly(folder).catch(() => [])) !== undefined
    const storeOnly = config.cluster.role === 'storing' ? '--store-only ' : ''
    const lines = [
      `This peer has the new ID ${id}, and has kept its content.`,
      backup !== undefined && `The consensus data of the old ID was moved to ${backup}.`,
      config.ipfsConnector.kind !== 'embedded' &&
        'The key of Kubo was not changed. If Kubo was cloned too, stop it and run: ipfs key rotate --oldkey=cloned',
      `If the original is also named ${config.cluster.peername}, rename this peer: quorate-service config set cluster.peername NAME`,
      isInviteOnly && `Admit the new ID on a member: quorate-ctl peers invite ${storeOnly}--peer ${id}`,
      'Then start it: quorate-service daemon --join <address of a member>'
    ]
    for (const line of lines) if (line !== false) io.err(`${line}\n`)
    return 0
  })
}

export function runNewIpfsKey(folder: string, io: CommandIo): Promise<number> {
  return withLockedFolder(folder, io, async (config) => {
    if (config.ipfsConnector.kind !== 'embedded')
      throw new UsageError(
        'cannot use --new-ipfs-key: this peer uses Kubo. Stop Kubo, and run: ipfs key rotate --oldkey=cloned'
      )
    const id = await renewIpfsKey(config)
    io.err(
      id === undefined
        ? 'The IPFS node has no key yet. It creates one when the peer starts.\n'
        : `The IPFS node has the new ID ${id}. The peer has kept its own ID and its content.\n`
    )
    return 0
  })
}
