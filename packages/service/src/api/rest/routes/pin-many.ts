/**
 * `POST /pins`: pins the CID in each line of the request body, and responds with one line for each. The response starts
 * while the caller is still sending. If the caller does not read the response, this route stops reading the request, so
 * a caller should read while it sends.
 */

import type { IncomingMessage } from 'node:http'
import { asError } from '@quorate/base'
import {
  BadRequestError,
  DecodeError,
  ndjsonType,
  parseJson,
  pinRequestCodec,
  routes,
  splitLines,
  statedOptions
} from '@quorate/client/api'
import { peerFor, type RouteServer, whileAdmitted } from '@quorate/http'
import type { ClusterPeer, PinLine } from '@quorate/ports'
import { requireContentType } from '../frames.ts'

/** Maximum size of one line. It exceeds the size of any pin within `pinLimits`, in any usual JSON formatting. */
const MAX_LINE_BYTES = 512 * 1024

export function pinManyRoute(server: RouteServer, peer: ClusterPeer): void {
  server.pages(routes.pinMany, ({ sender, signal, query }, { raw }) => {
    requireContentType(raw, ndjsonType)
    // The request may last for days, so `whileAdmitted` keeps checking that the caller's token is still valid.
    const lines = whileAdmitted(sender, readPinLines(raw, query.merge === true))
    return peerFor(peer, sender).pins.pinMany(lines, { signal })
  })
}

async function* readPinLines(request: IncomingMessage, merge: boolean): AsyncGenerator<readonly PinLine[]> {
  let line = 0
  try {
    for await (const texts of splitLines(request.iterator({ destroyOnReturn: false }), MAX_LINE_BYTES)) {
      const lines: PinLine[] = []
      for (const text of texts) {
        line++
        if (text.trim() !== '') lines.push({ line, request: readPinLine(text, merge) })
      }
      yield lines
    }
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    throw new BadRequestError(`cannot read line ${line + 1}: ${error.message}`, { cause: error })
  }
}

function readPinLine(text: string, merge: boolean): PinLine['request'] {
  try {
    const json = parseJson(text, 'the line')
    const request = pinRequestCodec.decode(json)
    const stated = statedOptions(json as object)
    // A line without options only asks for the CID to be pinned. It is treated as a merge, so that it does not reset
    // the options of an existing pin.
    return merge || stated.length === 0 ? { ...request, stated } : request
  } catch (error) {
    return asError(error)
  }
}
