/**
 * Imports CAR archives (https://ipld.io/specs/transport/car/) of version 1 or 2, and leaves their blocks and roots
 * unchanged. The library `@ipld/car` parses the archives, through a reader that limits memory use. The hashes of the
 * blocks are checked later, when the blocks are stored. Called by `import-files.ts`.
 */

import { asyncIterableReader, createDecoder } from '@ipld/car/decoder'
import { decode as decodePb } from '@ipld/dag-pb'
import { type AbortOptions, ByteReader, orUndefined } from '@quorate/base'
import { base32 } from 'multiformats/bases/base32'
import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { cidText } from '../dag/cid-text.ts'
import { DAG_PB, MAX_BLOCK_BYTES, packCid, RAW } from '../dag/cids.ts'
import type { AddEntry, CidString, ImportOptions, ImportOutput } from '../types.ts'
import { AddError } from './errors.ts'

type BytesReader = ReturnType<typeof asyncIterableReader>

const MAX_PART_BYTES = MAX_BLOCK_BYTES + 256

type CarEvent = { readonly block: IpfsBlock } | { readonly output: ImportOutput }

/**
 * Yields the blocks and the roots of the CAR files in an upload.
 *
 * @returns the last root, or an empty string if there is none
 * @throws {AddError} if the upload or an option is invalid
 */
export async function* importCar(
  entries: AsyncIterable<AddEntry>,
  options: Pick<ImportOptions, 'wrapWithDirectory' | 'needsNoRoot'>,
  { signal }: AbortOptions
): AsyncGenerator<CarEvent, CidString> {
  if (options.wrapWithDirectory) throw new AddError('invalid-parameter', 'cannot wrap a CAR file upload')
  let root: CidString | undefined
  for await (const entry of entries) {
    if (entry.type !== 'file')
      throw new AddError('invalid-content', `expected a CAR file, but "${entry.path}" is a ${entry.type}`)
    const content = markFailures(entry.content, signal)
    try {
      root = (yield* importArchive(entry.path, content, options.needsNoRoot === true)) ?? root ?? ''
    } finally {
      // The CAR library does not close the stream that it reads, so the stream is closed here.
      await content.return()
    }
  }
  if (root === undefined) throw new AddError('invalid-content', 'the upload has no CAR file')
  return root
}

async function* importArchive(
  name: string,
  content: AsyncIterable<Uint8Array>,
  needsNoRoot: boolean
): AsyncGenerator<CarEvent, CidString | undefined> {
  const archive = JSON.stringify(name)
  const decoder = createDecoder(bounded(asyncIterableReader(content)))
  const { roots } = await refusing(`${archive} is not a CAR file`, decoder.header())
  if (roots.length === 0 && !needsNoRoot)
    throw new AddError(
      'invalid-content',
      `the CAR file ${archive} has no root: send it to \`dag import\` of the IPFS proxy`
    )
  const sizes = new Map(roots.map((root) => [root.toString(), 0]))
  let bytes = 0
  const blocks = decoder.blocks()
  for (;;) {
    const step = await refusing(`the CAR file ${archive} is damaged`, blocks.next())
    if (step.done === true) break
    const { cid, bytes: data } = step.value
    bytes += data.length
    // `toString` would remember each text in a weak map, which grows large with a million blocks.
    const text = cid.version === 1 ? base32.encode(cid.bytes) : cidText(cid)
    if (sizes.has(text)) sizes.set(text, fileSizeOf(cid, data))
    yield { block: { cid: text, packedCid: packCid(cid), bytes: data } }
  }
  for (const [cid, size] of sizes) yield { output: { name, cid, bytes, size } }
  return [...sizes.keys()].at(-1)
}

/**
 * Awaits a read by the CAR library, and converts the library's errors into an `AddError`. Errors of the upload stream
 * itself are rethrown unchanged.
 */
async function refusing<T>(what: string, reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (cause) {
    if (cause instanceof UploadFailure) throw cause.cause
    if (cause instanceof AddError) throw cause
    throw new AddError('invalid-content', `${what}: ${(cause as Error).message}`, { cause })
  }
}

class UploadFailure extends Error {}

async function* markFailures(content: AsyncIterable<Uint8Array>, signal: AbortSignal | undefined) {
  try {
    for await (const piece of content) {
      signal?.throwIfAborted()
      yield piece
    }
  } catch (cause) {
    throw new UploadFailure('the upload failed', { cause })
  }
}

/**
 * Wraps a reader so that the lengths declared in the archive are checked before the library allocates memory for them.
 */
function bounded(reader: BytesReader): BytesReader {
  return {
    get pos() {
      return reader.pos
    },
    upTo: (length) => reader.upTo(length),
    async exactly(length, seek) {
      if (!(length <= MAX_PART_BYTES)) {
        throw new AddError('invalid-content', `the CAR file has a part of ${length} bytes, more than a block may have`)
      }
      return reader.exactly(length, seek)
    },
    seek(length) {
      if (length < 0)
        throw new AddError('invalid-content', 'not a CAR file: its data would begin before its header ends')
      reader.seek(length)
    }
  }
}

/** Returns the size of the file whose root is this block, or 0 if the block is not the root of a file. */
function fileSizeOf(cid: CID, data: Uint8Array): number {
  if (cid.code === RAW) return data.length
  if (cid.code !== DAG_PB) return 0
  return orUndefined(() => unixfsFileSize(decodePb(data).Data ?? new Uint8Array())) ?? 0
}

/** Returns the file size, which is field 3 of the UnixFS header. */
function unixfsFileSize(header: Uint8Array): number {
  for (const reader = new ByteReader(header); reader.remaining > 0; ) {
    const key = reader.varint()
    if (key === 3 << 3) return reader.varint()
    if ((key & 7) === 2) reader.skip(reader.varint())
    else reader.skipVarint()
  }
  return 0
}
