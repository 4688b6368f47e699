/** Keys and values of earlier releases that configurations may still use. */

import { z } from 'zod'
import type { Field } from '../field.ts'
import { duration } from '../field-types.ts'

/** Keys of `consensus.raft`. */
export const deprecatedRaftKeys = {
  /** @deprecated Has no effect. */
  leaseMs: duration('0s', 'Each read asks a majority.', { zero: true, inert: true })
} as const

/** `informer_trigger_interval` is a number of pins, and has no effect. This also accepts a duration, and reads it as 0. */
export function orDuration(count: Field<number>): Field<number> {
  const time = duration('0s', count.meaning, { zero: true })
  return {
    ...count,
    schema: z.preprocess((value) => (time.schema.safeParse(value).success ? 0 : value), count.schema),
    isAbsent: time.isAbsent
  }
}
