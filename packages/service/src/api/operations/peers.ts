/**
 * The API operations on members: listing, adding, draining and removing them, rebalancing their disks, and transferring
 * leadership.
 */

import { type AbortOptions, errorCode, retry } from '@quorate/base'
import { ApiError, isPrivate, type PeerIdString, type RebalanceProgress } from '@quorate/client/api'
import type { Members, PeerRemoval, PeersApi, Pins, Servers } from '@quorate/ports'
import type { PeerDirectory } from '../../cluster/members/peer-directory.ts'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { barredIn } from '../../pins/holders.ts'
import { watchDrain } from '../../pins/placement/drain.ts'
import type { HandOver } from '../../pins/placement/hand-over.ts'
import { refuseLossWith } from '../../pins/placement/only-copies.ts'
import { type RebalanceComponents, rebalance } from '../../pins/placement/rebalance.ts'
import type { ClusterStatus } from '../../pins/status/cluster-status.ts'
import type { Holders } from './holders.ts'

/** The time within which the members detect that a member has failed. */
const FAILURE_TIMEOUT_MS = 10_000
const ANSWER_TIMEOUT_MS = 1_000
const ANSWER_INTERVAL_MS = 100

/** Moves pins to other peers (`pins/placement/rebalance.ts`). */
export type PinMover = Pick<RebalanceComponents, 'move' | 'zones'>

export interface PeerOperationsComponents {
  readonly members: Members
  readonly servers: Servers
  readonly directory: Pick<PeerDirectory, 'info' | 'infoOf' | 'peers'>
  readonly pins: Pins
  readonly status: ClusterStatus
  readonly holders: Holders
  readonly rpc: PeerRpc
  /**
   * On a server, the functions that move pins. On a client, a function that delegates the whole `rebalance` operation
   * to a server.
   */
  readonly mover: PinMover | PeersApi['rebalance']
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseIfReadOnly: () => void
}

export interface PeerOperationsInit {
  readonly id: PeerIdString
  /** Returns whether a leader has confirmed that this peer was removed from the cluster. @default always false */
  readonly isRemoved?: (() => boolean) | undefined
  /**
   * Returns the reason why pins must not be moved at the moment, or undefined if they may be moved.
   *
   * @default moving is never paused
   */
  readonly pausedFor?: (() => string | undefined) | undefined
  /** Creates the hand-over, which is the last step of draining a peer. @default a drain has no such step */
  readonly handOver?: ((peer: PeerIdString, isDown: boolean) => HandOver) | undefined
}

export function peerOperations(components: PeerOperationsComponents, init: PeerOperationsInit): PeersApi {
  const { members, servers, directory, pins, status, holders, rpc, refuseIfReadOnly } = components
  const refuseWhilePaused = (what: string): void => {
    const reason = init.pausedFor?.()
    if (reason !== undefined) throw new ApiError('bad-request', `cannot ${what}: ${reason}`)
  }
  rpc.handle(rpcMethods.peer.info, (_request, { signal }) => directory.info({ signal }))
  const api: PeersApi = {
    info: (options = {}) => directory.info(options),
    list: (options = {}) => directory.peers(options),
    async add(peer, options = {}) {
      refuseIfReadOnly()
      await servers.add(peer, options)
      return await directory.infoOf(peer, options)
    },
    async remove(peer, options = {}) {
      refuseIfReadOnly()
      await remove(api, components, init, peer, options)
    },
    async *drain(peer, options = {}) {
      refuseIfReadOnly()
      refuseWhilePaused(`move the pins of ${nameOfPeer(peer)}`)
      await servers.drain(peer, true, options)
      const isDown = !(await answers(components, init.id, peer, options))
      let removals: Awaited<ReturnType<Holders['removals']>> = { count: 0 }
      const handOver = init.handOver?.(peer, isDown)
      yield* watchDrain(
        {
          members,
          pins,
          // Do not wait for a peer that is down to remove its copies. It removes them when it is back.
          async keptCopies(call) {
            if (!isDown) removals = await holders.removals(peer, call)
            return removals.count
          },
          whyKept: () => removals.reason,
          statuses: (call) => status.all({ local: false, filter: undefined }, call),
          handOver,
          trees: handOver
        },
        peer,
        options
      )
    },
    async undrain(peer, options = {}) {
      refuseIfReadOnly()
      await servers.drain(peer, false, options)
    },
    async allowPrivate(peer, isAllowed, options = {}) {
      refuseIfReadOnly()
      await servers.allowPrivate(peer, isAllowed, options)
    },
    async *rebalance(options = {}) {
      refuseIfReadOnly()
      refuseWhilePaused('rebalance')
      yield* evenOut(components, options)
    },
    raft: (options = {}) => servers.status(options),
    async transfer(to, options = {}) {
      refuseIfReadOnly()
      return await servers.transfer(to, options)
    }
  }
  return api
}

