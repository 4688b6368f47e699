/**
 * Typed calls between peers over `@quorate/wire`, with the methods of `methods.ts`. Checks whether the caller may call a method. Used by
 * `members/`, `consensus/`, `pins/` and `monitor/`.
 */

import type { Libp2p } from '@libp2p/interface'
import { threadTurns } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { createRpc, type RpcEndpoint, RpcRefusedError } from '@quorate/wire'
import { withPeerName } from '../peer-names.ts'
import { CALLS_FROM, CALLS_TO, type PeerLimit } from './allow-lists.ts'
import { type CallOptions, indexMethods, type MethodGroups, type TrustLevel } from './method.ts'
import { type RpcRequest, type RpcResponse, rpcMethods, type StreamMethod, type UnaryMethod } from './methods.ts'
import { PassOn } from './pass-on.ts'
import { readPayload, writePayload } from './payloads.ts'
import { nothing } from './schemas.ts'
import { checkStoringAnswer } from './storing-answers.ts'

export const RPC_PROTOCOL = '/quorate/rpc/1'

/** Approximate size of a frame. Each frame of a streamed answer has many rows. */
const FRAME_BYTES = 64 * 1024

/** A CBOR array of items that are encoded already: of indefinite length (RFC 8949 §3.2.2). */
const arrayOf = (items: readonly Uint8Array[]): Uint8Array =>
  Buffer.concat([Buffer.of(0x9f), ...items, Buffer.of(0xff)])

export interface CallContext {
  /** The authenticated peer ID of the caller. */
  readonly peer: string
  readonly signal: AbortSignal
}

/** The handler of a method that answers with `nothing` needs no result. */
export type Handler<M extends UnaryMethod> = (
  request: RpcRequest<M>,
  context: CallContext
) => Promise<RpcResponse<M> extends null ? unknown : RpcResponse<M>>

export interface PeerRpcInit {
  readonly libp2p: Libp2p
  /** The calls of the features. A method that is neither here nor in `rpcMethods` is refused. @default none */
  readonly calls?: MethodGroups | undefined
  /** Whether the caller is a server or a client of the cluster. */
  readonly isMember: (peer: string) => boolean
  /** Whether the caller is a member of the Raft configuration in force. @default isMember */
  readonly isServer?: (peer: string) => boolean
  /** Whether a peer, which may be this one, is limited to the calls of `allow-lists.ts`. @default none is */
  readonly limitOf?: (peer: string) => PeerLimit | undefined
}

export class PeerRpc {
  readonly #endpoint: RpcEndpoint
  readonly #passOn: PassOn
  readonly #self: string
  readonly #limitOf: (peer: string) => PeerLimit | undefined

  constructor(init: PeerRpcInit) {
    const { isMember, isServer = isMember, limitOf = () => undefined } = init
    this.#self = init.libp2p.peerId.toString()
    this.#limitOf = limitOf
    const methodsByName = indexMethods([...Object.values(rpcMethods), ...(init.calls ?? [])])
    const mayCall: Readonly<Record<TrustLevel, (peer: string) => boolean>> = {
      open: () => true,
      member: isMember,
      server: isServer
    }
    this.#endpoint = createRpc({
      libp2p: init.libp2p,
      protocol: RPC_PROTOCOL,
      authorize: (peer, name) => {
        const method = methodsByName.get(name)
        const limit = limitOf(peer)
        if (limit !== undefined && !CALLS_FROM[limit].has(name)) return false
        return method !== undefined && mayCall[method.trust](peer)
      }
    })
    this.#passOn = new PassOn({ libp2p: init.libp2p, endpoint: this.#endpoint, isMember, isServer })
  }

  async start(): Promise<void> {
    await this.#endpoint.start()
  }

  async stop(): Promise<void> {
    await this.#endpoint.stop()
  }

  /** Registers the handler of a method. To be called once for each method. */
  handle<M extends UnaryMethod>(method: M, handler: Handler<M>): void {
    this.#endpoint.handle(method.name, async (bytes, { peer, signal }) => {
      const answer = await handler(readPayload(method, 'request', bytes, peer), { peer, signal })
      return writePayload(method.response === nothing ? null : answer)
    })
  }

  /**
   * Registers the handler of a method that answers with a stream of rows.
   *
   * @param frameBytes - rows wait until there are so many bytes. 0: each row is sent at once, for streams that are slow or do not end
   */
  handleStream<M extends StreamMethod>(
    method: M,
    handler: (request: RpcRequest<M>, context: CallContext) => AsyncIterable<RpcResponse<M>[number]>,
    frameBytes = FRAME_BYTES
  ): void {
    this.#endpoint.handle(method.name, async (bytes, { peer, signal }) => {
      const rows = handler(readPayload(method, 'request', bytes, peer), { peer, signal })
      return (async function* () {
        let frame: Uint8Array[] = []
        let bytes = 0
        for await (const row of rows) {
          const encoded = writePayload(row)
          frame.push(encoded)
          bytes += encoded.length
          if (bytes < frameBytes) continue
          yield arrayOf(frame)
          frame = []
          bytes = 0
          await threadTurns.next()
        }
        if (frame.length > 0) yield arrayOf(frame)
      })()
    })
  }

  /**
   * Calls a peer and waits for its answer.
   *
   * @throws {RpcUnreachableError | RpcTimeoutError | RpcRefusedError | RpcRemoteError | MalformedRpcError}
   */
  async call<M extends UnaryMethod>(
    peer: string,
    method: M,
    request: RpcRequest<M>,
    options: CallOptions = {}
  ): Promise<RpcResponse<M>> {
    try {
      const answer = await this.#routeTo(peer, method).call(peer, method.name, writePayload(request), options)
      return this.#read(method, answer, peer)
    } catch (error) {
      throw withPeerName(error, peer)
    }
  }

  /** Calls a peer and yields the rows of its answer as they come. Errors as of `call`. */
  async *stream<M extends StreamMethod>(
    peer: string,
    method: M,
    request: RpcRequest<M>,
    options: CallOptions = {}
  ): AsyncIterable<RpcResponse<M>[number]> {
    try {
      for await (const frame of this.#routeTo(peer, method).stream(peer, method.name, writePayload(request), options)) {
        yield* this.#read(method, frame, peer) as RpcResponse<M>[number][]
      }
    } catch (error) {
      throw withPeerName(error, peer)
    }
  }

  #read<M extends UnaryMethod | StreamMethod>(method: M, bytes: Uint8Array, peer: string): RpcResponse<M> {
    const answer = readPayload(method, 'response', bytes, peer)
    if (this.#limitOf(peer) !== undefined) checkStoringAnswer(answer)
    return answer
  }

  #routeTo(peer: string, method: UnaryMethod | StreamMethod): PassOn | RpcEndpoint {
    const isStoring = this.#limitOf(this.#self) === 'storing'
    // The receiver would refuse it too, but the caller would then try all other servers.
    if (isStoring && !CALLS_FROM.storing.has(method.name))
      throw new ApiError('forbidden', `this member only stores, and may not call ${method.name}. Ask another member`)
    const limit = this.#limitOf(peer)
    if (limit !== undefined && !CALLS_TO[limit].has(method.name)) {
      const reason = limit === 'storing' ? 'it only stores' : 'it is no known member, and not in cluster.trusted_peers'
      throw new RpcRefusedError('forbidden', peer, `Peer ${peer} is not asked for ${method.name}: ${reason}`)
    }
    return !isStoring && this.#passOn.isNeeded(peer, method.name) ? this.#passOn : this.#endpoint
  }
}
