/**
 * Decides what is written to the log when a storing member joins. Such a member must not control how large or how
 * frequent these log entries are, so its record is trimmed and its joins are rate-limited.
 */

import { orUndefined } from '@quorate/base'
import { ApiError, type PeerIdString, parseMultiaddr } from '@quorate/client/api'
import { withPeerId } from '../cluster/network/address-book.ts'
import { nameOfPeer } from '../cluster/peer-names.ts'
import type { PeerRecord } from '../state/access/peer-record.ts'

const MAX_ADDRESSES = 16
const MAX_ADDRESS_LENGTH = 320
/** Minimum time between two log entries for the same member. Each server enforces it separately. */
const INTERVAL_MS = 5_000

export class StoringJoins {
  /** The members whose record was changed within the last `INTERVAL_MS`. */
  readonly #recent = new Set<PeerIdString>()

  /**
   * Cleans up the record with which a member wants to join, and decides whether it needs to be committed.
   *
   * @param records - the stored records of all peers
   * @returns the record to commit, or the member's existing session if its stored record is already the same
   * @throws {ApiError} `not-ready` if the member has changed its record too recently
   */
  next(asked: PeerRecord, records: readonly PeerRecord[]): PeerRecord | number {
    const { peerId } = asked
    const name = asked.peername.replaceAll(/\p{C}/gu, '')
    const isTaken = records.some(
      (other) => other.peerId !== peerId && other.peername.toLowerCase() === name.toLowerCase()
    )
    const record = {
      ...asked,
      // Operators select members by name, so a storing member must not take the name of another member.
      peername: isTaken || name === '' ? `${[...name].slice(0, 24).join('')}-${peerId.slice(-6)}` : name,
      addresses: asked.addresses.filter((address) => isUsable(address, peerId)).slice(0, MAX_ADDRESSES)
    }
    const stored = records.find((other) => other.peerId === peerId)
    if (stored?.session !== undefined && describe(stored) === describe(record)) return stored.session
    if (this.#recent.has(peerId)) throw new ApiError('not-ready', `${nameOfPeer(peerId)} has joined a moment ago`)
    this.#recent.add(peerId)
    setTimeout(() => this.#recent.delete(peerId), INTERVAL_MS).unref()
    return record
  }
}

/**
 * Whether an address is short, valid and belongs to the peer. This matters because every member shows the address in
 * its API.
 */
function isUsable(address: string, peer: PeerIdString): boolean {
  if (address.length > MAX_ADDRESS_LENGTH) return false
  return orUndefined(() => parseMultiaddr(withPeerId(address, peer)))?.endsWith(`/p2p/${peer}`) === true
}

const describe = ({ peername, addresses, holdsPins }: PeerRecord): string =>
  JSON.stringify([peername, addresses, holdsPins])
