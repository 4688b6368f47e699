/**
 * The table of calls that the main thread can make to the embedded node. Each entry, called a row, implements one call.
 * `worker.ts` runs the rows, and `node-thread.ts` derives the types of the arguments, results and streams from them.
 * Arguments are not validated, because only the connector sends them.
 */

import type {
  CheckedRoot,
  Discard,
  DiskInit,
  LargestQuery,
  LeaseEnd,
  PinProgress,
  ReadPrivacy,
  SearchTarget,
  SwarmRoles
} from '../../connector.ts'
import { parseCid, rawCidOf, unpackCid } from '../../dag/cids.ts'
import { readFile, resolvePath } from '../../dag/unixfs.ts'
import { DenyList, type DenyListData } from '../../deny/deny-list.ts'
import type { NodeAddresses } from '../../network-features.ts'
import type { CidString, MultiaddrString, PeerIdString, PinRoot } from '../../types.ts'
import type { EmbeddedNode } from '../node.ts'
import type { BatchedRequest } from '../pinning/leasing.ts'
import type { NodePinOptions } from '../pinning/pinner.ts'
import type { BlockBatch } from '../receiving/block-batches.ts'
import type { UploadOptions } from '../receiving/uploads.ts'
import type { Handler, ServedCall } from './channel.ts'

/** The calls in the other direction, with which the node asks its embedder. See `NodeEmbedder`. */
export interface EmbedderCalls {
  missingPins(call: ServedCall): AsyncIterable<PinRoot>
  onLease(call: ServedCall): Promise<string | undefined>
  makeRoom(call: ServedCall, isRepeat: boolean): Promise<boolean>
  mayReveal(call: ServedCall, cid: CidString): Promise<boolean>
}

/** The context of a call, which each row receives as its first argument. */
export interface NodeCall<Upload = never, Progress = unknown> extends ServedCall<Upload, Progress> {
  readonly node: EmbeddedNode
}

export type Row = (call: NodeCall, ...args: never[]) => ReturnType<Handler>

/**
 * Calls that the connector exposes unchanged. Each becomes a method that takes the same arguments, followed by
 * `AbortOptions`. A row must not have default or rest parameters, because the connector counts its parameters.
 */
export const directCalls = {
  id: async ({ node }) => node.id(),
  hasLostIndex: async ({ node }) => node.hasLostIndex,
  pinLsCid: async ({ node }, cid: CidString) => node.pins.get(parseCid(cid)),
  resolve: async ({ node, signal }, path: string) => (await resolvePath(path, node.loader.read, signal)).toString(),
  isOutOfReach: ({ node }, cid: CidString) => node.loader.isOutOfReach(cid),
  repoStat: async ({ node }) => node.writer.repoStat(),
  disks: async ({ node }) => node.disks.statuses(),
  getNameRecords: ({ node, signal }, name: string) => node.routing.getNameRecords(name, signal),
  putNameRecord: ({ node, signal }, name: string, record: Uint8Array) =>
    node.routing.putNameRecord(name, record, signal),
  describeNode: ({ node }, id: PeerIdString) => node.network.directory.describe(id),
  connections: ({ node }) => node.network.directory.connections(),
  connectNode: ({ node, signal }, target: NodeAddresses) => node.network.directory.connect(target, signal),
  traffic: async ({ node }) => node.network.traffic.read(),
  findProviders: ({ node, signal }, cid: CidString, count: number) => node.routing.findProviders(cid, count, signal),
  provide: ({ node, signal }, cid: CidString, isRecursive: boolean) => node.routing.provide(cid, isRecursive, signal),
  countBlocks: ({ node, signal }) => node.blocks.index.count(signal),
  linkCounts: async ({ node }, root: CidString, nodes: readonly CidString[]) =>
    node.tables.linkCounts(parseCid(root), nodes.map(parseCid)),
  publicStatus: async ({ node }) => node.routing.publicStatus(),
  visibilityOf: async ({ node }, cids: readonly CidString[]) =>
    cids.map((cid) => node.publicity.visibilityOf(parseCid(cid))),
  arePublic: ({ node }, cids: readonly CidString[]) => node.pins.arePublic(cids),
  withhold: ({ node }, cid: CidString) =>
    // The embedder withholds what it retains, and may be willing to release that in `makeRoom`.
    node.publicity.withhold(parseCid(cid)).finally(() => node.collector.noteGarbage()),
  isUpgrading: async ({ node }) => node.publicity.isUpgrading,
  endUpgrade: ({ node }) => node.publicity.endUpgrade(),
  swarmPeers: async ({ node }) => node.network.peers()
} satisfies Record<string, Row>

