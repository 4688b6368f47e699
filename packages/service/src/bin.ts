#!/usr/bin/env node
/**
 * The entry point of the program `quorate-service`. It does what must happen before the rest of the code is loaded, and
 * leaves everything else to `cli/run-process.ts`.
 */

import './agent/thread-pool.ts'
import { restartWithSmallHeap, runsPeer } from './agent/small-heap.ts'

// The restart must happen before the other modules are imported. Otherwise they would be loaded twice.
if (runsPeer(process.argv)) restartWithSmallHeap()

// SIGHUP makes an agent reload its configuration. Until the agent installs its handler, the signal is ignored instead
// of ending the process.
if (process.argv.includes('agent')) process.on('SIGHUP', () => undefined)

await import('./cli/run-process.ts')
