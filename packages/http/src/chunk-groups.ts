/** Reads a large body in few steps. Node's own iterator takes a step for each 64 KB, which costs more than the work on them. */

import { finished, type Readable } from 'node:stream'

/** The stream is paused while so much waits. */
const GROUP_BYTES = 1024 * 1024
const GROUP_CHUNKS = 256

/** Yields the chunks that have arrived in a turn of the event loop. If the reader stops early, the stream is paused and not destroyed. */
export async function* chunkGroups(stream: Readable): AsyncGenerator<readonly Buffer[]> {
  const chunks: Buffer[] = []
  let bytes = 0
  let end: { readonly error: Error | null | undefined } | undefined
  let wake: (() => void) | undefined
  const onData = (chunk: Buffer): void => {
    bytes += chunk.length
    if (chunks.push(chunk) >= GROUP_CHUNKS || bytes >= GROUP_BYTES) stream.pause()
    if (chunks.length === 1 && wake !== undefined) setImmediate(wake)
  }
  const stopWatching = finished(stream, { writable: false }, (error) => {
    end = { error }
    wake?.()
  })
  stream.on('data', onData).resume()
  try {
    for (;;) {
      if (chunks.length === 0 && end === undefined)
        await new Promise<void>((resolve) => {
          wake = resolve
        })
      wake = undefined
      if (end?.error) throw end.error
      if (chunks.length === 0) return
      bytes = 0
      stream.resume()
      yield chunks.splice(0)
    }
  } finally {
    stopWatching()
    stream.off('data', onData).pause()
  }
}
