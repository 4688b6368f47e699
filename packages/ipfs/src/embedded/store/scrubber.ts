/**
 * Reads every block from time to time, so that the block store notices damage. Without this, damage is found only when the block is needed, and by then the
 * other copies may be damaged too. The progress is stored, because a pass can take longer than a peer runs. Started by `node.ts` after the check of the store.
 */

import { setTimeout as delay } from 'node:timers/promises'
import type { BackgroundWorker, Logger, WorkerStatus } from '@quorate/base'
import { Activity, errorMessage } from '@quorate/base'
import type { BlockStore } from './block-store.ts'
import { cidOfKey } from './pack-search.ts'

/** Slow enough not to delay pins and uploads. Reads 1 TB in 36 hours. */
const BYTES_PER_SECOND = 8 * 1024 * 1024
/** A smaller block counts as this much, because a disk reads no less. */
const LEAST_BYTES = 4096
/** Shorter pauses are added up. */
const LEAST_PAUSE_MS = 10
/** A process that is killed repeats this much of a pass. */
const SAVE_INTERVAL_MS = 5000
const LONGEST_TIMER_MS = 2 ** 31 - 1
const KEY = '/scrubbed'
const TIME_BYTES = 8

interface Progress {
  /** When the last pass ended, or when the store was first used. Milliseconds since the Unix epoch. */
  readonly endedAtMs: number
  /** The `blockKey` of the last block that the current pass has read. Empty between two passes. */
  readonly after: string
}

export interface ScrubInit {
  readonly blocks: Pick<BlockStore, 'index' | 'verify' | 'commit'>
  readonly logger: Logger
  /** From the end of a pass to the start of the next. 0: no scrub. */
  readonly intervalMs: number
}

export class Scrubber implements BackgroundWorker {
  readonly #init: ScrubInit
  readonly #activity = new Activity('scrub')
  readonly #stopping = new AbortController()
  #running: Promise<void> | undefined

  constructor(init: ScrubInit) {
    this.#init = init
    if (init.intervalMs === 0) this.#activity.wait('off', 'scrub_interval is 0')
    else this.#activity.wait('idle', 'it waits for the check of the store')
  }

  start(): void {
    if (this.#init.intervalMs > 0) this.#running = scrub(this.#init, this.#activity, this.#stopping.signal)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  status(): WorkerStatus {
    return this.#activity.status()
  }
}

/** Runs until the signal aborts. Never rejects. */
async function scrub(init: ScrubInit, activity: Activity, signal: AbortSignal): Promise<void> {
  const { blocks, logger, intervalMs } = init
  while (!signal.aborted) {
    try {
      let progress = load(blocks)
      // The second case follows a clock that was set back.
      if (progress === undefined || progress.endedAtMs > Date.now()) {
        progress = { endedAtMs: Date.now(), after: progress?.after ?? '' }
        await save(blocks, progress)
      }
      const waitMs = progress.after === '' ? progress.endedAtMs + intervalMs - Date.now() : 0
      activity.wait('idle', `next pass at ${new Date(Date.now() + Math.max(0, waitMs)).toISOString().slice(0, 19)}Z`)
      await pause(waitMs, signal)
      if (waitMs <= LONGEST_TIMER_MS) await pass(init, progress, activity, signal)
    } catch (error) {
      if (signal.aborted) return
      activity.fail(error)
      logger.warn({ error: errorMessage(error) }, 'cannot compare the blocks with their checksums, will try again')
      await pause(Math.min(intervalMs, 60_000), signal).catch(() => undefined)
    }
  }
}

async function pass(
  { blocks, logger }: ScrubInit,
  from: Progress,
  activity: Activity,
  signal: AbortSignal
): Promise<void> {
  let { after } = from
  let damaged = 0
  let allowedAtMs = performance.now()
  let savedAtMs = allowedAtMs
  activity.begin('blocks read')
  try {
    for await (const page of blocks.index.places(signal, after)) {
      for (const [key, place] of page) {
        const cid = cidOfKey(key)
        if (cid !== undefined && blocks.verify(cid) === 'damaged') {
          damaged++
          activity.noteError(`block ${cid} is damaged`)
        }
        activity.advance()
        after = key
        const nowMs = performance.now()
        const readMs = (Math.max(place.bytes, LEAST_BYTES) * 1000) / BYTES_PER_SECOND
        allowedAtMs = Math.max(allowedAtMs, nowMs - LEAST_PAUSE_MS) + readMs
        if (allowedAtMs - nowMs >= LEAST_PAUSE_MS) await pause(allowedAtMs - nowMs, signal)
        if (nowMs - savedAtMs < SAVE_INTERVAL_MS) continue
        savedAtMs = nowMs
        await save(blocks, { ...from, after })
      }
    }
  } catch (error) {
    await save(blocks, { ...from, after })
    throw error
  }
  await save(blocks, { endedAtMs: Date.now(), after: '' })
  activity.finish()
  logger[damaged === 0 ? 'debug' : 'warn']({ damaged }, 'compared all blocks with their checksums')
}

const pause = (ms: number, signal: AbortSignal): Promise<void> =>
  delay(Math.min(Math.max(0, ms), LONGEST_TIMER_MS), undefined, { signal })

function load(blocks: ScrubInit['blocks']): Progress | undefined {
  const value = Buffer.from(blocks.index.get(KEY) ?? [])
  if (value.length < TIME_BYTES || !Number.isFinite(value.readDoubleBE())) return undefined
  return { endedAtMs: value.readDoubleBE(), after: value.toString('latin1', TIME_BYTES) }
}

function save(blocks: ScrubInit['blocks'], { endedAtMs, after }: Progress): Promise<void> {
  const value = Buffer.alloc(TIME_BYTES + after.length)
  value.writeDoubleBE(endedAtMs)
  value.write(after, TIME_BYTES, 'latin1')
  return blocks.commit([{ type: 'put', key: KEY, value }])
}
