/** Declares a route. Its type, its entry in the OpenAPI document and in `http-api.md`, and `QuorateClient.call` follow from the declaration. */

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
  /** In Markdown, with links that are relative to `docs/reference/http-api.md`. */
  readonly meaning: string
  /** Names in the query string. */
  readonly parameters: readonly string[]
}

interface Declaration<Params, Query, Body, A>
  extends Pick<Route<Params, Query, Body, A>, 'role' | 'ownerRole' | 'forNames' | 'answer' | 'maxBodyBytes'>,
    Pick<RouteNotes, 'meaning'> {
  readonly params?: ParamsCodec<Params>
  readonly query?: QueryCodec<Query>
  /** Only for a query that `queryOf` has not made. */
  readonly parameters?: readonly string[]
  /** The codec of a JSON body, or the format of a body that the handler reads as a stream. */
  readonly body?: Codec<Body> | 'multipart' | 'ndjson' | 'frames'
}

/** @param path - in the syntax of fastify: `:name` matches one segment, and `*` the rest */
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

/** The types of the parameters of a query. Empty unless `queryOf` has made it. */
export const typesOf = (query: Partial<DeclaredQuery<unknown>>): Readonly<Record<string, string>> => query.types ?? {}
