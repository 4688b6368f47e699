/** Keys, metrics and options of earlier releases that configurations and programs may still use. */

import { z } from 'zod'
import type { RunDaemonOptions as PresentOptions } from './cli/daemon-options.ts'
import type { Field } from './config/field.ts'
import { duration } from './config/field-types.ts'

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

export const deprecatedMetrics = [
  {
    type: 'gauge',
    name: 'quorate_raft_lease_remaining_seconds',
    help: 'Deprecated. Always 0, because each read asks a majority.',
    read: (): number => 0
  }
] as const

const laterOptions = {
  configFiles: [],
  flags: [],
  createFolder: false,
  reloadOnHangup: false,
  bind: undefined,
  advertise: undefined,
  clientAddress: undefined,
  needsOneAddress: false,
  bootstrapSingle: false,
  server: false,
  client: false
} as const satisfies Partial<PresentOptions>

type Later = keyof typeof laterOptions

/** An option that is left out has the same effect as a flag of `quorate-service daemon` that is left out. */
export type RunDaemonOptions = Omit<PresentOptions, Later> & Partial<Pick<PresentOptions, Later>>

/** Returns a `run` whose callers may leave out the options that not every release has. */
export const withAllOptions =
  (run: (options: PresentOptions) => Promise<number>) =>
  (options: RunDaemonOptions): Promise<number> =>
    run({ ...laterOptions, ...options })
