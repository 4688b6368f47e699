/**
 * Streams the log of this process to API callers that follow it (`quorate-ctl monitor`). The records come from
 * `logger.ts`.
 */

import { Wakeup } from '@quorate/base'
import type { LogLine, LogQuery } from '@quorate/client/api'
import { formatLine } from './line-format.ts'

/** Maximum number of lines that are buffered for a slow caller. Further lines are dropped. */
const MAX_WAITING_LINES = 1_000
const levels = { debug: 20, info: 30, warn: 40, error: 50 } as const

export class LogFollowers {
  /** Maps the callback of each follower to the lowest log level that the follower wants. */
  readonly #followers = new Map<(record: string) => void, number>()

  /** Passes one pino record to all followers. */
  readonly publish = (record: string): void => {
    for (const follower of this.#followers.keys()) follower(record)
  }

  /** Returns whether any follower wants lines of this level. */
  readonly isFollowed = (level: LogQuery['level']): boolean =>
    this.#followers.size > 0 && this.#followers.values().some((lowest) => lowest <= levels[level])

  /** Yields each new log line of at least the given level, until the signal aborts. */
  async *follow(level: LogQuery['level'], signal: AbortSignal): AsyncIterable<LogLine> {
    const waiting: string[] = []
    let omitted = 0
    const news = new Wakeup()
    const take = (record: string): void => {
      if (Number(/"level":(\d+)/.exec(record)?.[1]) < levels[level]) return
      if (waiting.length < MAX_WAITING_LINES) waiting.push(formatLine(record).trimEnd())
      else omitted++
      news.wake()
    }
    this.#followers.set(take, levels[level])
    try {
      while (!signal.aborted) {
        const line = waiting.shift()
        if (line !== undefined) yield { line }
        else if (omitted > 0) {
          yield { line: `${omitted} lines were left out, because the client was too slow` }
          omitted = 0
        } else await news.wait(undefined, signal)
      }
    } finally {
      this.#followers.delete(take)
    }
  }
}
