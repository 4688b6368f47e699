/**
 * The rules for claims, as pure functions that `pin-writes.ts` applies. A claim records that a claimant needs a CID,
 * and with which options. The pin of a CID is derived by merging all of its claims (decision 0060).
 *
 * Some fields belong to the pin as a whole and not to one claim: the allocations, the protection, and the pin's place
 * in sharded content (`type` and `reference`). Every claim of a CID carries the same values for these shared fields.
 *
 * When a pin is replaced, its claim becomes a *superseded claim*. That claim keeps the old content until the new CID,
 * the *successor*, has all its copies.
 */

import type { CidString, PeerIdString, Pin, PinOptions } from '@quorate/client/api'
import { isPrivate, isWithheld } from '@quorate/client/api'
import type { Claim, Claimant } from '@quorate/ports'
import { OWNERS_PRIVATE_PIN } from '@quorate/rules'
import { withoutMarks } from './marks.ts'
import { isPart, keepsAllOf } from './removed-pin.ts'

/** The default claimant. All callers of the API that are not owners share it. */
export const OPERATORS = 'operators'
/**
 * The claimant for an incomplete upload. Its claims keep the parts of a DAG that have arrived so far, and the shards
 * whose root has not been pinned yet.
 */
export const UPLOAD = 'upload'

/**
 * The kinds of claimants, by priority. A pin takes its name and metadata from the claim whose kind comes first here.
 */
const KINDS = [OPERATORS, 'series', 'mirror', 'root', 'tree', UPLOAD, 'superseded', 'owner']

const rankOf = (claimant: string): number => KINDS.indexOf(claimant.split(':', 1)[0]!)

export const isClaimant = (text: string): text is Claimant =>
  text === OPERATORS ||
  text === UPLOAD ||
  /^(?:series|mirror|root|superseded|upload):./s.test(text) ||
  ownerOf(text) !== undefined ||
  treeOf(text) !== undefined

const OWNER_CLAIMANT = /^owner:([a-z0-9][a-z0-9_.-]{0,63})(?:\/(?:upload|trash|series:[0-9a-f]{32}|superseded:\w+))?$/

/**
 * Returns the claimant under which an owner's claims are recorded. For the versions of an owner's names, see
 * `claimantOf` in `series.ts` instead.
 *
 * @param use - omit it for the owner's normal pins. `upload` is for blocks that the owner uploaded without pinning
 *   them, and `trash` is for content that the owner's trash retains
 */
export const ownerClaimant = (owner: string, use?: 'upload' | 'trash'): Claimant =>
  use === undefined ? `owner:${owner}` : `owner:${owner}/${use}`

/** Returns the name of the owner to which a claimant belongs, or undefined if it belongs to no owner. */
export const ownerOf = (claimant: string): string | undefined => OWNER_CLAIMANT.exec(claimant)?.[1]

export const isOfOwner = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('owner:')

/**
 * Strips an owner's claim of its name, metadata, origins and other private options. All claimants of a CID share one
 * pin in the pinset. That pin stores only the stripped claim, so that other claimants cannot see the owner's private
 * options. A private claim gets a fixed name, by which the APIs hide the pin from callers below `admin`.
 */
export const bare = (pin: Pin): Pin => ({
  ...pin,
  name: pin.private === true ? OWNERS_PRIVATE_PIN : '',
  metadata: {},
  origins: [],
  shardSizeBytes: 0,
  pinUpdate: undefined
})

/** Returns the claimant of a tree. @param id - the name of its owner, or '' for the operators' tree */
export const treeClaimant = (id: string): Claimant => `tree:${id}`

/** Returns the ID of the tree that is the claimant, or undefined if the claimant is not a tree. */
export const treeOf = (claimant: string): string | undefined =>
  /^tree:((?:[a-z0-9][a-z0-9_.-]{0,63})?)$/.exec(claimant)?.[1]

export const isOfTree = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('tree:')

export const rootClaimant = (root: CidString): Claimant => `root:${root}`
export const mirrorClaimant = (datacenter: string): Claimant => `mirror:${datacenter}`

/** The claimant of a claim that keeps a replaced CID until its successor has its copies (decision 0071). */
export const supersededClaimant = (successor: CidString, owner?: string): Claimant =>
  owner === undefined ? `superseded:${successor}` : `owner:${owner}/superseded:${successor}`

