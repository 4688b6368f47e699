/**
 * Writes the data folder of the Quorate peer that takes over from an IPFS Cluster peer. `service.json` is written last,
 * so a daemon never starts in a folder whose migration was interrupted, and the command can be repeated.
 */

import { mkdir, rename, rm } from 'node:fs/promises'
import { resolve } from 'node:path'
import { exists, syncFolder } from '@quorate/base/disk'
import type { PeerInfo, Pin } from '@quorate/client/api'
import {
  applySettings,
  type ConfigSetting,
  type Environment,
  type JsonObject,
  objectAt,
  peerAddressFault,
  peerIdOf,
  readDocument,
  warningsOf
} from '@quorate/config'
import { saveConfig } from '../../../node/data-folder/config-file.ts'
import { readGroup } from '../../../node/data-folder/group-file.ts'
import { saveIdentity } from '../../../node/data-folder/identity.ts'
import { lockDataFolder } from '../../../node/data-folder/markers.ts'
import { migrationLayout, writeMigration } from '../../../node/data-folder/migration-file.ts'
import { folderLayout, makePrivateFolder } from '../../../node/data-folder/paths.ts'
import { PeerstoreFile } from '../../../node/data-folder/peerstore-file.ts'
import { stagePins } from '../../../state/import/imported-pins.ts'
import type { OldFolder } from './old-folder.ts'
import { idsOf, type Roles } from './roles.ts'

export interface NewFolder {
  readonly path: string
  readonly document: JsonObject
  /** The addresses to write to the peerstore file. */
  readonly addresses: readonly string[]
  /** Notes for the operator about the new configuration. */
  readonly notes: readonly string[]
}

const TCP_OR_DNSADDR = /^\/(?:dnsaddr\/|[^/]+\/[^/]+\/tcp\/\d+\/p2p\/[^/]+$)/

/** Environment variables that would override what the migration writes. */
const OUTDATED_VARIABLES = [
  'CLUSTER_RAFT_INITPEERSET',
  'CLUSTER_RAFT_DATAFOLDER',
  'CLUSTER_PEERSTOREFILE',
  'CLUSTER_LEAVEONSHUTDOWN'
]

/**
 * Computes the contents of the new folder, without writing anything.
 *
 * @throws {Error} if the new peer would be unable to start or to find its cluster
 */
export function planFolder(
  path: string,
  old: OldFolder,
  roles: Roles,
  listed: readonly Pick<PeerInfo, 'addresses'>[],
  env: Environment,
  settings: readonly ConfigSetting[] = []
): NewFolder {
  const self = old.identity.peerId.toString()
  const isTrusted = (address: string): boolean =>
    roles.trusted.includes('*') || roles.trusted.includes(peerIdOf(address) ?? '')
  const current = listed.flatMap((peer) => peer.addresses).filter((address) => TCP_OR_DNSADDR.test(address))
  const addresses = [...new Set([...old.addresses, ...current])].filter(
    (address) =>
      peerAddressFault(address) === undefined &&
      peerIdOf(address) !== self &&
      (isTrusted(address) || address.startsWith('/dnsaddr/'))
  )
  const document = structuredClone(old.document)
  const cluster = objectAt(document, ['cluster'])!
  const raft = objectAt(document, ['consensus', 'raft'])!
  for (const key of ['datastore', 'state']) delete document[key]
  for (const key of ['id', 'private_key', 'peerstore_file']) delete cluster[key]
  delete raft.data_folder
  raft.init_peerset = roles.own === 'server' ? idsOf(roles, 'server') : []
  Object.assign(cluster, trustKeys(roles), joinKeys(old, roles, addresses))
  const notes = [...adaptCluster(cluster, old, roles), ...adaptApis(document, old, roles)]
  applySettings(document, settings)
  const outdated = OUTDATED_VARIABLES.filter((name) => env[name] !== undefined)
  if (outdated.length > 0) notes.push(`remove ${outdated.join(', ')} from the environment before you start Quorate`)
  const { CLUSTER_CRDT_TRUSTEDPEERS: _taken, ...others } = env
  const warnings = warningsOf(readDocument(document, path, others, folderLayout(path).config, { settings }))
  return { path, document, addresses, notes: [...notes, ...warnings] }
}

/** Returns the keys of the `cluster` section that define which peers have which rights. */
function trustKeys(roles: Roles): JsonObject {
  if (roles.trusted.includes('*')) return {}
  return {
    trusted_peers: [...roles.trusted],
    ...(roles.own !== 'follower' && { invite_only: true }),
    ...(roles.own === 'server' && { storing_peers: idsOf(roles, 'follower'), count_storing_peers: true })
  }
}

