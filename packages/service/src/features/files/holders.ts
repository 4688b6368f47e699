/** Chooses the replication factors and the holders of a tree's next version, and measures that version. */

import { type AbortOptions, Backoff, Deadline } from '@quorate/base'
import {
  ApiError,
  type CidString,
  defaultPinOptions,
  NotEnoughAllocationsError,
  type PeerIdString
} from '@quorate/client/api'
import type { TreeCopies } from '@quorate/ports'
import { NoRoomError } from '../../pins/allocation/allocate.ts'
import { sizesAt } from '../../pins/copies/ask.ts'
import { barredIn, holdersIn, requirePrivateHolder } from '../../pins/holders.ts'
import { isEverywhere, preparePin } from '../../pins/requests/pin-request.ts'
import { checkFactors } from '../../state/pins/replication-factors.ts'
import type { StoredTree } from '../../state/trees/stored-tree.ts'
import type { PeerParts, ServerParts } from '../feature.ts'
import { measureDag, refuseCopies } from '../owners/index.ts'
import type { Placement } from './calls.ts'
import { MAKE_ROOM } from './copies.ts'
import { findLostEverywhere, type LossSearch, type LostFile } from './lost-files.ts'

/**
 * With the replication factor -1, a change needs this many copies. A tree stays writable if one of three peers is down.
 */
const COPIES_OF_EVERYWHERE = 2
/**
 * How long the leader waits for an embedded node to report the size of a version, before it measures the DAG itself.
 */
const SIZE_WAIT_MS = 10_000
const SIZE_CALL_MS = 2000

export type TreeHoldersComponents = Pick<PeerParts, 'id' | 'config' | 'members' | 'rpc' | 'connector' | 'tracker'> &
  Pick<ServerParts, 'state' | 'allocate' | 'isAlive'>

export interface HolderChoice {
  /** The peers to prefer if the tree needs new holders. */
  readonly placed?: readonly PeerIdString[]
  /** Peers that have just failed to make a copy. They are treated as if they were down. */
  readonly failed?: ReadonlySet<PeerIdString>
  /** A removal from a private tree works even if too few members may hold that tree. */
  readonly isRemoval?: boolean
}

export class TreeHolders {
  readonly #parts: TreeHoldersComponents

  constructor(components: TreeHoldersComponents) {
    this.#parts = components
  }

  /**
   * Returns the replication factors of a tree's next version. A new tree gets the cluster's defaults, within the limit
   * of its owner.
   *
   * @param asked - the factors that a caller wants to set
   * @throws {InvalidPinError} if `asked` is invalid, or states more copies than the owner may have
   */
  copiesOf({ id, current }: StoredTree, asked?: TreeCopies): TreeCopies {
    if (asked === undefined && current !== undefined)
      return { replicationFactorMin: current.replicationFactorMin, replicationFactorMax: current.replicationFactorMax }
    const { config, state } = this.#parts
    const { maxCopies = 0 } = state.owners.all.get(id) ?? {}
    if (asked !== undefined) refuseCopies({ name: id, maxCopies }, asked)
    const min = asked?.replicationFactorMin || config.cluster.replicationFactorMin
    const max = asked?.replicationFactorMax || config.cluster.replicationFactorMax
    checkFactors(min, max)
    if (maxCopies === 0) return { replicationFactorMin: min, replicationFactorMax: max }
    return {
      replicationFactorMin: Math.min(maxCopies, min === -1 ? this.#minimumOfAll() : min),
      replicationFactorMax: max === -1 ? maxCopies : Math.min(maxCopies, max)
    }
  }

  #minimumOfAll(holders = holdersIn(this.#parts.members)): number {
    const counted = holders.filter(({ storing }) => storing !== 'uncounted')
    return Math.max(1, Math.min(COPIES_OF_EVERYWHERE, counted.length))
  }