/**
 * Returns the successor CID that a superseded claim waits for, or undefined if the claim is not superseded. Also works
 * for the superseded claims of owners.
 */
export const successorOf = ({ claimant }: Pick<Claim, 'claimant'>): CidString | undefined =>
  /^(?:owner:[^/]+\/)?superseded:(.+)$/s.exec(claimant)?.[1]

export const attemptClaimant = (id: string): Claimant => `upload:${id}`

export const isAttempt = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('upload:')

/** Whether this is the claim of a waiting request beside a lasting claim. It can end even if the pin is protected. */
export const isSpareAttempt = (claim: Pick<Claim, 'claimant'>, all: readonly Claim[]): boolean =>
  isAttempt(claim) && !all.every(isAttempt)

/** Returns the pin as it would be without the requests that still wait for its content. */
export const withoutAttempts = (claimed: ClaimedPin | undefined): ClaimedPin | undefined =>
  claimed?.claims.some(isAttempt) ? withOnly(claimed, (claim) => !isAttempt(claim)) : claimed

/** Whether this is a superseded claim of the operators or of a mirror. False for the superseded claims of owners. */
export const isSuperseded = ({ claimant }: Pick<Claim, 'claimant'>): boolean => claimant.startsWith('superseded:')

/**
 * Whether a claim belongs to the operators, or to a feature that acts for them, such as a mirror. Superseded claims and
 * the claims of trees are excluded. `pin rm` removes exactly these claims.
 */
export const isOfOperators = (claim: Pick<Claim, 'claimant'>): boolean =>
  !isOfOwner(claim) && !isSuperseded(claim) && !isOfTree(claim)

/** Returns the ID in a claimant of the form `<kind>:<ID>`, or undefined if the claimant is of another kind. */
export const idIn = (
  claimant: Claimant,
  kind: 'series' | 'mirror' | 'root' | 'superseded' | 'tree'
): string | undefined => (claimant.startsWith(`${kind}:`) ? claimant.slice(kind.length + 1) : undefined)

/** A pin together with the claims from which it is derived. */
export interface ClaimedPin {
  readonly pin: Pin
  /** The claims on the CID. There is at least one, and no claimant has more than one. */
  readonly claims: readonly Claim[]
}

export const claimOf = (claimed: ClaimedPin | undefined, claimant: Claimant): Pin | undefined =>
  claimed?.claims.find((claim) => claim.claimant === claimant)?.pin

/**
 * Fills in the replication factors of a new claim on content that is already sharded. If the claim gives no factors, it
 * inherits the factors of the existing sharded root. The cluster's defaults are not used, because they may ask for a
 * copy on every peer, and sharded content may not fit on one peer.
 */
export function withCopiesOfRoot(options: PinOptions, existing: Pin | undefined): PinOptions {
  if (existing?.type !== 'meta-pin' || options.replicationFactorMin !== 0 || options.replicationFactorMax !== 0)
    return options
  const { replicationFactorMin, replicationFactorMax } = existing
  return { ...options, replicationFactorMin, replicationFactorMax }
}

/** Returns the greater of two replication factors or depths. -1 means "unlimited", so it is greater than any number. */
const most = (a: number, b: number): number => (a === -1 || b === -1 ? -1 : Math.max(a, b))

/**
 * Merges the options of several claims into one pin that satisfies all of them. The pin is recursive if any claim is,
 * and has the highest replication factors and the latest expiry. The remaining options, such as the name, come from the
 * first claim. The pin is public if a public claim covers all of its content.
 */
export function merge(pins: readonly Pin[]): Pin {
  const merged = pins.reduce(mergeTwo)
  // Commands from before `privacy-begin` must give the same record as in earlier releases.
  if (pins.length === 1 || pins.every((pin) => (pin.private ?? pin.isRemoved) === undefined)) return merged
  const isPublic = pins.some((pin) => !isWithheld(pin) && pin.mode === merged.mode)
  if (!isPublic && !pins.some(isPrivate)) return { ...withoutPrivacy(merged), private: false, isRemoved: true }
  const isForeign = !isPublic && pins.some((pin) => pin.isForeign === true)
  return { ...withoutPrivacy(merged), private: !isPublic, ...(isForeign && { isForeign }) }
}

