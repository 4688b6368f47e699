/**
 * The key `cluster.mirrors`, which says which pins of other datacenters are copied to this one. The service applies the
 * rules in `features/datacenters/mirrors/`.
 */

import * as z from 'zod'
import type { Field } from '../field.ts'
import { field, splitList } from '../field-types.ts'

/** Selects the pins of another datacenter that this datacenter copies. */
export interface MirrorRule {
  /** The name of the datacenter from which the pins are copied. */
  readonly from: string
  /** Only pins whose name begins with this text are copied. */
  readonly name: string
  /** Only pins whose metadata contains all of these keys and values are copied. */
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

/**
 * A list of mirror rules. A plain datacenter name is short for a rule that copies all pins of that datacenter. The
 * environment variable accepts only such names.
 */
export function mirrorRules(meaning: string): Field<readonly MirrorRule[]> {
  return field([], meaning, {
    options: { omit: true },
    fromText: splitList,
    schema: z.array(rule).readonly(),
    allowed: 'a list of datacenters, or of {"from": "dc1", "name": "photos/", "metadata": {"tier": "gold"}}'
  })
}
