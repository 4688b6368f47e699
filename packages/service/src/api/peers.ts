/** The operations of the API on the members: list, add, drain and remove them, even out their disks, and transfer leadership. */

import type { AbortOptions } from '@quorate/base'
import { errorCode, retry } from '@quorate/base'
import {
  ApiError,
  type DrainProgress,
  type PeerIdString,
  type PeerInfo,
  type RaftPeer,
  type RebalanceProgress
} from '@quorate/client/api'
import type { PeerDirectory } from '../members/peer-directory.ts'
import { nameOfPeer } from '../peer-names.ts'
import { watchDrain } from '../pins/placement/drain.ts'
import type { HandOver } from '../pins/placement/hand-over.ts'
import { type RebalanceComponents, rebalance } from '../pins/placement/rebalance.ts'
import type { ClusterStatus } from '../pins/status/cluster-status.ts'
import type { Members, PeersApi, Pins, Servers } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'

import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { Holders } from './holders.ts'

/** The members notice within this time that one has failed. */
const FAILURE_TIMEOUT_MS = 10_000
const ANSWER_TIMEOUT_MS = 1_000
const ANSWER_INTERVAL_MS = 100

/** Moves pins to other peers (`rebalance.ts`). */
export type PinMover = Pick<RebalanceComponents, 'move' | 'zones'>

export interface PeerOperationsComponents {
  readonly members: Members
  readonly servers: Servers
  readonly directory: Pick<PeerDirectory, 'info' | 'infoOf' | 'peers'>
  readonly pins: Pins
  readonly status: ClusterStatus
  readonly holders: Holders
  readonly rpc: PeerRpc
  /** Moves pins, or on a peer without consensus lets a server do all of `rebalance`. */
  readonly mover: PinMover | PeersApi['rebalance']
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
}

export interface PeerOperationsInit {
  readonly id: PeerIdString
  /** Whether a leader has confirmed that this peer is not a member any more. @default never */
  readonly isRemoved?: (() => boolean) | undefined
  /** Why no pin may be moved at the moment. @default never */
  readonly pausedFor?: (() => string | undefined) | undefined
  /** Begins the last step of a drain. @default there is none */
  readonly handOver?: ((peer: PeerIdString, isDown: boolean) => HandOver) | undefined
}

export class PeerOperations implements PeersApi {
  readonly #parts: PeerOperationsComponents
  readonly #init: PeerOperationsInit

  constructor(components: PeerOperationsComponents, init: PeerOperationsInit) {
    this.#parts = components
    this.#init = init
    components.rpc.handle(rpcMethods.peer.info, (_request, { signal }) => this.info({ signal }))
  }

  info(options: AbortOptions = {}): Promise<PeerInfo> {
    return this.#parts.directory.info(options)
  }

  list(options: AbortOptions = {}): AsyncIterable<PeerInfo> {
    return this.#parts.directory.peers(options)
  }

  async add(peer: PeerIdString, options: AbortOptions = {}): Promise<PeerInfo> {
    this.#parts.refuseFollower()
    await this.#parts.servers.add(peer, options)
    return await this.#parts.directory.infoOf(peer, options)
  }

