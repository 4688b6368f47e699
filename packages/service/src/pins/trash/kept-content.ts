/**
 * Asks the members whether they still have the content of removed pins, and tells them to release that content after a
 * purge. Used by `local-trash.ts`.
 */

import { type AbortOptions, errorMessage, type Logger, slicesOf } from '@quorate/base'
import type { ContentState, PeerIdString, Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Member, Members, PinTracker, TrashEntry } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_ROOTS } from '../../cluster/rpc/schemas.ts'
import { contentAt } from '../copies/ask.ts'
import { hidesPrivate, holdersIn, maySee, memberIn } from '../holders.ts'
import { concerns } from '../tracker/decide.ts'

/**
 * How long to wait for a peer to release the content of purged pins. A client can be slow at this, because it asks its
 * server about each removed pin. After the timeout, only the waiting stops, and the peer continues its work.
 */
const RELEASE_MS = 20_000

export interface FoundContent {
  readonly content: ContentState
  /** The peers that have all blocks. If there are none, the former holders that may still have them. */
  readonly peers: readonly PeerIdString[]
}

export interface KeptContentComponents {
  readonly id: PeerIdString
  readonly members: Members
  readonly rpc: PeerRpc
  readonly connector: IpfsConnector
  /** Releases purged content on this peer, by calling the tracker's `releaseKept`. */
  readonly releaseHere: () => Promise<void>
  readonly tracker: () => Pick<PinTracker, 'releaseUnexplained'> | undefined
  readonly logger: Logger
}

/**
 * Returns the worse of two states, for content that consists of several parts. From best to worst, the states are
 * `present` (a peer has all blocks), `unknown`, and `collected` (no peer has all blocks).
 */
export const worstContent = (a: ContentState, b: ContentState): ContentState =>
  a === 'collected' || b === 'present' ? a : b

export class KeptContent {
  readonly #parts: KeptContentComponents

  constructor(components: KeptContentComponents) {
    this.#parts = components
  }

  /**
   * Returns a function that finds out which members have the content of the given pins. Create a new function for each
   * restore. Once a peer has failed to answer, the function does not ask that peer again, because each later call would
   * have to wait for the same timeout.
   */
  finder(call: AbortOptions): (pins: readonly Pin[]) => Promise<readonly FoundContent[]> {
    const silent = new Set<PeerIdString>()
    const ask = async (member: Member, pins: readonly Pin[]): Promise<readonly (ContentState | undefined)[]> => {
      const { id, status } = member
      if (pins.length === 0 || status !== 'alive' || silent.has(id)) return []
      try {
        const isShown = (pin: Pin): boolean => !hidesPrivate(member) || maySee(pin, id)
        const states = (await contentAt(this.#parts, id, pins.filter(isShown), call)).values()
        return pins.map((pin) => (isShown(pin) ? states.next().value : undefined))
      } catch {
        call.signal?.throwIfAborted()
        silent.add(id)
        return []
      }
    }
    return async (pins) => {
      const members = holdersIn(this.#parts.members)
      const answers = await Promise.all(members.map((member) => ask(member, pins)))
      return pins.map((pin, at): FoundContent => {
        const states = members.map((member, position) => {
          const state = answers[position]![at] ?? (concerns(pin, member) ? 'unknown' : 'collected')
          // A storing member is not trusted, because it could report content that it does not have.
          return member.storing !== undefined && state === 'present' ? 'unknown' : state
        })
        const having = (state: ContentState): PeerIdString[] =>
          members.filter((_member, position) => states[position] === state).map(({ id }) => id)
        const [present, unknown] = [having('present'), having('unknown')]
        if (present.length > 0) return { content: 'present', peers: present }
        return {
          content: unknown.length > 0 ? 'unknown' : 'collected',
          peers: unknown.filter((id) => concerns(pin, memberIn(this.#parts.members, id)))
        }
      })
    }
  }

  /**
   * Tells the former holders of purged pins to release them, in case they have lost their records of the retained
   * content. If a holder misses this, `doctor` reports the pin as unexplained.
   */
  async releaseUnrecorded(purged: readonly TrashEntry[], call: AbortOptions): Promise<void> {
    const { id, rpc, tracker, members } = this.#parts
    const releaseAt = async (peer: PeerIdString): Promise<void> => {
      const own = purged.flatMap(({ pin, keptUntilMs }) => (keptUntilMs && concerns(pin, peer) ? pin.cid : []))
      for (const cids of slicesOf(own, MAX_ROOTS))
        await (peer === id
          ? tracker()?.releaseUnexplained(cids, call)
          : rpc.call(peer, rpcMethods.tracker.release, { cids }, { ...call, timeoutMs: RELEASE_MS }))
    }
    const alive = holdersIn(members).filter(({ status, storing }) => status === 'alive' && storing === undefined)
    await Promise.allSettled(alive.map((member) => releaseAt(member.id)))
  }

  /**
   * Tells all reachable members to release the content of purged pins. A member that misses this call releases the
   * content at its next start, or when the retention period (`cluster.keep_removed`) ends.
   */
  async releaseEverywhere(call: AbortOptions): Promise<void> {
    const { id, rpc, releaseHere, logger } = this.#parts
    const others = holdersIn(this.#parts.members).filter((member) => member.id !== id && member.status === 'alive')
    await Promise.all([
      releaseHere(),
      ...others.map(({ id: peer }) =>
        rpc
          .call(peer, rpcMethods.tracker.releaseKept, null, { ...call, timeoutMs: RELEASE_MS })
          .catch((error: unknown) =>
            logger.warn(
              { peer, error: errorMessage(error) },
              'a peer has not confirmed that it releases purged content'
            )
          )
      )
    ])
  }
}
