/**
 * Formats results as text. The formats match those of `ipfs-cluster-ctl`, because scripts parse them. The returned
 * strings have no trailing newline.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import { printable } from '@quorate/base/printable'
import {
  type AddedOutput,
  type Alert,
  type BandwidthByProtocol,
  formatTime,
  type GlobalPinInfo,
  type GlobalRepoGc,
  type GlobalStatusCount,
  type PeerInfo,
  type PeerMetric,
  type Pin,
  type RaftLeader,
  type RaftPeer,
  type StatusCounts,
  trackerStatuses
} from '@quorate/client'

// Lists are sorted by code unit, which for ASCII gives the same order as Go's bytewise sorting in `ipfs-cluster-ctl`.

export { printable }

export function layoutPeer(peer: PeerInfo): string {
  if (peer.error !== '') return `${peer.id} | ERROR: ${printable(peer.error)}`
  const others = Math.max(0, peer.clusterPeers.length - 1)
  const lines = [`${peer.id} | ${printable(peer.peername)} | Sees ${others} other peers`, '  > Addresses:']
  for (const address of peer.addresses.toSorted()) lines.push(`    - ${address}`)
  if (peer.ipfs.error !== '') lines.push(`  > IPFS ERROR: ${printable(peer.ipfs.error)}`)
  else {
    lines.push(`  > IPFS: ${peer.ipfs.id ?? ''}`)
    for (const address of peer.ipfs.addresses.toSorted()) lines.push(`    - ${address}`)
  }
  return lines.join('\n')
}

/** Formats a time relative to `nowMs`, for example `27 seconds from now` or `1 minute ago`. */
export function layoutRelativeTime(ms: number, nowMs: number): string {
  const seconds = Math.round(Math.abs(ms - nowMs) / 1000)
  if (seconds === 0) return 'now'
  const [count, unit] =
    seconds < 60
      ? [seconds, 'second']
      : seconds < 3600
        ? [Math.floor(seconds / 60), 'minute']
        : seconds < 86_400
          ? [Math.floor(seconds / 3600), 'hour']
          : [Math.floor(seconds / 86_400), 'day']
  return `${counted(count, unit)} ${ms > nowMs ? 'from now' : 'ago'}`
}

export function layoutMetric(metric: PeerMetric, nowMs: number): string {
  const value = metric.name === 'freespace' && metric.weight > 0 ? formatBytes(metric.weight) : printable(metric.value)
  return `${metric.peer} | ${printable(metric.name)}: ${value} | Expires in: ${layoutRelativeTime(metric.expireAtMs, nowMs)}`
}

export function layoutAlert(alert: Alert, nowMs: number): string {
  const triggered = layoutRelativeTime(alert.triggeredAtMs, nowMs)
  const expired = layoutRelativeTime(alert.expireAtMs, nowMs)
  return `${alert.peer}: ${printable(alert.name)}. Expired at: ${expired}. Triggered at: ${triggered}. ${printable(alert.value)}`
}

export function layoutBandwidth(bandwidth: BandwidthByProtocol): string {
  return Object.keys(bandwidth)
    .toSorted()
    .map((protocol) => {
      const { totalIn, totalOut, rateIn, rateOut } = bandwidth[protocol]!
      return (
        `${printable(protocol).padStart(25)}: In: ${formatBytes(totalIn).padStart(7)}. Out: ${formatBytes(totalOut).padStart(7)}. ` +
        `RateIn: ${rateIn.toFixed(2)}B/s. RateOut: ${rateOut.toFixed(2)}B/s`
      )
    })
    .join('\n')
}

/** Formats the consensus state of one member. For the leader, it adds a line for each follower. */
export function layoutRaftPeer(peer: RaftPeer): string {
  const suffrage = peer.voice === '' ? 'no member' : peer.voice
  if (peer.error !== '') return `${peer.id} | ${suffrage} | ERROR: ${printable(peer.error)}`
  const lines = [
    [
      peer.id,
      printable(peer.peername),
      peer.role === 'leader' ? 'LEADER' : peer.role,
      suffrage,
      `Term: ${peer.term}`,
      `Log: ${peer.baseIndex + 1}--${peer.lastIndex}`,
      `Committed: ${peer.commitIndex}`,
      `Applied: ${peer.appliedIndex}`
    ].join(' | ')
  ]
  if (peer.role !== 'leader') lines.push(`  > Leader: ${peer.leader ?? 'none'}`)
  if (peer.outgoing.length > 0) lines.push(`  > The membership changes: from ${peer.outgoing.toSorted().join(' ')}`)
  if (peer.followers.length > 0) lines.push('  > Followers:')
  for (const { id, state, matchIndex, inflightMessages, lastContactMs } of peer.followers) {
    const heard = lastContactMs === undefined ? 'not heard' : `heard ${lastContactMs} ms ago`
    const behind = Math.max(0, peer.lastIndex - matchIndex)
    lines.push(`    - ${id} | ${state} | ${behind} behind | ${inflightMessages} in flight | ${heard}`)
  }
  for (const note of peer.notes) lines.push(`  > ${printable(note)}`)
  return lines.join('\n')
}

