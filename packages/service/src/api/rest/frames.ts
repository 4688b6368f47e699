/** Reads and answers requests whose bodies are frames (`packages/client/src/api/block-frames.ts`). */

import type { IncomingMessage } from 'node:http'
import { freeBytes, noteShortLived, threadTurns } from '@quorate/base'
import {
  BadRequestError,
  type BlockFrame,
  type BytesAnswer,
  blockFramesType,
  DecodeError,
  encodeFrames,
  encodeLine,
  FrameDecoder,
  type ObjectAnswer,
  type Route,
  syncRequestHeader
} from '@quorate/client/api'
import {
  type Call,
  checkStillAdmitted,
  chunkGroups,
  confirmAdmitted,
  headersOf,
  type RouteServer,
  type Sender
} from '@quorate/http'
import { reserveMemory } from '@quorate/rules'

export type FrameGroups = AsyncIterable<readonly BlockFrame[]>

/** A group ends with the chunk that gives it this many frames, because a tiny frame takes much memory once decoded. */
const GROUP_FRAMES = 1024

/** Yields together the frames that arrive in one turn of the event loop. */
async function* readGroups(request: IncomingMessage, sender: Sender | undefined): FrameGroups {
  requireContentType(request, blockFramesType)
  try {
    const decoder = new FrameDecoder(freeBytes, Buffer.allocUnsafeSlow)
    for await (const chunks of threadTurns.pace(chunkGroups(request))) {
      checkStillAdmitted(sender)
      let frames: BlockFrame[] = []
      for (const chunk of chunks) {
        noteShortLived(chunk.length)
        frames = frames.concat(decoder.push(chunk))
        if (frames.length >= GROUP_FRAMES) yield frames.splice(0)
      }
      if (frames.length > 0) yield frames
    }
    decoder.end()
  } catch (error) {
    throw error instanceof DecodeError ? new BadRequestError(error.message, { cause: error }) : error
  }
}

export async function* readFrames(request: IncomingMessage, sender: Sender | undefined): AsyncGenerator<BlockFrame> {
  for await (const frames of readGroups(request, sender)) yield* frames
}

/** The running requests to which their senders have given a random ID. */
const running = new Map<string, IncomingMessage>()

/** Whether a request waits for this peer, and not for its connection. */
export function isWorkingOn(id: string): boolean {
  const request = running.get(id)
  return request !== undefined && (request.complete || request.readableLength > 0)
}

/**
 * Registers a route that reads frames, and answers with one JSON object or with a short list of frames.
 *
 * @param reserves - false if the handler accounts for the memory of the frames itself
 */
export function framesRoute<P, Q, A extends BytesAnswer | ObjectAnswer<unknown>>(
  server: RouteServer,
  route: Route<P, Q, undefined, A>,
  handler: (
    frames: FrameGroups,
    call: Call<P, Q, undefined>,
    request: IncomingMessage
  ) => Promise<A extends ObjectAnswer<infer T> ? T : readonly BlockFrame[]>,
  { reserves = true } = {}
): void {
  server.raw(route, async (call, { raw: request }, reply) => {
    const { sender, signal } = call
    const answer: BytesAnswer | ObjectAnswer<unknown> = route.answer
    async function* frames(): FrameGroups {
      if (reserves) await reserveMemory(answer.kind === 'object' ? 'fastUpload' : 'upload', signal)
      yield* readGroups(request, sender)
      if (answer.kind === 'object') await confirmAdmitted(sender, signal)
    }
    const id = String(request.headers[syncRequestHeader.toLowerCase()] ?? '')
    if (id !== '') running.set(id, request)
    try {
      const result = await handler(frames(), call, request)
      const [type, body] =
        answer.kind === 'object'
          ? ['application/json', Buffer.from(encodeLine(answer.codec, result))]
          : [blockFramesType, Buffer.concat(await Array.fromAsync(encodeFrames(result as readonly BlockFrame[])))]
      reply.raw.writeHead(200, { ...headersOf(reply), 'Content-Type': type, 'Content-Length': body.length }).end(body)
    } finally {
      running.delete(id)
    }
  })
}

/** @throws {BadRequestError} if the body of the request has another media type */
export function requireContentType({ headers }: IncomingMessage, wanted: string): void {
  const type = headers['content-type']
  if (type?.split(';')[0]?.trim().toLowerCase() !== wanted)
    throw new BadRequestError(`request Content-Type isn't ${wanted}: ${type?.slice(0, 80) ?? 'there is none'}`)
}
