/**
 * Assembles the operations on pins, peers and content that the HTTP endpoints call. The operations depend only on
 * interfaces such as `Members`, `Pins` and `PinTracker`, so they work both on a server and on a client.
 */

import { ApiError, errorCodes } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { BlockReader, ClusterPeer, RefusedUpload, TrashApi } from '@quorate/ports'
import { ClusterBlocks, type ClusterBlocksComponents } from '../../content/blocks/cluster-blocks.ts'
import { ContentOperations, type ContentOperationsInit } from '../../content/operations.ts'
import type { Copies } from '../../content/upload/copies.ts'
import { ShardedUploads } from '../../content/upload/sharded-uploads.ts'
import { copiesOf } from '../../pins/copies/copies-of.ts'
import {
  ClusterStatus,
  type ClusterStatusComponents,
  type ClusterStatusInit
} from '../../pins/status/cluster-status.ts'
import { auditOperations } from './audit.ts'
import { guardWrites } from './guard-writes.ts'
import { Holders, type HoldersComponents, type HoldersInit } from './holders.ts'
import { listedPins, listedStatus } from './listed-pins.ts'
import { type PeerOperationsComponents, type PeerOperationsInit, peerOperations } from './peers.ts'
import { pinOperations } from './pins.ts'
import { repositoryOperations } from './repositories.ts'
import { SizeOperations } from './sizes.ts'
import type { Workers } from './workers.ts'

export interface ClusterPeerComponents
  extends ClusterStatusComponents,
    Pick<HoldersComponents, 'lookUp'>,
    Pick<ClusterBlocksComponents, 'ipfsNodeOf' | 'logger'>,
    Pick<PeerOperationsComponents, 'servers' | 'directory' | 'mover'> {
  readonly connector: IpfsConnector
  /** A connector to the same IPFS node that refuses denied blocks. @default `connector` */
  readonly refusing?: IpfsConnector
  readonly denyList?: DenyListSource
  readonly copies: Copies
  readonly trash: TrashApi
  /**
   * Called when an upload is refused because it contains a denied block. The argument describes what the upload had
   * already stored.
   */
  readonly onRefused: (refusal: RefusedUpload) => unknown
  readonly workers: Pick<Workers, 'list'>
}

export interface ClusterPeerInit extends ClusterStatusInit, HoldersInit, PeerOperationsInit, ContentOperationsInit {
  readonly version: string
  /** If true, this peer rejects all requests that change the cluster. */
  readonly followerMode: boolean
  /**
   * Whether this peer is a storing member. The servers would refuse its writes anyway, but this check rejects an upload
   * before its body is read.
   */
  readonly onlyStores?: () => boolean
  /**
   * Adds advice on how to fix the problem to the error message of a failed pin or upload.
   *
   * @default the message is unchanged
   */
  readonly advise?: (message: string) => string
}

/**
 * The core operations of a peer, which exist without any feature, together with the components on which the features
 * build.
 */
export interface CorePeer {
  readonly api: Pick<
    ClusterPeer,
    | 'id'
    | 'version'
    | 'health'
    | 'trash'
    | 'audit'
    | 'pins'
    | 'sizes'
    | 'peers'
    | 'content'
    | 'blocks'
    | 'copiesOf'
    | 'workers'
  >
  readonly blocks: BlockReader
  readonly content: ContentOperations
  readonly status: ClusterStatus
  /**
   * @throws {ApiError} if this peer must not change the cluster, because it is in follower mode or is a storing member
   */
  readonly refuseIfReadOnly: () => void
}

/** Creates the core operations of a peer, and registers the RPC methods that these operations call on other peers. */
export function createClusterPeer(components: ClusterPeerComponents, init: ClusterPeerInit): CorePeer {
  const { members, pins, connector, copies, rpc, health, workers, onRefused } = components
  const { refusing = connector, denyList } = components
  const status = new ClusterStatus(components, init)
  const sharded = new ShardedUploads({ ...components, gapOf: (root, call) => status.survey(call).gapOf(root) }, init.id)
  const holders = new Holders(components, init)
  const refuseIfReadOnly = (): void => {
    if (init.onlyStores?.() === true)
      throw new ApiError('forbidden', 'this member only stores, and cannot change the cluster. Ask another member')
    if (init.followerMode) throw new ApiError('read-only', errorCodes['read-only'].message)
  }
  const advised = (error: unknown): unknown => {
    const message = error instanceof Error ? init.advise?.(error.message) : undefined
    // `Reflect.set` is used because assigning to the read-only message of a `DOMException` would throw.
    if (message !== undefined) Reflect.set(error as Error, 'message', message)
    return error
  }
  const content = new ContentOperations(
    { pins, connector, denyList, copies, sharded, refuseIfReadOnly, advised, onRefused },
    init
  )
  const blocks = new ClusterBlocks(components, init.id)
  const api: CorePeer['api'] = {
    id: init.id,
    version: init.version,
    health,
    trash: guardWrites(components.trash, refuseIfReadOnly, { reads: ['list'], streamedWrites: ['restore', 'purge'] }),
    audit: auditOperations(components, init.id, refuseIfReadOnly),
    pins: pinOperations({
      pins: listedPins(pins),
      status: listedStatus(pins, status),
      connector: refusing,
      denyList,
      refuseIfReadOnly,
      advised
    }),
    sizes: new SizeOperations({ members, pins: listedPins(pins), connector, rpc }, init.id),
    peers: peerOperations({ ...components, status, holders, refuseIfReadOnly }, init),
    content: {
      add: content.add.bind(content),
      cat: content.cat.bind(content),
      ...repositoryOperations({ status, holders })
    },
    blocks,
    copiesOf: (cid, call) => copiesOf({ pins, members, connector, status: api.pins.status }, cid, call),
    workers: async (options) => [...workers.list(), ...((await connector.embedded?.workers(options)) ?? [])]
  }
  return { api, blocks, content, status, refuseIfReadOnly }
}
