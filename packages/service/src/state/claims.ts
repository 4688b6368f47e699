/**
 * A claim says that a claimant needs a CID, and with which options. The pin of a CID is derived from its claims (decision 0060). Pure functions, which
 * `pin-writes.ts` applies.
 *
 * The allocations, the protection, and the place in sharded content (`type` and `reference`) belong to the pin. All claims of a CID repeat them.
 */

import type { CidString, PeerIdString, Pin, PinOptions } from '@quorate/client/api'
import type { Claim, Claimant } from '@quorate/ports'
import { withoutMarks } from './marks.ts'
import { isPart, keepsAllOf } from './removed-pin.ts'

/** The default claimant: every caller of the API. */
export const OPERATORS = 'operators'
/** An upload that is not complete: the parts of a DAG, and shards that have no root yet. */
export const UPLOAD = 'upload'

/** The pin has the name and the metadata of the first claimant in this order. */
const KINDS = [OPERATORS, 'series', 'mirror', 'root', UPLOAD, 'superseded', 'owner']

const rankOf = (claimant: string): number => KINDS.indexOf(claimant.split(':', 1)[0]!)

export const isClaimant = (text: string): text is Claimant =>
  text === OPERATORS ||
  text === UPLOAD ||
  /^(?:series|mirror|root|superseded):./s.test(text) ||
  ownerOf(text) !== undefined

const OWNER_CLAIMANT = /^owner:([a-z0-9][a-z0-9_.-]{0,63})(?:\/(?:upload|trash|series:[0-9a-f]{32}|superseded:\w+))?$/

/** The claimant of an owner's own pin, of its blocks that have no pin, or of what its trash keeps. `series.ts` has that of its versions. */
export const ownerClaimant = (owner: string, use?: 'upload' | 'trash'): Claimant =>
  use === undefined ? `owner:${owner}` : `owner:${owner}/${use}`

/** The name of the owner, unless it is a claimant of the operators. */
export const ownerOf = (claimant: string): string | undefined => OWNER_CLAIMANT.exec(claimant)?.[1]

export const isOfOwner = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('owner:')

/** The claim of an owner as the pin of the cluster has it, so that other claimants learn nothing from that pin. */
export const bare = (pin: Pin): Pin => ({
  ...pin,
  name: '',
  metadata: {},
  origins: [],
  shardSizeBytes: 0,
  pinUpdate: undefined
})

export const rootClaimant = (root: CidString): Claimant => `root:${root}`
export const mirrorClaimant = (datacenter: string): Claimant => `mirror:${datacenter}`

/** The claimant of a claim that keeps a replaced CID until its successor has its copies (decision 0071). */
export const supersededClaimant = (successor: CidString, owner?: string): Claimant =>
  owner === undefined ? `superseded:${successor}` : `owner:${owner}/superseded:${successor}`

/** The CID that a superseded claim waits for, also if it is an owner's. Undefined for any other claim. */
export const successorOf = ({ claimant }: Pick<Claim, 'claimant'>): CidString | undefined =>
  /^(?:owner:[^/]+\/)?superseded:(.+)$/s.exec(claimant)?.[1]

/** Whether it is a superseded claim of the operators or of a mirror. */
export const isSuperseded = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('superseded:')

/** Whether it is a claim of the operators, or of a feature that works for them. These are the claims that `pin rm` ends. */
export const isOfOperators = (claim: Pick<Claim, 'claimant'>): boolean => !isOfOwner(claim) && !isSuperseded(claim)

/** What follows the colon, if the claimant is of this kind. */
export const idIn = (claimant: Claimant, kind: 'series' | 'mirror' | 'root' | 'superseded'): string | undefined =>
  claimant.startsWith(`${kind}:`) ? claimant.slice(kind.length + 1) : undefined

export interface ClaimedPin {
  readonly pin: Pin
  /** At least one, and one for each claimant at most. */
  readonly claims: readonly Claim[]
}

export const claimOf = (claimed: ClaimedPin | undefined, claimant: Claimant): Pin | undefined =>
  claimed?.claims.find((claim) => claim.claimant === claimant)?.pin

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
    .map(({ claimant, pin }) => ({ claimant, pin: sharing(pin, shared) }))
    .sort((a, b) => rankOf(a.claimant) - rankOf(b.claimant) || (a.claimant < b.claimant ? -1 : 1))
  return { pin: merge(claims.map(({ pin }) => pin)), claims }
}

/**
 * Adds or replaces the claim of one claimant.
 *
 * @param claim - its allocations were chosen for it alone
 * @param replaces - another claimant, whose claim this one takes over
 */
