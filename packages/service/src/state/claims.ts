/**
 * A claim says that a holder needs a CID, and with which options. The pin of a CID is derived from its claims (decision 0060). Pure functions, which
 * `pin-writes.ts` applies.
 *
 * The allocations, the protection, and the place in sharded content (`type` and `reference`) belong to the pin. All claims of a CID repeat them.
 */

import type { CidString, PeerIdString, Pin, PinOptions } from '@quorate/client/api'
import type { Claim, Holder } from '@quorate/ports'
import { withoutMarks } from './marks.ts'
import { isPart, keepsAllOf } from './removed-pin.ts'

/** The default holder: every caller of the API. */
export const OPERATORS = 'operators'
/** An upload that is not complete: the parts of a DAG, and shards that have no root yet. */
export const UPLOAD = 'upload'

/** The pin has the name and the metadata of the first holder in this order. */
const KINDS = [OPERATORS, 'series', 'mirror', 'root', UPLOAD, 'superseded', 'owner']

const rankOf = (holder: string): number => KINDS.indexOf(holder.split(':', 1)[0]!)

export const isHolder = (text: string): text is Holder =>
  text === OPERATORS ||
  text === UPLOAD ||
  /^(?:series|mirror|root|superseded):./s.test(text) ||
  ownerOf(text) !== undefined

const OWNER_HOLDER = /^owner:([a-z0-9][a-z0-9_.-]{0,63})(?:\/(?:upload|trash|series:[0-9a-f]{32}|superseded:\w+))?$/

/** The holder of an owner's own pin, of its blocks that have no pin, or of what its trash keeps. `series.ts` has that of its versions. */
export const ownerHolder = (owner: string, use?: 'upload' | 'trash'): Holder =>
  use === undefined ? `owner:${owner}` : `owner:${owner}/${use}`

/** The name of the owner, unless it is a holder of the operators. */
export const ownerOf = (holder: string): string | undefined => OWNER_HOLDER.exec(holder)?.[1]

export const isOfOwner = ({ holder }: Pick<Claim, 'holder'>): boolean => holder.startsWith('owner:')

/** The claim of an owner as the pin of the cluster has it, so that other holders learn nothing from that pin. */
export const bare = (pin: Pin): Pin => ({
  ...pin,
  name: '',
  metadata: {},
  origins: [],
  shardSizeBytes: 0,
  pinUpdate: undefined
})

export const rootHolder = (root: CidString): Holder => `root:${root}`
export const mirrorHolder = (datacenter: string): Holder => `mirror:${datacenter}`

/** The holder of a claim that keeps a replaced CID until its successor has its copies (decision 0071). */
export const supersededHolder = (successor: CidString, owner?: string): Holder =>
  owner === undefined ? `superseded:${successor}` : `owner:${owner}/superseded:${successor}`

/** The CID that a superseded claim waits for, also if it is an owner's. Undefined for any other claim. */
export const successorOf = ({ holder }: Pick<Claim, 'holder'>): CidString | undefined =>
  /^(?:owner:[^/]+\/)?superseded:(.+)$/s.exec(holder)?.[1]

/** Whether it is a superseded claim of the operators or of a mirror. */
export const isSuperseded = ({ holder }: Pick<Claim, 'holder'>): boolean => holder.startsWith('superseded:')

/** Whether it is a claim of the operators, or of a feature that works for them. These are the claims that `pin rm` ends. */
export const isOfOperators = (claim: Pick<Claim, 'holder'>): boolean => !isOfOwner(claim) && !isSuperseded(claim)

/** What follows the colon, if the holder is of this kind. */
export const idIn = (holder: Holder, kind: 'series' | 'mirror' | 'root' | 'superseded'): string | undefined =>
  holder.startsWith(`${kind}:`) ? holder.slice(kind.length + 1) : undefined

export interface ClaimedPin {
  readonly pin: Pin
  /** At least one, and one for each holder at most. */
  readonly claims: readonly Claim[]
}

export const claimOf = (claimed: ClaimedPin | undefined, holder: Holder): Pin | undefined =>
  claimed?.claims.find((claim) => claim.holder === holder)?.pin

