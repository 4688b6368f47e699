/**
 * Encodes request bodies that are one JSON document, or one line of JSON per pin. Upload bodies are encoded in
 * `multipart.ts`.
 */

import { parseCid } from './api/identifiers.ts'
import { type Codec, encodeJson } from './api/json.ts'
import { encodeLine } from './api/ndjson.ts'
import type { PinOptions } from './api/pin-codec.ts'
import { pinOptionNames, pinRequestCodec } from './api/pin-many-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import type { BodyPart, TransportRequest } from './transport.ts'

/**
 * One pin for `QuorateClient.pinMany`. Omitted options take their default values. If an item has no options at all and
 * the CID is already pinned, the existing pin is left unchanged.
 */
export interface PinManyItem extends Partial<Omit<PinOptions, 'pinUpdate'>> {
  readonly cid: string
}

export interface Payload {
  readonly contentType: string
  readonly stream: AsyncIterable<BodyPart>
  /** Creates the stream again for a retry. Absent if the body cannot be repeated, as with uploads. */
  readonly again?: () => AsyncIterable<BodyPart>
  readonly onSent?: TransportRequest['onSent']
}

export function jsonPayload<T>(codec: Codec<T>, body: T): Payload {
  const text = encodeJson(codec.encode(body))
  async function* once(): AsyncGenerator<BodyPart> {
    yield new TextEncoder().encode(text)
  }
  return { contentType: 'application/json', stream: once(), again: once }
}

/** Lines of pins are combined into chunks of about this many characters. */
const pinChunkLength = 32 * 1024

export async function* encodePins(
  pins: Iterable<PinManyItem | string> | AsyncIterable<PinManyItem | string>
): AsyncGenerator<BodyPart> {
  const encoder = new TextEncoder()
  let text = ''
  for await (const pin of pins) {
    if (typeof pin === 'string') text += `${pin}\n`
    else {
      const { cid, ...options } = pin
      const stated = pinOptionNames.filter((name) => name in options)
      text += encodeLine(pinRequestCodec, { cid: parseCid(cid), options: { ...defaultPinOptions, ...options }, stated })
    }
    if (text.length < pinChunkLength) continue
    yield encoder.encode(text)
    text = ''
  }
  yield encoder.encode(text)
}
