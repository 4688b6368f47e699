/**
 * Assigns sequence numbers to the writes of this process, so that a retried write is applied only once (`SessionTable`
 * of `@quorate/raft`). The numbers belong to a session, which the first write opens. If the session expires, the next
 * write opens a new one. Used by `proposer.ts`.
 */

import { untilAborted } from '@quorate/base'
import { SessionClient, type SessionCommand } from '@quorate/raft'

export class WriteSession {
  readonly #client: SessionClient
  /** True while a write is opening a session. */
  #opening = false
  /**
   * The writes that are waiting for a sequence number, in order of arrival. A write waits while the session is being
   * opened, or while the session has too many writes in progress.
   */
  readonly #waiting = new Set<() => void>()

  constructor(client = new SessionClient()) {
    this.#client = client
  }

  /**
   * Reserves a sequence number for a write. Call `end` on the result exactly once, even if the write fails.
   *
   * If there is no session yet, one write opens it by calling `open`, and the other writes wait. If opening fails, the
   * next waiting write tries again.
   */
  async begin(open: () => Promise<number>, signal: AbortSignal): Promise<SessionCommand> {
    for (;;) {
      const command = this.#client.begin()
      if (command !== undefined) return this.#watched(command)
      if (this.#client.session === undefined && !this.#opening) await this.#open(open)
      else await this.#turn(signal)
    }
  }

  /** Must be called when the state reports that this session has expired. */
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

  /**
   * Wakes as many waiting writes as the session has room for. If there is no session, it wakes one write, which then
   * opens a session.
   */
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
      // If this aborted write had already been woken, wake another write in its place.
      if (!this.#waiting.delete(resolve)) this.#wake()
      throw error
    }
  }
}
