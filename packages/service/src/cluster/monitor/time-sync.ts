/** Measures how long a synced write takes, for `doctor`. */

import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { pause } from '@quorate/base'

const LONGEST_MS = 4000

/** Returns a function that times the shorter of two syncs in `folder`. Concurrent calls share a measurement. */
export function syncTimer(folder: string): () => Promise<number | undefined> {
  let running: Promise<number | undefined> | undefined
  let [beganMs, shortestMs] = [0, Infinity]

  async function measure(): Promise<number> {
    const path = join(folder, 'sync-trial')
    shortestMs = Infinity
    beganMs = performance.now()
    try {
      await using file = await open(path, 'w', 0o600)
      for (let count = 0; count < 2; count++) {
        beganMs = performance.now()
        await file.write('x')
        await file.datasync()
        shortestMs = Math.min(shortestMs, performance.now() - beganMs)
      }
      return shortestMs
    } finally {
      await rm(path, { force: true })
    }
  }

  return async () => {
    // A full or failing disk has checks of its own.
    running ??= measure()
      .catch(() => undefined)
      .finally(() => (running = undefined))
    const ended = new AbortController()
    const late = pause(LONGEST_MS, ended.signal).then(() => Math.min(shortestMs, performance.now() - beganMs))
    const ms = await Promise.race([running, late])
    ended.abort()
    return ms && Math.round(ms)
  }
}
