/**
 * Encodes a pin as bytes, called its *record*. The log, the state's database and snapshots all contain the same bytes,
 * so a pin is encoded only once, by the peer that proposes it. Used by `ops.ts` and `pinset-state.ts`.
 *
 * As in IPFS Cluster (`api/types.go`, `Pin.ProtoMarshal`), `userAllocations` are not stored, times have a resolution of
 * one second, and `mode` is derived from `maxDepth`. Unlike in IPFS Cluster, every pin is decoded into a new object.
 * IPFS Cluster reuses one object, so a pin can inherit the name, metadata and expiry of an earlier pin, and the pinsets
 * of its peers can diverge.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import {
  cidToBytes as bytesOfCid,
  type CidString,
  isPrivateByDefault,
  type Pin,
  type PinMode,
  type PinType,
  cidFromBytes as textOfCid
} from '@quorate/client/api'
import * as codec from '../codec.ts'

/**
 * The first byte of every record. A peer rejects other versions as malformed, so a new version may be proposed only
 * once every peer can read it.
 */
const PIN_RECORD_VERSION = 1

/** A record stores the type of a pin as its position in this list. New types must be added at the end. */
const PIN_TYPES: readonly PinType[] = ['pin', 'meta-pin', 'clusterdag-pin', 'shard-pin']

/** The bit in the type byte that marks a protected pin. */
const PROTECTED = 0x80
/** The bits in the type byte for `private`, `isForeign` and `isRemoved`. They need `PRIVACY_LEVEL`. */
const [PRIVATE, PUBLIC, FOREIGN] = [0x40, 0x20, 0x10]
/** Only a private pin is foreign, and only a public pin is marked as removed, so the two share a bit. */
const REMOVED = FOREIGN
const TYPE_BITS = 0x0f

/** An ordinary public pin has no bits, so that it has the same record in every release. */
export function privacyBits(pin: Pin): number {
  if (pin.private === true) return PRIVATE | (pin.isForeign === true ? FOREIGN : 0)
  return (pin.private === false && isPrivateByDefault(pin) ? PUBLIC : 0) | (pin.isRemoved === true ? REMOVED : 0)
}

/** For 0.26.0: returns a record that it can decode. */
export function withoutPrivacyBits(record: Uint8Array): Uint8Array {
  const copy = Uint8Array.from(record)
  copy[1] = record[1]! & (PROTECTED | TYPE_BITS)
  return copy
}

/** @throws {MalformedError} if `privacyBits` cannot have returned the bits */
export function privacyOfBits(bits: number): Pick<Pin, 'private' | 'isForeign' | 'isRemoved'> {
  if (bits === 0) return {}
  if (bits === PRIVATE || bits === PUBLIC) return { private: bits === PRIVATE }
  if (bits === (PRIVATE | FOREIGN)) return { private: true, isForeign: true }
  if ((bits & ~PUBLIC) === REMOVED) return { ...privacyOfBits(bits & PUBLIC), isRemoved: true }
  throw new MalformedError(`a pin has the unknown flags ${bits}`)
}

/**
 * All decoded pins share these empty values. Thousands of recent pins stay in memory, and V8 copies each of their
 * objects twice before it counts as old.
 */
const NO_STRINGS: readonly string[] = Object.freeze([])
const NO_METADATA: Pin['metadata'] = Object.freeze({})

/** @throws {TypeError} if `cid` is not a CID in canonical form */
export function cidToBytes(cid: CidString): Uint8Array {
  try {
    return bytesOfCid(cid)
  } catch (cause) {
    throw new TypeError(`cannot read ${JSON.stringify(cid)} as a CID`, { cause })
  }
}

/** @throws {MalformedError} if the bytes are not exactly one CID */
export function cidFromBytes(bytes: Uint8Array): CidString {
  try {
    return textOfCid(bytes)
  } catch (cause) {
    throw new MalformedError(`not a CID: ${Buffer.from(bytes).toString('hex')}`, { cause })
  }
}

