/**
 * Pure functions that turn the options of a request into the pin to commit. They apply defaults, validate the options,
 * and copy the options of the source pin for a `pin-update`. Called by `local-pins.ts` (step 3 of "The life of a pin"
 * in `docs/design/architecture.md`).
 *
 * The rules and error messages are the same as in `setupPin` of IPFS Cluster.
 */

import {
  type CidString,
  InvalidPinError,
  isPrivateByDefault,
  type Pin,
  type PinOptionName,
  type PinOptions,
  type PinType
} from '@quorate/client/api'
import type { PinPart } from '@quorate/ports'
import { merge, withoutPrivacy } from '../../state/pins/claims.ts'
import { inheritedMetadata, unmanaged, userMetadata } from '../../state/pins/marks.ts'
import { checkFactors } from '../../state/pins/replication-factors.ts'

export interface ReplicationDefaults {
  /** A replication factor of -1 means that every peer holds the pin. */
  readonly replicationFactorMin: number
  readonly replicationFactorMax: number
}

/**
 * The values of `maxDepth` for recursive pins, direct pins and shards. A shard has depth 1, because it is a list that
 * links directly to its blocks.
 */
const RECURSIVE_DEPTH = -1
const DIRECT_DEPTH = 0
const SHARD_DEPTH = 1

/**
 * Builds the pin to commit, without allocations.
 *
 * @param options - the options of the request. A replication factor of 0 selects the default
 * @param existing - the current pin of the same CID, if any
 * @param part - the pin's type and reference, if it is the root or a shard of sharded content
 * @throws {InvalidPinError} if the options are invalid or conflict with the existing pin
 */
export function preparePin(
  cid: CidString,
  options: PinOptions,
  existing: Pin | undefined,
  defaults: ReplicationDefaults,
  nowMs: number,
  part?: PinPart
): Pin {
  const min = options.replicationFactorMin === 0 ? defaults.replicationFactorMin : options.replicationFactorMin
  const max = options.replicationFactorMax === 0 ? defaults.replicationFactorMax : options.replicationFactorMax
  checkFactors(min, max)
  // A protected pin outlives its expiry, which must not prevent a change of its other options.
  if (existing?.protected !== true || options.expireAtMs !== existing.expireAtMs) checkExpiry(options, nowMs)
  const type = part?.type ?? 'pin'
  if (existing !== undefined) checkRepin(options, existing, type)
  // The options are named one by one, in the order of `decodePin`, so that V8 sees the same shape for all pins.
  const pin: Pin = {
    cid,
    type,
    replicationFactorMin: min,
    replicationFactorMax: max,
    name: options.name,
    mode: options.mode,
    shardSizeBytes: options.shardSizeBytes,
    userAllocations: options.userAllocations,
    expireAtMs: options.expireAtMs,
    metadata: unmanaged(options.metadata),
    pinUpdate: options.pinUpdate,
    origins: options.origins,
    allocations: [],
    maxDepth: type === 'shard-pin' ? SHARD_DEPTH : options.mode === 'direct' ? DIRECT_DEPTH : RECURSIVE_DEPTH,
    reference: part?.reference,
    timestampMs: nowMs
  }
  const isProtected = options.protected === true || existing?.protected === true
  return withPrivacyOf(options, isProtected ? { ...pin, protected: true } : pin)
}

/** Gives a pin without privacy the privacy of the options. An ordinary public pin keeps its shape. */
function withPrivacyOf(options: PinOptions, pin: Pin): Pin {
  if (options.private === true) return { ...pin, private: true, ...(options.isForeign && { isForeign: true }) }
  return options.private === false && isPrivateByDefault(pin) ? { ...pin, private: false } : pin
}

/**
 * Builds the pin for a `pin-update`, which is a pin of `cid` with the options and allocations of the pin `source`.
 * Options that the request sets override the copied options, and the request's metadata is merged in.
 *
 * @param existing - the current pin of `cid`, if there is one. It may be the same pin as `source`
 * @param own - the claim on `cid` that the new pin replaces. If this claim has a later expiry or more copies than
 *   `source`, those values are used instead of the values of `source`
 * @throws {InvalidPinError} if `source` is part of a sharded DAG or conflicts with the existing pin, or if the expiry
 *   is in the past
 */
