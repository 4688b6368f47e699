/** Reads several streams at once, and yields the items of each without those of another in between. Used by `repositories.ts`. */

import { setImmediate as nextTurn } from 'node:timers/promises'

/**
 * The next stream is one that has ended. A running one may hold up the others, so it gets its turn only when it is the last, or when the limit is
 * reached and it has the most waiting items.
 *
 * @param sources - they must not throw. The caller makes them end if it stops early
 * @param limit - the number of items that may wait, of all streams together, besides one of each
 */
export async function* inTurns<T>(sources: readonly AsyncIterable<T>[], limit: number): AsyncGenerator<T> {
  let changed = Promise.withResolvers<void>()
  let waitingCount = 0
  let isStopped = false
  const notify = (): void => {
    changed.resolve()
    changed = Promise.withResolvers()
  }
  const streams = sources.map((source) => ({ source, items: [] as T[], isEnded: false }))
  const read = async (stream: (typeof streams)[number]): Promise<void> => {
    for await (const item of stream.source) {
      stream.items.push(item)
      waitingCount++
      notify()
      while (!isStopped && waitingCount >= limit && stream.items.length > 0) await changed.promise
      if (isStopped) break
    }
    stream.isEnded = true
    notify()
  }
  for (const stream of streams) void read(stream)
  try {
    while (streams.length > 0) {
      const mustBegin = waitingCount >= limit || streams.length === 1
      const next =
        streams.find(({ isEnded }) => isEnded) ??
        (mustBegin ? streams.reduce((a, b) => (b.items.length > a.items.length ? b : a)) : undefined)
      if (next === undefined) {
        await changed.promise
        // Streams that end at about the same time keep their order.
        await nextTurn()
        continue
      }
      while (!next.isEnded || next.items.length > 0) {
        if (next.items.length === 0) await changed.promise
        else {
          const item = next.items.shift()!
          waitingCount--
          notify()
          yield item
        }
      }
      streams.splice(streams.indexOf(next), 1)
    }
  } finally {
    isStopped = true
    notify()
  }
}