  async remove(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    this.#parts.refuseFollower()
    const { members, servers } = this.#parts
    // Only a peer that answers is drained. The copies of a failed peer are replaced after its removal.
    // No pin depends on a copy that does not count, and its holder must not be able to delay its removal.
    const storing = members.list().find(({ id }) => id === peer)?.storing
    if (members.ids().length > 1 && storing !== 'uncounted' && (await this.#answers(peer, options))) {
      try {
        for await (const { stuck, removed = 0 } of this.drain(peer, options)) {
          if (stuck === 0) continue
          const trash =
            removed === 0
              ? ''
              : `. ${removed} of them are in the trash, which keeps their content: "pin purge" gives it up`
          throw new ApiError(
            'peer-needed',
            `cannot remove ${nameOfPeer(peer)}: ${stuck} pins have no copy elsewhere, and no other peer can hold them${trash}`
          )
        }
      } catch (error) {
        // It is still a member, so it may hold pins again, also if the caller has cancelled the request.
        await this.undrain(peer).catch(() => undefined)
        throw error
      }
    }
    try {
      await servers.remove(peer, options)
    } catch (error) {
      // A peer may learn of its own removal before this call has its answer, and it ends all requests then.
      if (peer === this.#init.id && this.#init.isRemoved?.() === true) return
      // It stays, so it may get new pins again.
      if (errorCode(error) === 'peer-needed') await this.undrain(peer, options)
      throw error
    }
  }

  /**
   * Whether a member answers now. One that has just stopped may still be listed as alive, and one that has just returned as failed. A busy one is
   * asked until the others, too, say that it has failed.
   */
  async #answers(peer: PeerIdString, options: AbortOptions): Promise<boolean> {
    const { members, rpc } = this.#parts
    if (peer === this.#init.id) return true
    const find = () => members.list().find(({ id }) => id === peer)
    // A member without addresses has never been active.
    if (!find()?.addresses.length) return false
    const isAlive = (): boolean => find()?.status === 'alive'
    try {
      await retry(() => rpc.call(peer, rpcMethods.tracker.count, null, { ...options, timeoutMs: ANSWER_TIMEOUT_MS }), {
        ...options,
        firstPauseMs: ANSWER_INTERVAL_MS,
        timeoutMs: FAILURE_TIMEOUT_MS,
        isTemporary: isAlive
      })
      return true
    } catch (error) {
      options.signal?.throwIfAborted()
      if (isAlive()) throw error
      return false
    }
  }

  async *drain(peer: PeerIdString, options: AbortOptions = {}): AsyncIterable<DrainProgress> {
    this.#parts.refuseFollower()
    this.#refuseWhilePaused(`move the pins of ${nameOfPeer(peer)}`)
    const { members, servers, pins } = this.#parts
    await servers.drain(peer, true, options)
    const isDown = !(await this.#answers(peer, options))
    yield* watchDrain(
      {
        members,
        pins,
        // A peer that is down removes its copies once it is back.
        keptCopies: async (call) => (isDown ? 0 : await this.#parts.holders.keptCopies(peer, call)),
        statuses: (call) => this.#parts.status.all({ local: false, filter: undefined }, call),
        handOver: this.#init.handOver?.(peer, isDown)
      },
      peer,
      options
    )
  }

  #refuseWhilePaused(what: string): void {
    const reason = this.#init.pausedFor?.()
    if (reason !== undefined) throw new ApiError('bad-request', `cannot ${what}: ${reason}`)
  }

  async undrain(peer: PeerIdString, options: AbortOptions = {}): Promise<void> {
    this.#parts.refuseFollower()
    await this.#parts.servers.drain(peer, false, options)
  }

  async *rebalance(options: AbortOptions = {}): AsyncIterable<RebalanceProgress> {
    this.#parts.refuseFollower()
    this.#refuseWhilePaused('rebalance')
    const { members, pins, holders, mover } = this.#parts
    if (typeof mover === 'function') {
      yield* mover(options)
      return
    }
    // A storing member could attract the copies of all others with a false size of its disk.
    const available = members
      .list()
      .filter(
        ({ status, draining, holdsPins, storing }) =>
          status === 'alive' && !draining && holdsPins && storing === undefined
      )
    yield* rebalance(
      {
        ...mover,
        pins,
        measure: (call) =>
          Promise.all(
            available.map(async ({ id: peer }) => {
              const { repoSizeBytes, storageMaxBytes } = await holders.repoStat(peer, call)
              return { peer, usedBytes: repoSizeBytes, totalBytes: storageMaxBytes }
            })
          ),
        sizesAt: (peer, cids, call) => holders.pinSizes(peer, cids, call),
        keptCopies: async (call) => {
          // A peer that does not answer may have some.
          const counts = available.map(({ id }) => holders.keptCopies(id, call).catch(() => 1))
          const total = (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
          call.signal?.throwIfAborted()
          return total
        },
        collectGarbage: async (peer, call) => {
          for await (const _cid of holders.collectGarbage(peer, call));
        }
      },
      options
    )
  }

  raft(options: AbortOptions = {}): AsyncIterable<RaftPeer> {
    return this.#parts.servers.status(options)
  }

  async transfer(to: PeerIdString | undefined, options: AbortOptions = {}): Promise<PeerIdString> {
    this.#parts.refuseFollower()
    return await this.#parts.servers.transfer(to, options)
  }
}
