/** Options of earlier releases that programs may still use. */

import type { RunDaemonOptions as PresentOptions } from '@quorate/config'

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