export function withClaim(before: ClaimedPin | undefined, claim: Claim, replaces?: Claimant): ClaimedPin {
  const others = before?.claims.filter(({ claimant }) => claimant !== claim.claimant && claimant !== replaces) ?? []
  // Only `protect` removes a protection.
  const protection = (before?.pin.protected === true || claim.pin.protected === true) && { protected: true }
  // A change of the form releases the present copies before the new ones exist. Only the operators may cause it, and not to content of an owner.
  const owned = others.filter(isOfOwner)
  const keepsShards = claim.claimant !== OPERATORS || (owned.length > 0 && claim.pin.type !== 'meta-pin')
  if (before?.pin.type === 'meta-pin' && keepsShards)
    return derivePin([...others, claim], { ...before.pin, ...protection })
  if (claim.pin.type === 'meta-pin' && owned.some(({ pin }) => pin.type === 'pin' && pin.mode === 'recursive')) {
    const pin = { ...claim.pin, type: 'pin', reference: undefined, mode: 'recursive', maxDepth: -1 } as const
    return withClaim(before, { claimant: claim.claimant, pin }, replaces)
  }
  if (before === undefined || others.length === 0) return derivePin([claim], { ...claim.pin, ...protection })
  // The lists of other roots lead through a shard.
  const form = isPart(before.pin) ? before.pin : claim.pin
  const needed = merge(others.map(({ pin }) => pin))
  const allocations = form.type === 'meta-pin' ? [] : allocationsFor(claim, needed)
  return derivePin([...others, claim], { ...form, allocations, ...protection })
}

/**
 * The operators choose the peers, and other claimants only add some. Neither takes a copy away that the others need.
 *
 * @param needed - the other claims together, with the present allocations
 */
function allocationsFor({ claimant, pin }: Claim, needed: Pin): readonly PeerIdString[] {
  if (pin.replicationFactorMin === -1 || needed.replicationFactorMin === -1) return []
  const [asked, present] = [pin.allocations, needed.allocations]
  // Without allocations, every peer holds the pin until the leader has chosen enough of them.
  if (present.length === 0 && asked.length < needed.replicationFactorMin) return []
  const peers = new Set(claimant === OPERATORS ? [...asked, ...present] : [...present, ...asked])
  return [...peers].slice(0, Math.max(asked.length, Math.min(present.length, needed.replicationFactorMax)))
}

/** Removes the claim of one claimant. @returns undefined if it was the last */
export const withoutClaim = (claimed: ClaimedPin, claimant: Claimant): ClaimedPin | undefined =>
  withOnly(claimed, (claim) => claim.claimant !== claimant)

/** The pin as it would be without owners and without superseded claims. @returns undefined if it has no other claims */
export const withoutOwners = (claimed: ClaimedPin | undefined): ClaimedPin | undefined =>
  claimed?.claims.every(isOfOperators) === false ? withOnly(claimed, isOfOperators) : claimed

/** Why the operators cannot remove or replace a pin. */
export function onlyOwnersHave({ claims }: ClaimedPin): string {
  const owners = [...new Set(claims.flatMap(({ claimant }) => ownerOf(claimant) ?? []))]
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
export function superseded(before: ClaimedPin, claimant: Claimant, isReplaced: (claim: Claim) => boolean): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.claimant === claimant || isReplaced(claim)
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const others = before.claims.filter((claim) => !isMerged(claim))
  return derivePin([{ claimant, pin: { ...pin, expireAtMs: undefined } }, ...others], before.pin)
}

/**
 * Changes the claims of one owner. A protection does not bind an owner, so the operators get a claim if a protected pin would lose content.
 *
 * @param added - without allocations, such a claim takes those of the pin
 */
export function withOwnersClaims(
  before: ClaimedPin | undefined,
  added: readonly Claim[],
  ended: readonly Claimant[]
): ClaimedPin | undefined {
  let after = before
  for (const { claimant, pin } of added) {
    const present = after?.pin.allocations.slice(0, Math.max(0, pin.replicationFactorMax)) ?? []
    const allocations = pin.allocations.length > 0 ? pin.allocations : present
    after = withClaim(after, { claimant, pin: { ...bare(pin), allocations } })
  }
  if (after !== undefined && ended.length > 0) after = withOnly(after, ({ claimant }) => !ended.includes(claimant))
  if (before?.pin.protected !== true || keepsAllOf(after?.pin, before.pin)) return after
  const pin = { ...before.pin, metadata: withoutMarks(before.pin.metadata), expireAtMs: undefined }
  return withClaim(after, { claimant: OPERATORS, pin })
}

/** @returns undefined if no claim stays */
export function withOnly({ pin, claims }: ClaimedPin, stays: (claim: Claim) => boolean): ClaimedPin | undefined {
  const others = claims.filter(stays)
  if (others.length === 0) return undefined
  const { replicationFactorMax } = merge(others.map((claim) => claim.pin))
  return derivePin(others, { ...pin, allocations: pin.allocations.slice(0, Math.max(0, replicationFactorMax)) })
}

/** Ends the claim of a claimant, and lets the operators keep what it has kept. */
export function handedOver(before: ClaimedPin, claimant: Claimant): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.claimant === OPERATORS || claim.claimant === claimant
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const own = { claimant: OPERATORS, pin: { ...pin, metadata: withoutMarks(pin.metadata) } } as const
  return derivePin([own, ...before.claims.filter((claim) => !isMerged(claim))], before.pin)
}
