/**
 * The types that describe a route and its response, and a function that builds the URL of a request. The routes
 * themselves are listed in `routes.ts`.
 */

import type { AccessRole } from './access-codec.ts'
import type { AddedOutput } from './add-codec.ts'
import type { Codec } from './json.ts'
import type { QueryCodec } from './query.ts'

/**
 * The percent-decoded path parameters from the router. The part of the path that a wildcard matches has the key `*`.
 */
export type RawParams = Readonly<Record<string, string | undefined>>

export interface ParamsCodec<T> {
  /** @throws {BadRequestError} when a parameter is invalid */
  read(raw: RawParams): T
  /** Returns the parameters for the path, before percent-encoding. */
  write(params: T): RawParams
}

/** The answer is one JSON document with status 200. */
export interface ObjectAnswer<T> {
  readonly kind: 'object'
  readonly codec: Codec<T>
}
/**
 * The answer has one JSON document per line, the trailer `X-Stream-Error`, and status 200. Without items, the body is
 * empty.
 */
export interface StreamAnswer<T> {
  readonly kind: 'stream'
  readonly codec: Codec<T>
}
/** The answer is empty, with status 204. */
export interface NoAnswer {
  readonly kind: 'none'
}
/**
 * The response to an upload. It is a stream of added entries, or a single array if the request has
 * `stream-channels=false`.
 */
export interface AddAnswer {
  readonly kind: 'add'
  readonly codec: Codec<AddedOutput>
  readonly arrayCodec: Codec<readonly AddedOutput[]>
}
/** The answer is binary, such as the content of a file, with status 200. */
export interface BytesAnswer {
  readonly kind: 'bytes'
}
/** The answer is a stream of server-sent events that does not end. */
export interface EventsAnswer<T> {
  readonly kind: 'events'
  readonly codec: Codec<T>
}
export type Answer =
  | BytesAnswer
  | EventsAnswer<unknown>
  | ObjectAnswer<unknown>
  | StreamAnswer<unknown>
  | NoAnswer
  | AddAnswer

export interface Route<Params, Query, Body, A> {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly params: ParamsCodec<Params>
  readonly query: QueryCodec<Query>
  /**
   * The format of the request body. A `json` body is decoded with `bodyCodec`. `multipart`, `ndjson` and `frames`
   * bodies are read as streams. With `none`, any body is ignored.
   */
  readonly body: 'none' | 'json' | 'multipart' | 'ndjson' | 'frames'
  readonly bodyCodec: Codec<Body> | undefined
  /**
   * Maximum size of a `json` body.
   *
   * @default 64 KiB
   */
  readonly maxBodyBytes?: number
  readonly answer: A
  /** The role that the caller needs. With `none`, anybody may call the route without credentials. */
  readonly role: AccessRole | 'none'
  /**
   * The role that an owner's token needs for this route. The handler then exposes only that owner's data. If this is
   * absent, owners' tokens are refused.
   */
  readonly ownerRole?: 'read' | 'pin'
  /**
   * Whether a token that is restricted to certain IPNS names may call this route. The handler then checks the name.
   *
   * @default false
   */
  readonly forNames?: boolean
  /**
   * Whether the route exists only for `quorate-ctl` and the web page. A later release may change or remove it.
   *
   * @default false
   */
  readonly isInternal?: boolean
}

/** Builds the percent-encoded path and query of a request. The result begins with `/`. */
export function routeTarget<Params, Query, Body, A>(
  route: Route<Params, Query, Body, A>,
  params: Params,
  query: Query
): string {
  const raw = route.params.write(params)
  const path = route.path
    .split('/')
    .map((segment) => {
      if (segment === '*') return (raw['*'] ?? '').toWellFormed().split('/').map(encodeURIComponent).join('/')
      return segment.startsWith(':') ? encodeURIComponent(raw[segment.slice(1)] ?? '') : segment
    })
    .join('/')
  const search = route.query.write(query).toString()
  return search === '' ? path : `${path}?${search}`
}
