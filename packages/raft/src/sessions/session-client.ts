/**
 * The client's side of a session (`session-table.ts`): numbers the commands, remembers which are answered, and limits
 * how many are under way. The caller sends the commands, as often as necessary and through any node, and reports how
 * each ended. This file only keeps records: it has no clocks and no promises.
 */

import type { Index } from '../core/types.ts'
import { defaultSessionLimits, type SessionStamp } from './session-table.ts'

/** One command, from its first try until the client needs no answer any more. */
export interface SessionCommand {
  /** The stamp for the next try. The number stays the same, `answeredThrough` may rise. */
  stamp(): SessionStamp
  /**
   * Call this once, when the command is answered or the caller gives up. Its number is not used again, and late copies
   * are not applied.
   */
  end(): void
}

export class SessionClient {
  readonly #maxWindow: number
  #session: { readonly id: Index; readonly open: Set<number>; answeredThrough: number; last: number } | undefined

  /** @param maxWindow - at most that of the table */
  constructor(maxWindow: number = defaultSessionLimits.maxWindow) {
    this.#maxWindow = maxWindow
  }

  /** The session in use; undefined if one must be opened. */
  get session(): Index | undefined {
    return this.#session?.id
  }

  /** How many more commands can begin now; 0 without a session. */
  get room(): number {
    const session = this.#session
    return session === undefined ? 0 : this.#maxWindow - (session.last - session.answeredThrough)
  }

  /** The command at `index` opened a session. New commands are numbered in it. */
  opened(index: Index): void {
    this.#session = { id: index, open: new Set(), answeredThrough: 0, last: 0 }
  }

  /** The table no longer knows this session. Commands under way keep their stamps. */
  expired(session: Index): void {
    if (this.#session?.id === session) this.#session = undefined
  }

  /** @returns undefined if there is no `room` */
  begin(): SessionCommand | undefined {
    const session = this.#session
    if (session === undefined || this.room === 0) return undefined
    const sequence = ++session.last
    session.open.add(sequence)
    return {
      // The highest number up to which all commands have ended.
      stamp: () => ({ session: session.id, sequence, answeredThrough: session.answeredThrough }),
      end: () => {
        session.open.delete(sequence)
        while (session.answeredThrough < session.last && !session.open.has(session.answeredThrough + 1)) {
          session.answeredThrough++
        }
      }
    }
  }
}
