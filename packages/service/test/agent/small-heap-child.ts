/** A process for `small-heap.test.ts`: starts again as the daemon does, and tells what it is then. */

import { restartWithSmallHeap } from '../../src/agent/small-heap.ts'

restartWithSmallHeap()
const { pid, execArgv, argv } = process
console.log(JSON.stringify({ pid, options: execArgv, words: argv.slice(2), marker: process.env.LEANER_MARKER }))
