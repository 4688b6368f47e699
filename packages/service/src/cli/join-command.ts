/**
 * Implements the first half of `quorate-service join <invitation>`, which configures this machine as a member of the
 * inviting cluster. The daemon then starts and joins.
 */

import { exists } from '@quorate/base/disk'
import { type ConfigSetting, type Environment, kuboOf, loadConfig, peerIdOf } from '@quorate/config'
import { StartError } from '@quorate/config/errors'
import { acceptInvitation } from '../cluster/access/accept-invitation.ts'
import { parseInvitation } from '../cluster/access/invitation-text.ts'
import type { SharedSettings } from '../cluster/access/invitations.ts'
import { readClientFile } from '../node/data-folder/client-file.ts'
import { readGroup, readMembership } from '../node/data-folder/group-file.ts'
import { createIdentity, loadIdentity, saveIdentity } from '../node/data-folder/identity.ts'
import { initFolder } from '../node/data-folder/init.ts'
import { writeInviteOnly } from '../node/data-folder/invite-only-file.ts'
import { checkNewSettings, kuboIn } from '../node/data-folder/new-document.ts'
import { refuseOthersFolder } from '../node/data-folder/ownership.ts'
import { folderLayout, makePrivateFolder } from '../node/data-folder/paths.ts'
import { PeerstoreFile } from '../node/data-folder/peerstore-file.ts'
import type { CommandIo } from '../node/terminal/io.ts'

/**
 * Redeems the invitation and writes the configuration. The command can stay in a systemd unit, because on a machine
 * that has already joined it simply starts the daemon.
 *
 * @returns the addresses of members to join through, as for `--bootstrap`
 * @throws {StartError} if the folder is configured for another cluster, or if the cluster refuses the invitation. No
 *   configuration is written in that case
 */
export async function prepareJoin(
  folder: string,
  invitation: string,
  io: CommandIo,
  given: readonly ConfigSetting[] = [],
  isClient = false
): Promise<readonly string[]> {
  const secretOption = given.find(({ key }) => key.name === 'cluster.secret')?.option
  if (secretOption !== undefined)
    throw new StartError(`cannot set the secret with ${secretOption}: the invitation gives it`)
  const layout = folderLayout(folder)
  if (await exists(layout.config)) return await joinAgain(folder, invitation, io)
  // The datacenter is not known yet. With the default name, a mirror of the datacenter `dc1` would be refused.
  checkNewSettings(folder, { CLUSTER_DATACENTER: 'of-the-invitation', ...io.env }, given)
  await refuseOthersFolder(folder)
  await makePrivateFolder(folder)
  // The identity is saved first. If the response is lost, only this identity can use the invitation again.
  if (!(await exists(layout.identity)) && io.env.CLUSTER_PRIVATEKEY === undefined)
    await saveIdentity(folder, await createIdentity())
  const { privateKey } = await loadIdentity(folder, io.env)
  const { secret, datacenter, addresses, members, onlyStores, settings } = await acceptInvitation(
    invitation,
    privateKey
  )
  const role = given.find(({ key, value }) => key.name === 'cluster.role' && value !== 'storing')
  if (onlyStores === true && role !== undefined)
    throw new StartError(
      'cannot set cluster.role: the invitation is for a member that only stores. Repeat the command without it'
    )
  if (members !== undefined) await writeInviteOnly(folder, members)
  await initFolder({
    folder,
    env: {
      ...(!given.some(({ key }) => key.name === 'cluster.datacenter') && { CLUSTER_DATACENTER: datacenter }),
      ...variablesOf(settings, io.env, given),
      ...io.env,
      CLUSTER_SECRET: secret,
      ...(onlyStores === true && { CLUSTER_ROLE: 'storing' })
    },
    settings: given,
    confirmOverwrite: async () => false,
    say: (message) => io.err(`${message}\n`)
  })
  // The address is added like an operator's entry, which the daemon never removes from the peerstore. A later `join`
  // can therefore recognize the inviting peer.
  await new PeerstoreFile((await loadConfig(folder, io.env)).cluster.peerstoreFile).add(addresses.slice(0, 1))
  const [answered] = addresses
  io.err(
    `joining through ${answered}. If this fails, repeat it: quorate-service daemon ${isClient ? '--client ' : ''}--bootstrap ${addresses.join()}\n`
  )
  return addresses
}

/**
 * Converts the settings that the inviting cluster shares to configuration variables. The two replication factors are
 * adopted together or not at all, because one of them could contradict the operator's value for the other.
 */
function variablesOf(
  { isPrivate, replicationFactorMin, replicationFactorMax }: SharedSettings,
  env: Environment,
  given: readonly ConfigSetting[]
): Environment {
  const isOwn = (variable: string): boolean =>
    env[variable] !== undefined || given.some(({ key }) => key.variable === variable)
  const hasOwnFactors = isOwn('CLUSTER_REPLICATIONFACTORMIN') || isOwn('CLUSTER_REPLICATIONFACTORMAX')
  const usesKubo = (kuboOf(env) ?? kuboIn(given)) !== undefined
  return {
    ...(isPrivate && !usesKubo && !isOwn('CLUSTER_EMBEDDED_NETWORK') && { CLUSTER_EMBEDDED_NETWORK: 'private' }),
    ...(!hasOwnFactors && {
      CLUSTER_REPLICATIONFACTORMIN: String(replicationFactorMin),
      CLUSTER_REPLICATIONFACTORMAX: String(replicationFactorMax)
    })
  }
}

/**
 * Handles `join` in a folder that already has a configuration. The invitation is not sent again, because it is used up
 * or has expired.
 */
async function joinAgain(folder: string, invitation: string, io: CommandIo): Promise<readonly string[]> {
  const { addresses } = parseInvitation(invitation)
  const { cluster, consensus } = await loadConfig(folder, io.env)
  // Read errors are ignored here, because the daemon reports damaged files when it starts.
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
