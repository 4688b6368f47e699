/**
 * Imports CAR archives (https://ipld.io/specs/transport/car/) of version 1 or 2, and leaves their blocks and roots
 * unchanged. The hashes of the blocks are checked later, when the blocks are stored. Called by `import-files.ts`.
 */

import { type AbortOptions, MalformedError, orUndefined } from '@quorate/base'
import { CarReader } from '../dag/car.ts'
import { cidText } from '../dag/cid-text.ts'
import { packCid } from '../dag/cids.ts'
import { UnixFsBlock } from '../dag/unixfs-block.ts'
import type { AddEntry, ImportOptions } from '../types.ts'
import { AddError } from './errors.ts'
import type { ImportEvent } from './refuse-blocks.ts'

/**
 * Yields the blocks and the roots of the CAR files in an upload.
 *
 * @throws {AddError} if the upload or an option is invalid
 */
export async function* importCar(
  entries: AsyncIterable<AddEntry>,
  options: Pick<ImportOptions, 'wrapWithDirectory' | 'needsNoRoot'>,
  { signal }: AbortOptions
): AsyncGenerator<ImportEvent, void> {
  if (options.wrapWithDirectory) throw new AddError('invalid-parameter', 'cannot wrap a CAR file upload')
  let hasArchive = false
  for await (const entry of entries) {
    if (entry.type !== 'file')
      throw new AddError('invalid-content', `expected a CAR file, but "${entry.path}" is a ${entry.type}`)
    await using reader = new CarReader(entry.content)
    yield* importArchive(entry.path, reader, options.needsNoRoot === true, signal)
    hasArchive = true
  }
  if (!hasArchive) throw new AddError('invalid-content', 'the upload has no CAR file')
}

async function* importArchive(
  name: string,
  reader: CarReader,
  needsNoRoot: boolean,
  signal: AbortSignal | undefined
): AsyncGenerator<ImportEvent> {
  const archive = JSON.stringify(name)
  const roots = await refusing(`${archive} is not a CAR file`, reader.roots())
  if (roots.length === 0 && !needsNoRoot)
    throw new AddError(
      'invalid-content',
      `the CAR file ${archive} has no root: send it to \`dag import\` of the IPFS proxy`
    )
  const sizes = new Map(roots.map((root) => [root.toString(), 0]))
  let bytes = 0
  for (;;) {
    const block = await refusing(`the CAR file ${archive} is damaged`, reader.next())
    signal?.throwIfAborted()
    if (block === undefined) break
    const { cid, bytes: data } = block
    bytes += data.length
    const text = cidText(cid)
    if (sizes.has(text)) sizes.set(text, orUndefined(() => new UnixFsBlock(cid, data).size) ?? 0)
    yield { block: { cid: text, packedCid: packCid(cid), bytes: data } }
  }
  for (const [cid, size] of sizes) yield { output: { name, cid, bytes, size } }
}

/** Converts the reader's complaint about the file into an `AddError`. Errors of the upload itself stay unchanged. */
async function refusing<T>(what: string, reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (cause) {
    throw cause instanceof MalformedError
      ? new AddError('invalid-content', `${what}: ${cause.message}`, { cause })
      : cause
  }
}
