/**
 * Describes each route, and names the parameters of its query. `document.ts` and the table in `docs/reference/http-api.md` use it. The types ensure that no route is
 * missing, and a test checks that each route reads its parameters.
 */

import type { Routes } from '../api/routes.ts'

export interface RouteNotes {
  readonly meaning: string
  /** Names in the query string. */
  readonly parameters: readonly string[]
}

/** The parameters of a pin. */
export const pinParameters: readonly string[] = [
  'name',
  'mode',
  'replication',
  'replication-min',
  'replication-max',
  'user-allocations',
  'expire-at',
  'expire-in',
  'origins',
  'pin-update',
  'meta-<key>',
  'protected'
]

/** The parameters of `/add`. */
export const addParameters: readonly string[] = [
  ...pinParameters.filter((name) => name !== 'mode' && name !== 'pin-update'),
  'profile',
  'layout',
  'chunker',
  'hash',
  'format',
  'cid-version',
  'raw-leaves',
  'wrap-with-directory',
  'progress',
  'stream-channels',
  'no-pin',
  'local',
  'shard',
  'shard-size'
]

const none: readonly string[] = []

export const routeNotes: Readonly<Record<keyof Routes, RouteNotes>> = {
  id: { meaning: 'The ID, addresses and IPFS node of the peer, and the members.', parameters: none },
  version: { meaning: 'The version of the peer.', parameters: none },
  health: { meaning: 'Succeeds while the peer is running.', parameters: none },
  healthReady: {
    meaning:
      'Succeeds if the peer can read and write pins. Otherwise 503 and `not-ready`, with what it waits for. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  openapi: { meaning: 'This API as an OpenAPI 3.1 document. Not part of IPFS Cluster’s API.', parameters: none },
  peers: { meaning: 'All members. `error` is set if a member does not answer.', parameters: none },
  peerAdd: { meaning: 'Adds the peer with this ID as a member. The body is `{"peer_id": "…"}`.', parameters: none },
  peerRemove: { meaning: 'Removes a member. Succeeds also if there is none with this ID.', parameters: none },
  peersRaft: { meaning: 'The Raft state of each member. Not part of IPFS Cluster’s API.', parameters: none },
  peerDrain: {
    meaning:
      'Moves the pins of a peer to others, and reports the number of remaining pins until it is 0. `removed` counts those that only the trash keeps. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  peerUndrain: { meaning: 'Lets a drained peer hold pins again. Not part of IPFS Cluster’s API.', parameters: none },
  peersRebalance: {
    meaning:
      'Moves pins until the disks of all peers are equally full, and reports the progress. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  peersTransfer: {
    meaning:
      'Transfers leadership to the voter `to`, or to the best successor, and returns the new leader. Not part of IPFS Cluster’s API.',
    parameters: ['to']
  },
  agent: { meaning: 'The name and the cluster of this node, and what it waits for.', parameters: none },
  members: {
    meaning:
      'All servers and clients, including those that have left or failed. With `wan=true` the servers of all datacenters.',
    parameters: ['wan']
  },
  join: {
    meaning:
      'Connects this node with the nodes at these addresses, and with all nodes that they know. With `wan=true` they are servers of other datacenters.',
    parameters: ['addresses', 'wan']
  },
  datacenters: { meaning: 'The known datacenters, the nearest first.', parameters: none },
  healthReachability: {
    meaning: 'Whether this server reaches the servers of all datacenters. It asks each of them.',
    parameters: none
  },
  healthChecks: {
    meaning:
      'Lets the nodes open new connections to each other, and returns which ports each of them reaches, and which of its pins get no blocks. Takes up to 16 s.',
    parameters: ['local']
  },
  leave: { meaning: 'Lets this node leave permanently, and stops it.', parameters: none },
  forceLeave: { meaning: 'Removes a failed node permanently.', parameters: ['prune'] },
  invite: {
    meaning:
      'Returns a token with which one new machine [can join](../secure/cluster.md#invite-a-machine) the cluster.',
    parameters: ['expire-in']
  },
  inviteStoring: {
    meaning:
      'The same for a machine that [only stores](../secure/storing-members.md). The cluster then admits by invitation only, permanently.',
    parameters: ['expire-in', 'storing']
  },
  admit: {
    meaning:
      'Lets a peer that has the secret join a cluster that [admits by invitation only](../secure/storing-members.md).',
    parameters: ['storing']
  },
  log: { meaning: 'New log lines of this node.', parameters: ['level'] },
  reload: { meaning: 'Reloads the configuration and lists the changed keys.', parameters: none },
  events: {
    meaning: '[What happens in the cluster](#events), as server-sent events. Not part of IPFS Cluster’s API.',
    parameters: ['types', 'after']
  },
  add: { meaning: 'Adds the files and directories of a multipart form, and pins the root.', parameters: addParameters },
  allocations: { meaning: 'The pinset.', parameters: ['filter', 'consistency'] },
  allocation: { meaning: 'One pin of the pinset.', parameters: ['consistency'] },
  statusAll: { meaning: 'The status of the copies of all pins, or of some.', parameters: ['filter', 'cids', 'local'] },
  statusCount: {
    meaning: 'The number of copies in each state. Fast even with many pins. Not part of IPFS Cluster’s API.',
    parameters: ['local']
  },
  search: {
    meaning: '[Finds pins](#search) by name, metadata and status. Not part of IPFS Cluster’s API.',
    parameters: ['name', 'prefix', 'meta-<key>', 'status', 'limit', 'after']
  },
  sizes: {
    meaning: 'The pins with [their sizes](#sizes). Not part of IPFS Cluster’s API.',
    parameters: ['cids', 'filter']
  },
  largestPins: { meaning: 'The [largest pins](#sizes). Not part of IPFS Cluster’s API.', parameters: ['limit'] },
  status: { meaning: 'The status of the copies of one CID.', parameters: ['local'] },
  pin: { meaning: 'Pins a CID.', parameters: pinParameters },
  pinMany: {
    meaning:
      'Pins the CID in each line of the body, and [returns one line for each](#many-pins). Not part of IPFS Cluster’s API.',
    parameters: ['merge']
  },
  pinIpfs: { meaning: 'Resolves a path and pins the content.', parameters: pinParameters },
  pinIpns: { meaning: 'The same for a path below `/ipns/`. The name is a key or a domain.', parameters: pinParameters },
  pinIpld: { meaning: 'The same for a path below `/ipld/`.', parameters: pinParameters },
  unpin: { meaning: 'Unpins a CID and returns the removed pin.', parameters: none },
  pinClaims: {
    meaning: 'The [claims](claims.md) of a CID: who needs it. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  protect: {
    meaning: '[Protects](#protected-pins) a pin against removal. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  unprotect: { meaning: 'Removes the protection. Not part of IPFS Cluster’s API.', parameters: none },
  nameVersions: { meaning: 'The [versions](../start/website.md#versions) of a name.', parameters: none },
  uploadVersion: {
    meaning: 'Like `/add`, but pins the root as a pending version of a name. The name stays as it is.',
    parameters: addParameters.filter((name) => !/^(?:expire-|protected|no-pin|shard|format)/.test(name))
  },
  publishVersion: {
    meaning: 'Pins a CID, waits for its copies, switches the name to it, and unpins the oldest versions.',
    parameters: ['keep', ...pinParameters.filter((name) => !/^(?:expire-|protected|mode|pin-update)/.test(name))]
  },
  rollBack: { meaning: 'Switches a name to an earlier version.', parameters: ['to'] },
  follows: {
    meaning: 'The pins that [follow a name](../start/website.md#keep-a-copy-of-another-site).',
    parameters: none
  },
  follow: {
    meaning: 'Pins what a path points to, and keeps the pin up to date.',
    parameters: pinParameters.filter((name) => name !== 'protected' && name !== 'pin-update')
  },
  unfollow: { meaning: 'Stops following a path. Its pin stays.', parameters: none },
  removedPins: {
    meaning: 'The pins in the [trash](#trash). Not part of IPFS Cluster’s API.',
    parameters: ['cids', 'since', 'by', 'all']
  },
  restorePins: {
    meaning: 'Restores the selected pins of the trash.',
    parameters: ['cids', 'since', 'by', 'all']
  },
  purgePins: {
    meaning: 'Deletes the selected pins from the trash, and releases their content.',
    parameters: ['cids', 'since', 'by', 'all']
  },
  unpinIpfs: { meaning: 'Resolves a path and unpins the content.', parameters: none },
  unpinIpns: { meaning: 'The same for a path below `/ipns/`. The name is a key or a domain.', parameters: none },
  unpinIpld: { meaning: 'The same for a path below `/ipld/`.', parameters: none },
  recover: { meaning: 'Retries the failed pins and unpins of this CID immediately.', parameters: ['local'] },
  recoverAll: { meaning: 'Retries all failed pins and unpins immediately.', parameters: ['local'] },
  repoGc: {
    meaning: 'Deletes unpinned blocks from the IPFS nodes.',
    parameters: ['local', 'max-keys', 'collect-unknown']
  },
  healthGraph: { meaning: 'The connections between peers and IPFS nodes.', parameters: none },
  healthAlerts: { meaning: 'The current problems, newest first. `value` explains each of them.', parameters: none },
  healthBandwidth: { meaning: 'The traffic of this peer in the cluster network, by protocol.', parameters: none },
  metricNames: { meaning: 'The names of all metrics.', parameters: none },
  metrics: { meaning: 'The latest value of a metric on each member.', parameters: none },
  mirrors: {
    meaning:
      'How far this datacenter has [copied the pins of others](../operate/datacenters.md#mirrors). Not part of IPFS Cluster’s API.',
    parameters: none
  },
  workers: {
    meaning:
      'The [background work](../operate/monitoring.md#background-work) of this peer, with its progress and last error. Not part of IPFS Cluster’s API.',
    parameters: none
  },
  userToken: {
    meaning: 'Returns a JSON Web Token for the calling user. It is valid until the password of the user changes.',
    parameters: none
  },
  tokens: {
    meaning: 'The [access tokens](../secure/cluster.md#access-tokens) of the cluster, without their secret parts.',
    parameters: none
  },
  tokenCreate: {
    meaning: 'Creates an access token. The body is `{"name": "…", "role": "read", "expire_at": "…"}`.',
    parameters: none
  },
  tokenRevoke: { meaning: 'Revokes the access token with this ID.', parameters: none },
  names: { meaning: 'The [IPNS names](names.md) of the cluster, without their keys.', parameters: none },
  nameCreate: { meaning: 'Creates a name with this label, and a new key.', parameters: ['type', 'size'] },
  nameRemove: { meaning: 'Removes a name and deletes its key. This cannot be undone.', parameters: none },
  namePublish: {
    meaning: 'Points a name to a CID or path. It pins nothing.',
    parameters: ['value', 'ttl', 'lifetime']
  },
  nameRename: { meaning: 'Changes the label of a name.', parameters: ['to'] },
  nameImport: { meaning: 'Creates a name from a key file. The body is `{"key": "…"}`, in base64.', parameters: none },
  nameExport: { meaning: 'The private key of a name, in base64.', parameters: ['format'] },
  backupNames: { meaning: 'All names with their private keys, for a backup.', parameters: none },
  backupRestoreNames: { meaning: 'Adds the names of the body that are missing.', parameters: none },
  backupSeries: { meaning: 'Each list of versions and each follow, for a backup.', parameters: none },
  backupRestoreSeries: { meaning: 'Restores the list of versions or the follow in the body.', parameters: ['partial'] },
  backupPins: {
    meaning: 'The pinset at one index of the log, for a [backup](#backups). Not part of IPFS Cluster’s API.',
    parameters: none
  },
  backupBlocks: { meaning: 'The blocks of the CIDs in the body, from whichever peer has them.', parameters: none },
  backupStored: { meaning: 'Which CIDs of the body are pinned and have a copy.', parameters: none },
  backupRestore: {
    meaning: 'Stores the blocks of the body, restores its pins, and waits for their copies.',
    parameters: ['allow-incomplete']
  },
  backupExtra: { meaning: 'The registered `services` of all nodes, or the hashes of the `tokens`.', parameters: none },
  backupRestoreExtra: { meaning: 'Adds the `services` or `tokens` of the body that are missing.', parameters: none },
  content: {
    meaning: 'The content of a file, from the IPFS node of this peer. Not part of IPFS Cluster’s API.',
    parameters: none
  }
}
