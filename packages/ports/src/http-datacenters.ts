/** Extends the interfaces in `agent.ts` with the forwarding of HTTP requests between datacenters. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import type { Agent, Datacenters } from './agent.ts'

/** A request to the REST API or Consul's API of another datacenter. */
export interface DatacenterRequest {
  readonly method: string
  /** The path and query of the URL. */
  readonly target: string
  readonly headers: Readonly<Record<string, string>>
  readonly signal: AbortSignal
}

export interface HttpDatacenters extends Datacenters {
  /**
   * Sends an HTTP request to another datacenter.
   *
   * @param body - the request body, which is not read until a connection to a server has been established
   * @returns the response, even if it has an error status. Its body must be read or destroyed
   * @throws {ApiError} `unknown-datacenter` or `datacenter-unreachable`
   */
  request(name: string, request: DatacenterRequest, body?: Readable): Promise<IncomingMessage>
  /**
   * Registers the handler for requests that other datacenters send to one API. Until a handler is registered, such
   * requests are refused.
   */
  answerWith(api: DatacenterApi, answer: AnswerRequest): void
}

/**
 * The APIs that a datacenter offers to other datacenters. `ipfs-nodes` lists the IDs of this datacenter's IPFS nodes.
 * Every other datacenter may request that list, so that it can allow those nodes to read its content.
 */
export type DatacenterApi = 'rest' | 'consul' | 'ipfs-nodes'

export type AnswerRequest = (request: IncomingMessage, response: ServerResponse) => void

/** An `Agent` through which the HTTP endpoints can forward requests to other datacenters. */
export interface HttpAgent extends Agent {
  readonly datacenters: HttpDatacenters
  /** Removes a node from gossip's list of members, unless the node still responds. */
  forget?(peer: string): void
}
