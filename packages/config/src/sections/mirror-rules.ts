/** The key `cluster.mirrors`: which pins of other datacenters are copied to this one. `datacenters/mirrors/` carries the rules out. */

import * as z from 'zod'
import type { Field } from '../field.ts'
import { field, splitList } from '../field-types.ts'

/** Pins of a datacenter that are copied. */
export interface MirrorRule {
  /** The name of the datacenter. */
  readonly from: string
  /** The beginning of the names of the pins. */
  readonly name: string
  /** Keys and values that the metadata of the pins contains. */
  readonly metadata: Readonly<Record<string, string>>
}

const datacenter = z.string().regex(/^[a-z0-9_-]{1,64}$/)
const rule = z.union([
  datacenter.transform((from): MirrorRule => ({ from, name: '', metadata: {} })),
  z.strictObject({
    from: datacenter,
    name: z.string().default(''),
    metadata: z.record(z.string(), z.string()).default({})
  })
])

/** The name of a datacenter is a rule for all its pins, also in the environment. */
export function mirrorRules(meaning: string): Field<readonly MirrorRule[]> {
  return field([], meaning, {
    options: { omit: true },
    fromText: splitList,
    schema: z.array(rule).readonly(),
    allowed: 'a list of datacenters, or of {"from": "dc1", "name": "photos/", "metadata": {"tier": "gold"}}'
  })
}
