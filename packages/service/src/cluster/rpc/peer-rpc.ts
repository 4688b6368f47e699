/**
 * Provides typed calls between peers on top of `@quorate/wire`, using the methods declared in `methods.ts`. It also
 * checks whether the calling peer is allowed to use a method.
 */

import type { Libp2p } from '@libp2p/interface'
import { errorCode, threadTurns } from '@quorate/base'
import { ApiError, disclosesAll } from '@quorate/client/api'
import { createRpc, type RpcEndpoint, RpcRefusedError } from '@quorate/wire'
import { FeatureOffError } from '../../state/feature-levels.ts'
import { nameOfPeer, withPeerName } from '../peer-names.ts'
import { CALLS_FROM, CALLS_TO, type PeerLimit } from './allow-lists.ts'
import { type CallOptions, indexMethods, type MethodGroups, type TrustLevel } from './method.ts'
import { type RpcRequest, type RpcResponse, rpcMethods, type StreamMethod, type UnaryMethod } from './methods.ts'
import { isUnmarked, marked, NEW_CALLS, pinsAskedIn, readableByOld } from './old-callers.ts'
import { PassOn } from './pass-on.ts'
import { readPayload, writePayload } from './payloads.ts'
import { nothing } from './schemas.ts'
import { checkStoringAnswer } from './storing-answers.ts'

export const RPC_PROTOCOL = '/quorate/rpc/1'

/** The approximate size of one frame of a streamed response. A frame contains many rows. */
const FRAME_BYTES = 64 * 1024

/** Wraps items that are already encoded in a CBOR array of indefinite length (RFC 8949 §3.2.2). */
const arrayOf = (items: readonly Uint8Array[]): Uint8Array =>
  Buffer.concat([Buffer.of(0x9f), ...items, Buffer.of(0xff)])

export interface CallContext {
  /** The authenticated ID of the calling peer. */
  readonly peer: string
  readonly signal: AbortSignal
  /** For 0.26.0: true if the calling peer runs that release. */
  readonly isOld?: boolean
}

/**
 * Handles a method that has a single response. If the response schema is `nothing`, the handler's result is ignored.
 */
export type Handler<M extends UnaryMethod> = (
  request: RpcRequest<M>,
  context: CallContext
) => Promise<RpcResponse<M> extends null ? unknown : RpcResponse<M>>

export interface PeerRpcInit {
  readonly libp2p: Libp2p
  /** The calls of the features. A method that is neither here nor in `rpcMethods` is refused. @default none */
  readonly calls?: MethodGroups | undefined
  /** Returns whether a peer is a server or a client of the cluster. */
  readonly isMember: (peer: string) => boolean
  /**
   * Returns whether a peer is in the current Raft configuration.
   *
   * @default isMember
   */
  readonly isServer?: (peer: string) => boolean
  /**
   * Returns the limit of a peer that may use only the calls in `allow-lists.ts`, or undefined for a peer with full
   * rights. It is also asked about this peer itself.
   *
   * @default no peer is limited
   */
  readonly limitOf?: (peer: string) => PeerLimit | undefined
  /** Returns why no calls may go to or come from a peer. `Peer.info` is exempt. @default no peer is refused */
  readonly refusalOf?: (peer: string) => string | undefined
}

function readRequest<M extends UnaryMethod | StreamMethod>(method: M, bytes: Uint8Array, peer: string) {
  let isOld = false
  const request = readPayload(method, 'request', bytes, peer, (unchecked) => {
    isOld = isUnmarked(unchecked)
  })
  return { request, isOld }
}

export class PeerRpc {
  readonly #endpoint: RpcEndpoint
  readonly #passOn: PassOn
  readonly #self: string
  readonly #limitOf: (peer: string) => PeerLimit | undefined
  readonly #refusalOf: PeerRpcInit['refusalOf']

