/**
 * Reads the TAR file of a share, and reports its entries and bytes to a visitor, as `walk.ts` does for blocks. The
 * gateway writes one root, and each folder before its entries. Anything else is refused. The visitor checks the names.
 *
 * @see https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

import { nameOfBytes } from '@quorate/base/byte-names'
import { BadContentError, type EntryNode } from './unixfs.ts'
import type { Visitor } from './walk.ts'

const BLOCK_BYTES = 512
/** Limits a header with a long name. The gateway's paths have at most 4,096 characters. */
const MAX_EXTENSION_BYTES = 64 * 1024
const TYPES: Readonly<Record<string, EntryNode['type']>> = { 0: 'file', 2: 'symlink', 5: 'folder' }
/** The pax keys for which GNU has header types of its own. */
const LONG_NAMES: Readonly<Record<string, string>> = { L: 'path', K: 'linkpath' }

export interface TarEntry {
  /** The path, beginning with the name of the root. */
  readonly names: readonly string[]
  readonly node: EntryNode
}

export class TarWalk implements AsyncDisposable {
  readonly #chunks: AsyncGenerator<Uint8Array>
  #rest: Uint8Array = new Uint8Array()

  constructor(chunks: AsyncGenerator<Uint8Array>) {
    this.#chunks = chunks
  }

  async readRoot(): Promise<TarEntry> {
    const root = await this.#readEntry()
    if (root?.names.length !== 1) throw new BadContentError('the archive has no root')
    return root
  }

  /** @param root - the result of `readRoot` */
  async walk(root: TarEntry, visitor: Visitor): Promise<void> {
    /** The path of the folder that is being read. */
    const open: string[] = []
    let doneBytes = 0
    const closeTo = async (depth: number): Promise<void> => {
      for (; open.length > depth; open.pop()) await visitor.leave?.()
    }
    for (let entry: TarEntry | undefined = root; entry !== undefined; entry = await this.#readEntry()) {
      const { names, node } = entry
      const above = names.slice(0, -1)
      if ((entry !== root && above.length === 0) || above.some((name, at) => name !== open[at]))
        throw new BadContentError(`the archive has ${JSON.stringify(names.join('/'))} outside its folder`)
      await closeTo(above.length)
      visitor.enter(node, entry === root ? undefined : names.at(-1))
      for await (const piece of this.#pieces(node.type === 'file' ? node.size : 0)) {
        await visitor.write(piece)
        doneBytes += piece.length
        visitor.progress?.(doneBytes)
      }
      if (node.type === 'folder') open.push(names.at(-1)!)
      else await visitor.leave?.()
    }
    await closeTo(0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return(undefined)
  }

  /** Returns undefined at the end of the archive. */
  async #readEntry(): Promise<TarEntry | undefined> {
    const extended = new Map<string, Buffer>()
    for (;;) {
      const header = await this.#read(BLOCK_BYTES)
      if (header.every((byte) => byte === 0)) return undefined
      const field = (at: number, length: number): Buffer => untilZero(header.subarray(at, at + length))
      const number = (key: string, at: number, length: number): number =>
        extended.has(key) ? Number(String(extended.get(key))) : Number.parseInt(String(field(at, length)), 8)
      const flag = String(field(156, 1))
      if (flag === 'x' || flag in LONG_NAMES) {
        const bytes = number('', 124, 12)
        if (!(bytes >= 0 && bytes <= MAX_EXTENSION_BYTES))
          throw new BadContentError('the archive has an invalid header')
        const body = await this.#read(bytes)
        if (flag === 'x') readPax(body, extended)
        else extended.set(LONG_NAMES[flag]!, untilZero(body))
        continue
      }
      const [type, size] = [TYPES[flag], number('size', 124, 12)]
      if (type === undefined || !Number.isSafeInteger(size) || size < 0)
        throw new BadContentError('the answer is not a TAR file of files, folders and symbolic links')
      const parts = extended.has('path') ? [extended.get('path')!] : [field(345, 155), field(0, 100)]
      const names = parts.flatMap((part) => nameOfBytes(part).split('/')).filter((name) => name !== '')
      const data = type === 'symlink' ? (extended.get('linkpath') ?? field(157, 100)) : new Uint8Array()
      // The gateway writes these values for content that has no mode or time of its own.
      const [mode, usualMode] = [number('', 100, 8), type === 'folder' ? 0o755 : 0o644]
      const attributes = {
        mode: mode === usualMode ? undefined : mode,
        mtimeSeconds: number('mtime', 136, 12) || undefined
      }
      return { names, node: { type, size, data, hasParts: size > 0, ...attributes } }
    }
  }

  async #read(length: number): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync(this.#pieces(length)))
  }

  /** Yields the next bytes, and skips the padding after them. */
  async *#pieces(length: number): AsyncGenerator<Uint8Array> {
    const padded = Math.ceil(length / BLOCK_BYTES) * BLOCK_BYTES
    for (let at = 0; at < padded; ) {
      if (this.#rest.length === 0) {
        const { done, value } = await this.#chunks.next()
        if (done === true) throw new Error('the download has ended early')
        this.#rest = value
      }
      const piece = this.#rest.subarray(0, padded - at)
      this.#rest = this.#rest.subarray(piece.length)
      if (at < length) yield piece.subarray(0, length - at)
      at += piece.length
    }
  }
}

const untilZero = (bytes: Buffer): Buffer => (bytes.includes(0) ? bytes.subarray(0, bytes.indexOf(0)) : bytes)

/** Each record is its own length, a space, `key=value` and a line feed. */
function readPax(body: Buffer, into: Map<string, Buffer>): void {
  for (let at = 0; at < body.length; ) {
    const [head, length, key] = /^([1-9]\d*) ([^=]+)=/.exec(body.toString('latin1', at, at + 64)) ?? []
    if (head === undefined) throw new BadContentError('the archive has an invalid header')
    if (['path', 'linkpath', 'size', 'mtime'].includes(key!))
      into.set(key!, body.subarray(at + head.length, at + Number(length) - 1))
    at += Number(length)
  }
}
