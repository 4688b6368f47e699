/** How pins show that a DAG comes in several CAR files (`pins/upload/car-parts.ts`). Both are keys in their metadata. */

import type { Pin } from '@quorate/client/api'

/** On the pin of a part: the root of its DAG, or `unknown` if the file has several roots or none. */
export const PART_OF = 'car-part-of'
/** On the pin of a root: until when further parts are expected, in RFC 3339. */
export const PARTS_UNTIL = 'car-parts-until'

export const awaitsParts = ({ metadata }: Pick<Pin, 'metadata'>, nowMs: number): boolean =>
  Date.parse(metadata[PARTS_UNTIL] ?? '') > nowMs
