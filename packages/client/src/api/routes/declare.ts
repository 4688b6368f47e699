/**
 * Helpers for declaring a route. One declaration provides the route's TypeScript type, its entries in the OpenAPI
 * document and in `docs/reference/api-*.md`, and its support in `QuorateClient.call`.
 */

import { addedOutputCodec, addedOutputsCodec } from '../add-codec.ts'
import type { Codec } from '../json.ts'
import type { QueryCodec } from '../query.ts'
import type {
  AddAnswer,
  Answer,
  BytesAnswer,
  EventsAnswer,
  NoAnswer,
  ObjectAnswer,
  ParamsCodec,
  Route,
  StreamAnswer
} from '../route.ts'
import { type None, noParams, noQuery } from './parameters.ts'
import type { DeclaredQuery } from './query-of.ts'

export const objectOf = <T>(codec: Codec<T>): ObjectAnswer<T> => ({ kind: 'object', codec })
export const streamOf = <T>(codec: Codec<T>): StreamAnswer<T> => ({ kind: 'stream', codec })
export const eventsOf = <T>(codec: Codec<T>): EventsAnswer<T> => ({ kind: 'events', codec })
export const nothing: NoAnswer = { kind: 'none' }
export const bytes: BytesAnswer = { kind: 'bytes' }
export const addedEntries: AddAnswer = { kind: 'add', codec: addedOutputCodec, arrayCodec: addedOutputsCodec }

export interface RouteNotes {
  /** The description of the route in Markdown. Links are relative to `docs/reference/`. */
  readonly meaning: string
  /** The names of the query parameters. */
  readonly parameters: readonly string[]
}

interface Declaration<Params, Query, Body, A>
  extends Pick<
      Route<Params, Query, Body, A>,
      'role' | 'ownerRole' | 'forNames' | 'isInternal' | 'answer' | 'maxBodyBytes'
    >,
    Pick<RouteNotes, 'meaning'> {
  readonly params?: ParamsCodec<Params>
  readonly query?: QueryCodec<Query>
  /** The names of the query parameters. Needed only if `query` was not created with `queryOf`. */
  readonly parameters?: readonly string[]
  /** The codec of a JSON body, or the format of a body that the handler reads as a stream. */
  readonly body?: Codec<Body> | 'multipart' | 'ndjson' | 'frames'
}

/**
 * Declares a route.
 *
 * @param path - a path in Fastify's syntax, where `:name` matches one segment and `*` matches the rest
 */
export function route<A extends Answer, Params = None, Query = None, Body = undefined>(
  method: 'GET' | 'POST' | 'DELETE',
  path: string,
  { body, ...declared }: Declaration<Params, Query, Body, A>
): NoInfer<Route<Params, Query, Body, A>> & RouteNotes {
  const query = declared.query ?? (noQuery as QueryCodec<None> as QueryCodec<Query>)
  return {
    method,
    path,
    params: noParams as ParamsCodec<Params>,
    query,
    parameters: Object.keys(typesOf(query)),
    body: typeof body === 'object' ? 'json' : (body ?? 'none'),
    bodyCodec: typeof body === 'object' ? body : undefined,
    ...declared
  }
}

/** Returns the type of each query parameter. The result is empty unless the query was created with `queryOf`. */
export const typesOf = (query: Partial<DeclaredQuery<unknown>>): Readonly<Record<string, string>> => query.types ?? {}
