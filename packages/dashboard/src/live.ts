/** What the page shows of the cluster, kept up to date by the event stream of the peer. */

import { computed, signal } from '@preact/signals'
import {
  type ClusterOverview,
  type EventType,
  emptyOverview,
  groupCopies,
  type StatsEvent,
  summarize,
  updateOverview
} from '@quorate/client'
import { client, readSession } from './api.ts'
import { isOperator, session } from './session.ts'

export const overview = signal<ClusterOverview>(emptyOverview)
export const summary = computed(() => summarize(overview.value))

/** `connecting`: nothing is known yet. `lost`: the peer has stopped answering, and what the page shows is old. */
export const connection = signal<'connecting' | 'live' | 'lost'>('connecting')
/** Why the peer refuses the events. Otherwise empty. */
export const refusal = signal('')

/** What the charts show of a `stats` event. */
export interface Sample {
  readonly timeMs: number
  readonly pinsPerSecond: number
  /** `null`: there was no change. */
  readonly commitLatencyMs: number | null
  readonly usedBytes: number
}

export const HISTORY_MS = 300_000
/** Under this name, the samples survive a reload of the page. */
const STORED_SAMPLES = 'samples'
/** Of the last five minutes, the oldest first. */
export const samples = signal<readonly Sample[]>(readSamples())

/** Increases when the user has changed something. */
export const changes = signal(0)
/** Increases when copies have changed, or may have. */
const copiesVersion = signal(0)
/** When `stats` increased it last. */
let copiesChangedMs = 0

/** The changes of single pins are left out, because there may be thousands in a second. `stats` tells that there were some. */
const TYPES: readonly EventType[] = ['state', 'member', 'leader', 'alert', 'stats']
/** The peer sends `stats` every two seconds. */
const SILENCE_MS = 7_000
/** The peers try failed pins again, and no event says how often and when. */
const FAILED_READ_MS = 10_000
/** A page in the background lets the peer rest, and keeps none of the few connections that a browser opens to it. */
const HIDDEN_MS = 60_000

let running: AbortController | undefined
let silence: ReturnType<typeof setTimeout> | undefined
let hidden: ReturnType<typeof setTimeout> | undefined

function readSamples(): readonly Sample[] {
  try {
    return JSON.parse(sessionStorage.getItem(STORED_SAMPLES) ?? '[]') as readonly Sample[]
  } catch {
    return []
  }
}

/** Finds out who the user is, and keeps up to date what that user may see. */
export async function start(): Promise<void> {
  try {
    session.value = await readSession()
  } catch (error) {
    lose(error)
    setTimeout(() => void start(), SILENCE_MS)
    return
  }
  connection.value = 'connecting'
  refusal.value = ''
  if (isOperator()) startEvents()
  else void poll()
}

function lose(error: unknown): void {
  connection.value = 'lost'
  refusal.value = error instanceof Error ? error.message : String(error)
}

/** Only operators get `stats`. The page of another user asks again, and soon after a change. */
const POLL_MS = { first: 1_000, longest: 8_000 }
let pollMs = POLL_MS.first
let polling: ReturnType<typeof setTimeout> | undefined

async function poll(): Promise<void> {
  if (!document.hidden || connection.value === 'connecting') {
    try {
      await readSession()
      connection.value = 'live'
      copiesVersion.value++
    } catch (error) {
      lose(error)
    }
  }
  clearTimeout(polling)
  polling = setTimeout(() => void poll(), pollMs)
  pollMs = Math.min(2 * pollMs, POLL_MS.longest)
}

/** Reads again what the page shows, after the user has changed something. */
export function refresh(): void {
  changes.value++
  pollMs = POLL_MS.first
  if (isOperator()) copiesVersion.value++
  else void poll()
}

function startEvents(): void {
  addEventListener('pagehide', () => sessionStorage.setItem(STORED_SAMPLES, JSON.stringify(samples.value)))
  document.addEventListener('visibilitychange', () => {
    clearTimeout(hidden)
    if (document.hidden) hidden = setTimeout(() => running?.abort(), HIDDEN_MS)
    else if (running?.signal.aborted !== false) void follow()
  })
  // A tab that opens in the background waits until somebody looks at it. Otherwise a few of them would take all connections.
  if (!document.hidden) void follow()
}

async function follow(): Promise<void> {
  running = new AbortController()
  const { signal } = running
  listen()
  try {
    for await (const { event } of client.events({ types: TYPES, signal })) {
      listen()
      connection.value = 'live'
      refusal.value = ''
      if (event.type === 'stats') onStats(event)
      // The first event after an interruption. What was loaded before may have failed, or be old.
      if (event.type === 'state') copiesVersion.value++
      overview.value = updateOverview(overview.value, event)
    }
  } catch (error) {
    if (signal.aborted) return
    lose(error)
    // The peer may answer differently after a restart or a new configuration.
    setTimeout(() => void follow(), SILENCE_MS)
  } finally {
    clearTimeout(silence)
  }
}

function listen(): void {
  clearTimeout(silence)
  silence = setTimeout(() => (connection.value = 'lost'), SILENCE_MS)
}

function onStats(event: StatsEvent): void {
  const { timeMs, pinsPerSecond, commitLatencyMs = null } = event
  const usedBytes = event.peers.reduce((sum, { disk }) => sum + (disk?.usedBytes ?? 0), 0)
  samples.value = [
    ...samples.value.filter((sample) => sample.timeMs > timeMs - HISTORY_MS && sample.timeMs < timeMs),
    { timeMs, pinsPerSecond, commitLatencyMs, usedBytes }
  ]
  const before = overview.value.stats
  const text = ({ pins, copies, pinsPerSecond, unpinsPerSecond }: StatsEvent): string =>
    JSON.stringify([pins, copies, pinsPerSecond + unpinsPerSecond > 0])
  const isOld = groupCopies(event.copies).failed > 0 && Math.abs(timeMs - copiesChangedMs) >= FAILED_READ_MS
  if (!isOld && (before === undefined || text(before) === text(event))) return
  copiesChangedMs = timeMs
  copiesVersion.value++
}

/**
 * Loads something that depends on the copies of pins: at once, and again when copies have changed. One call runs at a time, so a slow peer gets fewer.
 *
 * @param load - handles its own errors
 * @returns ends it
 */
export function followCopies(load: (signal: AbortSignal) => Promise<void>): () => void {
  const ending = new AbortController()
  const run = async (): Promise<void> => {
    while (!ending.signal.aborted) {
      const seen = copiesVersion.peek()
      await load(ending.signal)
      const changed = Promise.withResolvers<void>()
      const stop = copiesVersion.subscribe((version) => version !== seen && changed.resolve())
      ending.signal.addEventListener('abort', () => changed.resolve(), { once: true })
      await changed.promise
      stop()
    }
  }
  void run()
  return () => ending.abort()
}
