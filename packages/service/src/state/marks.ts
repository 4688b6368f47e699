/**
 * The keys in the metadata of a claim that show who has made it. They are part of released answers. Callers can set them too, so no pin is kept or
 * removed because of them, except one that was stored before the cluster had claims (`stored-claims.ts`).
 */

import type { Pin } from '@quorate/client/api'
import { clusterClock } from '@quorate/ports'

/** On a version or a follow. */
export const MANAGED_BY = 'managed-by-quorate'

/** On the copy of a mirror: the name of the datacenter that it comes from, and the ID of the cluster there. */
export const MIRRORED_FROM = 'mirrored-from'
export const MIRRORED_CLUSTER = 'mirrored-cluster'

/** On a shard: one of the roots that need it. An unfinished upload has no root yet. */
export const SHARD_OF = 'shard-of'

/** On a part of a DAG that comes in several CAR files: its root, or `unknown` if the file has several roots or none. */
export const PART_OF = 'car-part-of'
/** On the root of such a DAG: until when further parts are expected, in RFC 3339. */
export const PARTS_UNTIL = 'car-parts-until'

/** @param nowMs - by the system clock */
export const awaitsParts = ({ metadata }: Pick<Pin, 'metadata'>, nowMs: number): boolean =>
  Date.parse(metadata[PARTS_UNTIL] ?? '') > nowMs + clusterClock.offsetMs()

export const isManaged = (pin: Pick<Pin, 'metadata'>): boolean => pin.metadata[MANAGED_BY] !== undefined

export function unmanaged(metadata: Pin['metadata']): Pin['metadata'] {
  if (metadata[MANAGED_BY] === undefined) return metadata
  const { [MANAGED_BY]: _marker, ...others } = metadata
  return others
}

/** The metadata for a claim of the operators that is made from that of a version, a follow or a mirror. */
export function withoutMarks(metadata: Pin['metadata']): Pin['metadata'] {
  const { [MIRRORED_FROM]: _from, [MIRRORED_CLUSTER]: _cluster, ...others } = unmanaged(metadata)
  return others
}
