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

/** What the library needs of an entry that it has written. Its types do not declare this. */
interface WrittenEntry {
  readonly state: number
  getCentralDirectoryRecord(): Buffer
}

/** Keeps only the record of an entry. The library's own object also keeps the content or the stream of the file. */
class ListedEntry implements WrittenEntry {
  readonly state: number
  readonly #record: string

  constructor(entry: WrittenEntry) {
    this.state = entry.state
    this.#record = entry.getCentralDirectoryRecord().toString('latin1')
  }

  getCentralDirectoryRecord(): Buffer {
    return Buffer.from(this.#record, 'latin1')
  }
}

export class ZipWriter {
  readonly #zip = new ZipFile() as ZipFile & { entries: WrittenEntry[] }
  readonly #output: Buffer[] = []
  /** The written entries are kept apart until the end, because the library searches its whole list at each step. */
  readonly #listed: ListedEntry[] = []

  constructor() {
    this.#zip.outputStream.on('data', (piece: Buffer) => this.#output.push(piece))
  }

  directory(path: string, attributes: Attributes): Promise<Buffer> {
    this.#zip.addEmptyDirectory(path, attributes)
    return this.#finishEntry()
  }

  smallFile(path: string, attributes: Attributes, content: Uint8Array): Promise<Buffer> {
    const bytes = Buffer.from(content.buffer, content.byteOffset, content.length)
    this.#zip.addBuffer(bytes, path, { ...attributes, compress: false })
    return this.#finishEntry()
  }

  async *file(path: string, attributes: Attributes, content: AsyncIterable<Uint8Array>): AsyncGenerator<Buffer> {
    const input = new PassThrough()
    this.#zip.addReadStream(input, path, { ...attributes, compress: false })
    for await (const piece of content) {
      input.write(piece)
      yield* await this.#takeOutput()
    }
    input.end()
    yield await this.#finishEntry()
  }

  /** Yields the list of entries, with which a ZIP file ends. */
  async *end(): AsyncGenerator<Buffer> {
    this.#zip.entries = this.#listed
    this.#zip.end()
    const records = await this.#takeOutput()
    for (let at = 0; at < records.length; at += RECORDS_PER_PIECE)
      yield Buffer.concat(records.slice(at, at + RECORDS_PER_PIECE))
  }

  async #finishEntry(): Promise<Buffer> {
    const output = await this.#takeOutput()
    this.#listed.push(new ListedEntry(this.#zip.entries.pop()!))
    return Buffer.concat(output)
  }

  /** Without compression, the library's streams wait for no I/O, so they have finished by the next turn of the loop. */
  async #takeOutput(): Promise<Buffer[]> {
    await setImmediate()
    return this.#output.splice(0)
  }
}