  /**
   * Chooses the holders. The tree keeps its holders, also those that are down, as long as enough of them are up to
   * reach the minimum. Otherwise live peers take the places of those that are down.
   *
   * @returns the placement, and in `from` the allocations of the current root
   * @throws {NotEnoughAllocationsError} or `disk-full` if only room is lacking
   */
  async place(
    tree: StoredTree,
    copies: TreeCopies,
    choice: HolderChoice
  ): Promise<Placement & { readonly from: readonly PeerIdString[] }> {
    const { members } = this.#parts
    if (tree.isPublic) return { ...(await this.#choose(tree, copies, choice)), isPublic: true }
    const barred = barredIn(members)
    if (barred.size === 0) return await this.#choose(tree, copies, choice)
    const allowed = (peers: readonly PeerIdString[]) => peers.filter((peer) => !barred.has(peer))
    try {
      requirePrivateHolder(members)
      const placement = await this.#choose(tree, copies, choice)
      return { ...placement, holders: allowed(placement.holders) }
    } catch (error) {
      if (choice.isRemoval !== true || !(error instanceof NotEnoughAllocationsError)) throw error
      // The members that should not have the tree keep it, because nobody can replace them.
      const placement = await this.#choose(tree, copies, choice, 0)
      const count = allowed(placement.holders).length
      if (count === 0 && !placement.holders.some((peer) => barred.get(peer) === 'kubo')) throw error
      return { ...placement, minimum: Math.min(placement.minimum, count || placement.holders.length) }
    }
  }

  /** @param least - the number of holders without which the choice fails */
  async #choose(
    { current, isPublic }: StoredTree,
    copies: TreeCopies,
    { placed = [], failed }: HolderChoice,
    least = copies.replicationFactorMin
  ): Promise<Placement & { readonly from: readonly PeerIdString[] }> {
    const { state, members, allocate, isAlive } = this.#parts
    const existing = current && (await state.get(current.root))
    const from = existing?.allocations ?? []
    const all = holdersIn(members).filter(({ skipsPrivate }) => isPublic || skipsPrivate !== true)
    if (isEverywhere(copies)) return { holders: all.map(({ id }) => id), minimum: this.#minimumOfAll(all), from }
    const minimum = copies.replicationFactorMin
    const pin = {
      ...preparePin('', defaultPinOptions, undefined, copies, 0),
      replicationFactorMin: least,
      private: !isPublic
    }
    const request = { pin, existing, userAllocations: placed, wantedMin: minimum }
    let holders: readonly PeerIdString[]
    try {
      holders = allocate(request)
    } catch (error) {
      if (error instanceof NoRoomError) throw new ApiError('disk-full', `${error.message} ${MAKE_ROOM}`)
      if (!(error instanceof NotEnoughAllocationsError) || existing === undefined) throw error
      // The allocator counts only the peers that it would have to add.
      throw new NotEnoughAllocationsError(
        `too few peers are available for ${minimum} ${minimum === 1 ? 'copy' : 'copies'} of the tree. In addition to its current holders, there are ${error.message}`
      )
    }
    const down = all.filter(({ id, status }) => status !== 'alive' || !isAlive(id) || failed?.has(id))
    const excluded = new Set(down.map(({ id }) => id))
    const live = all.filter(({ id, storing }) => holders.includes(id) && !excluded.has(id) && storing !== 'uncounted')
    // The copies of storing members are accepted only together with that of a full member (see `Copies.wait`).
    if (live.length >= minimum && live.some(({ storing }) => storing === undefined)) return { holders, minimum, from }
    try {
      return { holders: allocate({ ...request, excluded }), minimum, from }
    } catch {
      // There is no replacement. The wait for the copies then succeeds if a holder returns, or reports what is wrong.
      return { holders, minimum, from }
    }
  }

  findLost(search: LossSearch, arriving: ReadonlySet<CidString>, signal: AbortSignal): Promise<readonly LostFile[]> {
    return findLostEverywhere(this.#parts, search, arriving, signal)
  }

  /** Returns the size of a version that has its copies. Storing members are not asked, because they could lie. */
  async measure(cid: CidString, { holders }: Placement, { signal }: Required<AbortOptions>): Promise<number> {
    const { members, connector, isAlive } = this.#parts
    const asked = members.list().filter(({ id, storing }) => holders.includes(id) && !storing && isAlive(id))
    const isQuick = connector.embedded !== undefined || asked.some(({ node }) => node === 'embedded')
    const endMs = performance.now() + (isQuick && asked.length > 0 ? SIZE_WAIT_MS : 0)
    const backoff = new Backoff(2, 250)
    do {
      const bytes = await Promise.any(asked.map(({ id }) => this.#sizeAt(id, cid, signal))).catch(() => undefined)
      if (bytes !== undefined) return bytes
      await backoff.wait(signal)
      signal.throwIfAborted()
    } while (performance.now() < endMs)
    const getBlock = connector.getBlock.bind(connector)
    return await measureDag({ cid, mode: 'recursive' }, { signal, getBlock, count: () => undefined })
  }

  /** Rejects if the peer does not know the size. */
  async #sizeAt(peer: PeerIdString, cid: CidString, outer: AbortSignal): Promise<number> {
    using deadline = new Deadline(SIZE_CALL_MS, outer)
    const [bytes] = await sizesAt(this.#parts, peer, [{ cid, mode: 'recursive' }], { signal: deadline.signal })
    return bytes ?? (await Promise.reject(new Error(`${peer} has not measured ${cid}`)))
  }
}
