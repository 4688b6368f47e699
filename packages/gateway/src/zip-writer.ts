/**
 * Encodes a ZIP file with the library yazl, which uses ZIP64 where sizes or the number of entries require it. `zip.ts`
 * loads this module when the first ZIP file is requested.
 *
 * The library pushes its output into a stream. This class gives it one piece at a time and returns the output for that
 * piece, so that nothing is buffered while a slow caller reads.
 */

import { PassThrough } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { ZipFile } from 'yazl'

/** The number of records in the list of entries that are sent together. */
const RECORDS_PER_PIECE = 512

interface Attributes {
  readonly mtime: Date
  /** The Unix mode, with the type of the file. */
  readonly mode: number
}

export class ZipWriter {
  readonly #zip = new ZipFile()
  readonly #output: Buffer[] = []
  #input = new PassThrough()
  /** The library keeps its arguments until the archive ends. So it gets this function, and not the content. */
  readonly #openInput = (give: (error: null, input: PassThrough) => void): void => give(null, this.#input)

  constructor() {
    this.#zip.outputStream.on('data', (piece: Buffer) => this.#output.push(piece))
  }

  async directory(path: string, attributes: Attributes): Promise<Buffer> {
    this.#zip.addEmptyDirectory(path, attributes)
    return Buffer.concat(await this.#takeOutput())
  }

  async *file(
    path: string,
    attributes: Attributes,
    content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>
  ): AsyncGenerator<Buffer> {
    this.#input = new PassThrough()
    this.#zip.addReadStreamLazy(path, { ...attributes, compress: false }, this.#openInput)
    for await (const piece of content) {
      this.#input.write(piece)
      yield* await this.#takeOutput()
    }
    this.#input.end()
    yield Buffer.concat(await this.#takeOutput())
  }

  /** Yields the list of entries, with which a ZIP file ends. */
  async *end(): AsyncGenerator<Buffer> {
    this.#zip.end()
    const records = await this.#takeOutput()
    for (let at = 0; at < records.length; at += RECORDS_PER_PIECE)
      yield Buffer.concat(records.slice(at, at + RECORDS_PER_PIECE))
  }

  /** Without compression, the library's streams wait for no I/O, so they have finished by the next turn of the loop. */
  async #takeOutput(): Promise<Buffer[]> {
    await setImmediate()
    return this.#output.splice(0)
  }
}
