/**
 * The statuses of a copy, and filters for them. The API uses only their names. IPFS Cluster represents them as bits,
 * and has two names, `error` and `queued`, for several statuses together.
 *
 * Used by the routes (`/pins?filter=`, `/allocations?filter=`), by the tracker and by the command line.
 */

import { BadRequestError } from './errors.ts'
import type { PinType, TrackerStatus, TrackerStatusFilter } from './types.ts'

/** All statuses in the order of IPFS Cluster's bits. */
export const trackerStatuses: readonly TrackerStatus[] = [
  'undefined',
  'cluster_error',
  'pin_error',
  'unpin_error',
  'pinned',
  'pinning',
  'unpinning',
  'unpinned',
  'remote',
  'pin_queued',
  'unpin_queued',
  'sharded',
  'unexpectedly_unpinned'
]

/** Names that stand for several statuses. */
export const statusFamilies: Readonly<Record<'error' | 'queued', readonly TrackerStatus[]>> = {
  error: ['cluster_error', 'pin_error', 'unpin_error'],
  queued: ['pin_queued', 'unpin_queued']
}

export const pinTypes: readonly PinType[] = ['pin', 'meta-pin', 'clusterdag-pin', 'shard-pin']

const statusByName: ReadonlyMap<string, TrackerStatus> = new Map(trackerStatuses.map((status) => [status, status]))

/** Parses the name of a status. An unknown name, for example from a newer peer, becomes the status `'undefined'`. */
export function parseStatus(name: string): TrackerStatus {
  return statusByName.get(name) ?? 'undefined'
}

/** Creates the error for a filter without any known name. The message begins with the same words as in IPFS Cluster. */
const invalidFilter = (text: string, known: readonly string[]): BadRequestError =>
  new BadRequestError(`invalid filter value: ${JSON.stringify(text.slice(0, 80))} has none of ${known.join(', ')}`)

/**
 * Parses a comma-separated list of statuses and the group names `error` and `queued`. As in IPFS Cluster, unknown names
 * are ignored if at least one name is known. The status `undefined` counts as unknown, because IPFS Cluster has no bit
 * for it.
 *
 * @returns undefined for an empty list, which means all statuses
 * @throws {BadRequestError} when no name is known
 */
export function parseStatusFilter(text: string): ReadonlySet<TrackerStatus> | undefined {
  const names = text.replaceAll(' ', '')
  if (names === '') return undefined
  const statuses = new Set<TrackerStatus>()
  for (const name of names.split(',')) {
    const family = name === 'error' || name === 'queued' ? statusFamilies[name] : [parseStatus(name)]
    for (const status of family) if (status !== 'undefined') statuses.add(status)
  }
  if (statuses.size === 0) throw invalidFilter(text, [...trackerStatuses.slice(1), ...Object.keys(statusFamilies)])
  return statuses
}

/** Returns the shortest list that {@link parseStatusFilter} reads as this set. */
export function formatStatusFilter(filter: Iterable<TrackerStatusFilter> | undefined): string {
  if (filter === undefined) return ''
  const names = new Set<TrackerStatusFilter>(filter)
  for (const family of ['error', 'queued'] as const) {
    const members = statusFamilies[family]
    if (!names.has(family) && !members.every((status) => names.has(status))) continue
    for (const status of members) names.delete(status)
    names.add(family)
  }
  return [...names].join(',')
}

/**
 * Parses a comma-separated list of pin types, or `all`. Unknown types are ignored if at least one is known.
 *
 * @returns undefined for all types
 * @throws {BadRequestError} when no type is known
 */
export function parsePinTypeFilter(text: string): ReadonlySet<PinType> | undefined {
  if (text === '') return undefined
  const names = text.split(',')
  if (names.includes('all')) return undefined
  const types = new Set(pinTypes.filter((type) => names.includes(type)))
  if (types.size === 0) throw invalidFilter(text, [...pinTypes, 'all'])
  return types
}

export function formatPinTypeFilter(filter: Iterable<PinType> | undefined): string {
  return filter === undefined ? 'all' : [...filter].join(',')
}
