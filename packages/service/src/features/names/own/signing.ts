/**
 * Chooses the sequence numbers for the cluster's own names, and signs their records. Nothing in this file commits or
 * announces a record.
 */

import { privateKeyFromProtobuf } from '@libp2p/crypto/keys'
import { errorMessage } from '@quorate/base'
import { BadRequestError, formatContentPath, type NameValue, parseContentPath } from '@quorate/client/api'
import type { PublishOptions } from '@quorate/ports'
import { clusterClock, idIn, LONGEST_MS, shown } from '@quorate/rules'
import type { StoredName } from '../../../state/names/stored-name.ts'

const DEFAULT_TTL_MS = 60_000
/** The same default as in Kubo. DHT nodes do not keep a record for longer than this. */
const DEFAULT_LIFETIME_MS = 48 * 3_600_000
/** The lifetime has a minimum, because each renewal adds an entry to the log. */
const MIN_LIFETIME_MS = 60_000
const MAX_DURATION_MS = 3650 * 24 * 3_600_000
/** The limit is small, because a record contains its value twice. */
const MAX_VALUE_BYTES = 1024
const MAX_SEQUENCE = 2n ** 64n - 1n

/**
 * Validates the value of a name, and returns it as the normalized path that is signed.
 *
 * @param text - a CID or a path
 * @throws {BadRequestError}
 */
export function valueIn(text: string): string {
  const refuse = (reason: string): never => {
    throw new BadRequestError(`${shown(text)} cannot be the value of a name: ${reason}`)
  }
  if (Buffer.byteLength(text) > MAX_VALUE_BYTES) refuse(`it has more than ${MAX_VALUE_BYTES} bytes`)
  let value = ''
  try {
    value = formatContentPath(parseContentPath(text.startsWith('/') ? text : `/ipfs/${text}`))
  } catch (error) {
    refuse(errorMessage(error))
  }
  if (value.startsWith('/ipld/')) refuse('it must begin with "/ipfs/" or "/ipns/"')
  // The IPNS library would alter such a value before signing it.
  if (value !== value.trim() || !value.isWellFormed()) refuse('it ends with a space, or is not valid Unicode')
  return value
}

function checkDuration(what: string, ms: number, minMs: number): number {
  if (ms >= minMs && ms <= MAX_DURATION_MS) return Math.floor(ms)
  throw new BadRequestError(`the ${what} of a name must be from ${minMs / 1000} s to ten years, not ${ms / 1000} s`)
}

/**
 * Returns the name with a new value and a signed record. The new sequence number is at least the current time in
 * milliseconds. It therefore exceeds numbers that this cluster does not know of, even while the network is unreachable:
 * those published after a backup was made, or by another Quorate cluster.
 */
export async function withValue(
  name: StoredName,
  text: string,
  options: Pick<PublishOptions, 'ttlMs' | 'lifetimeMs' | 'isLimited'>
): Promise<StoredName> {
  const value = valueIn(text)
  const [, namespace, root = ''] = value.split('/')
  if (namespace === 'ipns' && idIn(root) === name.id)
    throw new BadRequestError(`the name "${name.label}" cannot point to itself`)
  const last = name.published ?? { ttlMs: DEFAULT_TTL_MS, lifetimeMs: DEFAULT_LIFETIME_MS }
  const inherited = (ms: number, longestMs: number): number => (options.isLimited ? Math.min(ms, longestMs) : ms)
  const ttlMs = checkDuration('TTL', options.ttlMs ?? inherited(last.ttlMs, LONGEST_MS.ttl), 0)
  const lifetimeMs = checkDuration(
    'lifetime',
    options.lifetimeMs ?? inherited(last.lifetimeMs, LONGEST_MS.lifetime),
    MIN_LIFETIME_MS
  )
  if (name.highestSequence >= MAX_SEQUENCE)
    throw new BadRequestError(`the name "${name.label}" cannot change: it has the highest possible sequence number`)
  const publishedMs = clusterClock.now()
  const sequence = higherOf(name.highestSequence + 1n, BigInt(publishedMs))
  return await signed({ ...name, highestSequence: sequence }, { value, sequence, ttlMs, lifetimeMs, publishedMs })
}

export const higherOf = (a: bigint, b: bigint): bigint => (a > b ? a : b)

/** Returns the name with a newly signed record, whose lifetime starts now. */
export async function signed(name: StoredName, publication: Omit<NameValue, 'expiresAtMs'>): Promise<StoredName> {
  const { createIPNSRecordWithExpiration, marshalIPNSRecord } = await import('ipns')
  const { value, sequence, ttlMs, lifetimeMs } = publication
  const expiresAtMs = clusterClock.now() + lifetimeMs
  const record = await createIPNSRecordWithExpiration(
    privateKeyFromProtobuf(name.key),
    value,
    sequence,
    new Date(expiresAtMs).toISOString(),
    { ttlNs: BigInt(ttlMs) * 1_000_000n, v1Compatible: true }
  )
  return { ...name, published: { ...publication, expiresAtMs, record: marshalIPNSRecord(record) } }
}
