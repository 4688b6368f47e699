/**
 * Lists the claims on the roots that a search has found. Unlike `pin why`, it also lists records that do not keep any
 * content, such as failed pins and trash entries whose content has expired.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import { type CidString, defaultPinOptions, type Pin, type PinClaim, type PinClaims } from '@quorate/client/api'
import { blockKey, parseCid } from '@quorate/ipfs/dag'
import type { TrashEntry } from '@quorate/ports'
import { preparePin } from '../../../pins/requests/pin-request.ts'
import { type WhyComponents, whyKept } from '../../../pins/requests/why.ts'
import { listShards, type ShardListComponents } from '../../../pins/shards/shard-list.ts'
import type { OwnedContent } from '../../../state/owners/owned-content.ts'
import { visibleEntry } from '../../../state/owners/owners-state.ts'
import { withoutOwners } from '../../../state/pins/claims.ts'
import { isPart, keepsAllOf } from '../../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'

export interface FoundClaimsComponents extends WhyComponents, ShardListComponents {
  readonly state: WhyComponents['state'] & Pick<PinsetState, 'trashPages' | 'owners'>
}

const EVERYWHERE = { replicationFactorMin: -1, replicationFactorMax: -1 }

interface Unlisted {
  readonly pin: Pin
  readonly removedAtMs?: number
  readonly owner?: string
}

/**
 * Yields the roots that are outside the pinset but may still be stored: the entries of every trash, the pending and
 * failed pins of owners, and content that owners have stopped claiming.
 */
export async function* unlistedPins(
  state: FoundClaimsComponents['state'],
  call: AbortOptions
): AsyncGenerator<readonly Unlisted[]> {
  yield* state.trashPages(call)
  for (const part of ['removed', 'request'] as const) {
    for await (const page of state.owners.having(part, call))
      yield page.map((content) => ({ ...content[part]!, owner: content.owner }))
  }
  for await (const page of state.owners.having('left', call))
    yield page.map((content) => ({ pin: pinOfLeftover(content), owner: content.owner }))
}

const pinOfLeftover = ({ cid, left }: OwnedContent): Pin =>
  preparePin(cid, { ...defaultPinOptions, mode: left!.mode }, undefined, EVERYWHERE, 0)

export class FoundClaims {
  /** The roots that the members have reported. */
  readonly roots = new Set<CidString>()
  readonly #parts: FoundClaimsComponents
  readonly #key: string
  /** The sharded roots that have a shard among the reported roots. */
  readonly #sharded = new Set<CidString>()
  /** For each root, the owners that have it in their trash, as a pending or failed pin, or as leftover content. */
  readonly #owners = new Map<CidString, Set<string>>()

  constructor(components: FoundClaimsComponents, block: CidString) {
    this.#parts = components
    this.#key = blockKey(parseCid(block))
  }

  /**
   * Adds the sharded roots and the owners that belong to the reported roots. Call it once all members have reported.
   *
   * @returns the reason why a sharded root may have been missed, or undefined if none was
   */
  async complete(call: AbortOptions): Promise<string | undefined> {
    if (this.roots.size === 0) return undefined
    const fault = await this.#addShardedRoots(call)
    for (const root of this.#sharded) this.roots.add(root)
    for await (const page of unlistedPins(this.#parts.state, call)) {
      for (const { pin, owner } of page) {
        if (owner !== undefined && this.roots.has(pin.cid))
          this.#owners.set(pin.cid, (this.#owners.get(pin.cid) ?? new Set<string>()).add(owner))
      }
    }
    return fault
  }

  /**
   * Returns the claims on one root, as an array with one element. The array is empty if the cluster has no record of
   * the root, which happens if only an IPFS node has pinned it. It is also empty if all claims are direct and so do not
   * include the block.
   */
  async describe(cid: CidString, call: AbortOptions): Promise<PinClaims[]> {
    const { state } = this.#parts
    const why = await whyKept(cid, this.#parts, call)
    const claims = [...why.claims]
    const add = (claim: PinClaim): void => {
      if (!claims.some(({ holder, id }) => holder === claim.holder && id === claim.id)) claims.push(claim)
    }
    const { entry } = await state.withEntry(cid)
    if (entry !== undefined && !keepsAllOf(withoutOwners(await state.claims(cid))?.pin, entry.pin))
      add(claimOfEntry('trash', entry.by, entry))
    for (const owner of this.#owners.get(cid) ?? []) {
      const content = await state.owners.content(owner, cid)
      const removed = visibleEntry(content)
      if (removed !== undefined) add(claimOfEntry('owner-trash', owner, removed))
      if (content?.request !== undefined) add({ holder: 'owner-request', id: owner, pin: content.request.pin })
      if (content?.left !== undefined && removed?.pin.mode !== content.left.mode)
        add({ holder: 'owner-leftover', id: owner, pin: pinOfLeftover(content) })
    }
    const isInEachMode = this.#sharded.has(cid) || blockKey(parseCid(cid)) === this.#key
    return claims.some(({ pin }) => isInEachMode || pin.mode === 'recursive') ? [{ ...why, claims }] : []
  }

  async #addShardedRoots(call: AbortOptions): Promise<string | undefined> {
    const { state, shards } = this.#parts
    const parts = new Set<CidString>()
    for (const cid of this.roots) {
      call.signal?.throwIfAborted()
      const { pin, entry } = await state.withEntry(cid)
      if (![pin, entry?.pin].some((form) => form !== undefined && isPart(form))) continue
      parts.add(cid)
      const claimed = await state.claims(cid)
      for (const root of claimed === undefined ? [] : await shards.rootsOf(claimed, call)) this.#sharded.add(root)
    }
    if (parts.size === 0) return undefined
    let fault: string | undefined
    for await (const page of unlistedPins(state, call)) {
      for (const { pin, removedAtMs = Number.POSITIVE_INFINITY } of page.filter(({ pin }) => pin.type === 'meta-pin')) {
        try {
          const list = await listShards(pin, this.#parts, { ...call, removedAtMs })
          if (list.shards.some(({ cid }) => parts.has(cid))) this.#sharded.add(pin.cid)
        } catch (error) {
          call.signal?.throwIfAborted()
          fault = `it cannot read which shards the removed pin ${pin.cid} has: ${errorMessage(error)}`
        }
      }
    }
    return fault
  }
}

/** Presents a trash entry as a claim. The claim has no expiry time, because it does not keep any content. */
function claimOfEntry(holder: string, id: string, entry: TrashEntry): PinClaim {
  const { protected: _protected, ...pin } = entry.pin
  return { holder, id, pin: { ...pin, expireAtMs: undefined } }
}
