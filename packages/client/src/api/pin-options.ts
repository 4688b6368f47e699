/**
 * The query parameters of a pin, for `POST /pins/…` and `/add`. This file checks their syntax and size limits. The peer
 * checks whether the values are consistent with its configuration and the pinset.
 *
 * An unknown `mode`, and a `user-allocations` entry that is not a peer ID, are rejected. IPFS Cluster ignores both.
 */

import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import { parseCid, parseMultiaddr, parsePeerId, splitMultiaddr } from './identifiers.ts'
import type { PinOptions } from './pin-codec.ts'
import { checkPinOptions } from './pin-limits.ts'
import {
  booleanParameter,
  integerParameter,
  listParameter,
  parseParameter,
  type QueryCodec,
  textParameter
} from './query.ts'
import { formatTime, parseTime } from './times.ts'
import type { PinMode } from './types.ts'

const metadataPrefix = 'meta-'
const minExpireInMs = 1000

/** The options that apply when a request has no parameters. A replication factor of 0 selects the peer's default. */
export const defaultPinOptions: PinOptions = {
  replicationFactorMin: 0,
  replicationFactorMax: 0,
  name: '',
  mode: 'recursive',
  shardSizeBytes: 0,
  userAllocations: [],
  expireAtMs: undefined,
  metadata: {},
  pinUpdate: undefined,
  origins: []
}

/** @throws {BadRequestError} for an unknown mode */
function readMode(query: URLSearchParams): PinMode {
  const mode = textParameter(query, 'mode') || 'recursive'
  if (mode === 'recursive' || mode === 'direct') return mode
  throw new BadRequestError(
    `parameter mode invalid: ${JSON.stringify(mode.slice(0, 80))} is neither "recursive" nor "direct"`
  )
}

/** `expire-at` takes precedence over `expire-in`. @throws {BadRequestError} for an invalid time */
function readExpiry(query: URLSearchParams, nowMs: number): number | undefined {
  const at = textParameter(query, 'expire-at')
  if (at !== '') return parseParameter(at, 'expire-at cannot be parsed', parseTime)
  const within = textParameter(query, 'expire-in')
  if (within === '') return undefined
  const ms = parseParameter(within, 'expire-in cannot be parsed', parseDuration)
  if (ms < minExpireInMs) {
    throw new BadRequestError(
      `expire-in duration too short: ${formatDuration(ms)}, the least is ${formatDuration(minExpireInMs)}`
    )
  }
  return Math.floor(nowMs + ms)
}

/** @throws {BadRequestError} for an invalid size */
function readShardSize(query: URLSearchParams): number {
  try {
    const bytes = integerParameter(query, 'shard-size', 0)
    if (bytes >= 0) return bytes
  } catch {
    // Fall through to the error below, which has the same wording as in IPFS Cluster.
  }
  throw new BadRequestError('parameter shard_size is invalid')
}

/** @throws {SyntaxError} when it is not a multiaddr with a peer ID */
export function parseOrigin(text: string): string {
  if (!splitMultiaddr(text).some((part) => part.protocol === 'p2p')) {
    throw new SyntaxError(`${JSON.stringify(text)} has no /p2p/<peer ID>`)
  }
  return parseMultiaddr(text)
}

/** Reads the parameters `meta-<key>`. */
export function readMetadataParameters(query: URLSearchParams): Record<string, string> {
  const metadata = new Map<string, string>()
  for (const [name, value] of query) {
    const key = name.startsWith(metadataPrefix) ? name.slice(metadataPrefix.length) : ''
    if (key !== '' && !metadata.has(key)) metadata.set(key, value)
  }
  return Object.fromEntries(metadata)
}

/**
 * Parses the pin options in a query.
 *
 * @param nowMs - the current time, to which `expire-in` is added
 * @throws {BadRequestError} for the first invalid parameter
 */
export function readPinOptions(query: URLSearchParams, nowMs = Date.now()): PinOptions {
  const both = textParameter(query, 'replication') === '' ? undefined : integerParameter(query, 'replication', 0)
  const update = textParameter(query, 'pin-update')
  const options: PinOptions = {
    replicationFactorMin: both ?? integerParameter(query, 'replication-min', 0),
    replicationFactorMax: both ?? integerParameter(query, 'replication-max', 0),
    name: textParameter(query, 'name'),
    mode: readMode(query),
    shardSizeBytes: readShardSize(query),
    userAllocations: listParameter(query, 'user-allocations', 'error decoding user-allocations', parsePeerId),
    expireAtMs: readExpiry(query, nowMs),
    metadata: readMetadataParameters(query),
    pinUpdate: update === '' ? undefined : parseParameter(update, 'error decoding update option parameter', parseCid),
    origins: listParameter(query, 'origins', 'error decoding origins', parseOrigin),
    ...(booleanParameter(query, 'protected', false) && { protected: true }),
    ...(textParameter(query, 'private') !== '' && { private: booleanParameter(query, 'private', false) })
  }
  checkPinOptions(options)
  return options
}

export function writeMetadataParameters(query: URLSearchParams, metadata: PinOptions['metadata']): void {
  for (const [key, value] of Object.entries(metadata)) if (key !== '') query.set(metadataPrefix + key, value)
}

/**
 * Writes the parameters that {@link readPinOptions} reads. Options with their default value are omitted.
 *
 * @throws {BadRequestError} if the options exceed `pinLimits`. This is checked before sending, because a peer may
 *   reject such a long URL without reading its parameters
 */
export function writePinOptions(options: PinOptions): URLSearchParams {
  checkPinOptions(options)
  const query = new URLSearchParams()
  if (options.replicationFactorMin !== 0) query.set('replication-min', String(options.replicationFactorMin))
  if (options.replicationFactorMax !== 0) query.set('replication-max', String(options.replicationFactorMax))
  if (options.name !== '') query.set('name', options.name)
  if (options.mode !== 'recursive') query.set('mode', options.mode)
  if (options.shardSizeBytes !== 0) query.set('shard-size', String(options.shardSizeBytes))
  if (options.userAllocations.length > 0) query.set('user-allocations', options.userAllocations.join(','))
  if (options.expireAtMs !== undefined) query.set('expire-at', formatTime(options.expireAtMs))
  writeMetadataParameters(query, options.metadata)
  if (options.pinUpdate !== undefined) query.set('pin-update', options.pinUpdate)
  if (options.origins.length > 0) query.set('origins', options.origins.join(','))
  if (options.protected === true) query.set('protected', 'true')
  if (options.private !== undefined) query.set('private', String(options.private))
  return query
}

export const pinOptionsQuery: QueryCodec<PinOptions> = {
  read: readPinOptions,
  write: writePinOptions
}
