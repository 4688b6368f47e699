/** Keeps `runDaemon` compatible with programs that were written for earlier releases, which had fewer options. */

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

/**
 * Options of `runDaemon`. Omitting an optional one has the same effect as omitting the corresponding flag of
 * `quorate-service daemon`.
 */
export type RunDaemonOptions = Omit<PresentOptions, Later | 'settings'> & Partial<Pick<PresentOptions, Later>>

/** Wraps `run` so that callers may omit the options that earlier releases did not have. */
export const withAllOptions =
  (run: (options: PresentOptions) => Promise<number>) =>
  (options: RunDaemonOptions): Promise<number> =>
    run({ ...laterOptions, ...options })
