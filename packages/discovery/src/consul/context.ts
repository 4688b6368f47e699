/** The types that the routes of Consul's HTTP API share: their dependencies, their requests and their results. */

import type { Logger } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import type { AccessTokens, HttpAgent, OwnRaftState, PeersApi, Pins } from '@quorate/ports'
import type { CatalogReader } from '../catalog/interfaces.ts'
import type { ServiceRegistry } from '../catalog/registry.ts'

export interface ConsulApiComponents {
  readonly catalog: CatalogReader
  readonly agent: HttpAgent
  readonly registry: ServiceRegistry
  readonly pins: Pick<Pins, 'refresh'>
  readonly peer: { readonly peers: Pick<PeersApi, 'raft' | 'remove'> }
  /** Returns this server's Raft state. Returns undefined on a client, and on a server on which Raft is not running. */
  readonly ownRaft: () => OwnRaftState | undefined
  readonly leader: () => PeerIdString | undefined
  readonly version: string
  readonly tokens?: AccessTokens
  readonly logger: Logger
}

/** A request in the form in which a route receives it. */
export interface ConsulCall {
  readonly params: Readonly<Record<string, string | undefined>>
  readonly query: URLSearchParams
  /** The request body as text. Empty if the request has no body. */
  readonly body: string
  /** The value of the `Accept` header. Empty if the header is missing. */
  readonly accept: string
  /** Whether the request was forwarded by another datacenter. */
  readonly isFromOutside: boolean
  /** Aborts when the caller disconnects or the node stops. */
  readonly signal: AbortSignal
  setHeader(name: string, value: string): void
  /** Sets a status other than 200 for a normal response. To report an error, throw an `ApiError` instead. */
  setStatus(status: number): void
}

/**
 * Handles one route. The result is sent as JSON, with three exceptions. Undefined gives an empty body. A `Uint8Array`
 * is sent unchanged, and the route must set its content type. A `TextStream` is streamed.
 */
export type ConsulRoute = (call: ConsulCall) => Promise<unknown>
export type ConsulRoutes = Readonly<Record<`${'GET' | 'PUT' | 'DELETE'} /v1/${string}`, ConsulRoute>>

/** A plain-text response that is streamed as it is produced, and only as fast as the caller reads it. */
export class TextStream {
  readonly parts: AsyncIterable<string>

  constructor(parts: AsyncIterable<string>) {
    this.parts = parts
  }
}

/**
 * Creates an error with status 500, which Consul uses for most failures. The code `peer-unreachable` keeps the error
 * out of the log, because such a failure is not a fault of this node.
 */
export const failure = (message: string): ApiError => new ApiError('peer-unreachable', message, { status: 500 })
