/**
 * The rule that a merging request changes only some options of a claim. The state machine applies it, so that two
 * requests which change different options at the same time both take effect. A change of this rule therefore needs a
 * new feature level.
 */

import { isDeepStrictEqual } from 'node:util'
import { type Pin, type PinRequest, pinLimits } from '@quorate/client/api'

/** The parts of a claim that a request changes: keys of `PARTS`, and `meta-` followed by a key of the metadata. */
export type ClaimChanges = readonly string[]

/** The parts of a claim that change independently, each with its fields. The keys are stored in the log. */
const PARTS = {
  name: ['name'],
  expireAtMs: ['expireAtMs'],
  replicationFactorMin: ['replicationFactorMin'],
  replicationFactorMax: ['replicationFactorMax'],
  allocations: ['allocations'],
  mode: ['mode', 'maxDepth'],
  origins: ['origins'],
  shardSizeBytes: ['shardSizeBytes'],
  pinUpdate: ['pinUpdate'],
  protected: ['protected'],
  private: ['private', 'isForeign'],
  type: ['type', 'reference']
} as const satisfies Record<string, readonly (keyof Pin)[]>

const META = 'meta-'

/**
 * Lists what a request changes: the options that it states, and whatever else differs between the claim that the server
 * has read (`own`) and the claim that it has built (`pin`).
 */
export function changesOf({ options, stated = [] }: PinRequest, own: Pin | undefined, pin: Pin): ClaimChanges {
  const named = new Set<string>(stated)
  if (options.userAllocations.length > 0) named.add('allocations')
  const parts = Object.entries(PARTS).filter(
    ([part, fields]) => named.has(part) || (own && fields.some((field) => !isDeepStrictEqual(own[field], pin[field])))
  )
  const keys = Object.keys({ ...own?.metadata, ...pin.metadata }).filter(
    (key) => Object.hasOwn(options.metadata, key) || (own && own.metadata[key] !== pin.metadata[key])
  )
  return [...parts.map(([part]) => part), ...keys.map((key) => META + key)]
}

/** Returns the claimant's present claim, with the listed parts of the claim that a request asks for. */
export function withChanges(own: Pin | undefined, asked: Pin, changes: ClaimChanges): Pin {
  if (own === undefined || (own.protected !== true && (own.expireAtMs ?? Infinity) <= asked.timestampMs)) return asked
  const changed = new Set(changes)
  // A recursive pin never becomes direct.
  if (own.mode === 'recursive') changed.delete('mode')
  const fields = Object.entries(PARTS).flatMap(([part, some]) => (changed.has(part) ? some : []))
  const metadata = Object.fromEntries([
    ...Object.entries(own.metadata).filter(([key]) => !changed.has(META + key)),
    ...Object.entries(asked.metadata).filter(([key]) => changed.has(META + key))
  ])
  const pin: Pin = {
    ...own,
    ...Object.fromEntries(fields.map((field) => [field, asked[field]])),
    metadata: isWithinLimits(metadata) ? metadata : asked.metadata,
    timestampMs: Math.max(own.timestampMs, asked.timestampMs)
  }
  return withValidCopies(pin, own, asked)
}

/** If the factors of two requests contradict each other, the later request wins. The holders follow the maximum. */
function withValidCopies(pin: Pin, own: Pin, asked: Pin): Pin {
  const { replicationFactorMin: min, replicationFactorMax: max } = pin
  const isConflict = min === -1 || max === -1 ? min !== max : min > max
  const { replicationFactorMin, replicationFactorMax } = isConflict ? asked : pin
  const placed = [asked, own].filter((one) => one.replicationFactorMax === replicationFactorMax)
  const { allocations } = placed.length === 1 ? placed[0]! : pin
  return { ...pin, replicationFactorMin, replicationFactorMax, allocations: pin.type === 'meta-pin' ? [] : allocations }
}

export function isWithinLimits(metadata: Pin['metadata']): boolean {
  const entries = Object.entries(metadata)
  const characters = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
  return entries.length <= pinLimits.metadataEntries && characters <= pinLimits.metadataCharacters
}
