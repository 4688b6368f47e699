/**
 * Verifies and compares IPNS records.
 *
 * @see https://specs.ipfs.tech/ipns/ipns-record/
 */

import type { PeerIdString } from '@quorate/client/api'
import type { NameRecord } from '@quorate/ports'
import { base58btc } from 'multiformats/bases/base58'

/** The TTL for a record that has none, as the specification suggests. */
const DEFAULT_TTL_MS = 5 * 60_000

/**
 * Verifies and decodes the IPNS record of a key.
 *
 * @throws {Error} if the record is malformed, too large, expired, or not signed by that key
 */
export async function verifyRecord(key: PeerIdString, bytes: Uint8Array): Promise<NameRecord> {
  const [{ unmarshalIPNSRecord }, { ipnsValidator }] = await Promise.all([import('ipns'), import('ipns/validator')])
  await ipnsValidator(new Uint8Array([...Buffer.from('/ipns/'), ...base58btc.baseDecode(key)]), bytes)
  const { value, sequence, ttl, validity } = unmarshalIPNSRecord(bytes)
  const expiresAtMs = Date.parse(validity)
  // Validate the fields here, because the library accepts any value that is correctly signed.
  if (typeof sequence !== 'bigint' || sequence < 0n) throw new Error('its sequence number is not a natural number')
  if (Number.isNaN(expiresAtMs)) throw new Error('its end of validity is not a time')
  const ttlMs = typeof ttl === 'bigint' && ttl >= 0n ? Number(ttl / 1_000_000n) : DEFAULT_TTL_MS
  // Copy the record, because its bytes may be a view that would keep a larger buffer in memory.
  return { bytes: new Uint8Array(bytes), value, sequence, ttlMs, expiresAtMs }
}

/**
 * Returns the unexpired record with the highest sequence number. Ties are decided by the later expiry time, and then by
 * the order in the array.
 */
export function newestOf(records: readonly (NameRecord | undefined)[]): NameRecord | undefined {
  const nowMs = Date.now()
  return records
    .filter((record) => record !== undefined)
    .filter(({ expiresAtMs }) => expiresAtMs > nowMs)
    .sort((a, b) => Number(b.sequence - a.sequence) || b.expiresAtMs - a.expiresAtMs)[0]
}
