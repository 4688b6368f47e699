/**
 * Reads a large request body in groups of chunks. Node's own stream iterator yields every 64 KB chunk separately, and
 * that overhead costs more than processing the chunk.
 */

import { finished, type Readable } from 'node:stream'

/** The stream is paused while this many bytes, or `GROUP_CHUNKS` chunks, are buffered. */
const GROUP_BYTES = 1024 * 1024
const GROUP_CHUNKS = 256

/**
 * Yields together all chunks that arrived during one turn of the event loop. If the iteration stops early, the stream
 * is paused but not destroyed.
 */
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