export function prepareUpdate(
  cid: CidString,
  options: PinOptions,
  source: Pin,
  existing: Pin | undefined,
  nowMs: number,
  own?: Pin
): Pin {
  if (source.type !== 'pin')
    throw new InvalidPinError(`this pin type cannot be updated: ${source.cid} is a ${source.type}`)
  checkExpiry(options, nowMs)
  const depth = options.mode === 'direct' ? { mode: options.mode, maxDepth: DIRECT_DEPTH } : source
  if (existing !== undefined) checkRepin(depth, existing, source.type)
  const copied = withoutPrivacy(own === undefined ? source : merge([source, own]))
  return withPrivacyOf(options, {
    ...copied,
    ...factorsOf(options, copied),
    cid,
    mode: depth.mode,
    maxDepth: depth.maxDepth,
    metadata: userMetadata({ ...own?.metadata, ...inheritedMetadata(source), ...options.metadata }),
    origins: options.origins.length > 0 ? options.origins : copied.origins,
    userAllocations: options.userAllocations,
    pinUpdate: source.cid === cid ? source.pinUpdate : source.cid,
    name: options.name || source.name,
    expireAtMs: options.expireAtMs ?? copied.expireAtMs,
    timestampMs: nowMs,
    ...(options.protected === true && { protected: true })
  })
}

/**
 * Returns the minimum and maximum replication factor for a `pin-update`. A factor that the request sets (`stated`) is
 * used as it is. A factor that the request omits is taken from the pin that is being updated (`copied`), and is
 * adjusted if the minimum and the maximum would conflict. For example, a stated minimum of 4 raises a copied maximum of
 * 3 to 4.
 */
function factorsOf(stated: ReplicationDefaults, copied: ReplicationDefaults): ReplicationDefaults {
  let [min, max] = [
    stated.replicationFactorMin || copied.replicationFactorMin,
    stated.replicationFactorMax || copied.replicationFactorMax
  ]
  const isConflict = min === -1 || max === -1 ? min !== max : min > max
  if (isConflict && stated.replicationFactorMin === 0) min = max
  else if (isConflict && stated.replicationFactorMax === 0) max = min
  checkFactors(min, max)
  return { replicationFactorMin: min, replicationFactorMax: max }
}

export const hasSameFactors = (a: ReplicationDefaults, b: ReplicationDefaults): boolean =>
  a.replicationFactorMin === b.replicationFactorMin && a.replicationFactorMax === b.replicationFactorMax

/**
 * Returns the options of `existing`, overridden by the options that the request sets explicitly (`stated`). The
 * metadata of both is merged.
 */
export function mergeOptions(existing: PinOptions, options: PinOptions, stated: readonly PinOptionName[]): PinOptions {
  return {
    ...existing,
    ...Object.fromEntries(stated.map((name) => [name, options[name]])),
    ...(stated.includes('private') && { isForeign: options.isForeign }),
    metadata: { ...existing.metadata, ...options.metadata }
  }
}

function checkRepin(options: Pick<PinOptions, 'mode'>, existing: Pin, type: PinType): void {
  if (existing.type !== type) {
    throw new InvalidPinError(
      `cannot repin CID with different tracking method, clear state with pin rm to proceed. New: ${type}. Was: ${existing.type}`
    )
  }
  if (existing.mode === 'recursive' && options.mode === 'direct') {
    throw new InvalidPinError(
      'cannot repin a CID which is already pinned in recursive mode (new pin is pinned as direct). Unpin it first.'
    )
  }
}

/** Whether every peer holds the pin. */
export const isEverywhere = (pin: Pick<Pin, 'replicationFactorMin'>): boolean => pin.replicationFactorMin === -1

function checkExpiry({ expireAtMs }: PinOptions, nowMs: number): void {
  if (expireAtMs !== undefined && expireAtMs <= nowMs)
    throw new InvalidPinError(`pin.ExpireAt set before current time: ${new Date(expireAtMs).toISOString()}`)
}