async function remove(
  api: PeersApi,
  components: PeerOperationsComponents,
  init: PeerOperationsInit,
  peer: PeerIdString,
  options: PeerRemoval
): Promise<void> {
  const { members, servers } = components
  // Only a peer that responds is drained first. The copies of a failed peer are replaced after its removal. A storing
  // member with `uncounted` copies is not drained either: no pin depends on those copies, and the member must not be
  // able to delay its own removal.
  const member = members.list().find(({ id }) => id === peer)
  const isAlone = members.ids().length <= 1
  const isCounted = member?.storing !== 'uncounted'
  const isUp = isCounted ? !isAlone && (await answers(components, init.id, peer, options)) : member.status === 'alive'
  if (!isUp && peer !== init.id && member?.holdsPins === true && !options.allowLoss)
    await refuseLoss(components, init, peer, options)
  if (isUp && isCounted && !isAlone) {
    try {
      for await (const { stuck, removed = 0 } of api.drain(peer, options)) {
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
      // The peer stays a member, so it must be allowed to get pins again. No signal is passed, so that this also
      // happens if the caller has cancelled the request.
      await api.undrain(peer).catch(() => undefined)
      throw error
    }
  }
  try {
    await servers.remove(peer, options)
  } catch (error) {
    // A peer that removes itself may learn of the removal before this call returns, and then aborts all its requests.
    // That is a success.
    if (peer === init.id && init.isRemoved?.() === true) return
    // The peer stays a member, so it must be allowed to get new pins again.
    if (errorCode(error) === 'peer-needed') await api.undrain(peer, options)
    throw error
  }
}

async function refuseLoss(
  { pins, status }: PeerOperationsComponents,
  init: PeerOperationsInit,
  peer: PeerIdString,
  options: AbortOptions
): Promise<void> {
  // The check must see every acknowledged pin. If the peer was the leader, that takes an election.
  await retry(() => pins.refresh('linearizable', options), {
    ...options,
    firstPauseMs: ANSWER_INTERVAL_MS,
    timeoutMs: FAILURE_TIMEOUT_MS,
    isTemporary: (error) => errorCode(error) === 'consensus-unavailable'
  })
  const statuses = (call: AbortOptions) => status.all({ local: false, filter: undefined }, call)
  await refuseLossWith(peer, { pins, statuses, handOver: init.handOver?.(peer, true) }, options)
}

async function* evenOut(
  { members, pins, holders, mover }: PeerOperationsComponents,
  options: AbortOptions
): AsyncIterable<RebalanceProgress> {
  if (typeof mover === 'function') {
    yield* mover(options)
    return
  }
  // Storing members are excluded, because one could attract the copies of all other members by reporting a false disk
  // size.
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
      mayHold: (peer, pin) => !barredIn(members).has(peer) || !isPrivate(pin),
      latestRoot: (pin, call) => holders.latestRoot(pin, call),
      sizesAt: (peer, cids, call) => holders.pinSizes(peer, cids, call),
      keptCopies: async (call) => {
        // Assume that a peer that does not respond still has a copy to remove.
        const counts = available.map(({ id }) => holders.keptCopies(id, call).catch(() => 1))
        const total = (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
        call.signal?.throwIfAborted()
        return total
      },
      collectGarbage: (peer, call) => holders.freeSpace(peer, call)
    },
    options
  )
}

/**
 * Checks whether a member responds, by sending it a request. The member list is not reliable enough: a member that has
 * just stopped may still be listed as alive, and one that has just returned may be listed as failed. The request is
 * retried while the member is listed as alive, so that a busy member is not mistaken for a failed one.
 */
async function answers(
  { members, rpc }: PeerOperationsComponents,
  self: PeerIdString,
  peer: PeerIdString,
  options: AbortOptions
): Promise<boolean> {
  if (peer === self) return true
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
