/** Adds to the interfaces of `ports.ts` what passes HTTP requests between datacenters. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import type { Agent, Datacenters } from './agent.ts'

/** A request of the REST API or of Consul's, for another datacenter. */
export interface DatacenterRequest {
  readonly method: string
  /** Path and query. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  readonly signal: AbortSignal
}

export interface HttpDatacenters extends Datacenters {
  /**
   * Sends any request to another datacenter.
   *
   * @param body - read only once a server is connected
   * @returns the answer, also that of a failure there. Its body must be read or destroyed
   * @throws {ApiError} `unknown-datacenter`, `datacenter-unreachable`
   */
  request(name: string, request: DatacenterRequest, body?: Readable): Promise<IncomingMessage>
  /** Sets what answers the requests of other datacenters to one API. Before that, this one refuses them. */
  answerWith(api: DatacenterApi, answer: AnswerRequest): void
}

/** `ipfs-nodes`: the IDs of the IPFS nodes of this datacenter. Every other datacenter may ask for them, so that it can let these nodes read. */
export type DatacenterApi = 'rest' | 'consul' | 'ipfs-nodes'

export type AnswerRequest = (request: IncomingMessage, response: ServerResponse) => void

/** An agent whose endpoints can pass requests on to other datacenters. */
export interface HttpAgent extends Agent {
  readonly datacenters: HttpDatacenters
  /** Takes a node off the list of members, unless it answers. */
  forget?(peer: string): void
}