/** The options of a claim on content that may be sharded. Such content may not fit on one peer, so its copies are the default, and not the cluster's. */
export function withCopiesOfRoot(options: PinOptions, existing: Pin | undefined): PinOptions {
  if (existing?.type !== 'meta-pin' || options.replicationFactorMin !== 0 || options.replicationFactorMax !== 0)
    return options
  const { replicationFactorMin, replicationFactorMax } = existing
  return { ...options, replicationFactorMin, replicationFactorMax }
}

/** The greater of two replication factors or depths. -1 means "all". */
const most = (a: number, b: number): number => (a === -1 || b === -1 ? -1 : Math.max(a, b))

/** Merges claims: the widest mode, the most copies and the latest expiry. The other options are those of the first. */
export const merge = (pins: readonly Pin[]): Pin => pins.reduce(mergeTwo)

const mergeTwo = (first: Pin, second: Pin): Pin => ({
  ...first,
  mode: first.mode === 'direct' ? second.mode : first.mode,
  maxDepth: most(first.maxDepth, second.maxDepth),
  replicationFactorMin: most(first.replicationFactorMin, second.replicationFactorMin),
  replicationFactorMax: most(first.replicationFactorMax, second.replicationFactorMax),
  expireAtMs: first.expireAtMs && second.expireAtMs && Math.max(first.expireAtMs, second.expireAtMs),
  origins: first.origins.length > 0 ? first.origins : second.origins,
  timestampMs: Math.max(first.timestampMs, second.timestampMs)
})

/** Gives a claim what belongs to the pin. */
export function sharing(claim: Pin, { type, reference, allocations, mode, maxDepth, ...pin }: Pin): Pin {
  const { protected: _own, ...options } = claim
  return {
    ...options,
    type,
    reference,
    allocations,
    ...(type !== 'pin' && { mode, maxDepth }),
    ...(pin.protected === true && { protected: true })
  }
}

/**
 * Derives the pin from its claims.
 *
 * @param shared - has what belongs to the pin
 */
export function derivePin(unsorted: readonly Claim[], shared: Pin): ClaimedPin {
  const claims = unsorted
    .map(({ holder, pin }) => ({ holder, pin: sharing(pin, shared) }))
    .sort((a, b) => rankOf(a.holder) - rankOf(b.holder) || (a.holder < b.holder ? -1 : 1))
  return { pin: merge(claims.map(({ pin }) => pin)), claims }
}

/**
 * Adds or replaces the claim of one holder.
 *
 * @param claim - its allocations were chosen for it alone
 * @param replaces - another holder, whose claim this one takes over
 */
export function withClaim(before: ClaimedPin | undefined, claim: Claim, replaces?: Holder): ClaimedPin {
  const others = before?.claims.filter(({ holder }) => holder !== claim.holder && holder !== replaces) ?? []
  // Only `protect` removes a protection.
  const protection = (before?.pin.protected === true || claim.pin.protected === true) && { protected: true }
  // A change of the form releases the present copies before the new ones exist. Only the operators may cause it, and not to content of an owner.
  const owned = others.filter(isOfOwner)
  const keepsShards = claim.holder !== OPERATORS || (owned.length > 0 && claim.pin.type !== 'meta-pin')
  if (before?.pin.type === 'meta-pin' && keepsShards)
    return derivePin([...others, claim], { ...before.pin, ...protection })
  if (claim.pin.type === 'meta-pin' && owned.some(({ pin }) => pin.type === 'pin' && pin.mode === 'recursive')) {
    const pin = { ...claim.pin, type: 'pin', reference: undefined, mode: 'recursive', maxDepth: -1 } as const
    return withClaim(before, { holder: claim.holder, pin }, replaces)
  }
  if (before === undefined || others.length === 0) return derivePin([claim], { ...claim.pin, ...protection })
  // The lists of other roots lead through a shard.
  const form = isPart(before.pin) ? before.pin : claim.pin
  const needed = merge(others.map(({ pin }) => pin))
  const allocations = form.type === 'meta-pin' ? [] : allocationsFor(claim, needed)
  return derivePin([...others, claim], { ...form, allocations, ...protection })
}

/**
 * The operators choose the peers, and other holders only add some. Neither takes a copy away that the others need.
 *
 * @param needed - the other claims together, with the present allocations
 */
