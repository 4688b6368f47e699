/** The bodies of requests: one JSON document, or a line for each pin. `multipart.ts` has those of uploads. */

import { parseCid } from './api/identifiers.ts'
import { type Codec, encodeJson } from './api/json.ts'
import { encodeLine } from './api/ndjson.ts'
import type { PinOptions } from './api/pin-codec.ts'
import { pinOptionNames, pinRequestCodec } from './api/pin-many-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import type { BodyPart, TransportRequest } from './transport.ts'

/** One pin of `QuorateClient.pinMany`. Options that are missing have their default. An item without any leaves a pin that exists as it is. */
export interface PinManyItem extends Partial<Omit<PinOptions, 'pinUpdate'>> {
  readonly cid: string
}

export interface Payload {
  readonly contentType: string
  readonly stream: AsyncIterable<BodyPart>
  /** Makes the stream again. Uploads cannot. */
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

/** Characters of lines that are sent together. */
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