/**
 * All calls. For the calls that are not in `directCalls`, the connector converts arguments, sets a different timeout or
 * handles a stream.
 */
export const calls = {
  ...directCalls,
  pin: ({ node, signal, progress }: NodeCall<never, PinProgress>, cid: CidString, options: NodePinOptions) =>
    node.pinner.pin(cid, options, signal, progress),
  pinSmall: ({ node, signal }, cids: readonly CidString[], arePrivate: readonly boolean[]) =>
    node.pinner.pinSmall(cids, arePrivate, signal),
  requestLeases: ({ node, signal }, request: BatchedRequest) => node.leasing.request(request, signal),
  listLeases: async ({ node }, cids: readonly CidString[] | undefined) => node.leases.list(cids),
  endLeases: ({ node }, ends: readonly LeaseEnd[]) => node.pinner.endLeases(ends),
  unpin: ({ node }, cid: CidString) => node.pinner.unpin(cid),
  pinLs: ({ node }) => node.pinner.list(),
  pinLsMany: async ({ node }, cids: string) => {
    const modes = await node.pins.getMany(cids.split(' '))
    return modes.map((mode) => mode?.[0] ?? '-').join('')
  },
  verifyPin: ({ node, signal }, pin: CheckedRoot) => node.pinner.verify(pin, signal),
  sizes: ({ node }, pins: readonly PinRoot[]) => node.sizes.get(pins),
  largest: ({ node, signal }, query: LargestQuery) => node.sizes.largest(query, signal),
  lacks: ({ node }, pins: readonly PinRoot[]) => node.gate.lacks(pins),
  findNear: async ({ node }, cids: string) => (await node.loader.findNear(cids.split(' '))).join(' '),
  putBlocks: ({ node, upload, id, signal }: NodeCall<BlockBatch>, options: UploadOptions) =>
    node.uploads.put(upload, id, signal, options),
  release: async ({ node }, id: number) => node.uploads.end(id),
  getBlock: ({ node, signal }, cid: CidString, isLocal: boolean, privacy: ReadPrivacy | undefined) =>
    node.loader.getBlock(cid, isLocal, signal, privacy),
  openFetch: async ({ node }, id: string, root: CidString, origins: readonly MultiaddrString[]) =>
    node.fetches.open(id, root, origins),
  fetchBlock: ({ node, signal }, id: string, cid: CidString) => node.fetches.getBlock(id, cid, signal),
  endFetch: async ({ node }, id: string) => node.fetches.end(id),
  locate: async ({ node }, cids: readonly string[]) => node.loader.locate(cids),
  readFrom: ({ node, signal }, peer: PeerIdString, cids: readonly string[], onlyPublic: boolean) =>
    node.network.readFrom(peer, cids.map(unpackCid), signal, onlyPublic),
  cat: ({ node, signal }, cid: CidString) => readFile(parseCid(cid), node.loader.read, signal),
  repoGc: ({ node, signal }, collectsUnknown: boolean, wipesRemains: boolean) =>
    node.collector.collect(signal, collectsUnknown, wipesRemains),
  removeBlocks: ({ node, signal }, cids: readonly CidString[]) =>
    node.garbage.remove(cids.map(parseCid), signal).finally(() => node.collector.noteGarbage()),
  discard: ({ node, signal }, content: Discard) => node.garbage.discard(content, signal),
  wipe: ({ node, upload, signal }: NodeCall<string>, isComplete: boolean) =>
    node.garbage.wipe(upload, isComplete, signal),
  openSearch: async ({ node }, id: string, block: SearchTarget) => node.searches.open(id, block),
  searchAmong: ({ node, signal }, id: string, roots: readonly PinRoot[]) => node.searches.among(id, roots, signal),
  endSearch: ({ node }, id: string) => node.searches.end(id),
  async *listBlocks({ node }) {
    for await (const multihash of node.blocks.multihashes()) yield { cid: rawCidOf(multihash).toString() }
  },
  setDisks: ({ node }, disks: readonly DiskInit[]) => node.disks.set(disks),
  setDenyList: async ({ node }, list: DenyListData) => node.setDenyList(new DenyList(list)),
  workers: async ({ node }) => node.workers(),
  connectSwarm: ({ node, signal }, addresses: readonly MultiaddrString[], roles?: SwarmRoles) =>
    node.network.connectSwarm(addresses, signal, roles)
} satisfies Record<string, Row>

export type Calls = typeof calls