function allocationsFor({ holder, pin }: Claim, needed: Pin): readonly PeerIdString[] {
  if (pin.replicationFactorMin === -1 || needed.replicationFactorMin === -1) return []
  const [asked, present] = [pin.allocations, needed.allocations]
  // Without allocations, every peer holds the pin until the leader has chosen enough of them.
  if (present.length === 0 && asked.length < needed.replicationFactorMin) return []
  const peers = new Set(holder === OPERATORS ? [...asked, ...present] : [...present, ...asked])
  return [...peers].slice(0, Math.max(asked.length, Math.min(present.length, needed.replicationFactorMax)))
}

/** Removes the claim of one holder. @returns undefined if it was the last */
export const withoutClaim = (claimed: ClaimedPin, holder: Holder): ClaimedPin | undefined =>
  withOnly(claimed, (claim) => claim.holder !== holder)

/** The pin as it would be without owners and without superseded claims. @returns undefined if it has no other claims */
export const withoutOwners = (claimed: ClaimedPin | undefined): ClaimedPin | undefined =>
  claimed?.claims.every(isOfOperators) === false ? withOnly(claimed, isOfOperators) : claimed

/** Why the operators cannot remove or replace a pin. */
export function onlyOwnersHave({ claims }: ClaimedPin): string {
  const owners = [...new Set(claims.flatMap(({ holder }) => ownerOf(holder) ?? []))]
  const more = owners.length > 1 ? `, and ${owners.length - 1} more` : ''
  return `only owners have it (${owners[0]}${more}). Use quorate-ctl --owner ${owners[0]} pin rm`
}

/** The pin as the API lists it. @returns undefined if it has only superseded claims */
export const unlessHidden = (claimed: ClaimedPin | undefined): Pin | undefined =>
  claimed?.claims.some(isSuperseded) === true ? withOnly(claimed, (claim) => !isSuperseded(claim))?.pin : claimed?.pin

/**
 * Turns claims into one superseded claim, which keeps the same content with the same copies. It has no expiry, because it ends with its successor.
 *
 * @param isReplaced - must be true for at least one claim
 */
export function superseded(before: ClaimedPin, holder: Holder, isReplaced: (claim: Claim) => boolean): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.holder === holder || isReplaced(claim)
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const others = before.claims.filter((claim) => !isMerged(claim))
  return derivePin([{ holder, pin: { ...pin, expireAtMs: undefined } }, ...others], before.pin)
}

/**
 * Changes the claims of one owner. A protection does not bind an owner, so the operators get a claim if a protected pin would lose content.
 *
 * @param added - without allocations, such a claim takes those of the pin
 */
export function withOwnersClaims(
  before: ClaimedPin | undefined,
  added: readonly Claim[],
  ended: readonly Holder[]
): ClaimedPin | undefined {
  let after = before
  for (const { holder, pin } of added) {
    const present = after?.pin.allocations.slice(0, Math.max(0, pin.replicationFactorMax)) ?? []
    const allocations = pin.allocations.length > 0 ? pin.allocations : present
    after = withClaim(after, { holder, pin: { ...bare(pin), allocations } })
  }
  if (after !== undefined && ended.length > 0) after = withOnly(after, ({ holder }) => !ended.includes(holder))
  if (before?.pin.protected !== true || keepsAllOf(after?.pin, before.pin)) return after
  const pin = { ...before.pin, metadata: withoutMarks(before.pin.metadata), expireAtMs: undefined }
  return withClaim(after, { holder: OPERATORS, pin })
}

/** @returns undefined if no claim stays */
export function withOnly({ pin, claims }: ClaimedPin, stays: (claim: Claim) => boolean): ClaimedPin | undefined {
  const others = claims.filter(stays)
  if (others.length === 0) return undefined
  const { replicationFactorMax } = merge(others.map((claim) => claim.pin))
  return derivePin(others, { ...pin, allocations: pin.allocations.slice(0, Math.max(0, replicationFactorMax)) })
}

/** Ends the claim of a holder, and lets the operators keep what it has kept. */
export function handedOver(before: ClaimedPin, holder: Holder): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.holder === OPERATORS || claim.holder === holder
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const own = { holder: OPERATORS, pin: { ...pin, metadata: withoutMarks(pin.metadata) } } as const
  return derivePin([own, ...before.claims.filter((claim) => !isMerged(claim))], before.pin)
}
