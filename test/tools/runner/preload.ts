/** Runs in the process of each test file, before that file. */

import { configureGlobal } from 'fast-check'

// Without a seed, fast-check takes one from the clock, and the same commit could pass once and fail once.
configureGlobal({ seed: Number(process.env.QUORATE_SEED ?? 1) })

if (process.env.QUORATE_PLANTED_BUG !== undefined) await import('../../model/bugs/planting-source.ts')
if (process.env.QUORATE_COVERAGE !== undefined) await import('../coverage/preload.ts')
