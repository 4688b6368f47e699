/**
 * Prints pins, statuses and peers in the style that the user has chosen: as tables, or as JSON or the classic lines of
 * `layout.ts`.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  type Codec,
  type GlobalPinInfo,
  globalPinInfoCodec,
  type PeerInfo,
  type Pin,
  peerInfoCodec,
  pinCodec,
  type SizedPin,
  type TrackerStatus
} from '@quorate/client'
import type { Context } from './context.ts'
import { layoutPeer, layoutPin, layoutRelativeTime, layoutStatus, layoutTime } from './layout.ts'
import { type Column, layoutNote, printTable, type Table } from './table.ts'

type Values<T> = AsyncIterable<T> | Iterable<T>

/**
 * Returns a function that prints a list of results, with `table` if tables are on, and otherwise with `classic`. That
 * function resolves with the number of results.
 */
export const listView =
  <T>(codec: Codec<T>, classic: (value: T) => string, table: Table<T>) =>
  async (context: Context, values: Values<T>): Promise<number> => {
    if (context.tables) return await printTable(context.io, table, values)
    let count = 0
    for await (const value of values) {
      count++
      await context.print(codec, value, classic)
    }
    return count
  }

/** Formats a time relative to now, such as `3 days ago`. */
export const relative = (ms: number | undefined): string => (ms ? layoutRelativeTime(ms, Date.now()) : '')

/** Formats how many copies a pin or a tree asks for. */
export function wantedCopies(pin: Pick<Pin, 'replicationFactorMin' | 'replicationFactorMax'>): string {
  const { replicationFactorMin: min, replicationFactorMax: max } = pin
  return max < 0 ? 'all' : min === max ? String(min) : `${min}-${max}`
}

const remarksOn = (pin: Pin): string[] => [
  ...(pin.protected === true ? ['protected'] : []),
  ...(pin.private === true ? ['private'] : []),
  ...(pin.mode === 'direct' ? ['direct'] : []),
  ...(pin.type === 'pin' ? [] : [pin.type])
]

const pinColumns: readonly Column<Pin>[] = [
  { title: 'CID', cell: ({ cid }) => cid },
  { title: 'NAME', cell: ({ name }) => name, fit: 'wrapped' },
  { title: 'COPIES', cell: wantedCopies },
  { title: 'ADDED', cell: ({ timestampMs }) => relative(timestampMs), fit: 'optional' },
  { title: 'EXPIRES', cell: ({ expireAtMs }) => relative(expireAtMs) },
  { title: 'NOTES', cell: (pin) => remarksOn(pin).join(', ') }
]

export const printPins = listView(pinCodec, layoutPin, { columns: pinColumns })

export const sizedPinTable: Table<SizedPin> = {
  columns: pinColumns
    .map((column): Column<SizedPin> => ({ ...column, cell: ({ pin }) => column.cell(pin) }))
    .toSpliced(2, 0, { title: 'SIZE', cell: ({ bytes }) => (bytes === undefined ? 'unknown' : formatBytes(bytes)) }),
  notes: ({ reportedBy }) => (reportedBy === undefined ? [] : [`size reported by ${reportedBy}`])
}

/** Prints one pin. Unlike a row of the table, this includes its peers and its metadata. */
export async function printPin(context: Context, pin: Pin): Promise<void> {
  if (!context.tables) return await context.print(pinCodec, pin, layoutPin)
  const time = (ms: number | undefined): string[] => (ms ? [`${layoutTime(ms)} UTC (${relative(ms)})`] : [])
  const fields = {
    CID: [pin.cid],
    Name: pin.name === '' ? [] : [pin.name],
    Copies: [pin.replicationFactorMax < 0 ? 'on all peers' : wantedCopies(pin)],
    Peers: pin.allocations.toSorted(),
    Added: time(pin.timestampMs),
    Expires: time(pin.expireAtMs),
    Metadata: Object.entries(pin.metadata).map(([key, value]) => `${key}=${value}`),
    Notes: remarksOn(pin)
  }
  const indent = ' '.repeat(10)
  const lines = Object.entries(fields).map(([label, values]) => {
    const text = values.map((value) => layoutNote(context.io, value, indent)).join('')
    return text && `${label}:${text.slice(label.length + 1)}`
  })
  await context.io.writeOut(lines.join(''))
}

/** Returns the copies of a pin, sorted by the names of their peers. */
const copiesOf = ({ peerMap }: GlobalPinInfo) =>
  Object.entries(peerMap)
    .map(([id, copy]) => ({ ...copy, peername: copy.peername || id }))
    .sort((a, b) => (a.peername < b.peername ? -1 : 1))

