/**
 * Defines the format of a snapshot: the whole state as a byte stream in chunks of at most 1 MiB. Raft stores snapshots,
 * and sends them to peers that are far behind. `snapshot-records.ts` reads the records from the database and writes
 * them back. The stream has three parts:
 *
 * 1. The header: the magic `QSNP`, a version byte, and the log index and the digest as varints.
 * 2. The records, each a kind byte followed by length-prefixed bytes. They come in this order: pins by the bytes of
 *    their CIDs, peer records by peer ID, session records by key, access tokens by ID, trash entries by CID, the IDs of
 *    revoked tokens, IPNS names by ID, series by ID, owners by name, the owners' records by owner and CID, denials by
 *    multihash, the lists of erased blocks, trees, their purged files, the fence, the policy, the last syncs, and
 *    the locks. A session record consists of a length-prefixed key and a value.
 * 3. The trailer: the kind byte 0, followed by the numbers of pins, peer records and session records as varints. Each
 *    further kind adds its number only if it has any records.
 *
 * The snapshot at a given index has the same bytes on every peer. A chunk may end in the middle of a record. The
 * checksums of the chunks are in Raft's manifest. The numbers in the trailer reveal a truncated stream.
 */

import { setImmediate as turn } from 'node:timers/promises'
import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'
import { storeFormats } from '../../node/data-folder/formats.ts'
import { SnapshotUnreadableError } from '../errors.ts'
import type { Totals } from './state-store.ts'

const MAGIC = Buffer.from('QSNP')
const SNAPSHOT_VERSION = storeFormats.snapshots.version
/**
 * The version of a snapshot that has the same layout, but whose digest is not usable
 * (`cluster/consensus/digest-reset.ts`).
 */
const VERSION_WITHOUT_DIGEST = storeFormats.snapshots.predecessors[0].version
/** The kind byte of the trailer. */
const END = 0
/** The kinds of records, in their order. The kind byte is the position in this list plus 1, so add new kinds last. */
export const RECORD_KINDS = [
  'pin',
  'peer',
  'session',
  'token',
  'removed',
  'revoked',
  'name',
  'series',
  'owner',
  'owned',
  'denial',
  'erased',
  'tree',
  'purged',
  'fence',
  'policy',
  'syncs',
  'locks'
] as const
/** The trailer always has the numbers of the first three kinds, and the others only if they are not zero. */
const inTrailer = (counts: readonly number[]): number[] => counts.filter((count, at) => at < 3 || count > 0)

/**
 * The size at which a chunk is emitted. It is half of what Raft's snapshot store accepts, which leaves room for a large
 * last record.
 */
const CHUNK_BYTES = 512 * 1024
const MAX_CHUNK_BYTES = 1024 * 1024
/**
 * Maximum size of a record that the reader accepts. No valid record reaches it, because a command in the log has at
 * most 1 MiB.
 */
const MAX_RECORD_BYTES = 2 * 1024 * 1024
/**
 * Number of records that are read before yielding to the event loop. Processing them takes a few milliseconds, whereas
 * a whole chunk would take about 30 ms.
 */
const RECORDS_PER_TURN = 256

export type StoredRecord =
  | { readonly kind: Exclude<(typeof RECORD_KINDS)[number], 'session'>; readonly value: Uint8Array }
  | { readonly kind: 'session'; readonly key: string; readonly value: Uint8Array }

export type SnapshotRecord = StoredRecord | { readonly kind: 'digest'; readonly digest: number | undefined }

/** Encodes a snapshot as a stream of chunks. Keeps only one chunk and one record in memory. */
export async function* writeSnapshot(
  { appliedIndex, digest }: Pick<Totals, 'appliedIndex' | 'digest'>,
  records: AsyncIterable<StoredRecord>
): AsyncGenerator<Uint8Array> {
  let writer = new ByteWriter(CHUNK_BYTES + 4096)
  writer.raw(MAGIC)
  writer.u8(digest === undefined ? VERSION_WITHOUT_DIGEST : SNAPSHOT_VERSION)
  writer.varint(appliedIndex)
  writer.varint(digest ?? 0)
  const counts = RECORD_KINDS.map(() => 0)
  for await (const record of records) {
    const position = RECORD_KINDS.indexOf(record.kind)
    counts[position]!++
    writer.u8(position + 1)
    writer.bytes(record.kind === 'session' ? encodeSession(record.key, record.value) : record.value)
    if (writer.length >= CHUNK_BYTES) {
      yield* cut(writer.finish())
      writer = new ByteWriter(CHUNK_BYTES + 4096)
    }
  }
  writer.u8(END)
  for (const count of inTrailer(counts)) writer.varint(count)
  yield* cut(writer.finish())
}

function encodeSession(key: string, value: Uint8Array): Uint8Array {
  const writer = new ByteWriter(key.length + value.length + 8)
  writer.string(key)
  writer.raw(value)
  return writer.finish()
}

