/**
 * Builds a summary of the cluster's state from the events of `QuorateClient.events`. The web page and `quorate-ctl top`
 * display it.
 */

import type { ClusterEvent, EventMember, PeerStats, StatsEvent } from './api/event-codec.ts'
import type { Alert } from './api/health-codec.ts'
import type { PeerIdString, StatusCounts, TrackerStatus } from './api/types.ts'

export interface ClusterOverview {
  readonly pins: number
  readonly leader: PeerIdString | undefined
  /** The current members, sorted by name. Removed members are not listed. */
  readonly members: readonly EventMember[]
  /** The active alerts, newest first. */
  readonly alerts: readonly Alert[]
  /** The latest `stats` event. Undefined until the first one arrives. */
  readonly stats: StatsEvent | undefined
}

export const emptyOverview: ClusterOverview = { pins: 0, leader: undefined, members: [], alerts: [], stats: undefined }

/** Returns the overview with an event applied. Returns the same object if the event does not affect the overview. */
export function updateOverview(overview: ClusterOverview, event: ClusterEvent): ClusterOverview {
  switch (event.type) {
    case 'state':
      return {
        pins: event.pins,
        leader: event.leader,
        members: sortMembers(event.members),
        alerts: event.alerts,
        stats: overview.stats
      }
    case 'stats':
      return { ...overview, pins: event.pins, stats: event }
    case 'leader':
      return { ...overview, leader: event.leader }
    case 'member': {
      const others = overview.members.filter(({ id }) => id !== event.member.id)
      return { ...overview, members: sortMembers([...others, event.member]) }
    }
    case 'alert': {
      const { name, peer } = event.alert
      const others = overview.alerts.filter((alert) => alert.name !== name || alert.peer !== peer)
      return { ...overview, alerts: event.raised ? [event.alert, ...others] : others }
    }
    default:
      return overview
  }
}

const sortMembers = (members: readonly EventMember[]): readonly EventMember[] =>
  members
    .filter(({ status }) => status !== 'removed')
    .sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }))

/** Returns the name of a peer, or the last characters of its ID if it has no name. */
export const nameOf = ({ id, peername }: { readonly id: PeerIdString; readonly peername: string }): string =>
  peername === '' ? `…${id.slice(-6)}` : peername

/** Numbers of copies, with the statuses combined into four groups for display. */
export interface CopyGroups {
  readonly pinned: number
  /** Copies that are being fetched or are queued for fetching. */
  readonly pending: number
  /** Copies that have failed or were lost. Their peers retry them. */
  readonly failed: number
  readonly removing: number
}

const groupOf: Readonly<Partial<Record<TrackerStatus, keyof CopyGroups>>> = {
  pinned: 'pinned',
  pinning: 'pending',
  pin_queued: 'pending',
  pin_error: 'failed',
  unexpectedly_unpinned: 'failed',
  cluster_error: 'failed',
  unpinning: 'removing',
  unpin_queued: 'removing',
  unpin_error: 'removing'
}

export function groupCopies(counts: StatusCounts): CopyGroups {
  const groups = { pinned: 0, pending: 0, failed: 0, removing: 0 }
  for (const [status, count] of Object.entries(counts)) {
    const group = groupOf[status as TrackerStatus]
    if (group !== undefined) groups[group] += count
  }
  return groups
}

export interface OverviewSummary {
  /**
   * The overall health:
   *
   * - `good`: no action is needed.
   * - `busy`: copies are being made.
   * - `warning`: something needs attention.
   * - `bad`: the cluster cannot accept changes.
   */
  readonly level: 'good' | 'busy' | 'warning' | 'bad'
  /** A one-sentence description for the user. */
  readonly text: string
}

/**
 * Summarizes the health of the cluster in one sentence. If there are several problems, it reports the most important
 * one.
 */
export function summarize({ pins, leader, members, alerts, stats }: ClusterOverview): OverviewSummary {
  if (leader === undefined) {
    return { level: 'bad', text: 'The cluster has no leader, so it cannot accept changes.' }
  }
  const isLost = ({ id, status }: EventMember): boolean => status === 'failed' || errorOf(stats, id) !== ''
  const lost = members.filter((member) => member.status !== 'left' && isLost(member))
  if (lost.length === 1) return { level: 'warning', text: `${nameOf(lost[0]!)} does not answer.` }
  if (lost.length > 1) return { level: 'warning', text: `${lost.length} of ${members.length} peers do not answer.` }
  // Check this before the copy counts. If a peer's IPFS node is down, its counts do not show that its copies are
  // unreadable.
  const withoutIpfs = alerts.find(({ name }) => name === 'ipfs')
  if (withoutIpfs !== undefined) return { level: 'warning', text: describeAlert(withoutIpfs, members) }
  if (stats === undefined) return { level: 'busy', text: 'Asking the peers…' }
  const { failed, pending } = groupCopies(stats.copies)
  const unknown = stats.copies.cluster_error ?? 0
  if (unknown > 0 && unknown === failed)
    return { level: 'warning', text: `${counted(unknown, 'copy is', 'copies are')} not confirmed by an IPFS node.` }
  if (failed > 0) return { level: 'warning', text: `${counted(failed - unknown, 'copy has', 'copies have')} failed.` }
  if (alerts.some(({ name }) => name === 'pin_errors'))
    return { level: 'warning', text: 'Some copies have failed, and are tried again.' }
  if (alerts.some(({ name }) => name === 'missing_copies'))
    return { level: 'warning', text: 'Some pins have fewer copies than they should.' }
  if (alerts.some(({ name }) => name === 'backup')) return { level: 'warning', text: 'The backups need attention.' }
  if (pending > 0) return { level: 'busy', text: `${counted(pending, 'copy is', 'copies are')} being made.` }
  if (pins === 0) return { level: 'good', text: 'The cluster is ready, and has no pins yet.' }
  // Members that were stopped on purpose are not reported as lost above, but their copies are still unavailable.
  const stopped = members.filter(({ id, status }) => status === 'left' && errorOf(stats, id) !== '')
  if (stopped.length === 1) return { level: 'warning', text: `${nameOf(stopped[0]!)} is stopped.` }
  if (stopped.length > 1) return { level: 'warning', text: `${stopped.length} of ${members.length} peers are stopped.` }
  return {
    level: 'good',
    text: pins === 1 ? 'The pin has all its copies.' : 'All pins have all their copies.'
  }
}

/** Describes an alert in one sentence that names the problem and the affected peer. */
export function describeAlert({ name, peer, value }: Alert, members: readonly EventMember[]): string {
  const who = nameOf(members.find(({ id }) => id === peer) ?? { id: peer, peername: '' })
  switch (name) {
    case 'leader':
      return 'The cluster has no leader.'
    case 'ping':
      return `${who} does not answer.`
    case 'ipfs':
      return `The IPFS node of ${who} does not answer.`
    case 'disk':
      return `The IPFS storage of ${who} is almost full.`
    case 'pin_errors':
      return `${who} cannot make all its copies.`
    case 'backup':
      return `${value.charAt(0).toUpperCase()}${value.slice(1)}.`
    case 'missing_copies':
      return `${value.replace(/\d+/, (count) => grouped(Number(count)))}.`
    default:
      return `${who}: ${value}`
  }
}

const errorOf = (stats: StatsEvent | undefined, id: PeerIdString): string =>
  stats?.peers.find((peer: PeerStats) => peer.id === id)?.error ?? ''

const grouped = (count: number): string => count.toLocaleString('en')
const counted = (count: number, one: string, many: string): string => `${grouped(count)} ${count === 1 ? one : many}`
