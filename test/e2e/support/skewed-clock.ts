/** Runs a program of any release with a wrong system clock. */

import { fileURLToPath } from 'node:url'

const PRELOAD = fileURLToPath(new URL('./skewed-clock.cjs', import.meta.url))

/**
 * The environment for `Daemon.start` or `run`, for example `daemon.start([], skewedClock(-3 * HOUR_MS))`.
 *
 * @param skewMs - negative for a slow clock
 */
export const skewedClock = (skewMs: number): NodeJS.ProcessEnv => ({
  NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require=${JSON.stringify(PRELOAD)}`.trim(),
  QUORATE_TEST_CLOCK_SKEW_MS: String(skewMs)
})
