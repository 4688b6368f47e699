/**
 * The multihashes of one sweep. `announcer.ts` reads them once for each slice of the key space, which is much quicker than walking all pins
 * again. All but the last megabyte are in a file without a name, which a crash therefore cannot leave behind.
 */

import { type FileHandle, open, unlink } from 'node:fs/promises'
import { ByteReader, ByteWriter } from '@quorate/base'
import { keyOfMultihash, positionOf } from './key-space.ts'

const CHUNK_BYTES = 1024 * 1024

export class KeySpool implements AsyncDisposable {
  count = 0
  readonly #path: string
  /** The length of each chunk in the file. */
  readonly #chunkBytes: number[] = []
  #last = new ByteWriter()
  #file: FileHandle | undefined

  constructor(path: string) {
    this.#path = path
  }

  /** Calls must not overlap. */
  async add(multihash: Uint8Array): Promise<void> {
    this.count++
    this.#last.u32(positionOf(keyOfMultihash(multihash))).bytes(multihash)
    if (this.#last.length < CHUNK_BYTES) return
    if (this.#file === undefined) {
      this.#file = await open(this.#path, 'w+', 0o600)
      await unlink(this.#path)
    }
    await this.#file.writeFile(this.#last.finish())
    this.#chunkBytes.push(this.#last.length)
    this.#last = new ByteWriter()
  }

  /** Visits the multihashes with `from <= position < until`. */
  async read(from: number, until: number, visit: (multihash: Uint8Array, position: number) => void): Promise<void> {
    const scan = (chunk: Uint8Array): void => {
      for (const reader = new ByteReader(chunk); reader.remaining > 0; ) {
        const position = reader.u32()
        if (position >= from && position < until) visit(reader.bytes(), position)
        else reader.skip(reader.varint())
      }
    }
    let offset = 0
    for (const bytes of this.#chunkBytes) {
      const chunk = Buffer.alloc(bytes)
      await this.#file?.read(chunk, 0, bytes, offset)
      offset += bytes
      scan(chunk)
    }
    scan(this.#last.finish())
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#file?.close()
  }
}
