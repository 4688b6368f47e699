/**
 * Pure functions that decide what a mirror does: which pins of another datacenter are copied to this one, and when such
 * a copy is changed or removed. The decision for a CID depends only on its pins in the two datacenters, so a change
 * that arrives twice, late or out of date does no lasting harm.
 *
 * The metadata of a copy names its source datacenter. A mirror changes only its own claims (`mirror-claims.ts`), and a
 * copy is never mirrored again. Therefore mirrors cannot form a loop, whatever the rules are.
 */

import { type CidString, hasTreeMark, isPrivate, type Pin, type PinOptions } from '@quorate/client/api'
import type { MirrorRule } from '@quorate/config'
import type { Claim } from '@quorate/ports'
import { idIn } from '../../../state/pins/claims.ts'
import { MANAGED_BY, MIRRORED_CLUSTER, MIRRORED_FROM, unmanaged } from '../../../state/pins/marks.ts'

/** The datacenter that is mirrored. */
export interface MirrorSource {
  readonly name: string
  /**
   * The mark on the copies from the datacenter's current cluster (`source-record.ts`). It changes when that cluster is
   * rebuilt.
   */
  readonly clusterId: string
  /** True if the operator has allowed removing the copies that came from the datacenter's earlier clusters. */
  readonly releasesOrphans?: boolean
}

export type Step =
  | { readonly type: 'pin'; readonly cid: CidString; readonly options: PinOptions }
  | { readonly type: 'unpin'; readonly cid: CidString }

/**
 * Returns the options with which a pin of the source is copied.
 *
 * @param rules - the rules for `source`
 * @param isTree - whether the pin belongs to a tree of files. By default, the pin's mark is trusted
 * @returns undefined if the pin is not copied, because no rule matches, or because the pin is itself a copy, an
 *   internal part of a sharded DAG, or the pin of a tree
 */
export function copyOf(
  pin: Pin,
  source: MirrorSource,
  rules: readonly MirrorRule[],
  nowMs: number,
  isTree = hasTreeMark(pin)
): PinOptions | undefined {
  if (pin.type !== 'pin' && pin.type !== 'meta-pin') return undefined
  if (pin.metadata[MIRRORED_FROM] !== undefined) return undefined
  // A tree of files has a new root after every write, and its outer root contains the removed files. A snapshot that
  // the operators have pinned is an ordinary pin, and is copied.
  if (isTree) return undefined
  if (!rules.some((rule) => matches(pin, rule))) return undefined
  // The copy gets no expiry if the source keeps the pin beyond that time. The source does so for a protected pin, and
  // may do so for others because its clock differs or its expiry is paused.
  const showsExpiry = pin.protected !== true && (pin.expireAtMs ?? 0) > nowMs
  return {
    // A factor of 0 selects this datacenter's default, because each datacenter chooses its own replication.
    replicationFactorMin: 0,
    replicationFactorMax: 0,
    name: pin.name,
    mode: pin.mode,
    shardSizeBytes: 0,
    userAllocations: [],
    expireAtMs: showsExpiry ? pin.expireAtMs : undefined,
    metadata: { ...unmanaged(pin.metadata), [MIRRORED_FROM]: source.name, [MIRRORED_CLUSTER]: source.clusterId },
    pinUpdate: undefined,
    origins: pin.origins,
    ...(isPrivate(pin) && { private: true })
  }
}

const matches = (pin: Pin, { name, metadata }: Omit<MirrorRule, 'from'>): boolean =>
  pin.name.startsWith(name) && contains(pin.metadata, metadata)

/**
 * Returns whether a rule still selects a copy. A copy has the name and metadata with which its pin matched a rule, so
 * the result is false only after the rules have changed.
 *
 * @param rules - the rules for the source of the copy
 */
export const isSelected = (copy: Pin, rules: readonly MirrorRule[]): boolean =>
  // A rule may require the metadata key that marks a version or a follow. Copies do not have that key, so it is
  // ignored.
  rules.some(({ name, metadata: { [MANAGED_BY]: _mark, ...metadata } }) => matches(copy, { name, metadata }))

/**
 * Returns whether a claim is a mirror's copy that will be removed when the source removes its pin. Such a claim must
 * not expire by this datacenter's clock.
 */
export function followsSource({ claimant, pin }: Claim, allRules: readonly MirrorRule[]): boolean {
  const source = idIn(claimant, 'mirror')
  if (source === undefined) return false
  const rules = allRules.filter(({ from }) => from === source)
  return isSelected(pin, rules)
}

/**
 * Returns the steps that bring one CID up to date, in the order in which they must be applied.
 *
 * @param wanted - the options of the copy, from {@link copyOf}. Undefined if there should be no copy
 * @param held - the mirror's claim in this datacenter
 */
export function planSteps(
  cid: CidString,
  source: MirrorSource,
  wanted: PinOptions | undefined,
  held: Pin | undefined
): readonly Step[] {
  // The pin belongs to this datacenter itself or to another mirror, so it is left alone.
  if (held !== undefined && held.metadata[MIRRORED_FROM] !== source.name) return []
  // Only copies from the source's current cluster may be removed. If the source was rebuilt, its earlier pins were
  // lost, not unpinned.
  const mayRemove = held?.metadata[MIRRORED_CLUSTER] === source.clusterId || source.releasesOrphans === true
  if (wanted === undefined) return held !== undefined && mayRemove ? [{ type: 'unpin', cid }] : []
  if (held === undefined) return [{ type: 'pin', cid, options: wanted }]
  if (isSame(wanted, held)) return []
  // A recursive pin cannot be changed to a direct one, so in that case it is removed first.
  const pin: Step = { type: 'pin', cid, options: wanted }
  if (held.mode !== 'recursive' || wanted.mode !== 'direct') return [pin]
  return mayRemove ? [{ type: 'unpin', cid }, pin] : []
}

/** Returns whether the existing copy already has the wanted options. */
const isSame = (wanted: PinOptions, held: Pin): boolean =>
  wanted.name === held.name &&
  wanted.mode === held.mode &&
  (wanted.private === true) === isPrivate(held) &&
  wanted.expireAtMs === held.expireAtMs &&
  Object.keys(wanted.metadata).length === Object.keys(held.metadata).length &&
  contains(held.metadata, wanted.metadata)

const contains = (metadata: Readonly<Record<string, string>>, wanted: Readonly<Record<string, string>>): boolean =>
  Object.entries(wanted).every(([key, value]) => metadata[key] === value)
