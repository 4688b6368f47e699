/** What the routes of Consul's HTTP API get and return. */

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
  /** Undefined on a client, and on a server whose consensus does not run. */
  readonly ownRaft: () => OwnRaftState | undefined
  readonly leader: () => PeerIdString | undefined
  readonly version: string
  readonly tokens?: AccessTokens
  readonly logger: Logger
}

/** A request, as a route gets it. */
export interface ConsulCall {
  readonly params: Readonly<Record<string, string | undefined>>
  readonly query: URLSearchParams
  /** The text of the body; empty without one. */
  readonly body: string
  /** The header `Accept`; empty without one. */
  readonly accept: string
  /** Whether it comes from another datacenter. */
  readonly isFromOutside: boolean
  /** Aborts when the client disconnects or the node stops. */
  readonly signal: AbortSignal
  setHeader(name: string, value: string): void
  /** For an answer whose status is not 200, and that is no error. */
  setStatus(status: number): void
}

/** Answers with the JSON of what the function returns; undefined: with an empty body. Bytes are sent as they are, and the route sets their type. */
export type ConsulRoute = (call: ConsulCall) => Promise<unknown>
export type ConsulRoutes = Readonly<Record<`${'GET' | 'PUT' | 'DELETE'} /v1/${string}`, ConsulRoute>>

/** An answer of plain text that is sent as it comes, and only as fast as the client reads. */
export class TextStream {
  readonly parts: AsyncIterable<string>

  constructor(parts: AsyncIterable<string>) {
    this.parts = parts
  }
}

/** Consul answers most failures with this status. The code keeps them out of the log, because they are no faults of this node. */
export const failure = (message: string): ApiError => new ApiError('peer-unreachable', message, { status: 500 })
