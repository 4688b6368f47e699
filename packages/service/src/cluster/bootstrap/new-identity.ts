/**
 * Turns a copy of a data folder into a new peer, for `quorate-service init --new-identity`. The folder ends up like the
 * folder of a removed peer, but with new keys: it keeps its content and its configuration, joins when it is told to,
 * and never forms a cluster by itself.
 *
 * A half-changed folder could act as the original peer, so a marker file keeps the daemon from starting until all steps
 * are done. Every step can be repeated.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fallbackOn } from '@quorate/base'
import { exists, replaceFile, syncFolder } from '@quorate/base/disk'
import type { ServiceConfig } from '@quorate/config'
import { readClientFile, writeClientFile } from '../../node/data-folder/client-file.ts'
import { DamagedFileError, readGroup, readMembership, writeMembership } from '../../node/data-folder/group-file.ts'
import { createIdentity, saveIdentity } from '../../node/data-folder/identity.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { backUpData } from './back-up-data.ts'

const MARKER = 'new-identity.unfinished'

export const isIdentityUnfinished = (folder: string): Promise<boolean> => exists(join(folder, MARKER))

/**
 * Replaces the key of the embedded IPFS node in one atomic step. The caller must hold the lock of the folder.
 *
 * @returns the new ID of the node, or undefined if the node has no key yet
 */
export async function renewIpfsKey({ folder }: ServiceConfig): Promise<string | undefined> {
  const { renewNodeKey } = await import('@quorate/ipfs/embedded')
  return await renewNodeKey(folderLayout(folder).ipfs)
}

/**
 * Gives the peer a new ID and a new IPFS key. The caller must hold the lock of the folder.
 *
 * @returns the new peer ID, and the folder to which the consensus data was moved, if there was any
 */
export async function renewIdentity(config: ServiceConfig): Promise<{ id: string; backup: string | undefined }> {
  const { folder } = config
  const layout = folderLayout(folder)
  const client = await readClientFile(folder)
  const group = await readGroup(config.consensus.raft.dataFolder).catch(fallbackOn(DamagedFileError))
  const cluster = group ?? (await readMembership(folder).catch(fallbackOn(DamagedFileError)))
  if (!(await isIdentityUnfinished(folder))) {
    // The command may have been run on the original by mistake, whose consensus data is useless without this key.
    const old = await readFile(layout.identity).catch(fallbackOn('ENOENT'))
    if (old !== undefined) await replaceFile(`${layout.identity}.old`, old, { mode: 0o600 })
    await replaceFile(join(folder, MARKER), '', { mode: 0o600 })
  }
  if (cluster !== undefined) await writeMembership(folder, { clusterId: cluster.clusterId, state: 'removed' })
  if (client !== undefined) await writeClientFile(folder, { ...client, removed: true })
  // The tracker's list of held pins stays with the content. A client keeps the list in place, and a server takes it
  // back from the backup when it joins the same cluster.
  const backup = client === undefined || group !== undefined ? await backUpData(config) : undefined
  // These describe the original: its place in gossip, its addresses, and the members that it has replaced.
  for (const path of [join(folder, 'gossip'), layout.libp2p, join(folder, 'replaces.json')])
    await rm(path, { recursive: true, force: true })
  await renewIpfsKey(config)
  const identity = await createIdentity()
  await saveIdentity(folder, identity)
  await rm(join(folder, MARKER))
  await syncFolder(folder)
  return { id: identity.peerId.toString(), backup }
}
