/**
 * Verifies and compares IPNS records. Called by `ipns-records.ts`.
 *
 * @see https://specs.ipfs.tech/ipns/ipns-record/
 */

import type { PeerIdString } from '@quorate/client/api'
import type { NameRecord } from '@quorate/ports'
import { base58btc } from 'multiformats/bases/base58'

/** The value that the specification suggests, for a record without a TTL. */
const DEFAULT_TTL_MS = 5 * 60_000

/** @throws {Error} if the record is malformed, too large, expired, or not signed by the key */
export async function verifyRecord(key: PeerIdString, bytes: Uint8Array): Promise<NameRecord> {
  const [{ unmarshalIPNSRecord }, { ipnsValidator }] = await Promise.all([import('ipns'), import('ipns/validator')])
  await ipnsValidator(new Uint8Array([...Buffer.from('/ipns/'), ...base58btc.baseDecode(key)]), bytes)
  const { value, sequence, ttl, validity } = unmarshalIPNSRecord(bytes)
  const expiresAtMs = Date.parse(validity)
  // The library passes on whatever the owner of the key has signed.
  if (typeof sequence !== 'bigint' || sequence < 0n) throw new Error('its sequence number is not a natural number')
  if (Number.isNaN(expiresAtMs)) throw new Error('its end of validity is not a time')
  const ttlMs = typeof ttl === 'bigint' && ttl >= 0n ? Number(ttl / 1_000_000n) : DEFAULT_TTL_MS
  // A copy, because the bytes may be a part of a larger buffer.
  return { bytes: new Uint8Array(bytes), value, sequence, ttlMs, expiresAtMs }
}

/** Of the records that have not expired, the one with the highest sequence number, and then the longest validity. Of equal ones, the first. */
export function newestOf(records: readonly (NameRecord | undefined)[]): NameRecord | undefined {
  const nowMs = Date.now()
  return records
    .filter((record) => record !== undefined)
    .filter(({ expiresAtMs }) => expiresAtMs > nowMs)
    .sort((a, b) => Number(b.sequence - a.sequence) || b.expiresAtMs - a.expiresAtMs)[0]
}
