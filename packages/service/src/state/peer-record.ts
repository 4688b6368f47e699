/** The record of a member, as the log and the state store it. */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { MultiaddrString, PeerIdString, StoringCopies } from '@quorate/client/api'

/** The name and addresses of a member, replicated so that every peer can connect to every other. */
export interface PeerRecord {
  readonly peerId: PeerIdString
  readonly peername: string
  readonly addresses: readonly MultiaddrString[]
  /** The pins of this member move to other peers, and it gets no new ones. */
  readonly draining?: true
  /** Set only for a client: the session of its writes, which is the index of the command that added the client. */
  readonly session?: number
  /** A client that holds no pins. */
  readonly holdsPins?: false
  /** The peer may only store. Only for groups of feature level 5, like `admitted`. */
  readonly storing?: StoringCopies
  /** The peer may join, and has not yet. In a `client-join`: the command fails if the peer has no record any more. */
  readonly admitted?: true
}

/** The bits of the byte after the addresses. The byte is absent if no bit is set. */
const RECORD_FLAG = { draining: 1, client: 2, withoutPins: 4, storing: 8, counted: 16, admitted: 32 } as const
const ALL_RECORD_FLAGS = 63

export function encodePeerRecord(record: PeerRecord): Uint8Array {
  const writer = new ByteWriter()
  writer.string(record.peerId)
  writer.string(record.peername)
  writer.varint(record.addresses.length)
  for (const address of record.addresses) writer.string(address)
  const flags =
    (record.draining === true ? RECORD_FLAG.draining : 0) |
    (record.session === undefined ? 0 : RECORD_FLAG.client) |
    (record.holdsPins === false ? RECORD_FLAG.withoutPins : 0) |
    (record.storing === undefined ? 0 : RECORD_FLAG.storing) |
    (record.storing === 'counted' ? RECORD_FLAG.counted : 0) |
    (record.admitted === true ? RECORD_FLAG.admitted : 0)
  if (flags !== 0) writer.u8(flags)
  if (record.session !== undefined) writer.varint(record.session)
  return writer.finish()
}

/** @throws {MalformedError} if the bytes are not exactly one record */
export function decodePeerRecord(bytes: Uint8Array): PeerRecord {
  const reader = new ByteReader(bytes)
  const peerId = reader.string()
  // Peer IDs are keys in the state, so only the characters of base58 and base32 are allowed.
  if (!/^[A-Za-z0-9]{1,128}$/.test(peerId))
    throw new MalformedError(`${JSON.stringify(peerId.slice(0, 160))} is not a peer ID`)
  const peername = reader.string()
  const count = reader.count(1)
  const addresses: MultiaddrString[] = []
  for (let index = 0; index < count; index++) addresses.push(reader.string())
  if (reader.remaining === 0) return { peerId, peername, addresses }
  const flags = reader.u8()
  if (flags === 0 || flags > ALL_RECORD_FLAGS) throw new MalformedError(`a peer record has the unknown flags ${flags}`)
  const session = (flags & RECORD_FLAG.client) === 0 ? undefined : reader.varint()
  reader.end()
  const storing = (flags & RECORD_FLAG.counted) === 0 ? 'uncounted' : 'counted'
  return {
    peerId,
    peername,
    addresses,
    ...((flags & RECORD_FLAG.draining) === 0 ? {} : { draining: true }),
    ...(session === undefined ? {} : { session }),
    ...((flags & RECORD_FLAG.withoutPins) === 0 ? {} : { holdsPins: false }),
    ...((flags & RECORD_FLAG.storing) === 0 ? {} : { storing }),
    ...((flags & RECORD_FLAG.admitted) === 0 ? {} : { admitted: true })
  }
}
