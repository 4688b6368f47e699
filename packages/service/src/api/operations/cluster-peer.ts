/**
 * Puts together what the endpoints call: the operations on pins, peers and content. They use the interfaces `Members`, `Pins` and `PinTracker`,
 * so they work on a server and on a client.
 */

import { Semaphore } from '@quorate/base'
import { ApiError, errorCodes } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ClusterPeer, Denials, ErasureLog, ReadBlocks, Refusal, SeriesParts, TrashApi } from '@quorate/ports'
import { ClusterBlocks, type ClusterBlocksComponents } from '../../content/blocks/cluster-blocks.ts'
import { ContentOperations, type ContentOperationsInit } from '../../content/operations.ts'
import type { Copies } from '../../content/upload/copies.ts'
import { ShardedUploads } from '../../content/upload/sharded-uploads.ts'
import { type BackupOperationsComponents, backupOperations } from '../../features/backups/operations.ts'
import { guardNames } from '../../features/names/own/guard.ts'
import { NameContents } from '../../features/names/own/name-content.ts'
import { guardFollows, versionOperations } from '../../features/names/versions/operations.ts'
import { guardOwners } from '../../features/owners/guard.ts'
import { Rooms } from '../../features/owners/room.ts'
import { ownerView } from '../../features/owners/view/owner-view.ts'
import { denialOperations } from '../../features/takedown/deny/operations.ts'
import { erase } from '../../features/takedown/erase/erase.ts'
import type { Erasing } from '../../features/takedown/erase/erasing.ts'
import { MAX_BATCHES } from '../../pins/requests/pin-lines.ts'
import { chosenCopies } from '../../pins/status/chosen-copies.ts'
import {
  ClusterStatus,
  type ClusterStatusComponents,
  type ClusterStatusInit
} from '../../pins/status/cluster-status.ts'
import { Holders, type HoldersInit } from './holders.ts'
import { listedPins, listedStatus } from './listed-pins.ts'
import { type PeerOperationsComponents, type PeerOperationsInit, peerOperations } from './peers.ts'
import { pinOperations } from './pins.ts'
import { Repositories } from './repositories.ts'
import { SizeOperations } from './sizes.ts'
import type { Workers } from './workers.ts'

export interface ClusterPeerComponents
  extends ClusterStatusComponents,
    Pick<BackupOperationsComponents, 'backupState' | 'services'>,
    Pick<ClusterBlocksComponents, 'ipfsNodeOf' | 'logger'>,
    Pick<PeerOperationsComponents, 'servers' | 'directory' | 'mover'> {
  readonly connector: IpfsConnector
  /** The same node without the denied blocks. @default `connector` */
  readonly refusing?: IpfsConnector
  readonly denyList?: DenyListSource
  readonly copies: Copies
  readonly trash: TrashApi
  readonly series: SeriesParts
  readonly names: ClusterPeer['names']
  readonly owners: ClusterPeer['owners']
  readonly ownerClaims: ClusterPeer['ownerClaims']
  readonly denials: Denials
  readonly search: ClusterPeer['takedown']['search']
  readonly erasures: ErasureLog
  readonly mirrors: ClusterPeer['mirrors']
  readonly erasing: Pick<Erasing, 'progress' | 'refused'>
  readonly workers: Pick<Workers, 'list'>
}

export interface ClusterPeerInit extends ClusterStatusInit, HoldersInit, PeerOperationsInit, ContentOperationsInit {
  readonly version: string
  /** Rejects all calls that change the cluster. */
  readonly followerMode: boolean
  /** Whether this member only stores. The servers refuse its writes, and this says so before an upload is read. */
  readonly onlyStores?: () => boolean
  /** Adds a remedy to the message of a failed pin or upload. @default none */
  readonly advise?: (message: string) => string
}

