/**
 * Defines *marks*: keys in the metadata of a claim that show which feature made the claim. Marks appear in API
 * responses, so they cannot be renamed. Callers can set the same keys, so a mark never decides whether a pin is kept or
 * removed. The exception is a pin that was stored before the cluster had claims (`stored-claims.ts`).
 */

import { createHash } from 'node:crypto'
import { type Pin, resemblesTreePin, treeMark } from '@quorate/client/api'
import { clusterClock } from '@quorate/rules'

/** Marks a pin that keeps a version of a name, or that follows a name. */
export const MANAGED_BY = 'managed-by-quorate'

/**
 * These two keys mark a pin that a mirror has copied. Their values are the name of the source datacenter and the ID of
 * its cluster.
 */
export const MIRRORED_FROM = 'mirrored-from'
export const MIRRORED_CLUSTER = 'mirrored-cluster'

/**
 * Marks a shard. The value is one of the roots that need the shard. The shards of an unfinished upload have no root
 * yet.
 */
export const SHARD_OF = 'shard-of'

/**
 * Marks a part of a DAG that is uploaded in several CAR files. The value is the root of the DAG, or `unknown` if the
 * file has several roots or none.
 */
export const PART_OF = 'car-part-of'
/**
 * Marks the root of a DAG that is uploaded in several CAR files. The value is the time until which more parts are
 * expected, in RFC 3339 format.
 */
export const PARTS_UNTIL = 'car-parts-until'

/**
 * Marks a root of a tree of mutable files. The value names the *lineage*, which is the same for all versions of that
 * root: `files` or `outer`, followed for the tree of an owner by a colon and a hash of the owner's name. The name
 * itself is left out, because members that only store see the pin. The value `upload` marks the temporary claim on
 * content that is on its way into a tree, and is no lineage.
 */
export const LINEAGE = treeMark

/** In a backup, gives the retention period of a tree that has its own, in milliseconds. */
export const TREE_RETENTION = 'quorate-tree-keep'

export const lineageFor = (tree: string, isOuter: boolean): string =>
  `${isOuter ? 'outer' : 'files'}${tree === '' ? '' : `:${createHash('sha256').update(tree).digest('hex').slice(0, 24)}`}`

/** Returns the lineage of a tree's root. It is only a hint, because callers can set the same key. */
export const lineageOf = ({ metadata }: Pick<Pin, 'metadata'>): string | undefined =>
  /^(?:files|outer)(?::[0-9a-f]{24})?$/.exec(metadata[LINEAGE] ?? '')?.[0]

/**
 * Like `lineageOf`, but also requires the name of a tree's pin and no other metadata. Use it where the claims cannot be
 * read, as for a pin that has ended.
 */
export const likelyLineageOf = (pin: Pick<Pin, 'name' | 'metadata'>): string | undefined =>
  resemblesTreePin(pin) ? lineageOf(pin) : undefined

/** Whether a pin is the temporary claim on content that is on its way into a tree. */
export const isTreeUpload = (pin: Pin): boolean =>
  pin.metadata[LINEAGE] === 'upload' && pin.expireAtMs !== undefined && resemblesTreePin(pin)

export const isOuterLineage = (lineage: string | undefined): boolean => lineage?.startsWith('outer') === true

/** Returns the lineage of the root, or of the outer root, of the tree to which a lineage belongs. */
export const siblingLineage = (lineage: string, kind: 'files' | 'outer'): string => lineage.replace(/^[a-z]+/, kind)

/** Returns the pin without the mark of a tree, or the same object if it has none. */
export function withoutLineage(pin: Pin): Pin {
  const { [LINEAGE]: lineage, ...metadata } = pin.metadata
  return lineage === undefined ? pin : { ...pin, metadata }
}

/**
 * Whether more CAR files are still expected for the DAG of this pin.
 *
 * @param nowMs - the current time by the system clock
 */
export const awaitsParts = ({ metadata }: Pick<Pin, 'metadata'>, nowMs: number): boolean =>
  Date.parse(metadata[PARTS_UNTIL] ?? '') > nowMs + clusterClock.offsetMs()

export const isManaged = (pin: Pick<Pin, 'metadata'>): boolean => pin.metadata[MANAGED_BY] !== undefined

/** Removes the `MANAGED_BY` mark from metadata. */
export function unmanaged(metadata: Pin['metadata']): Pin['metadata'] {
  if (metadata[MANAGED_BY] === undefined) return metadata
  const { [MANAGED_BY]: _marker, ...others } = metadata
  return others
}

/** Returns the metadata that a new claim takes over from a pin. A user's own key `LINEAGE` is no mark, and stays. */
export function inheritedMetadata(pin: Pick<Pin, 'name' | 'metadata'>): Pin['metadata'] {
  return resemblesTreePin(pin) ? {} : userMetadata(pin.metadata)
}

/** Removes the marks of versions, follows and mirrors from metadata that does not come from a tree. */
export function userMetadata(metadata: Pin['metadata']): Pin['metadata'] {
  const { [MIRRORED_FROM]: _from, [MIRRORED_CLUSTER]: _cluster, ...others } = unmanaged(metadata)
  return others
}

/** Removes the marks of versions, follows, mirrors and trees. Used when the operators take over such a claim. */
export function withoutMarks(metadata: Pin['metadata']): Pin['metadata'] {
  const { [LINEAGE]: _lineage, ...others } = userMetadata(metadata)
  return others
}
