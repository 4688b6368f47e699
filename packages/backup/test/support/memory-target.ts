/** A target in memory, whose operations a test can delay or fail. */

import type { Target, TargetEntry } from '../../src/ports.ts'

export type Operation = 'put' | 'get' | 'list' | 'delete'
export type Files = Map<string, { bytes: Buffer; modifiedMs: number }>

export class MemoryTarget implements Target {
  readonly name = 'memory'
  readonly files: Files
  /** Each operation with its path. */
  readonly log: string[] = []
  /** Runs before each operation. If it rejects, the operation fails without effect. */
  before: (operation: Operation, path: string) => Promise<void> | void = () => undefined

  /** @param files - may be shared, for another process that uses the same target */
  constructor(files: Files = new Map()) {
    this.files = files
  }

  async #begin(operation: Operation, path: string): Promise<void> {
    this.log.push(`${operation} ${path}`)
    await this.before(operation, path)
  }

  async put(path: string, parts: readonly Uint8Array[]): Promise<void> {
    await this.#begin('put', path)
    this.files.set(path, { bytes: Buffer.concat(parts), modifiedMs: Date.now() })
  }

  async get(path: string, _signal?: AbortSignal, buffer?: Buffer): Promise<Uint8Array | undefined> {
    await this.#begin('get', path)
    const bytes = this.files.get(path)?.bytes
    return bytes && (buffer === undefined ? Buffer.from(bytes) : buffer.subarray(0, bytes.copy(buffer)))
  }

  async *list(folder: string): AsyncIterable<TargetEntry> {
    await this.#begin('list', folder)
    for (const [path, { bytes, modifiedMs }] of [...this.files])
      if (folder === '' || path.startsWith(`${folder}/`)) yield { path, bytes: bytes.length, modifiedMs }
  }

  async delete(path: string): Promise<void> {
    await this.#begin('delete', path)
    this.files.delete(path)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.log.push('close')
  }

  paths(folder: string): string[] {
    return [...this.files.keys()].filter((path) => path.startsWith(`${folder}/`))
  }

  /** Changes one bit of a file. A negative position counts from the end. */
  flip(path: string, position: number): void {
    const file = this.files.get(path)!
    const bytes = Buffer.from(file.bytes)
    bytes[position < 0 ? bytes.length + position : position]! ^= 1
    this.files.set(path, { ...file, bytes })
  }

  /** Makes all locks look as if their commands had stopped an hour ago. */
  expireLocks(): void {
    for (const path of this.paths('locks')) this.files.get(path)!.modifiedMs -= 3_600_000
  }

  /** Another target with the same content. */
  copy(): MemoryTarget {
    return new MemoryTarget(new Map([...this.files].map(([path, file]) => [path, { ...file }])))
  }
}
