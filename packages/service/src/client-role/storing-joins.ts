/** Decides what the join of a member that only stores writes into the log. It chooses neither the size nor the rate of these entries. Used by `answer-clients.ts`. */

import { orUndefined } from '@quorate/base'
import { ApiError, type PeerIdString, parseMultiaddr } from '@quorate/client/api'
import { withPeerId } from '../cluster/network/address-book.ts'
import { nameOfPeer } from '../cluster/peer-names.ts'
import type { PeerRecord } from '../state/peer-record.ts'

const MAX_ADDRESSES = 16
const MAX_ADDRESS_LENGTH = 320
/** The least time between two entries of one member, at each server. */
const INTERVAL_MS = 5_000

export class StoringJoins {
  /** The members that have joined within `INTERVAL_MS`. */
  readonly #recent = new Set<PeerIdString>()

  /**
   * @param records - of all peers
   * @returns the record to commit, or the session if the stored record says the same
   * @throws {ApiError} `not-ready` if the member has just changed its record
   */
  next(asked: PeerRecord, records: readonly PeerRecord[]): PeerRecord | number {
    const { peerId } = asked
    const name = asked.peername.replaceAll(/\p{C}/gu, '')
    const isTaken = records.some(
      (other) => other.peerId !== peerId && other.peername.toLowerCase() === name.toLowerCase()
    )
    const record = {
      ...asked,
      // Operators choose members by name.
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

/** Every member lists these addresses in its API. */
function isUsable(address: string, peer: PeerIdString): boolean {
  if (address.length > MAX_ADDRESS_LENGTH) return false
  return orUndefined(() => parseMultiaddr(withPeerId(address, peer)))?.endsWith(`/p2p/${peer}`) === true
}

const describe = ({ peername, addresses, holdsPins }: PeerRecord): string =>
  JSON.stringify([peername, addresses, holdsPins])