function decodeSession(bytes: Uint8Array): StoredRecord {
  const reader = new ByteReader(bytes)
  return { kind: 'session', key: reader.string(), value: reader.raw(reader.remaining) }
}

function* cut(bytes: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start < bytes.length; start += MAX_CHUNK_BYTES)
    yield bytes.subarray(start, start + MAX_CHUNK_BYTES)
}

/**
 * Reads the format version from the first chunk of a snapshot. Returns undefined if the chunk does not begin a
 * snapshot.
 */
export function snapshotVersionOf(chunk: Uint8Array): number | undefined {
  return MAGIC.equals(chunk.subarray(0, MAGIC.length)) ? chunk[MAGIC.length] : undefined
}

/**
 * Reads the stream record by record. Each record is a copy, so it remains valid. Yields to the event loop regularly,
 * even if the whole stream is in memory.
 * @throws {SnapshotUnreadableError} if it is not a valid snapshot of `index`. Some errors are found only at the end.
 */
export async function* readSnapshot(index: number, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<SnapshotRecord> {
  const source = new ChunkedBytes(chunks)
  try {
    yield* readRecords(index, source)
  } catch (error) {
    if (error instanceof MalformedError)
      throw new SnapshotUnreadableError(`cannot read the snapshot at index ${index}: ${error.message}`, {
        cause: error
      })
    throw error
  } finally {
    await source.close()
  }
}

async function* readRecords(index: number, source: ChunkedBytes): AsyncGenerator<SnapshotRecord> {
  const magic = await source.take(MAGIC.length)
  if (!MAGIC.equals(magic)) throw new MalformedError(`it begins with ${Buffer.from(magic).toString('hex')}`)
  const [version = 0] = await source.take(1)
  if (version !== SNAPSHOT_VERSION && version !== VERSION_WITHOUT_DIGEST)
    throw new MalformedError(`its format is version ${version}, which this release does not know`)
  const writtenIndex = await source.varint()
  if (writtenIndex !== index) throw new MalformedError(`it says that its index is ${writtenIndex}`)
  const written = await source.varint()
  const digest = version === VERSION_WITHOUT_DIGEST ? undefined : written
  if (digest !== undefined && digest >= 2 ** 32) throw new MalformedError(`its digest is ${digest}`)
  yield { kind: 'digest', digest }
  const counts = RECORD_KINDS.map(() => 0)
  for (let read = 1; ; read++) {
    if (read % RECORDS_PER_TURN === 0) await turn()
    const [kind = END] = await source.take(1)
    if (kind === END) break
    const name = RECORD_KINDS[kind - 1]
    if (name === undefined) throw new MalformedError(`it has a record of the unknown kind ${kind}`)
    const size = await source.varint()
    if (size > MAX_RECORD_BYTES)
      throw new MalformedError(`it has a record of ${size} bytes, ${MAX_RECORD_BYTES} are allowed`)
    const value = await source.take(size)
    const record: StoredRecord = name === 'session' ? decodeSession(value) : { kind: name, value }
    counts[kind - 1]!++
    yield record
  }
  const held = inTrailer(counts)
  const announced: number[] = []
  while (announced.length < held.length) announced.push(await source.varint())
  if (announced.some((count, kind) => count !== held[kind])) {
    throw new MalformedError(
      `it should have ${announced.join(', ')} pins, peer records, session records and further records, and has ${held.join(', ')}`
    )
  }
  if (!(await source.atEnd())) throw new MalformedError('there are bytes after its end')
}

/** Reads a stream of chunks in pieces of any length. Holds the rest of one chunk and one piece in memory. */
class ChunkedBytes {
  readonly #iterator: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array(0)
  #ended = false

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#iterator = chunks[Symbol.asyncIterator]()
  }

  async #fill(): Promise<boolean> {
    while (this.#rest.length === 0 && !this.#ended) {
      const next = await this.#iterator.next()
      if (next.done === true) this.#ended = true
      else this.#rest = next.value
    }
    return this.#rest.length > 0
  }

  async take(count: number): Promise<Uint8Array> {
    const taken = Buffer.allocUnsafe(count)
    let length = 0
    while (length < count) {
      if (this.#rest.length === 0 && !(await this.#fill())) throw new MalformedError('it ends in the middle')
      const part = this.#rest.subarray(0, count - length)
      taken.set(part, length)
      length += part.length
      this.#rest = this.#rest.subarray(part.length)
    }
    return taken
  }

  async varint(): Promise<number> {
    const bytes: number[] = []
    for (;;) {
      const [byte = 0] = await this.take(1)
      bytes.push(byte)
      // Stop after 8 bytes. `ByteReader` then rejects a varint that is still incomplete.
      if (byte < 0x80 || bytes.length === 8) return new ByteReader(Uint8Array.from(bytes)).varint()
    }
  }

  async atEnd(): Promise<boolean> {
    return !(await this.#fill())
  }

  async close(): Promise<void> {
    if (!this.#ended) await this.#iterator.return?.()
  }
}
