/**
 * Gives access to other datacenters on a node that is not in the wide-area pool, such as a client or a server whose
 * wide-area port is in use. The node sends its requests to a server of its own datacenter, which forwards them
 * (`answerNeighbours`).
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import { json } from 'node:stream/consumers'
import { type AbortOptions, errorMessage } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import {
  ApiError,
  type DatacenterInfo,
  datacenterCodec,
  encodeLine,
  errorBodyCodec,
  errorCodeHeader,
  type GroupMember,
  type JoinOutcome,
  type ServerReach
} from '@quorate/client/api'
import { askDatacenter, otherDatacenter, withDatacenter } from '@quorate/http'
import type { DatacenterRequest, HttpDatacenters } from '@quorate/ports'
import type { Pool } from '../../cluster/members/pool.ts'
import type { Network } from '../../cluster/network/network.ts'
import { createDatacenterClient } from './api-client.ts'
import { answerError, NotSentError, PeerHttp } from './peer-http.ts'

const LIST_TIMEOUT_MS = 5_000

export class ThroughServer implements HttpDatacenters {
  readonly local: string
  readonly #pool: Pool
  readonly #http: PeerHttp
  readonly #isClient: boolean

  constructor({ libp2p }: Pick<Network, 'libp2p'>, pool: Pool) {
    const { datacenter, role } = pool.gossip.self
    this.local = datacenter
    this.#isClient = role === 'client'
    this.#pool = pool
    this.#http = new PeerHttp(libp2p)
  }

  async list({ signal }: AbortOptions = {}): Promise<readonly DatacenterInfo[]> {
    const alone = { name: this.local, reachable: true, servers: this.#servers().length, roundTripMs: 0 }
    if (this.#servers().length === 0) return [alone]
    const limit = AbortSignal.any([AbortSignal.timeout(LIST_TIMEOUT_MS), ...(signal === undefined ? [] : [signal])])
    return await Array.fromAsync(this.client('').datacenters({ signal: limit }))
  }

  client(name: string): QuorateClient {
    return createDatacenterClient(name, (...call) => this.request(...call))
  }

  /**
   * Sends a request to a datacenter through one of the local servers.
   *
   * @param name - the datacenter. If it is empty, the local server answers the request itself
   */
  async request(name: string, request: DatacenterRequest, body?: Readable): Promise<IncomingMessage> {
    const asked = { ...request, target: withDatacenter(request.target, name) }
    let failure = 'this node knows no server of its own datacenter that is connected to others'
    for (const { id } of this.#servers()) {
      try {
        const answer = await this.#http.request(id, asked, body)
        const code = answer.headers[errorCodeHeader.toLowerCase()]
        if (code !== 'unknown-datacenter' && code !== 'datacenter-unreachable') return answer
        // The local server produced this error, not the other datacenter. It is thrown so that the calling API can
        // render it in its own error format.
        const { message } = errorBodyCodec.decode(await json(answer))
        throw new ApiError(code, message)
      } catch (error) {
        request.signal.throwIfAborted()
        if (error instanceof ApiError) throw error
        failure = errorMessage(error)
        if (!(error instanceof NotSentError) && request.method !== 'GET') break
      }
    }
    throw new ApiError('datacenter-unreachable', `cannot ask datacenter '${name}': ${failure}`)
  }

  members(): readonly GroupMember[] {
    return []
  }

  async reachability(): Promise<readonly ServerReach[]> {
    throw new ApiError('bad-request', 'this node is not connected with other datacenters itself. Ask a server that is')
  }

  async join(): Promise<JoinOutcome> {
    const message = this.#isClient
      ? 'Must be a server to join WAN cluster'
      : 'this server does not listen for other datacenters. It needs cluster.secret, and a free address in cluster.wan.listen_multiaddress'
    throw new ApiError('bad-request', message)
  }

  answerWith(): void {
    // There is nothing to register, because other datacenters cannot reach this node.
  }

  async stop(): Promise<void> {
    await this.#http.stop()
  }

  /** Returns the live servers of this datacenter that are in the wide-area pool. */
  #servers() {
    return this.#pool.members().filter(({ role, status, tags }) => {
      return role === 'server' && status === 'alive' && tags.wan !== undefined
    })
  }
}

/**
 * Lets the members of this datacenter send requests to other datacenters through this server.
 *
 * @returns a function that stops accepting these requests
 */
export async function answerNeighbours(
  { libp2p, isMember }: Pick<Network, 'libp2p' | 'isMember'>,
  datacenters: HttpDatacenters
): Promise<() => Promise<void>> {
  const http = new PeerHttp(libp2p)
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      const name = otherDatacenter(datacenters, request.url)
      if (name !== undefined) return (await askDatacenter(datacenters, name, request, response))({})
      if (request.url !== '/datacenters') throw new ApiError('forbidden', 'this server only asks other datacenters')
      const lines = (await datacenters.list()).map((datacenter) => encodeLine(datacenterCodec, datacenter))
      response.end(lines.join(''))
    } catch (error) {
      answerError(response, error)
    }
  }
  await http.serve((_peer, request, response) => void answer(request, response), isMember)
  return () => http.stop()
}