type Copy = ReturnType<typeof copiesOf>[number]

const explain = ({ status, error, next }: Copy): string[] => [
  ...(error === '' ? [] : [error]),
  ...(next === '' || status === 'remote' ? [] : [`Next: ${next}`])
]

/** The status of a pin is the first of these that one of its copies has, so a failure is never hidden. */
const WORST_FIRST: readonly TrackerStatus[] = [
  'pin_error',
  'unpin_error',
  'cluster_error',
  'unexpectedly_unpinned',
  'pinning',
  'pin_queued',
  'unpinning',
  'unpin_queued',
  'unpinned',
  'pinned',
  'sharded'
]

function overallStatus({ peerMap }: GlobalPinInfo): string {
  const statuses = Object.values(peerMap).map(({ status }) => status)
  return (WORST_FIRST.find((status) => statuses.includes(status)) ?? statuses[0] ?? 'unknown').toUpperCase()
}

/** Formats how many of the peers that should have a copy have pinned it, such as `2/3`. */
function pinnedCopies({ peerMap }: GlobalPinInfo): string {
  const held = Object.values(peerMap).filter(({ status }) => !['remote', 'sharded', 'unpinned'].includes(status))
  return held.length === 0 ? '-' : `${held.filter(({ status }) => status === 'pinned').length}/${held.length}`
}

/** Prints one row for each pin, and below it a line for each copy that needs attention. */
export const printStatuses = listView(globalPinInfoCodec, layoutStatus, {
  columns: [
    { title: 'CID', cell: ({ cid }) => cid },
    { title: 'NAME', cell: ({ name }) => name, fit: 'wrapped' },
    { title: 'STATUS', cell: overallStatus },
    { title: 'PINNED', cell: pinnedCopies }
  ],
  notes: (info) =>
    copiesOf(info)
      .filter(({ status }) => !['pinned', 'remote', 'sharded', 'unpinned'].includes(status))
      .map((copy) => [`${copy.peername}: ${copy.status.toUpperCase()}`, ...explain(copy)].join('. '))
})

const copyTable: Table<Copy> = {
  columns: [
    { title: 'PEER', cell: ({ peername }) => peername },
    { title: 'STATUS', cell: ({ status }) => status.toUpperCase() },
    { title: 'SINCE', cell: ({ timestampMs }) => relative(timestampMs), fit: 'optional' },
    { title: 'ATTEMPTS', cell: ({ attemptCount }) => String(attemptCount || ''), fit: 'optional' },
    { title: 'NOTES', cell: ({ storing }) => (storing === undefined ? '' : `stores only, ${storing}`) }
  ],
  notes: explain
}

/** Prints the status of one pin, with a row for each peer. */
export async function printStatus(context: Context, info: GlobalPinInfo): Promise<void> {
  if (!context.tables) return await context.print(globalPinInfoCodec, info, layoutStatus)
  await context.io.writeOut(
    layoutNote(context.io, `${info.cid}  ${info.name}`.trimEnd() + (info.private ? '  (private)' : ''), '')
  )
  await printTable(context.io, copyTable, copiesOf(info))
}

/** Returns one of the peer's addresses without its ID, preferably one that other machines can reach. */
function mainAddress({ addresses }: PeerInfo): string {
  const address = addresses.find((one) => !/^\/(?:ip4\/127\.|ip6\/::1\/)/.test(one)) ?? addresses[0] ?? ''
  return address.replace(/\/p2p\/[^/]+$/, '')
}

export const printPeers = listView(peerInfoCodec, layoutPeer, {
  columns: [
    { title: 'ID', cell: ({ id }) => id },
    { title: 'NAME', cell: ({ peername }) => peername, fit: 'wrapped' },
    { title: 'STATE', cell: ({ error, ipfs }) => (error !== '' ? 'ERROR' : ipfs.error !== '' ? 'IPFS ERROR' : 'ok') },
    {
      title: 'SEES',
      cell: ({ error, clusterPeers }) => (error === '' ? String(Math.max(0, clusterPeers.length - 1)) : ''),
      fit: 'optional'
    },
    { title: 'ADDRESS', cell: mainAddress, fit: 'optional' },
    { title: 'VERSION', cell: ({ version }) => version, fit: 'optional' }
  ],
  notes: ({ error, ipfs }) => (error || ipfs.error ? [error || ipfs.error] : [])
})
