/** An example of each important object. `document.ts` derives the schemas from their JSON, so the schemas match what the codecs write. */

import type { ClusterEvent } from '../api/event-codec.ts'
import type { Alert } from '../api/health-codec.ts'
import type { ClusterName } from '../api/name-codec.ts'
import { defaultPinOptions } from '../api/pin-options.ts'
import type { RaftPeer } from '../api/raft-codec.ts'
import type {
  AddedOutput,
  GlobalPinInfo,
  GlobalStatusCount,
  PeerInfo,
  Pin,
  PinAnswer,
  PinInfoShort,
  PinPage
} from '../api/types.ts'
import type { WorkerStatus } from '../api/worker-codec.ts'

const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const peer = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'
const address = '/ip4/192.0.2.1/tcp/9096'
const timestampMs = Date.UTC(2026, 0, 31, 12)

const pin: Pin = {
  ...defaultPinOptions,
  cid,
  name: 'report.pdf',
  replicationFactorMin: 2,
  replicationFactorMax: 3,
  metadata: { year: '2026' },
  origins: [`${address}/p2p/${peer}`],
  type: 'pin',
  allocations: [peer],
  maxDepth: -1,
  reference: undefined,
  timestampMs,
  protected: true
}

const sized = { pin, bytes: 1024, reportedBy: peer }

const removed = { pin, removedAtMs: timestampMs, by: 'token ci', keptUntilMs: timestampMs }

const versions = {
  name: 'blog',
  key: 'k51…',
  keep: 5,
  versions: [{ number: 1, cid, publishedAtMs: timestampMs, by: 'token ci', isCurrent: true }],
  pending: [{ cid, sinceMs: timestampMs }]
}

const ownName: ClusterName = {
  label: 'blog',
  name: 'k51…',
  id: peer,
  keyType: 'ed25519',
  createdMs: timestampMs,
  published: {
    value: `/ipfs/${cid}`,
    sequence: 7n,
    ttlMs: 60_000,
    lifetimeMs: 172_800_000,
    publishedMs: timestampMs,
    expiresAtMs: timestampMs + 172_800_000
  }
}

const copy: PinInfoShort = {
  peername: 'machine1',
  ipfsPeerId: peer,
  ipfsPeerAddresses: [address],
  status: 'pinned',
  timestampMs,
  error: '',
  next: '',
  attemptCount: 0,
  priorityPin: false
}

const status: GlobalPinInfo = {
  cid,
  name: pin.name,
  allocations: [peer],
  origins: pin.origins,
  createdMs: timestampMs,
  metadata: pin.metadata,
  peerMap: { [peer]: copy }
}

const peerInfo: PeerInfo = {
  id: peer,
  addresses: [address],
  clusterPeers: [peer],
  clusterPeersAddresses: [address],
  version: '0.10.0',
  commit: '',
  rpcProtocolVersion: '/quorate/rpc/1',
  error: '',
  ipfs: { id: peer, addresses: [address], error: '' },
  peername: 'machine1'
}

const count: GlobalStatusCount = {
  pins: 1,
  copies: { pinned: 2 },
  peerMap: { [peer]: { peername: 'machine1', copies: { pinned: 1 }, error: '' } }
}

const worker: WorkerStatus = {
  name: 'repair',
  state: 'idle',
  detail: '3 moved',
  progress: { done: 1200, total: 1200, unit: 'pins checked' },
  finishedAtMs: Date.UTC(2026, 0, 1, 12, 1),
  lastError: { message: 'not enough peers are available. Pins with too few copies: 3', atMs: Date.UTC(2026, 0, 1, 12) }
}

const raftPeer: RaftPeer = {
  id: peer,
  peername: 'machine1',
  error: '',
  role: 'leader',
  voice: 'voter',
  term: 3,
  leader: peer,
  baseIndex: 0,
  lastIndex: 12,
  durableIndex: 12,
  commitIndex: 12,
  appliedIndex: 12,
  voters: [peer],
  learners: [peer],
  outgoing: [peer],
  followers: [{ id: peer, state: 'replicate', matchIndex: 12, nextIndex: 13, inflightMessages: 0, lastContactMs: 4 }],
  notes: ['feature level: 2'],
  commits: { count: 12, totalMs: 30 }
}

const alert: Alert = {
  name: 'ping',
  peer,
  value: 'the peer does not answer',
  weight: 0,
  partitionable: false,
  valid: false,
  receivedAtMs: timestampMs,
  expireAtMs: timestampMs,
  triggeredAtMs: timestampMs
}

const added: AddedOutput = { name: 'report.pdf', cid, bytes: 0, size: 1024, allocations: [peer] }
const answer: PinAnswer = { line: 1, cid, error: 'the reason, if the pin was refused' }
const page: PinPage = { pins: [pin], next: cid }
const event: ClusterEvent = { type: 'unpin', cid, name: pin.name }

/** By the name of a route that answers with such an object. */
export const examples = {
  id: peerInfo,
  workers: worker,
  peers: peerInfo,
  peerAdd: peerInfo,
  peersRaft: raftPeer,
  add: added,
  allocations: pin,
  allocation: pin,
  pin,
  pinIpfs: pin,
  pinIpns: pin,
  pinIpld: pin,
  unpin: pin,
  unpinIpfs: pin,
  unpinIpns: pin,
  unpinIpld: pin,
  pinClaims: { cid: pin.cid, claims: [{ holder: 'version', id: 'www', pin }], names: ['www'] },
  protect: pin,
  unprotect: pin,
  nameVersions: versions,
  uploadVersion: added,
  publishVersion: versions,
  rollBack: versions,
  follows: { path: '/ipns/example.org', cid, sinceMs: timestampMs, next: cid, error: 'the reason' },
  follow: pin,
  removedPins: removed,
  restorePins: { cid: pin.cid, name: pin.name, content: 'present', hadExpired: false, error: 'it is not in the trash' },
  purgePins: removed,
  search: page,
  sizes: sized,
  largestPins: { pins: [sized], reported: [sized], gaps: [{ peer, peername: 'peer1', reason: 'it is down' }] },
  pinMany: answer,
  status,
  statusAll: status,
  recover: status,
  recoverAll: status,
  statusCount: count,
  healthAlerts: [alert],
  events: event,
  names: {
    ...ownName,
    announcement: { state: 'failing', announcedMs: timestampMs, error: 'the reason' },
    content: { state: 'not-kept', reason: 'the reason', advice: 'what to do' }
  },
  nameCreate: ownName,
  nameRemove: ownName,
  namePublish: ownName,
  nameRename: ownName,
  nameImport: ownName,
  nameExport: new Uint8Array(3),
  backupRestoreNames: ['what was left out'],
  backupRestoreSeries: ['what was left out'],
  backupPins: { cluster: '5f0c1e9a7b3d4c62a8e1f04b9d7c3a25', index: 42, count: 1, version: 'a hash of the pins' },
  backupStored: [true],
  backupRestore: { outcome: 'refused', note: 'the reason' },
  backupRestoreExtra: ['what was left out']
} as const
