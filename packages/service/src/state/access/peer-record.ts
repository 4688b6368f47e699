/** Defines the record of a member, and its encoding in the log and the state. */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { MultiaddrString, PeerIdString, StoringCopies } from '@quorate/client/api'
import type { NodeKind } from '@quorate/ports'
import * as codec from '../codec.ts'

/** The name and addresses of a member, replicated so that every peer can connect to every other. */
export interface PeerRecord {
  readonly peerId: PeerIdString
  readonly peername: string
  readonly addresses: readonly MultiaddrString[]
  /** The member is being drained: its pins are moved to other peers, and it is allocated no new pins. */
  readonly draining?: true
  /**
   * The ID of the session for a client's writes, which is the log index of the command that added the client. It is set
   * only for clients.
   */
  readonly session?: number
  /** Set to false for a client that stores no content. */
  readonly holdsPins?: false
  /**
   * Set for a storing member, and says whether its copies count towards the replication factor.
   */
  readonly storing?: StoringCopies
  /**
   * The peer is permitted to join, but has not joined yet. In a `client-join` command, this flag makes the command fail
   * if the peer's record was deleted in the meantime.
   */
  readonly admitted?: true
  /** The member's IPFS node, as the leader has last heard. This and `allowsPrivate` need `PRIVACY_LEVEL`. */
  readonly node?: NodeKind
  /** An admin has allowed this storing member to hold private content. */
  readonly allowsPrivate?: true
}

/** The flags in the byte that follows the addresses. The byte is omitted if no flag is set. */
const RECORD_FLAG = { draining: 1, client: 2, withoutPins: 4, storing: 8, counted: 16, admitted: 32 } as const
const ALL_RECORD_FLAGS = 63

/** This flag announces a last byte, which has the position of `node` in `NODES`, and the bit `ALLOWS_PRIVATE`. */
const HAS_PRIVACY = 128
const NODES = [undefined, 'embedded', 'kubo', 'old-release'] as const
const ALLOWS_PRIVATE = 4

function privacyOfByte(byte: number): Pick<PeerRecord, 'node' | 'allowsPrivate'> {
  if (byte === 0 || byte >= 2 * ALLOWS_PRIVATE) throw new MalformedError(`a peer record has the unknown flags ${byte}`)
  const node = NODES[byte % ALLOWS_PRIVATE]
  return { ...(node && { node }), ...(byte >= ALLOWS_PRIVATE && { allowsPrivate: true }) }
}

/** The commands that set these fields. Each is refused if the peer has no record. */
export const peerPrivacyCommands = {
  'peer-node': codec.struct({
    peerId: codec.string,
    node: codec.converted(
      codec.string,
      (node: NodeKind) => node,
      (text): NodeKind => {
        const node = NODES.find((one) => one === text)
        if (node === undefined) throw new MalformedError(`${JSON.stringify(text.slice(0, 32))} is no kind of IPFS node`)
        return node
      }
    )
  }),
  'peer-allow-private': codec.struct({ peerId: codec.string, isAllowed: codec.flag })
}

export function encodePeerRecord(record: PeerRecord): Uint8Array {
  const writer = new ByteWriter()
  writer.string(record.peerId)
  writer.string(record.peername)
  codec.strings.write(writer, record.addresses)
  const privacy = NODES.indexOf(record.node) | (record.allowsPrivate === true ? ALLOWS_PRIVATE : 0)
  const flags =
    (privacy === 0 ? 0 : HAS_PRIVACY) |
    (record.draining === true ? RECORD_FLAG.draining : 0) |
    (record.session === undefined ? 0 : RECORD_FLAG.client) |
    (record.holdsPins === false ? RECORD_FLAG.withoutPins : 0) |
    (record.storing === undefined ? 0 : RECORD_FLAG.storing) |
    (record.storing === 'counted' ? RECORD_FLAG.counted : 0) |
    (record.admitted === true ? RECORD_FLAG.admitted : 0)
  if (flags !== 0) writer.u8(flags)
  if (record.session !== undefined) writer.varint(record.session)
  if (privacy !== 0) writer.u8(privacy)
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
  const addresses = codec.strings.read(reader)
  if (reader.remaining === 0) return { peerId, peername, addresses }
  const flags = reader.u8()
  if (flags === 0 || (flags & ~HAS_PRIVACY) > ALL_RECORD_FLAGS)
    throw new MalformedError(`a peer record has the unknown flags ${flags}`)
  const session = (flags & RECORD_FLAG.client) === 0 ? undefined : reader.varint()
  const privacy = (flags & HAS_PRIVACY) === 0 ? {} : privacyOfByte(reader.u8())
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
    ...((flags & RECORD_FLAG.admitted) === 0 ? {} : { admitted: true }),
    ...privacy
  }
}