export function layoutRaftLeader({ leader }: RaftLeader): string {
  return `${leader} leads`
}

export function layoutStatus(info: GlobalPinInfo): string {
  const lines = [
    `${info.cid}${info.name === '' ? '' : ` | ${printable(info.name)}`}${info.private ? ' | Private' : ''}:`
  ]
  for (const peer of Object.keys(info.peerMap).toSorted()) {
    const copy = info.peerMap[peer]!
    const label = printable(copy.peername || peer).padEnd(20)
    const error = copy.error === '' ? '' : `: ${printable(copy.error)}`
    lines.push(
      `    > ${label} : ${copy.status.toUpperCase()}${error} | ${formatTime(copy.timestampMs)} | ` +
        `Attempts: ${copy.attemptCount} | Priority: ${copy.priorityPin}${copy.storing === undefined ? '' : ` | Stores only, ${copy.storing}`}`
    )
    if (copy.next !== '' && copy.status !== 'remote') lines.push(`      Next: ${printable(copy.next)}`)
  }
  return lines.join('\n')
}

/**
 * Formats the number of copies in each status, for example `PINNED 12 | PIN_ERROR 1`. Statuses without copies are
 * omitted.
 */
function layoutCopies(copies: StatusCounts): string {
  const present = trackerStatuses.filter((status) => (copies[status] ?? 0) > 0)
  return present.length === 0 ? 'no copies' : present.map((name) => `${name.toUpperCase()} ${copies[name]}`).join(' | ')
}

export function layoutCount({ pins, copies, peerMap }: GlobalStatusCount): string {
  const lines = [`${pins} pins`, `    > ${'all peers'.padEnd(20)} : ${layoutCopies(copies)}`]
  for (const peer of Object.keys(peerMap).toSorted()) {
    const count = peerMap[peer]!
    const text = count.error === '' ? layoutCopies(count.copies) : `ERROR: ${printable(count.error)}`
    lines.push(`    > ${printable(count.peername || peer).padEnd(20)} : ${text}`)
  }
  return lines.join('\n')
}

/** Formats the cluster-wide counts of pins and copies as one line. */
export function layoutCountLine({ pins, copies, peerMap }: GlobalStatusCount): string {
  const silent = Object.entries(peerMap).flatMap(([peer, { peername, error }]) =>
    error === '' ? [] : [peername || peer]
  )
  const missing = silent.length === 0 ? '' : ` | no answer from ${silent.toSorted().map(printable).join(', ')}`
  return `${pins} pins | ${layoutCopies(copies)}${missing}`
}

/** Formats a time as `YYYY-MM-DD HH:MM:SS` in UTC. */
export function layoutTime(ms: number): string {
  return new Date(ms).toISOString().slice(0, 19).replace('T', ' ')
}

export function layoutPin(pin: Pin): string {
  const everywhere = pin.replicationFactorMin < 0 && pin.replicationFactorMax < 0
  const depth = pin.maxDepth < 0 ? 'Recursive' : pin.maxDepth === 0 ? 'Direct' : `Recursive-${pin.maxDepth}`
  return [
    pin.cid,
    printable(pin.name),
    pin.type.toUpperCase() + (pin.mode === 'direct' ? '-DIRECT' : ''),
    `Repl. Factor: ${everywhere ? '-1' : `${pin.replicationFactorMin}--${pin.replicationFactorMax}`}`,
    `Allocations: ${everywhere ? '[everywhere]' : `[${pin.allocations.toSorted().join(' ')}]`}`,
    depth,
    `Metadata: ${Object.keys(pin.metadata).length === 0 ? 'no' : 'yes'}`,
    `Exp: ${pin.expireAtMs === undefined ? '∞' : layoutTime(pin.expireAtMs)}`,
    `Added: ${pin.timestampMs === 0 ? 'unknown' : layoutTime(pin.timestampMs)}`,
    ...(pin.protected === true ? ['Protected'] : []),
    ...(pin.private === true ? ['Private'] : [])
  ].join(' | ')
}

export function layoutAdded(output: AddedOutput): string {
  return `added ${output.cid ?? ''} ${printable(output.name)}`
}

export function layoutRepoGc(gc: GlobalRepoGc): string {
  const lines: string[] = []
  for (const peer of Object.keys(gc.peerMap).toSorted()) {
    const result = gc.peerMap[peer]!
    const label = printable(result.peername || peer).padEnd(15)
    lines.push(result.error === '' ? label : `${label} | ERROR: ${printable(result.error)}`, '  > CIDs:')
    for (const { key, error } of result.keys) lines.push(`    - ${error === '' ? key : `ERROR: ${printable(error)}`}`)
    if (result.omittedKeys !== undefined) lines.push(`  > Removed, but not listed: ${result.omittedKeys}`)
  }
  return lines.join('\n')
}

/** Formats a count with its noun, for example `1 pin` or `2 pins`. */
export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

/** Formats a time as RFC 3339, without the fraction of its second. */
export const layoutSecond = (ms: number): string => formatTime(Math.floor(ms / 1000) * 1000)
