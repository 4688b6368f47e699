/** The cluster state that the dashboard shows, kept up to date from the peer's event stream. */

import { computed, signal } from '@preact/signals'
import { pause } from '@quorate/base/pause'
import {
  type ClusterOverview,
  type EventType,
  emptyOverview,
  groupCopies,
  type StatsEvent,
  summarize,
  updateOverview
} from '@quorate/client'
import { client, eventsClient, readActivity, readSession, type Sample } from './api.ts'
import { isOperator, session } from './session.ts'

export const overview = signal<ClusterOverview>(emptyOverview)
export const summary = computed(() => summarize(overview.value))

/**
 * The state of the connection to the peer. `connecting`: no data has arrived yet. `lost`: the peer has stopped
 * responding, so the displayed data is stale.
 */
export const connection = signal<'connecting' | 'live' | 'lost'>('connecting')
/** The error message of the last failed attempt to get updates from the peer. Empty if there was no failure. */
export const connectionError = signal('')

/** Whether the user is an owner who has used its tree. */
export const hasFiles = signal(false)

export const HISTORY_MS = 3_600_000
/** The samples of the last hour, oldest first: the peer's recorded history, then one for each `stats` event. */
export const samples = signal<readonly Sample[]>([])

/** A counter that is incremented whenever the user changes something, so that components can reload their data. */
export const changes = signal(0)
/** A counter that is incremented whenever the copies of pins may have changed. */
const copiesVersion = signal(0)
/** When a `stats` event last incremented `copiesVersion`. */
let copiesChangedMs = 0

/**
 * The event types to subscribe to. Events about individual pins are left out, because there can be thousands per
 * second. `stats` events show that such changes have happened.
 */
const TYPES: readonly EventType[] = ['state', 'member', 'leader', 'alert', 'stats']
/**
 * The connection is considered lost after this long without an event. The peer normally sends `stats` every two
 * seconds.
 */
const SILENCE_MS = 7_000
/**
 * How often to reload the copies while some have failed. Peers retry failed pins, and no event reports these attempts.
 */
const FAILED_READ_MS = 10_000
/**
 * The event stream is closed after the tab has been hidden for this long. That reduces the load on the peer, and frees
 * one of the few connections that a browser allows per host.
 */
const HIDDEN_MS = 60_000

let running: AbortController | undefined
let silence: ReturnType<typeof setTimeout> | undefined
let hidden: ReturnType<typeof setTimeout> | undefined

/** Fills in the time during which this page received no events. If that fails, the charts show only the events. */
async function loadHistory(): Promise<void> {
  const recorded = await readActivity().catch(() => [])
  const [firstMs, lastMs] = [recorded[0]?.timeMs ?? 0, recorded.at(-1)?.timeMs ?? 0]
  const others = samples.value.filter(({ timeMs }) => timeMs < firstMs || timeMs > lastMs)
  samples.value = [...recorded, ...others].sort((a, b) => a.timeMs - b.timeMs)
}

/**
 * Loads the user's session, and then starts live updates: by events for an operator, and by polling for any other user.
 */
export async function start(): Promise<void> {
  try {
    const user = await readSession()
    if (user.owner !== undefined && user.names === undefined) {
      const asking = client.files.status().then(
        ({ revision }) => (hasFiles.value = revision > 0),
        () => undefined
      )
      // The first page depends on the answer, but a slow answer must not keep the user from the other pages.
      await Promise.race([asking, pause(3_000)])
    }
    session.value = user
  } catch (error) {
    markConnectionLost(error)
    setTimeout(() => void start(), SILENCE_MS)
    return
  }
  connection.value = 'connecting'
  connectionError.value = ''
  if (isOperator()) startEvents()
  else void poll()
}

function markConnectionLost(error: unknown): void {
  connection.value = 'lost'
  connectionError.value = error instanceof Error ? error.message : String(error)
}

/**
 * The polling interval for users who are not operators, because only operators receive `stats` events. The interval
 * doubles from `first` to `longest`, and is reset when the user changes something.
 */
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
      markConnectionLost(error)
    }
  }
  clearTimeout(polling)
  polling = setTimeout(() => void poll(), pollMs)
  pollMs = Math.min(2 * pollMs, POLL_MS.longest)
}

/** Reloads the displayed data. Call it after the user has changed something. */
export function refresh(): void {
  changes.value++
  pollMs = POLL_MS.first
  if (isOperator()) copiesVersion.value++
  else void poll()
}

function startEvents(): void {
  document.addEventListener('visibilitychange', () => {
    clearTimeout(hidden)
    if (document.hidden) hidden = setTimeout(() => running?.abort(), HIDDEN_MS)
    else if (running?.signal.aborted !== false) void follow()
  })
  // A tab that is opened in the background connects only when it becomes visible. Otherwise a few such tabs would use
  // up the browser's connections to the peer.
  if (!document.hidden) void follow()
}

async function follow(): Promise<void> {
  running = new AbortController()
  const { signal } = running
  const client = eventsClient(() => (connection.value = 'lost'))
  resetSilenceTimer()
  try {
    for await (const { event } of client.events({ types: TYPES, signal })) {
      resetSilenceTimer()
      connection.value = 'live'
      connectionError.value = ''
      if (event.type === 'stats') onStats(event)
      // `state` is the first event after a reconnection. Reload, because earlier loads may have failed or be stale.
      if (event.type === 'state') {
        copiesVersion.value++
        void loadHistory()
      }
      overview.value = updateOverview(overview.value, event)
    }
  } catch (error) {
    if (signal.aborted) return
    markConnectionLost(error)
    // Try again, because the peer may accept the request after a restart or a configuration change.
    setTimeout(() => void follow(), SILENCE_MS)
  } finally {
    clearTimeout(silence)
  }
}

function resetSilenceTimer(): void {
  clearTimeout(silence)
  silence = setTimeout(() => (connection.value = 'lost'), SILENCE_MS)
}

function onStats(event: StatsEvent): void {
  const { timeMs, pinsPerSecond, commitLatencyMs = null } = event
  const disks = event.peers.flatMap(({ disk }) => disk ?? [])
  const usedBytes = disks.length === 0 ? null : disks.reduce((sum, disk) => sum + disk.usedBytes, 0)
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
 * Keeps data that depends on the copies of pins up to date. It calls `load` immediately, and again whenever copies may
 * have changed. Calls never overlap, so a slow peer gets fewer requests.
 *
 * @param load - loads the data, and must handle its own errors
 * @returns a function that stops the updates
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
