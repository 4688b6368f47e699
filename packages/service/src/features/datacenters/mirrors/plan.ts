/**
 * Decides what a mirror does: which pins of another datacenter are copied to this one, and when a copy is changed or removed. Pure functions. The
 * decision about a CID depends only on its pin in both datacenters, so a change that arrives twice, late or out of date does no lasting harm.
 *
 * A copy names the datacenter that it comes from in its metadata. A mirror changes only its own claims (`mirror-claims.ts`), and a copy is never copied further.
 * Therefore mirrors cannot form a loop, whatever the rules are.
 */

import type { CidString, Pin, PinOptions } from '@quorate/client/api'
import type { MirrorRule } from '@quorate/config'
import type { Claim } from '@quorate/ports'
import { idIn } from '../../../state/claims.ts'
import { MANAGED_BY, MIRRORED_CLUSTER, MIRRORED_FROM, unmanaged } from '../../../state/marks.ts'

/** The datacenter that is mirrored. */
export interface MirrorSource {
  readonly name: string
  /** The mark of the copies of its present cluster (`source-record.ts`). Another one if the datacenter was set up again. */
  readonly clusterId: string
  /** The operator has released the copies of its earlier clusters. */
  readonly releasesOrphans?: boolean
}

export type Step =
  | { readonly type: 'pin'; readonly cid: CidString; readonly options: PinOptions }
  | { readonly type: 'unpin'; readonly cid: CidString }

/**
 * Returns the options of the copy of a pin.
 *
 * @param rules - those for `source`
 * @returns undefined if the pin is not copied: no rule matches, or it is a copy or an internal part of a sharded DAG itself
 */
export function copyOf(
  pin: Pin,
  source: MirrorSource,
  rules: readonly MirrorRule[],
  nowMs: number
): PinOptions | undefined {
  if (pin.type !== 'pin' && pin.type !== 'meta-pin') return undefined
  if (pin.metadata[MIRRORED_FROM] !== undefined) return undefined
  if (!rules.some((rule) => matches(pin, rule))) return undefined
  // The source keeps a protected pin past its expiry. It may also keep another pin for longer, because its clock differs or its expiry is paused.
  const showsExpiry = pin.protected !== true && (pin.expireAtMs ?? 0) > nowMs
  return {
    // Each datacenter has its own number of copies.
    replicationFactorMin: 0,
    replicationFactorMax: 0,
    name: pin.name,
    mode: pin.mode,
    shardSizeBytes: 0,
    userAllocations: [],
    expireAtMs: showsExpiry ? pin.expireAtMs : undefined,
    metadata: { ...unmanaged(pin.metadata), [MIRRORED_FROM]: source.name, [MIRRORED_CLUSTER]: source.clusterId },
    pinUpdate: undefined,
    origins: pin.origins
  }
}

const matches = (pin: Pin, { name, metadata }: Omit<MirrorRule, 'from'>): boolean =>
  pin.name.startsWith(name) && contains(pin.metadata, metadata)

/**
 * Whether a rule still selects a copy. The copy has the name and the metadata with which its pin matched a rule, so it fails this test only after
 * the rules have changed.
 *
 * @param rules - those for the source of the copy
 */
export const isSelected = (copy: Pin, rules: readonly MirrorRule[]): boolean =>
  // A copy lacks the mark of a version or a follow, which a rule may ask for.
  rules.some(({ name, metadata: { [MANAGED_BY]: _mark, ...metadata } }) => matches(copy, { name, metadata }))

/** Whether a claim is a copy that ends when its source removes the pin. Such a claim must not expire by the clock of this datacenter. */
export function followsSource({ claimant, pin }: Claim, allRules: readonly MirrorRule[]): boolean {
  const source = idIn(claimant, 'mirror')
  if (source === undefined) return false
  const rules = allRules.filter(({ from }) => from === source)
  return isSelected(pin, rules)
}

/**
 * Returns what to do about one CID, in order.
 *
 * @param wanted - the options of the copy, from {@link copyOf}; undefined if there should be none
 * @param held - the mirror's claim in this datacenter, or below feature level 8 the pin
 */
export function planSteps(
  cid: CidString,
  source: MirrorSource,
  wanted: PinOptions | undefined,
  held: Pin | undefined
): readonly Step[] {
  // This datacenter has pinned it itself, or it is the copy of another mirror.
  if (held !== undefined && held.metadata[MIRRORED_FROM] !== source.name) return []
  // A datacenter that has lost its pins and was set up again has not removed them.
  const mayRemove = held?.metadata[MIRRORED_CLUSTER] === source.clusterId || source.releasesOrphans === true
  if (wanted === undefined) return held !== undefined && mayRemove ? [{ type: 'unpin', cid }] : []
  if (held === undefined) return [{ type: 'pin', cid, options: wanted }]
  if (isSame(wanted, held)) return []
  // A recursive pin cannot be changed to a direct one.
  const pin: Step = { type: 'pin', cid, options: wanted }
  if (held.mode !== 'recursive' || wanted.mode !== 'direct') return [pin]
  return mayRemove ? [{ type: 'unpin', cid }, pin] : []
}

/** Whether the copy is up to date. */
const isSame = (wanted: PinOptions, held: Pin): boolean =>
  wanted.name === held.name &&
  wanted.mode === held.mode &&
  wanted.expireAtMs === held.expireAtMs &&
  Object.keys(wanted.metadata).length === Object.keys(held.metadata).length &&
  contains(held.metadata, wanted.metadata)

const contains = (metadata: Readonly<Record<string, string>>, wanted: Readonly<Record<string, string>>): boolean =>
  Object.entries(wanted).every(([key, value]) => metadata[key] === value)

/**
 * Joins the pins of two datacenters, each in the order of `compare`.
 *
 * @yields each CID once, with its pin in both
 */
export async function* joinPins(
  theirs: AsyncIterable<Pin>,
  ours: AsyncIterable<Pin>,
  compare: (a: CidString, b: CidString) => number
): AsyncGenerator<{ readonly cid: CidString; readonly their: Pin | undefined; readonly our: Pin | undefined }> {
  const [left, right] = [theirs[Symbol.asyncIterator](), ours[Symbol.asyncIterator]()]
  try {
    let [their, our] = [(await left.next()).value as Pin | undefined, (await right.next()).value as Pin | undefined]
    while (their !== undefined || our !== undefined) {
      const order = their === undefined ? 1 : our === undefined ? -1 : compare(their.cid, our.cid)
      yield {
        cid: (order <= 0 ? their : our)!.cid,
        their: order <= 0 ? their : undefined,
        our: order >= 0 ? our : undefined
      }
      if (order <= 0) their = (await left.next()).value as Pin | undefined
      if (order >= 0) our = (await right.next()).value as Pin | undefined
    }
  } finally {
    await Promise.all([left.return?.(), right.return?.()])
  }
}