  constructor(init: PeerRpcInit) {
    const { isMember, isServer = isMember, limitOf = () => undefined } = init
    this.#self = init.libp2p.peerId.toString()
    this.#limitOf = limitOf
    this.#refusalOf = init.refusalOf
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

  /** The round trip to a peer, as measured during recent calls. 0 if it is unknown. */
  roundTripMs(peer: string): number {
    return this.#endpoint.roundTripMs(peer)
  }

  /** Registers the handler of a method. To be called once for each method. */
  handle<M extends UnaryMethod>(method: M, handler: Handler<M>): void {
    this.#endpoint.handle(method.name, async (bytes, { peer, signal }) => {
      this.#assertAccepted(peer, method)
      const { request, isOld } = readRequest(method, bytes, peer)
      const answer = await handler(request, { peer, signal, isOld })
      return writePayload(method.response === nothing ? null : isOld ? readableByOld(method, answer) : answer)
    })
  }

  /**
   * Registers the handler of a method that answers with a stream of rows.
   *
   * @param frameBytes - rows are buffered until they reach this size. Pass 0 to send each row immediately, for streams
   *   that are slow or never end
   */
  handleStream<M extends StreamMethod>(
    method: M,
    handler: (request: RpcRequest<M>, context: CallContext) => AsyncIterable<RpcResponse<M>[number]>,
    frameBytes = FRAME_BYTES
  ): void {
    this.#endpoint.handle(method.name, async (bytes, { peer, signal }) => {
      this.#assertAccepted(peer, method)
      const { request, isOld } = readRequest(method, bytes, peer)
      const rows = handler(request, { peer, signal, isOld })
      return (async function* () {
        let frame: Uint8Array[] = []
        let bytes = 0
        for await (const row of rows) {
          const encoded = writePayload(isOld ? readableByOld(method, row) : row)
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
    if (pinsAskedIn(method, request).some((asked) => asked.options.private === true))
      await this.#requirePrivacy(peer, options)
    try {
      const answer = await this.#routeTo(peer, method).call(peer, method.name, writePayload(marked(request)), options)
      return this.#read(method, answer, peer)
    } catch (error) {
      if (NEW_CALLS.has(method.name) && errorCode(error) === 'forbidden' && (await this.#isOld(peer, options)))
        throw new RpcRefusedError('unknown-method', peer, `There is no method ${method.name}`)
      throw withPeerName(error, peer)
    }
  }

  /** Calls a peer and yields the rows of its response as they arrive. Throws the same errors as `call`. */
  async *stream<M extends StreamMethod>(
    peer: string,
    method: M,
    request: RpcRequest<M>,
    options: CallOptions = {}
  ): AsyncIterable<RpcResponse<M>[number]> {
    try {
      for await (const frame of this.#routeTo(peer, method).stream(
        peer,
        method.name,
        writePayload(marked(request)),
        options
      )) {
        yield* this.#read(method, frame, peer) as RpcResponse<M>[number][]
      }
    } catch (error) {
      throw withPeerName(error, peer)
    }
  }

  #isOld(peer: string, options: CallOptions): Promise<boolean> {
    return this.call(peer, rpcMethods.peer.info, null, options).then(
      ({ version }) => disclosesAll(version),
      () => false
    )
  }

  /** For 0.26.0: it would make the pin public. It is recognized by a call that it lacks. */
  async #requirePrivacy(server: string, options: CallOptions): Promise<void> {
    await this.call(server, rpcMethods.ipfs.visibility, { cids: [] }, options).catch((cause: unknown) => {
      if (errorCode(cause) !== 'unknown-method') throw cause
      throw new FeatureOffError(`a pin cannot be private until ${nameOfPeer(server)} is upgraded`, { cause })
    })
  }

  #read<M extends UnaryMethod | StreamMethod>(method: M, bytes: Uint8Array, peer: string): RpcResponse<M> {
    const answer = readPayload(method, 'response', bytes, peer)
    if (this.#limitOf(peer) !== undefined) checkStoringAnswer(answer)
    return answer
  }

  /** The code is `not-ready`, because a peer that is too old takes `forbidden` for an answer in some places. */
  #assertAccepted(peer: string, method: UnaryMethod | StreamMethod): void {
    const refusal = method === rpcMethods.peer.info ? undefined : this.#refusalOf?.(peer)
    if (refusal !== undefined) throw new ApiError('not-ready', refusal)
  }

  #routeTo(peer: string, method: UnaryMethod | StreamMethod): PassOn | RpcEndpoint {
    this.#assertAccepted(peer, method)
    const isStoring = this.#limitOf(this.#self) === 'storing'
    // The receiver would refuse the call too. Failing here keeps the calling code from retrying it on every other
    // server.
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
