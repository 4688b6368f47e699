/**
 * Writes small files in a worker thread. For a folder of small files, creating them takes a third of the time of `get`,
 * and the main thread can receive and verify the next blocks meanwhile. Used by `unpacker.ts`.
 */

import { Worker } from 'node:worker_threads'
import { Wakeup } from '@quorate/base'
import type { Attributes } from './attributes.ts'

const BATCH_BYTES = 512 * 1024
const BATCH_JOBS = 64
/** Maximum number of batches that wait for the thread. */
const MAX_BATCHES = 16

export interface Job extends Attributes {
  /** The path, with one character for each byte. */
  readonly path: string
  /** The length of the new file. Undefined if the entry exists, and only gets its attributes. */
  readonly length: number | undefined
}

/** Jobs in the order in which they must be done, and the contents of their files one after the other. */
export interface Batch {
  readonly jobs: readonly Job[]
  readonly bytes: Uint8Array<ArrayBuffer>
}

/** The thread's answer to a batch. It gives the buffer back for reuse. */
export interface Outcome extends Pick<Batch, 'bytes'> {
  readonly failures: { readonly path: string; readonly code: string | undefined; readonly message: string }[]
}

export class FileWriter implements AsyncDisposable {
  readonly #worker: Worker
  readonly #answered = new Wakeup()
  readonly #spare: Batch['bytes'][] = []
  #jobs: Job[] = []
  #bytes: Batch['bytes'] = new Uint8Array(BATCH_BYTES)
  #used = 0
  #waiting = 0
  #failure: unknown

  /** @param onError - gets the error of a job. What it throws, this class throws too */
  constructor(onError: (error: Error, path: Buffer) => void) {
    // The thread's entry file has the same extension as this file: .ts in the source tree and .js in the build.
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    this.#worker = new Worker(new URL(`./writer-thread.${extension}`, import.meta.url))
    this.#worker.on('message', ({ bytes, failures }: Outcome) => {
      this.#waiting--
      this.#spare.push(bytes)
      try {
        for (const failure of failures)
          onError(Object.assign(new Error(), failure), Buffer.from(failure.path, 'latin1'))
      } catch (error) {
        this.#failure ??= error
      }
      this.#answered.wake()
    })
    this.#worker.on('error', (error) => {
      this.#failure ??= error
      this.#answered.wake()
    })
  }

  /** Whether the thread can take this file now. If it cannot, the caller writes the file itself instead of waiting. */
  takes(content: Uint8Array): boolean {
    return content.length <= BATCH_BYTES && this.#waiting < MAX_BATCHES - 1
  }

  /**
   * Creates a file, which must not exist yet. Without `content`, it sets the attributes of an existing entry after all
   * earlier jobs are done.
   *
   * @returns a promise if the caller must wait before it adds more
   * @throws the error of an earlier job
   */
  add(path: Buffer, content: Uint8Array | undefined, { mode, mtimeSeconds }: Attributes): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure
    const length = content?.length
    if (this.#used + (length ?? 0) > BATCH_BYTES || this.#jobs.length === BATCH_JOBS) this.#send()
    if (content !== undefined) this.#bytes.set(content, this.#used)
    this.#used += length ?? 0
    this.#jobs.push({ path: path.toString('latin1'), length, mode, mtimeSeconds })
    return this.#waiting < MAX_BATCHES ? undefined : this.#untilWaiting(MAX_BATCHES - 1)
  }

  /** Waits until all jobs are done. @throws the error of the first job that has failed */
  async finish(): Promise<void> {
    if (this.#jobs.length > 0) this.#send()
    await this.#untilWaiting(0)
  }

  /** Ends the thread. The remaining files are written first if possible, so that a later attempt can reuse them. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.finish().catch(() => undefined)
    await this.#worker.terminate()
  }

  #send(): void {
    this.#worker.postMessage({ jobs: this.#jobs, bytes: this.#bytes } satisfies Batch, [this.#bytes.buffer])
    this.#waiting++
    this.#jobs = []
    this.#bytes = this.#spare.pop() ?? new Uint8Array(BATCH_BYTES)
    this.#used = 0
  }

  async #untilWaiting(count: number): Promise<void> {
    while (this.#failure === undefined && this.#waiting > count) await this.#answered.wait()
    if (this.#failure !== undefined) throw this.#failure
  }
}