export const withoutPrivacy = ({ private: _private, isForeign: _isForeign, isRemoved: _isRemoved, ...pin }: Pin): Pin =>
  pin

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

/**
 * Copies into `claim` the fields that must be equal in all claims on a CID, taking them from the pin in the second
 * argument. These fields are the type, the reference, the allocations and the protection. For sharded content, they
 * also include the mode and the depth.
 */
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
 * @param shared - the pin that supplies the fields which are equal in all claims, such as the allocations and the
 *   protection
 */
export function derivePin(unsorted: readonly Claim[], shared: Pin): ClaimedPin {
  const claims = unsorted
    .map(({ claimant, pin }) => ({ claimant, pin: sharing(pin, shared) }))
    .sort((a, b) => rankOf(a.claimant) - rankOf(b.claimant) || (a.claimant < b.claimant ? -1 : 1))
  const pin = merge(claims.map((claim) => claim.pin))
  // If several owners claim the CID, the name must follow the privacy of all their claims together.
  return { pin: claims.length > 1 && isOfOwner(claims[0]!) ? bare(pin) : pin, claims }
}

/**
 * Adds or replaces the claim of one claimant, and derives the pin again.
 *
 * @param claim - the new claim. Its allocations were chosen without regard to the other claims
 * @param replaces - another claimant, whose claim is removed in favor of the new one
 */
export function withClaim(before: ClaimedPin | undefined, claim: Claim, replaces?: Claimant): ClaimedPin {
  const others = before?.claims.filter(({ claimant }) => claimant !== claim.claimant && claimant !== replaces) ?? []
  // A new claim never removes the protection of a pin. Only the `protect` command does.
  const protection = (before?.pin.protected === true || claim.pin.protected === true) && { protected: true }
  // The new claim may ask for sharded storage although the pin is unsharded, or the reverse. Such a switch releases the
  // existing copies before the new copies exist. So only the operators may cause it, and only if no owner or tree
  // depends on the content.
  const owned = others.filter((other) => isOfOwner(other) || isOfTree(other))
  const keepsShards = claim.claimant !== OPERATORS || (owned.length > 0 && claim.pin.type !== 'meta-pin')
  if (before?.pin.type === 'meta-pin' && keepsShards)
    return derivePin([...others, claim], { ...before.pin, ...protection })
  if (claim.pin.type === 'meta-pin' && owned.some(({ pin }) => pin.type === 'pin' && pin.mode === 'recursive')) {
    const pin = { ...claim.pin, type: 'pin', reference: undefined, mode: 'recursive', maxDepth: -1 } as const
    return withClaim(before, { claimant: claim.claimant, pin }, replaces)
  }
  if (before === undefined || others.length === 0) return derivePin([claim], { ...claim.pin, ...protection })
  // If the CID is already pinned as a shard, it stays a shard and keeps its `reference`. Each shard references the
  // next, so the shard list of another root would break if that link were lost.
  const form = isPart(before.pin) ? before.pin : claim.pin
  const needed = merge(others.map(({ pin }) => pin))
  const allocations = form.type === 'meta-pin' ? [] : allocationsFor(claim, needed)
  return derivePin([...others, claim], { ...form, allocations, ...protection })
}

/**
 * Returns the allocations of a pin after a claim is added. If the operators add the claim, the peers that it asks for
 * come first, and may displace current holders. If another claimant adds it, the current holders come first. In both
 * cases, the pin keeps as many copies as the other claims need.
 *
 * @param needed - the other claims merged into one pin, with the current allocations
 */
function allocationsFor({ claimant, pin }: Claim, needed: Pin): readonly PeerIdString[] {
  if (pin.replicationFactorMin === -1 || needed.replicationFactorMin === -1) return []
  const [asked, present] = [pin.allocations, needed.allocations]
  // The pin has no allocations at present, which means that every peer holds it. If the new claim names fewer peers
  // than the other claims need, leave the pin on every peer until the leader has allocated enough peers.
  if (present.length === 0 && asked.length < needed.replicationFactorMin) return []
  const peers = new Set(claimant === OPERATORS ? [...asked, ...present] : [...present, ...asked])
  return [...peers].slice(0, Math.max(asked.length, Math.min(present.length, needed.replicationFactorMax)))
}

