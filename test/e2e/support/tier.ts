/** The tier in which a test file runs: `npm test` is `quick`, `npm run test:long` is `long`, and `npm run test:release` is `release`. */

export const TIERS = ['quick', 'long', 'release'] as const
export type Tier = (typeof TIERS)[number]

/** The runner sets `QUORATE_TESTS`. A file that is started without the runner is in `long`. */
export const tier: Tier = TIERS.find((name) => name === process.env.QUORATE_TESTS) ?? 'long'

/** True if a benchmark of scale runs this file (`test/bench/scale.ts`). */
export const isFullSize: boolean = process.env.QUORATE_FULL_SIZE === '1'
