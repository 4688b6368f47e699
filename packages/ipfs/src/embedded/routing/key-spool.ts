/**
 * Temporarily stores the multihashes that one sweep announces to the DHT. `announcer.ts` scans them once for each slice
 * of the key space, which is much faster than walking all pins again. The last megabyte stays in memory, and the rest
 * is in a file. The file is unlinked as soon as it is opened, so a crash cannot leave it behind.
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

  /** Appends a multihash. The caller must wait for each call to finish before making the next. */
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

  /** Calls `visit` for each multihash whose position in the key space satisfies `from <= position < until`. */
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