export const binaryCid = codec.converted(codec.bytes, cidToBytes, cidFromBytes)

/** A missing CID is stored with the length 0. */
export const optionalCid: codec.Codec<CidString | undefined> = {
  write: (writer, cid) => (cid === undefined ? writer.varint(0) : writer.bytes(cidToBytes(cid))),
  read(reader) {
    const length = reader.varint()
    return length === 0 ? undefined : cidFromBytes(reader.raw(length))
  }
}

/**
 * Encodes a pin.
 *
 * @throws {TypeError} if it contains an invalid CID
 * @throws {RangeError} if a number is out of range. Replication factors and the depth must be integers of at least -1
 */
export function encodePin(pin: Pin): Uint8Array {
  const type = PIN_TYPES.indexOf(pin.type)
  if (type < 0) throw new TypeError(`cannot encode a pin of type ${JSON.stringify(pin.type)}`)
  const writer = new ByteWriter()
  writer.u8(PIN_RECORD_VERSION)
  writer.u8(type | (pin.protected === true ? PROTECTED : 0) | privacyBits(pin))
  writer.bytes(cidToBytes(pin.cid))
  writer.varint(pin.replicationFactorMin + 1)
  writer.varint(pin.replicationFactorMax + 1)
  writer.varint(pin.maxDepth + 1)
  writer.varint(pin.shardSizeBytes)
  // 0 means that the pin never expires, as in the API. A pin that expires in the first second of 1970 cannot be
  // expressed.
  writer.varint(pin.expireAtMs === undefined ? 0 : Math.max(0, Math.floor(pin.expireAtMs / 1000)))
  writer.varint(Math.max(0, Math.floor(pin.timestampMs / 1000)))
  writer.string(pin.name)
  codec.strings.write(writer, pin.allocations)
  codec.strings.write(writer, pin.origins)
  const metadata = Object.entries(pin.metadata)
  // Sort by code unit and not by locale, because all peers must produce the same bytes.
  metadata.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0))
  writer.varint(metadata.length)
  for (const [key, value] of metadata) {
    writer.string(key)
    writer.string(value)
  }
  optionalCid.write(writer, pin.pinUpdate)
  optionalCid.write(writer, pin.reference)
  return writer.finish()
}

/**
 * Decodes a record. Also returns the bytes of its CID, which are the key in the state.
 * @throws {MalformedError} if the bytes are not exactly one record
 */
export function decodePin(record: Uint8Array): { pin: Pin; cidBytes: Uint8Array } {
  const reader = new ByteReader(record)
  const version = reader.u8()
  if (version !== PIN_RECORD_VERSION)
    throw new MalformedError(
      `a pin record has version ${version}, and this release reads version ${PIN_RECORD_VERSION}`
    )
  const typeByte = reader.u8()
  const type = PIN_TYPES[typeByte & TYPE_BITS]
  if (type === undefined) throw new MalformedError(`a pin has the unknown type ${typeByte}`)
  const cidBytes = reader.bytes()
  const cid = cidFromBytes(cidBytes)
  const replicationFactorMin = reader.varint() - 1
  const replicationFactorMax = reader.varint() - 1
  const maxDepth = reader.varint() - 1
  const shardSizeBytes = reader.varint()
  const expireAtSeconds = reader.varint()
  const timestampSeconds = reader.varint()
  const name = reader.string()
  const allocations = readStrings(reader)
  const origins = readStrings(reader)
  const metadata = readMetadata(reader)
  const pinUpdate = optionalCid.read(reader)
  const reference = optionalCid.read(reader)
  reader.end()
  const pin: Pin = {
    cid,
    type,
    replicationFactorMin,
    replicationFactorMax,
    name,
    mode: modeOf(maxDepth),
    shardSizeBytes,
    userAllocations: NO_STRINGS,
    expireAtMs: expireAtSeconds === 0 ? undefined : expireAtSeconds * 1000,
    metadata,
    pinUpdate,
    origins,
    allocations,
    maxDepth,
    reference,
    timestampMs: timestampSeconds * 1000
  }
  if (typeByte <= TYPE_BITS) return { pin, cidBytes }
  const protection = (typeByte & PROTECTED) !== 0 && { protected: true }
  return { pin: { ...pin, ...protection, ...privacyOfBits(typeByte & ~(PROTECTED | TYPE_BITS)) }, cidBytes }
}

