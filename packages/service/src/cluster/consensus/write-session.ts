/**
 * Numbers the writes of this process, so that a retried write is applied once (`SessionTable` of `@quorate/raft`). The first write opens the
 * session. After it has expired, the next write opens a new one. Used by `raft-consensus.ts`.
 */

import { untilAborted } from '@quorate/base'
import { SessionClient, type SessionCommand } from '@quorate/raft'

export class WriteSession {
  readonly #client: SessionClient
  /** A caller is opening a session now. */
  #opening = false
  /** Writes that wait for the session, or because the session has too many writes in progress. In order of arrival. */
  readonly #waiting = new Set<() => void>()

  constructor(client = new SessionClient()) {
    this.#client = client
  }

  /**
   * Returns the number for a write. The caller must call `end` once, also after a failure. If there is no session, one caller opens it with
   * `open` and the others wait. If that fails, the next caller tries.
   */
  async begin(open: () => Promise<number>, signal: AbortSignal): Promise<SessionCommand> {
    for (;;) {
      const command = this.#client.begin()
      if (command !== undefined) return this.#watched(command)
      if (this.#client.session === undefined && !this.#opening) await this.#open(open)
      else await this.#turn(signal)
    }
  }

  /** Must be called when the replicated table does not know this session any more. */
  expired(session: number): void {
    this.#client.expired(session)
    this.#wake()
  }

  #watched(command: SessionCommand): SessionCommand {
    return {
      stamp: () => command.stamp(),
      end: () => {
        command.end()
        this.#wake()
      }
    }
  }

  async #open(open: () => Promise<number>): Promise<void> {
    this.#opening = true
    try {
      this.#client.opened(await open())
    } finally {
      this.#opening = false
      this.#wake()
    }
  }

  /** Wakes as many waiting writes as the session has room for, or one if a session has to be opened. */
  #wake(): void {
    let room = this.#client.session === undefined && !this.#opening ? 1 : this.#client.room
    for (const go of this.#waiting) {
      if (room-- <= 0) return
      this.#waiting.delete(go)
      go()
    }
  }

  async #turn(signal: AbortSignal): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.add(resolve)
    try {
      signal.throwIfAborted()
      await untilAborted(promise, signal)
      signal.throwIfAborted()
    } catch (error) {
      // If this write was woken already, another one takes its turn.
      if (!this.#waiting.delete(resolve)) this.#wake()
      throw error
    }
  }
}
