/** `quorate-service join <invitation>`: configures this machine as a member of the cluster that has invited it. The daemon then starts and joins. */

import { exists } from '@quorate/base/disk'
import { type Environment, kuboOf, loadConfig, peerIdOf } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { acceptInvitation } from '../cluster/access/accept-invitation.ts'
import { parseInvitation } from '../cluster/access/invitation-text.ts'
import type { SharedSettings } from '../cluster/access/invitations.ts'
import { readClientFile } from '../node/data-folder/client-file.ts'
import { readGroup, readMembership } from '../node/data-folder/group-file.ts'
import { createIdentity, loadIdentity, saveIdentity } from '../node/data-folder/identity.ts'
import { initFolder } from '../node/data-folder/init.ts'
import { writeInviteOnly } from '../node/data-folder/invite-only-file.ts'
import { folderLayout, makePrivateFolder } from '../node/data-folder/paths.ts'
import { PeerstoreFile } from '../node/data-folder/peerstore-file.ts'
import type { CommandIo } from '../node/terminal/io.ts'

/**
 * The command may stay in a unit file: a machine that has used the invitation starts as `daemon` does.
 *
 * @returns addresses of members, for `--bootstrap`
 * @throws {StartError} if the folder is configured for another cluster, or the cluster refuses. Then no configuration was written
 */
export async function prepareJoin(folder: string, invitation: string, io: CommandIo): Promise<readonly string[]> {
  const layout = folderLayout(folder)
  if (await exists(layout.config)) return await joinAgain(folder, invitation, io)
  await makePrivateFolder(folder)
  // Saved first, because only this identity can use the invitation again if the answer is lost.
  if (!(await exists(layout.identity)) && io.env.CLUSTER_PRIVATEKEY === undefined)
    await saveIdentity(folder, await createIdentity())
  const { privateKey } = await loadIdentity(folder, io.env)
  const { secret, datacenter, addresses, members, onlyStores, settings } = await acceptInvitation(
    invitation,
    privateKey
  )
  if (members !== undefined) await writeInviteOnly(folder, members)
  await initFolder({
    folder,
    env: {
      CLUSTER_DATACENTER: datacenter,
      ...(settings && variablesOf(settings, io.env)),
      ...io.env,
      CLUSTER_SECRET: secret,
      ...(onlyStores === true && { CLUSTER_ROLE: 'storing' })
    },
    confirmOverwrite: async () => false,
    say: (message) => io.err(`${message}\n`)
  })
  // Lines of the operator stay in the peerstore, so a later start recognizes the inviting peer.
  await new PeerstoreFile((await loadConfig(folder, io.env)).cluster.peerstoreFile).add(addresses.slice(0, 1))
  const [answered] = addresses
  io.err(
    `joining through ${answered}. If this fails, repeat it: quorate-service daemon --bootstrap ${addresses.join()}\n`
  )
  return addresses
}

/** The two replication factors are taken together, because one alone may contradict the operator's value of the other. */
function variablesOf(
  { isPrivate, replicationFactorMin, replicationFactorMax }: SharedSettings,
  env: Environment
): Environment {
  const hasOwnFactors = (env.CLUSTER_REPLICATIONFACTORMIN ?? env.CLUSTER_REPLICATIONFACTORMAX) !== undefined
  return {
    ...(isPrivate && kuboOf(env) === undefined && { CLUSTER_EMBEDDED_NETWORK: 'private' }),
    ...(!hasOwnFactors && {
      CLUSTER_REPLICATIONFACTORMIN: String(replicationFactorMin),
      CLUSTER_REPLICATIONFACTORMAX: String(replicationFactorMax)
    })
  }
}

/** For a folder with a configuration. The invitation is not sent, because it is used up or has expired. */
async function joinAgain(folder: string, invitation: string, io: CommandIo): Promise<readonly string[]> {
  const { addresses } = parseInvitation(invitation)
  const { cluster, consensus } = await loadConfig(folder, io.env)
  // The daemon reports damaged files.
  const group = await readGroup(consensus.raft.dataFolder).catch(() => undefined)
  const client = await readClientFile(folder).catch(() => undefined)
  const known = [
    ...(await new PeerstoreFile(cluster.peerstoreFile).read()).addresses.map(peerIdOf),
    ...(group?.joined?.peers ?? []),
    ...(client?.servers.map(({ id }) => id) ?? [])
  ]
  if (!addresses.some((address) => known.includes(peerIdOf(address)))) {
    throw new StartError(
      `${folderLayout(folder).config} exists, so this machine is configured already, and it does not know the inviting peer. Start it with \`quorate-service daemon\`, or join with another folder: --config`
    )
  }
  const hasJoined = (group ?? client ?? (await readMembership(folder).catch(() => undefined))) !== undefined
  if (!hasJoined) return addresses
  io.err('this machine has joined already, so it starts without the invitation\n')
  return []
}
