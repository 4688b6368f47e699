/** Reads server-sent events. Called by `client.ts`. */

import { clusterEventCodec, type ReceivedEvent } from './api/event-codec.ts'
import { parseJson } from './api/json.ts'
import { maxLineBytes, splitLines } from './api/ndjson.ts'

/**
 * Parses a peer's stream of server-sent events. Each event has a single `data` line of JSON. The JSON repeats the
 * event's type, so only the `data` and `id` lines are read.
 */
export async function* readEvents(source: AsyncIterable<Uint8Array>): AsyncGenerator<ReceivedEvent> {
  let data = ''
  let index: number | undefined
  for await (const lines of splitLines(source, maxLineBytes)) {
    for (const line of lines) {
      if (line.startsWith('data: ')) data = line.slice(6)
      else if (line.startsWith('id: ')) index = Number(line.slice(4))
      else if (line === '' && data !== '') {
        yield { event: clusterEventCodec.decode(parseJson(data, 'an event')), index }
        data = ''
        index = undefined
      }
    }
  }
}