/**
 * Reads only the name from a record. A search reads the name of every pin, so decoding the other fields would be too
 * slow.
 */
export function nameOf(record: Uint8Array): string {
  const reader = new ByteReader(record)
  reader.skip(2)
  reader.skip(reader.varint())
  // Skip the two replication factors, the depth, the shard size, the expiry and the timestamp.
  for (let number = 0; number < 6; number++) reader.varint()
  return reader.string()
}

/** Whether the pin of a record is protected. */
export const isProtected = (record: Uint8Array): boolean => (record[1]! & PROTECTED) !== 0

/** The first fields of a record. Long lists need only these, so they avoid decoding the whole pin. */
export interface PinHead {
  readonly cid: CidString
  readonly type: PinType
  readonly mode: PinMode
  readonly timestampMs: number
  /** Whether the given peer must hold the pin. It equals the result of `concerns` in `pins/tracker/decide.ts`. */
  readonly isHeld: boolean
}

/**
 * Decodes only the first fields of a record.
 *
 * @param peer - the ID of the peer for which `isHeld` is computed, in UTF-8
 */
export function readPinHead(record: Uint8Array, peer: Buffer): PinHead {
  const reader = new ByteReader(record)
  reader.u8()
  const type = PIN_TYPES[reader.u8() & TYPE_BITS] ?? 'pin'
  const cid = cidFromBytes(reader.bytes())
  reader.varint()
  reader.varint()
  const maxDepth = reader.varint() - 1
  reader.varint()
  reader.varint()
  const timestampMs = reader.varint() * 1000
  reader.skip(reader.varint())
  const count = reader.count(1)
  let isHeld = count === 0
  for (let at = 0; at < count && !isHeld; at++) isHeld = peer.equals(reader.bytes())
  return { cid, type, mode: modeOf(maxDepth), timestampMs, isHeld: isHeld && type !== 'meta-pin' }
}

/** Reads only the CID from a record, in the hex form of `idOfCid`. @throws {MalformedError} */
export function readPinKey(record: Uint8Array): string {
  const reader = new ByteReader(record)
  reader.skip(2)
  return reader.string('hex')
}

/** Returns the key by which a pin is sorted and paged in lists: the bytes of its CID in hex. */
export const idOfCid = (cidBytes: Uint8Array): string =>
  // Copying is cheaper than wrapping, because accessing the `buffer` of a short array makes V8 allocate memory outside
  // its heap.
  (Buffer.isBuffer(cidBytes) ? cidBytes : Buffer.from(cidBytes)).toString('hex')

const modeOf = (maxDepth: number): PinMode => (maxDepth === 0 ? 'direct' : 'recursive')

function readStrings(reader: ByteReader): readonly string[] {
  const count = reader.count(1)
  if (count === 0) return NO_STRINGS
  const items: string[] = []
  for (let index = 0; index < count; index++) items.push(reader.string())
  return items
}

function readMetadata(reader: ByteReader): Pin['metadata'] {
  const count = reader.count(2)
  if (count === 0) return NO_METADATA
  const entries: [string, string][] = []
  for (let index = 0; index < count; index++) entries.push([reader.string(), reader.string()])
  // `fromEntries` also handles the key `__proto__`, which an assignment would treat as the prototype.
  return Object.fromEntries(entries)
}
