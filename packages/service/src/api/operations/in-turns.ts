/**
 * Reads several streams concurrently, and yields their items grouped by stream, never interleaved. Used by
 * `repositories.ts`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'

/**
 * Yields all items of one stream, then all items of the next. Streams that have finished are yielded first, because
 * yielding a stream that is still running delays the others. A running stream is chosen only if it is the last one, or
 * if the buffer is full. In the second case, it is the stream with the most buffered items.
 *
 * @param sources - the streams, which must not throw. If the consumer stops early, it must also abort them
 * @param limit - the maximum number of buffered items of all streams together. Each stream may buffer one more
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
        // Wait one turn of the event loop, so that streams that finish at about the same time keep their original
        // order.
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