/** Removes the claim of one claimant. @returns undefined if no claim remains */
export const withoutClaim = (claimed: ClaimedPin, claimant: Claimant): ClaimedPin | undefined =>
  withOnly(claimed, (claim) => claim.claimant !== claimant)

/**
 * Returns the pin as it would be without the claims of owners and trees, and without superseded claims.
 *
 * @returns undefined if no claim remains
 */
export const withoutOwners = (claimed: ClaimedPin | undefined): ClaimedPin | undefined =>
  claimed?.claims.every(isOfOperators) === false ? withOnly(claimed, isOfOperators) : claimed

/** Tells the operators why they cannot remove or replace a pin that only owners or trees claim. */
export function onlyOwnersHave({ claims }: ClaimedPin): string {
  const [tree] = claims.flatMap(({ claimant }) => treeOf(claimant) ?? [])
  if (tree === '') return 'it is the root of the tree of files. Change the tree with quorate-ctl files'
  if (tree !== undefined)
    return `it is the root of the files of the owner ${tree}. Change them with quorate-ctl --owner ${tree} files`
  const owners = [...new Set(claims.flatMap(({ claimant }) => ownerOf(claimant) ?? []))]
  const more = owners.length > 1 ? `, and ${owners.length - 1} more` : ''
  return `only owners have it (${owners[0]}${more}). Use quorate-ctl --owner ${owners[0]} pin rm`
}

/**
 * Returns the pin as the API lists it, which is without superseded claims.
 *
 * @returns undefined if the pin is hidden, because it has only superseded claims
 */
export const unlessHidden = (claimed: ClaimedPin | undefined): Pin | undefined =>
  claimed?.claims.some(isSuperseded) === true ? withOnly(claimed, (claim) => !isSuperseded(claim))?.pin : claimed?.pin

/**
 * Merges the claims that a newer pin replaces into one superseded claim, which keeps the same content with the same
 * replication factors. The superseded claim has no expiry, because it is removed when the newer pin has its copies.
 *
 * @param isReplaced - selects the claims to supersede. It must select at least one
 */
export function superseded(before: ClaimedPin, claimant: Claimant, isReplaced: (claim: Claim) => boolean): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.claimant === claimant || isReplaced(claim)
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const others = before.claims.filter((claim) => !isMerged(claim))
  return derivePin([{ claimant, pin: { ...pin, expireAtMs: undefined } }, ...others], before.pin)
}

/**
 * Adds and removes claims of one owner on a pin. An owner can remove its claim even if the pin is protected. If the
 * remaining claims would not keep all the protected content, the operators get a claim that keeps it.
 *
 * @param added - the new claims. A claim without allocations inherits the allocations of the pin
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
  delete pin.isRemoved
  return withClaim(after, { claimant: OPERATORS, pin })
}

/**
 * Derives the pin from only the claims for which `stays` is true, and drops allocations that these claims do not need.
 *
 * @returns undefined if no claim remains
 */
export function withOnly({ pin, claims }: ClaimedPin, stays: (claim: Claim) => boolean): ClaimedPin | undefined {
  const others = claims.filter(stays)
  if (others.length === 0) return undefined
  const { replicationFactorMax } = merge(others.map((claim) => claim.pin))
  return derivePin(others, { ...pin, allocations: pin.allocations.slice(0, Math.max(0, replicationFactorMax)) })
}

/**
 * Transfers the claim of `claimant` to the operators, so that the content stays pinned. If the operators already have a
 * claim, the two are merged.
 */
export function handedOver(before: ClaimedPin, claimant: Claimant): ClaimedPin {
  const isMerged = (claim: Claim): boolean => claim.claimant === OPERATORS || claim.claimant === claimant
  const pin = merge(before.claims.filter(isMerged).map((claim) => claim.pin))
  const own = { claimant: OPERATORS, pin: { ...pin, metadata: withoutMarks(pin.metadata) } } as const
  return derivePin([own, ...before.claims.filter((claim) => !isMerged(claim))], before.pin)
}
