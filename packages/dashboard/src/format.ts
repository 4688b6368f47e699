/** Formats numbers, times, CIDs and names for display. */

import { escapeBidi } from '@quorate/base/escape-bidi'

const whole = new Intl.NumberFormat('en')
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })

export const formatCount = (count: number): string => whole.format(count)
export const formatShort = (count: number): string =>
  count < 10_000 ? whole.format(Math.round(count * 10) / 10) : short.format(count)

export function formatAgo(ms: number, nowMs = Date.now()): string {
  const seconds = Math.max(0, Math.round((nowMs - ms) / 1000))
  if (seconds < 10) return 'just now'
  if (seconds < 60) return `${seconds} s ago`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ago`
  if (seconds < 86_400) return `${Math.floor(seconds / 3600)} h ago`
  return new Date(ms).toLocaleDateString(undefined, { year: 'numeric', month: 'short', day: 'numeric' })
}

export const formatDate = (ms: number): string =>
  new Date(ms).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'medium' })

/** Shortens a CID to its first and last eight characters, which are enough to tell CIDs apart. */
export const shortCid = (cid: string): string => (cid.length <= 20 ? cid : `${cid.slice(0, 8)}…${cid.slice(-8)}`)

/**
 * Truncates a name to 200 characters, because thousands would fill the screen. It also shows the characters that change
 * the direction of text, with which `gpj.exe` can pass for `exe.jpg`.
 */
export const shortName = (name: string): string => escapeBidi(name.length <= 200 ? name : `${name.slice(0, 199)}…`)

/** Formats a time, and omits the date if it is today. */
export function formatTime(ms: number): string {
  const date = new Date(ms)
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString() : formatDate(ms)
}

/**
 * Adapts a peer's message about a copy for the dashboard. It converts timestamps to local time, and removes the hint
 * about the `recover` command, for which the dashboard has a button.
 */
export const explain = (text: string): string =>
  text
    .replace(/ Run "recover" .*$/, '')
    .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z/g, (time) => formatTime(Date.parse(time)))

/** Formats a count with its noun, for example `1 pin` or `1,200 pins`. */
export const counted = (count: number, noun: string): string => `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`

/** Formats a period in its largest unit, rounded down. */
export function formatPeriod(ms: number): string {
  const units = Object.entries({ day: 86_400_000, hour: 3_600_000, minute: 60_000 })
  const [name, unitMs] = units.find(([, length]) => ms >= length) ?? ['second', 1000]
  return counted(Math.floor(ms / unitMs), name)
}