/** Returns the keys of the `cluster` section with which a client or a storing member joins. A server needs none. */
function joinKeys({ config }: OldFolder, roles: Roles, addresses: readonly string[]): JsonObject {
  if (roles.own === 'server') return {}
  const targets = roles.own === 'client' ? idsOf(roles, 'server') : roles.trusted
  // IPFS Cluster also stores QUIC and relay addresses, which are filtered out.
  const ways = [...config.cluster.peerAddresses, ...addresses]
    .filter((address) => TCP_OR_DNSADDR.test(address))
    .filter((address) => targets.includes(peerIdOf(address) ?? '') || peerIdOf(address) === undefined)
  if (ways.length === 0)
    throw new Error(
      `no address of a peer to join is known. Add one of ${targets.join(', ')} to ${config.cluster.peerstoreFile}`
    )
  return roles.own === 'client' ? { role: 'client', retry_join: ways, retry_interval: '5s' } : { role: 'storing' }
}

/** Changes the settings in the `cluster` section that would do harm in Quorate. @returns notes for the operator */
function adaptCluster(cluster: JsonObject, old: OldFolder, roles: Roles): string[] {
  const notes: string[] = []
  const self = old.identity.peerId.toString()
  const { peername } = old.config.cluster
  if (roles.own === 'client' && roles.peers.some(({ id, name }) => id !== self && name === peername)) {
    cluster.peername = `${peername}-${self.slice(-6)}`
    notes.push(
      `another peer is also called ${peername}, and a client needs a name of its own: it becomes ${cluster.peername}`
    )
  }
  if (old.config.cluster.leaveOnShutdown) {
    cluster.leave_on_shutdown = false
    notes.push('cluster.leave_on_shutdown is turned off, because each stop would move the content of this peer away')
    if (old.consensus === 'raft')
      notes.push(
        'with leave_on_shutdown, IPFS Cluster gives up its own data when it stops. Turn it off there first, to keep the way back'
      )
  }
  if (old.config.cluster.pinOnlyOnTrustedPeers || old.config.cluster.pinOnlyOnUntrustedPeers)
    notes.push(
      'pin_only_on_trusted_peers and pin_only_on_untrusted_peers have no effect: new pins may be allocated to any member'
    )
  return notes
}

/** Adapts the API sections, and makes their certificate paths absolute. @returns notes for the operator */
function adaptApis(document: JsonObject, old: OldFolder, roles: Roles): string[] {
  const notes: string[] = []
  if (old.source !== undefined) notes.push(`the configuration of ${old.source} is copied, and is not fetched again`)
  // `ipfs-cluster-follow` ignores these sections. They are removed so that the author of the remote configuration
  // cannot open ports on this machine.
  if (old.source !== undefined && roles.own === 'follower') {
    for (const key of ['api', 'observations']) delete document[key]
    notes.push('the APIs and metrics of that configuration are left out. Add those that you need to service.json')
  }
  for (const api of ['restapi', 'pinsvcapi']) {
    const section = objectAt(document, ['api', api]) ?? {}
    for (const key of ['ssl_cert_file', 'ssl_key_file'])
      if (typeof section[key] === 'string' && section[key] !== '') section[key] = resolve(old.path, section[key])
  }
  return notes
}

/** Returns whether a daemon has already formed or joined a cluster with this folder. */
export async function hasStarted(path: string): Promise<boolean> {
  const files = await Promise.all(['membership.json', 'client.json'].map((name) => exists(resolve(path, name))))
  return files.includes(true) || (await readGroup(resolve(path, 'raft'))) !== undefined
}

/**
 * Checks that the folder is unused or stems from an earlier migration.
 *
 * @throws {Error} if it belongs to another peer
 */
export async function refuseUsedFolder(path: string): Promise<void> {
  const { config, identity } = folderLayout(path)
  if (await exists(migrationLayout(path).root)) return
  for (const file of [config, identity]) {
    if (await exists(file))
      throw new Error(
        `cannot migrate into ${path}: ${file} exists already. Move the folder away, or name another one with --config`
      )
  }
}

/**
 * Writes the new folder. The result of an earlier run is replaced only after all pins have been read.
 *
 * @returns the number of saved pins
 */
export async function writeFolder(
  { path, document, addresses }: NewFolder,
  { identity }: OldFolder,
  { peers, trusted }: Roles,
  pins: AsyncIterable<readonly Pin[]> | undefined
): Promise<number> {
  const layout = migrationLayout(path)
  await makePrivateFolder(path)
  using _lock = await lockDataFolder(path)
  if (await hasStarted(path)) throw new Error(`the peer in ${path} has been started meanwhile. Nothing was changed`)
  await mkdir(layout.root, { recursive: true, mode: 0o700 })
  const read = `${layout.pins}.new`
  const count = pins === undefined ? 0 : await stagePins(read, pins, Date.now())
  await rm(folderLayout(path).config, { force: true })
  await syncFolder(path)
  const peerstore = resolve(path, 'peerstore')
  for (const old of [layout.pins, layout.finish, peerstore]) await rm(old, { recursive: true, force: true })
  if (pins !== undefined) await rename(read, layout.pins)
  const id = identity.peerId.toString()
  await writeMigration(path, { id, trusted: [...trusted], peers: [...peers], joined: [], isFinished: false })
  await saveIdentity(path, identity)
  await new PeerstoreFile(peerstore).add(addresses)
  await saveConfig(path, document)
  return count
}