/** Also registers the RPC methods that the same operations of other peers call. */
export function createClusterPeer(components: ClusterPeerComponents, init: ClusterPeerInit): ClusterPeer {
  const { members, pins, connector, copies, rpc, health, workers } = components
  const { refusing = connector, denyList } = components
  const status = new ClusterStatus(components, init)
  const onRefused = (refusal: Refusal): void => components.erasing.refused(refusal)
  const sharded = new ShardedUploads({ ...components, onRefused }, init.id)
  const holders = new Holders(components, init)
  const refuseFollower = (): void => {
    if (init.onlyStores?.() === true)
      throw new ApiError('forbidden', 'this member only stores, and cannot change the cluster. Ask another member')
    if (init.followerMode) throw new ApiError('read-only', errorCodes['read-only'].message)
  }
  const advised = (error: unknown): unknown => {
    const message = error instanceof Error ? init.advise?.(error.message) : undefined
    // The message of a `DOMException` cannot be assigned.
    if (message !== undefined) Reflect.set(error as Error, 'message', message)
    return error
  }
  const content = new ContentOperations(
    { pins, connector, denyList, copies, sharded, refuseFollower, advised, onRefused },
    init
  )
  const repositories = new Repositories({ status, holders })
  const blocks = new ClusterBlocks(components, init.id)
  const backup = backupOperations({ ...components, blocks, refuseFollower, onRefused }, init.id)
  const readBlocks: ReadBlocks = (cids, signal) => blocks.read('takedown', cids, signal)
  const nameContents = new NameContents({
    ...components,
    pins: listedPins(pins),
    versions: components.series.versions,
    blocks: (cids, signal) => blocks.read('names', cids, signal),
    survey: (call) => status.survey(call)
  })
  const forOwners = {
    rooms: new Rooms(components.owners, { canDiscard: connector.embedded !== undefined }),
    pins,
    members,
    askCopies: chosenCopies(components, init.id),
    // A batch may read much more than it has brought (`local-claims.ts`).
    batchSlots: new Semaphore(MAX_BATCHES / 4)
  }
  const peer: ClusterPeer = {
    id: init.id,
    version: init.version,
    health,
    mirrors: {
      identity: (call) => components.mirrors.identity(call),
      async decide(from, decision, call) {
        refuseFollower()
        await components.mirrors.decide(from, decision, call)
      }
    },
    trash: {
      list: (selection, call) => components.trash.list(selection, call),
      async *restore(selection, call) {
        refuseFollower()
        yield* components.trash.restore(selection, call)
      },
      async *purge(selection, call) {
        refuseFollower()
        yield* components.trash.purge(selection, call)
      }
    },
    names: guardNames(components.names, nameContents, refuseFollower),
    pins: pinOperations({
      pins: listedPins(pins),
      status: listedStatus(pins, status),
      connector: refusing,
      denyList,
      refuseFollower,
      advised
    }),
    takedown: {
      search: components.search,
      async *erase(request, call) {
        refuseFollower()
        yield* erase({ ...components, id: init.id, readBlocks, variantsOf: peer.denials.variants }, request, call)
      }
    },
    sizes: new SizeOperations({ members, pins: listedPins(pins), connector, rpc }, init.id),
    peers: peerOperations({ ...components, status, holders, refuseFollower }, init),
    content: {
      add: content.add.bind(content),
      cat: content.cat.bind(content),
      repoGc: repositories.repoGc.bind(repositories),
      repoStat: repositories.repoStat.bind(repositories)
    },
    follows: guardFollows(components.series.follows, refuseFollower),
    versions: versionOperations({
      ...components,
      versions: components.series.versions,
      content,
      status: status.one.bind(status),
      ofOwner: (owner) => peer.ofOwner(owner).versions,
      refuseFollower
    }),
    blocks,
    backup,
    ...guardOwners(components, refuseFollower),
    denials: denialOperations({ denials: components.denials, connector, readBlocks, refuseFollower }),
    ofOwner: (owner) =>
      ownerView(
        {
          ...forOwners,
          peer,
          nameContents,
          series: components.series,
          connector: refusing,
          denyList,
          copies,
          refuseFollower
        },
        owner
      ),
    workers: async (options) => [...workers.list(), ...((await connector.embedded?.workers(options)) ?? [])]
  }
  return peer
}
