/**
 * Wraps a target (a backup folder or bucket) and encrypts its files. Each file is stored as `<path>.age`, which the
 * program `age` can decrypt. File names and sizes are not hidden.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { freeBytes } from '@quorate/base'
import { Decrypter, Encrypter, identityToRecipient } from 'age-encryption'
import type { Target, TargetEntry } from '../ports.ts'
import { ENCRYPTED_SUFFIX, KEYS } from './key-files.ts'
import { TargetError } from './target-error.ts'

/**
 * Encryption runs on this thread, so data is processed in slices of this size with a yield to the event loop between
 * slices.
 */
const SLICE_BYTES = 512 * 1024
/**
 * Size of the first slice when decrypting. It is small because the age library copies the whole slice in which the
 * header ends.
 */
const HEAD_BYTES = 1024
/** The age format adds an authentication tag to each chunk. An empty file has one chunk. */
const [CHUNK_BYTES, TAG_BYTES] = [64 * 1024, 16]

function streamOf(parts: readonly Uint8Array[]): ReadableStream<Uint8Array> {
  const slices = parts
    .flatMap((part) =>
      Array.from({ length: Math.ceil(part.length / SLICE_BYTES) }, (_, at) =>
        part.subarray(at * SLICE_BYTES, (at + 1) * SLICE_BYTES)
      )
    )
    .values()
  return new ReadableStream({
    async pull(controller) {
      const { value } = slices.next()
      if (value === undefined) return controller.close()
      if (value.length === SLICE_BYTES) await nextTurn()
      controller.enqueue(value)
    }
  })
}

export class EncryptedTarget implements Target {
  readonly name: string
  readonly isEncrypted = true
  readonly #inner: Target
  readonly #encrypter = new Encrypter()
  readonly #decrypter = new Decrypter()
  #headerBytes = 0

  private constructor(inner: Target) {
    this.name = inner.name
    this.#inner = inner
  }

  /**
   * Wraps `inner` in an encrypted target.
   *
   * @param identities - the age identities (private keys) that can decrypt the files. New files are encrypted for the
   *   first one
   */
  static async of(inner: Target, identities: readonly string[]): Promise<EncryptedTarget> {
    const target = new EncryptedTarget(inner)
    target.#encrypter.addRecipient(await identityToRecipient(identities[0]!))
    for (const identity of identities) target.#decrypter.addIdentity(identity)
    target.#headerBytes = (await target.#encrypter.encrypt(new Uint8Array())).length - TAG_BYTES
    return target
  }

  async put(path: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const encrypted = await Array.fromAsync(await this.#encrypter.encrypt(streamOf(parts)))
    await this.#inner.put(path + ENCRYPTED_SUFFIX, encrypted, signal)
    for (const chunk of encrypted) freeBytes(chunk)
  }

  /**
   * Reads and decrypts a file.
   *
   * @throws {TargetError} `damaged` if decryption fails. The cause cannot be a wrong key, because the key was checked
   *   when the target was opened
   */
  async get(path: string, signal: AbortSignal, buffer?: Buffer): Promise<Uint8Array | undefined> {
    const bytes = await this.#inner.get(path + ENCRYPTED_SUFFIX, signal, buffer)
    if (bytes === undefined) return undefined
    try {
      // Decrypt in place. A decrypted chunk is shorter than its encrypted form, so it overwrites only bytes that have
      // already been read.
      const plain = bytes
      let length = 0
      for await (const chunk of await this.#decrypter.decrypt(
        streamOf([bytes.subarray(0, HEAD_BYTES), bytes.subarray(HEAD_BYTES)])
      )) {
        plain.set(chunk, length)
        length += chunk.length
        freeBytes(chunk)
      }
      return plain.subarray(0, length)
    } catch (cause) {
      const message = `${path}${ENCRYPTED_SUFFIX} in ${this.name} is damaged: the key is right, but the file does not decrypt`
      throw new TargetError('damaged', message, { cause })
    }
  }

  /** Lists the files without their `.age` suffix. The reported sizes are the encrypted sizes. */
  async *list(folder: string, signal: AbortSignal): AsyncGenerator<TargetEntry> {
    for await (const entry of this.#inner.list(folder, signal)) {
      if (entry.path.startsWith(`${KEYS}/`) || !entry.path.endsWith(ENCRYPTED_SUFFIX)) continue
      yield { ...entry, path: entry.path.slice(0, -ENCRYPTED_SUFFIX.length) }
    }
  }

  delete(path: string, signal: AbortSignal): Promise<void> {
    return this.#inner.delete(path + ENCRYPTED_SUFFIX, signal)
  }

  async hidesDeleted(signal: AbortSignal): Promise<boolean | undefined> {
    return this.#inner.hidesDeleted === undefined ? false : await this.#inner.hidesDeleted(signal)
  }

  storedBytes(contentBytes: number): number {
    return this.#headerBytes + contentBytes + TAG_BYTES * Math.max(1, Math.ceil(contentBytes / CHUNK_BYTES))
  }

  putEmpty(path: string, signal: AbortSignal): Promise<void> {
    return this.#inner.put(path + ENCRYPTED_SUFFIX, [], signal)
  }

  async deleteLeftovers(signal: AbortSignal): Promise<number> {
    return (await this.#inner.deleteLeftovers?.(signal)) ?? 0
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#inner[Symbol.asyncDispose]()
  }
}
