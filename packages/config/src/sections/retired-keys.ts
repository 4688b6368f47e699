/** Keys and values that have no effect, but that earlier releases wrote to `service.json` or accepted there. */

import { z } from 'zod'
import type { Field } from '../field.ts'
import { boolean, duration } from '../field-types.ts'

/** The retired keys of `consensus.raft`. */
export const retiredRaftKeys = {
  leaseMs: duration('0s', 'Each read asks a majority.', { zero: true, inert: true })
} as const

/** The retired keys of `api.ipfsproxy`. */
export const retiredProxyKeys = {
  refuseIncompleteDags: boolean(false, '`dag/import` always fails if a DAG lacks blocks.', { omit: true, inert: true })
} as const

/**
 * Makes a numeric field also accept a duration, which is read as 0. This is used for `informer_trigger_interval`, which
 * is a number of pins and has no effect, but which existing configurations may give as a duration.
 */
export function orDuration(count: Field<number>): Field<number> {
  const time = duration('0s', count.meaning, { zero: true })
  return {
    ...count,
    schema: z.preprocess((value) => (time.schema.safeParse(value).success ? 0 : value), count.schema),
    isAbsent: time.isAbsent
  }
}
