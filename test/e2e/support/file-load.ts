/** Clients that add files, let some of them expire, and unpin others. They record what was acknowledged. */

import { randomBytes } from 'node:crypto'
import { type Daemon, until } from './daemon.ts'

const CLIENTS = 3
const LIFETIME_MS = 2_000
const PAUSE_MS = 250

export class FileLoad {
  /** Files that were added and must be kept. */
  readonly kept = new Set<string>()
  /** Files that were added and have expired or were unpinned. */
  readonly gone = new Set<string>()
  readonly #stopping = new AbortController()
  readonly #clients: Promise<void>[]
  #number = 0

  /** Sends requests to these peers in turn, until it is stopped. */
  constructor(daemons: readonly Daemon[]) {
    this.#clients = Array.from({ length: CLIENTS }, async () => {
      while (!this.#stopping.signal.aborted) {
        // A failed request was not acknowledged. Continues with the next one.
        await this.#once(daemons[this.#number % daemons.length]!, this.#number++).catch(() => undefined)
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
      }
    })
  }

  /** Resolves when this many more files were added. */
  async more(count: number): Promise<void> {
    const goal = this.#count + count
    await until(`${count} more files were added`, () => this.#count >= goal, 240_000)
  }

  /** Resolves when all requests were answered. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#clients)
  }

  get #count(): number {
    return this.kept.size + this.gone.size
  }

  async #once(daemon: Daemon, number: number): Promise<void> {
    const { client } = daemon
    const expires = number % 3 === 1
    const content = [{ path: `load${number}`, content: randomBytes(1_000) }]
    const options = expires ? { expireAtMs: Date.now() + LIFETIME_MS } : {}
    let added: string | undefined
    for await (const { cid } of client.add(content, options)) added = cid
    if (added === undefined) return
    if (number % 3 === 2) await client.unpin(added)
    const files = number % 3 === 0 ? this.kept : this.gone
    files.add(added)
  }
}
