/**
 * The route `/add`, which imports an upload while it arrives.
 *
 * With `stream-channels`, the response starts before the upload is complete. An error that occurs after that is sent in
 * an HTTP trailer. Without `stream-channels`, the response is either one JSON array or an error with the proper HTTP
 * status.
 *
 * Unlike IPFS Cluster, this route keeps the connection open after the response. An error response may be sent while the
 * caller is still uploading. Closing the connection then would reset it, and the caller would never see the error.
 */

import {
  type AddAnswer,
  type AddedOutput,
  type AddOptions,
  BadRequestError,
  encodeJson,
  missedMinimum,
  NotEnoughAllocationsError,
  type Route,
  routes
} from '@quorate/client/api'
import {
  answerLines,
  type Call,
  headersOf,
  isMultipart,
  linesOfItems,
  peerFor,
  type RouteServer,
  readUpload,
  withRootWarning
} from '@quorate/http'
import type { ClusterPeer } from '@quorate/ports'
import { holdMemory } from '@quorate/rules'

/**
 * How long a streamed response waits for its first item before the headers are sent. An error within this time can
 * still be sent with its own HTTP status. The wait is limited, because a caller may be waiting for the response to
 * start.
 */
const STATUS_DELAY_MS = 1_000
/** Maximum total length of the file names in a response that is not streamed. Such a response is built in memory. */
const MAX_ARRAY_NAMES = 32 * 1024 * 1024
/**
 * Estimated memory for one item of a response that is not streamed, as an object and as JSON text, not counting its
 * name.
 */
const OUTPUT_BYTES = 600

export function addRoute(server: RouteServer, peer: ClusterPeer): void {
  uploadRoute(server, routes.add, (entries, { query, sender, signal }) =>
    withRootWarning((warn) =>
      withEnoughCopies(peerFor(peer, sender).content.add(entries, query, { signal, warn }), query)
    )
  )
}

/**
 * Whether an upload fails for its missing copies. The default, a copy on every peer, has a minimum that nobody has set.
 * As in IPFS Cluster, such an upload succeeds while holders are down.
 */
export const lacksCopies = ({ shortfall }: AddedOutput, asked: AddOptions): boolean =>
  shortfall?.minimum !== undefined &&
  asked.allowFewerCopies !== true &&
  (shortfall.isExcused !== true || asked.replicationFactorMin !== 0)

/** Passes the output through. Callers take the root as the sign of success, so an error with its CID replaces it. */
export async function* withEnoughCopies<T extends AddedOutput>(
  outputs: AsyncIterable<T>,
  asked: AddOptions
): AsyncGenerator<T> {
  let failure: string | undefined
  for await (const output of outputs)
    if (lacksCopies(output, asked)) failure = missedMinimum(output)
    else yield output
  if (failure !== undefined) throw new NotEnoughAllocationsError(failure)
}

/** Registers a route that has the same request and response formats as `/add`. */
export function uploadRoute<Params, Query extends AddOptions>(
  server: RouteServer,
  route: Route<Params, Query, undefined, AddAnswer>,
  add: (entries: ReturnType<typeof readUpload>, call: Call<Params, Query, undefined>) => AsyncIterable<AddedOutput>
): void {
  server.raw(route, async (call, request, reply) => {
    const { query, signal } = call
    if (!isMultipart(request.raw)) {
      const found = request.headers['content-type']
      throw new BadRequestError(
        `request Content-Type isn't multipart/form-data: ${found === undefined ? 'there is none' : found.slice(0, 80)}`
      )
    }
    const response = reply.raw
    const { codec, arrayCodec } = route.answer
    reply.headers({ 'Content-Type': 'application/json', 'Cache-Control': 'no-cache' })
    const outputs = add(readUpload(request.raw, signal), call)
    if (query.streamChannels) {
      const headers = { ...headersOf(reply), 'X-Chunked-Output': '1' }
      const failed = await answerLines(response, headers, linesOfItems(codec, outputs), signal, STATUS_DELAY_MS)
      if (failed !== undefined) server.report(request, failed.error)
    } else {
      const all = await collect(outputs, signal)
      response.writeHead(200, headersOf(reply))
      response.end(`${encodeJson(arrayCodec.encode(all))}\n`)
    }
  })
}

async function collect(outputs: AsyncIterable<AddedOutput>, signal: AbortSignal): Promise<readonly AddedOutput[]> {
  const all: AddedOutput[] = []
  let names = 0
  for await (const output of outputs) {
    names += output.name.length
    if (names > MAX_ARRAY_NAMES) throw new BadRequestError('too many files for one array: use stream-channels=true')
    await holdMemory(OUTPUT_BYTES + 4 * output.name.length, signal)
    all.push(output)
  }
  return all
}
