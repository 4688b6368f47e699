/** Uploads files to a route that imports them into IPFS. */

import { readObjectAnswer, readStreamAnswer } from './answers.ts'
import type { AddedOutput } from './api/add-codec.ts'
import { type AddOptions, addDefaultsOf, usesRawLeaves } from './api/add-options.ts'
import type { AddAnswer, Route } from './api/route.ts'
import { type AddSource, createBoundary, encodeMultipart } from './multipart.ts'
import type { AbortOptions, Requester } from './requester.ts'

export interface AddCallOptions extends AbortOptions {
  /** Called with the number of content bytes sent so far. */
  readonly onUpload?: (sentBytes: number) => void
}

export async function* upload<Params, More>(
  send: Requester,
  {
    route,
    params
  }: { readonly route: Route<Params, AddOptions & More, undefined, AddAnswer>; readonly params: Params },
  sources: Iterable<AddSource> | AsyncIterable<AddSource>,
  add: Partial<AddOptions> & More,
  options: AddCallOptions
): AsyncGenerator<AddedOutput> {
  const boundary = createBoundary()
  let sentBytes = 0
  const onContent = (bytes: number): void => {
    sentBytes += bytes
    options.onUpload?.(sentBytes)
  }
  const query: AddOptions & More = { ...addDefaultsOf(add.profile), rawLeaves: usesRawLeaves(add), ...add }
  const exchange = await send.exchange(route, params, query, options, {
    contentType: `multipart/form-data; boundary=${boundary}`,
    stream: encodeMultipart(sources, boundary, onContent)
  })
  if (query.streamChannels) yield* readStreamAnswer(exchange, route.answer.codec)
  else yield* await readObjectAnswer(exchange, route.answer.arrayCodec)
}
