/**
 * An append-only list that is stored on disk, so that it can have any length. Its file is unlinked right after it is
 * opened, so nothing is left behind if the process is killed.
 */

import { randomUUID } from 'node:crypto'
import { closeSync, openSync, readSync, unlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { StringDecoder } from 'node:string_decoder'

const READ_BYTES = 64 * 1024

/** A list on disk. The items are stored as JSON, so they must be JSON-serializable. */
export class Spool<Item> implements Iterable<Item>, Disposable {
  readonly #file: number
  #length = 0

  constructor() {
    const path = join(tmpdir(), `quorate-${randomUUID()}`)
    this.#file = openSync(path, 'ax+', 0o600)
    unlinkSync(path)
  }

  get length(): number {
    return this.#length
  }

  push(item: Item): void {
    writeFileSync(this.#file, `${JSON.stringify(item)}\n`)
    this.#length++
  }

  *[Symbol.iterator](): Generator<Item> {
    const buffer = Buffer.alloc(READ_BYTES)
    const decoder = new StringDecoder()
    let rest = ''
    for (let position = 0; ; ) {
      const bytes = readSync(this.#file, buffer, 0, READ_BYTES, position)
      if (bytes === 0) return
      position += bytes
      const lines = (rest + decoder.write(buffer.subarray(0, bytes))).split('\n')
      rest = lines.pop()!
      for (const line of lines) yield JSON.parse(line) as Item
    }
  }

  [Symbol.dispose](): void {
    closeSync(this.#file)
  }
}
