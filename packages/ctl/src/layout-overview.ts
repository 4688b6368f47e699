/** Formats the cluster overview that `top` shows as lines of text. Called by `commands/top.ts`. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  type ClusterOverview,
  describeAlert,
  type EventMember,
  groupCopies,
  nameOf,
  type PeerStats,
  type StatsEvent,
  summarize
} from '@quorate/client'
import { layoutRelativeTime, printable } from './layout.ts'

export interface Screen {
  readonly columns: number
  /** When the last event arrived from the peer. */
  readonly answeredMs: number
  readonly nowMs: number
}

/** The peer is shown as not responding after this long without an event. It normally sends one every two seconds. */
const SILENCE_MS = 7_000
const MAX_ALERTS = 5
/**
 * Width of a row in the table of peers, excluding the peer's name and the disk bar. These two share the remaining width
 * of the terminal.
 */
const OTHER_COLUMNS = 58
const MAX_BAR = 40
const MAX_NAME = 32

const style = (code: number) => (text: string) => `\x1b[${code}m${text}\x1b[0m`
const [bold, quiet, green, yellow, red] = [style(1), style(2), style(32), style(33), style(31)]
const count = (value: number): string => Math.round(value).toLocaleString('en')

/** Returns the lines of the overview, with ANSI styles. Long lines are left for the terminal to truncate. */
export function layoutOverview(
  overview: ClusterOverview,
  history: readonly StatsEvent[],
  { columns, answeredMs, nowMs }: Screen
): readonly string[] {
  const { pins, members, alerts, stats } = overview
  if (nowMs - answeredMs > SILENCE_MS && members.length === 0) return [red('! The peer does not answer. Trying again…')]
  if (members.length === 0) return [quiet('Asking the peer…')]
  const { level, text } = summarize(overview)
  const marks = { good: green('✓'), busy: quiet('…'), warning: yellow('!'), bad: red('✗') }
  const copies = groupCopies(stats?.copies ?? {})
  const numbers = [
    `${count(pins)} ${pins === 1 ? 'pin' : 'pins'}`,
    `${stats === undefined ? '–' : count(copies.pinned)} copies`,
    ...(copies.pending > 0 ? [`${count(copies.pending)} being made`] : []),
    ...(copies.failed > 0 ? [yellow(`${count(copies.failed)} failed`)] : [])
  ]
  const lines = [`${marks[level]} ${bold(printable(text))}`, `  ${numbers.join(' · ')}`]
  if (nowMs - answeredMs > SILENCE_MS)
    lines.push(yellow(`! Last answer ${layoutRelativeTime(answeredMs, nowMs)}. The numbers are old.`))
  lines.push('', ...layoutPeers(overview, columns), '', ...layoutCharts(stats, history, columns))
  if (alerts.length > 0) lines.push('', quiet('  ALERTS'))
  for (const alert of alerts.slice(0, MAX_ALERTS))
    lines.push(
      `${yellow('!')} ${printable(describeAlert(alert, members))} ${quiet(layoutRelativeTime(alert.triggeredAtMs, nowMs))}`
    )
  if (alerts.length > MAX_ALERTS) lines.push(`  ${alerts.length - MAX_ALERTS} more: quorate-ctl health alerts`)
  if (copies.failed > 0) lines.push('', '  Why copies fail: quorate-ctl status --filter error')
  return lines
}

function layoutPeers({ members, leader, alerts, stats }: ClusterOverview, columns: number): readonly string[] {
  const statsOf = new Map((stats?.peers ?? []).map((peer) => [peer.id, peer]))
  const names = new Map(members.map((member) => [member.id, printable(nameOf(member))]))
  const longest = Math.max(4, ...[...names.values()].map((name) => name.length))
  const nameWidth = Math.min(longest, MAX_NAME, Math.max(16, columns - OTHER_COLUMNS - MAX_BAR))
  const barWidth = Math.min(MAX_BAR, Math.max(5, columns - OTHER_COLUMNS - nameWidth))
  const row = (name: string, role: string, health: string, disk: string, copies: string, lag: string): string =>
    `  ${name.padEnd(nameWidth)}  ${role.padEnd(7)}  ${health}  ${disk.padEnd(barWidth + 17)} ${copies.padStart(9)} ${lag.padStart(6)}`
  const lines = [quiet(row('PEER', 'ROLE', 'HEALTH   ', 'DISK', 'COPIES', 'LAG'))]
  for (const member of members) {
    const own = statsOf.get(member.id)
    const isLost = member.status === 'failed' || (own?.error ?? '') !== ''
    lines.push(
      row(
        cut(names.get(member.id)!, nameWidth),
        member.id === leader ? 'leader' : member.storing ? 'storing' : member.role,
        layoutHealth(
          member,
          isLost,
          alerts.some(({ name, peer }) => name === 'ipfs' && peer === member.id)
        ),
        layoutDisk(isLost ? undefined : own?.disk, barWidth),
        own === undefined || isLost ? '–' : count(groupCopies(own.copies).pinned),
        own?.lagEntries === undefined ? '–' : count(own.lagEntries)
      )
    )
  }
  return lines
}

function layoutCharts(
  stats: ClusterOverview['stats'],
  history: readonly StatsEvent[],
  columns: number
): readonly string[] {
  const chart = (name: string, value: string, values: readonly (number | undefined)[]): string =>
    `  ${name.padEnd(20)} ${value.padStart(9)}  ${green(sparkline(values.slice(-Math.max(10, columns - 36))))}`
  const latency = history.findLast(({ commitLatencyMs }) => commitLatencyMs !== undefined)?.commitLatencyMs
  return [
    chart(
      'New pins per second',
      stats?.pinsPerSecond.toFixed(1) ?? '–',
      history.map(({ pinsPerSecond }) => pinsPerSecond)
    ),
    chart(
      'Time to commit',
      latency === undefined ? '–' : `${latency.toFixed(1)} ms`,
      history.map(({ commitLatencyMs }) => commitLatencyMs)
    )
  ]
}

const cut = (text: string, width: number): string => (text.length > width ? `${text.slice(0, width - 1)}…` : text)

function layoutHealth(member: EventMember, isLost: boolean, isWithoutIpfs: boolean): string {
  if (isWithoutIpfs && !isLost) return yellow('no IPFS'.padEnd(9))
  const health = isLost ? 'no answer' : member.status === 'left' ? 'left' : member.draining ? 'draining' : 'healthy'
  const color = isLost ? yellow : health === 'healthy' ? green : quiet
  return color(health.padEnd(9))
}

function layoutDisk(disk: PeerStats['disk'], width: number): string {
  if (disk === undefined) return '–'
  const filled = Math.round((width * disk.usedBytes) / Math.max(1, disk.totalBytes))
  const bar = '█'.repeat(Math.min(width, filled)).padEnd(width, '░')
  return `${bar} ${`${formatBytes(disk.usedBytes)} of ${formatBytes(disk.totalBytes)}`.padStart(16)}`
}

/** Draws a small chart with one character per value. An unknown value is drawn as a space. */
function sparkline(values: readonly (number | undefined)[]): string {
  const top = Math.max(1e-9, ...values.map((value) => value ?? 0))
  return values.map((value) => (value === undefined ? ' ' : '▁▂▃▄▅▆▇█'[Math.round((7 * value) / top)])).join('')
}
