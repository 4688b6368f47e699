/** Plants the bug that `QUORATE_PLANTED_BUG` describes in a process that runs the sources. The runner of the tests preloads this file. */

import { registerHooks } from 'node:module'
import { applyBug, type Patch } from './patches.ts'

const bug = JSON.parse(process.env.QUORATE_PLANTED_BUG!) as Patch
const patched = new URL(`../../../${bug.file}`, import.meta.url).href

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    return url === patched ? { ...loaded, source: applyBug(String(loaded.source), bug) } : loaded
  }
})
