/**
 * Streams of JSON with one document per line, which the API uses for lists. If a stream fails after its first item, the
 * status has already been sent, so the error is reported in the trailer `X-Stream-Error`. That trailer is empty on
 * success.
 *
 * The server writes lines with {@link encodeLine}, and the client reads them with {@link decodeLines}.
 */

import { type Codec, DecodeError, encodeJson, parseJson } from './json.ts'
import { decodeWithLineFeeds, InvalidTextError } from './text-encoding.ts'

/**
 * The longest line that the reader accepts. A pin with the status of every peer has a few hundred kilobytes at most.
 */
export const maxLineBytes = 16 * 1024 * 1024

/** The media type of a request body with one JSON document per line. */
export const ndjsonType = 'application/x-ndjson'

export function encodeLine<T>(codec: Codec<T>, value: T): string {
  return `${codec.encodeLine?.(value) ?? encodeJson(codec.encode(value))}\n`
}

/**
 * Decodes each line. Skips empty lines. The last line needs no newline.
 *
 * @throws {DecodeError} when a line is too long or is not valid for `codec`
 * @throws any error of the source
 */
export async function* decodeLines<T>(codec: Codec<T>, source: AsyncIterable<Uint8Array>): AsyncGenerator<T> {
  for await (const lines of splitLines(source, maxLineBytes)) {
    for (const line of lines) if (line.trim() !== '') yield codec.decode(parseJson(line, 'a line of the stream'))
  }
}

/**
 * Splits a stream into lines, and yields the lines that each chunk completes, including empty lines. The last line
 * needs no newline. Any line ending and any encoding that `text-encoding.ts` decodes is accepted, because the source
 * may be a user's file, as in `curl --data-binary @pins.json`.
 *
 * @throws {DecodeError} when a line is longer than `maxBytes`, or is not text
 * @throws any error of the source
 */
export async function* splitLines(
  source: AsyncIterable<Uint8Array>,
  maxBytes: number
): AsyncGenerator<readonly string[]> {
  /**
   * The pieces of the current line. They are joined only at its end, because joining them at each chunk would take
   * quadratic time.
   */
  let pieces: string[] = []
  let length = 0
  try {
    for await (const text of decodeWithLineFeeds(source, () => {})) {
      const lines = text.split('\n')
      const rest = lines.pop()!
      if (lines.length > 0) {
        lines[0] = pieces.join('') + lines[0]
        pieces = []
        length = 0
        yield lines
      }
      pieces.push(rest)
      length += rest.length
      if (length > maxBytes) throw new DecodeError('a line of the stream', `longer than ${maxBytes} bytes`)
    }
  } catch (cause) {
    throw cause instanceof InvalidTextError ? new DecodeError('a line of the stream', cause.message, { cause }) : cause
  }
  if (length > 0) yield [pieces.join('')]
}
