/**
 * Encodes the entries of the trash. An entry is a removed pin, with the time of its removal and who requested it
 * (decision 0051). `pin-writes.ts` writes the entries.
 *
 * Pinning the same CID again does not delete the entry. The entry is merely hidden for as long as the new pin keeps at
 * least the same content. Because the entry survives, pinning and unpinning the CID again cannot release the content
 * before its retention period is over.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import type { Pin } from '@quorate/client/api'
import type { Removal, TrashEntry } from '@quorate/ports'
import { decodePin } from './pin-codec.ts'

const ENTRY_VERSION = 1
/** Maximum length of the name of whoever removed a pin. Longer names are truncated, because every entry stores one. */
export const MAX_BY_LENGTH = 200

export function writeRemoval(writer: ByteWriter, { removedAtMs, keptUntilMs, by }: Removal): void {
  writer.varint(removedAtMs)
  writer.varint(keptUntilMs ?? 0)
  writer.string(by)
}

/** @throws {MalformedError} */
export function readRemoval(reader: ByteReader): Removal {
  const [removedAtMs, keptUntilMs, by] = [reader.varint(), reader.varint(), reader.string()]
  if (by.length > MAX_BY_LENGTH) throw new MalformedError(`a removal has a name of ${by.length} characters`)
  return { removedAtMs, keptUntilMs: keptUntilMs === 0 ? undefined : keptUntilMs, by }
}

/** @throws {MalformedError} if the bytes are not exactly one entry */
export function decodeEntry(bytes: Uint8Array): TrashEntry & { cidBytes: Uint8Array; record: Uint8Array } {
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version !== ENTRY_VERSION)
    throw new MalformedError(`a removed pin has version ${version}, and this release reads version ${ENTRY_VERSION}`)
  const removal = readRemoval(reader)
  const record = reader.raw(reader.remaining)
  return { ...removal, ...decodePin(record), record }
}

export function encodeEntry(removal: Removal, record: Uint8Array): Uint8Array {
  const writer = new ByteWriter(record.length + removal.by.length + 24)
  writer.u8(ENTRY_VERSION)
  writeRemoval(writer, removal)
  writer.raw(record)
  return writer.finish()
}

/**
 * Whether `pin` keeps all the content that `removed` kept. Both are pins of the same CID.
 *
 * A direct pin keeps only the root block, so it does not make up for a removed recursive pin. A removed shard requires
 * a pin of the same type, because an ordinary pin lacks the shard's reference to the next shard.
 */
export const keepsAllOf = (pin: Pin | undefined, removed: Pin): boolean =>
  pin !== undefined &&
  (pin.mode === 'recursive' || removed.mode === 'direct') &&
  (pin.type === removed.type || !isPart(removed))

/** Whether a pin is a part of sharded content, other than the root. */
export const isPart = ({ type }: Pin): boolean => type === 'shard-pin' || type === 'clusterdag-pin'

/**
 * Returns the encoded trash entry for a pin that is being removed. If an earlier entry of the CID still retains
 * content, the new entry retains at least the same content for at least as long.
 *
 * @param record - the encoded form of `pin`
 * @param earlier - the existing entry of the same CID, if there is one
 */
export function nextEntry(removal: Removal, pin: Pin, record: Uint8Array, earlier: Uint8Array | undefined): Uint8Array {
  const old = earlier && decodeEntry(earlier)
  if (old?.keptUntilMs === undefined || old.keptUntilMs <= removal.removedAtMs) return encodeEntry(removal, record)
  const keptUntilMs = Math.max(old.keptUntilMs, removal.keptUntilMs ?? 0)
  return encodeEntry({ ...removal, keptUntilMs }, keepsAllOf(pin, old.pin) ? record : old.record)
}
