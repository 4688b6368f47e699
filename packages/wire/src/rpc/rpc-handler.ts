/** The types that the RPC client and server share: the limits, and the handler of a method. */

export interface RpcLimits {
  /**
   * Maximum size of a request, a response, or one item of a streamed response.
   *
   * @default 4 MiB
   */
  readonly maxMessageBytes: number
  /**
   * Maximum number of bytes that are queued for sending to one peer.
   *
   * @default 16 MiB
   */
  readonly maxQueuedBytes: number
  /**
   * Maximum number of concurrent calls to one peer. The same limit applies to the calls from one peer.
   *
   * @default 256
   */
  readonly maxCalls: number
  /**
   * The flow-control window of one streamed response: how many bytes may be sent but not yet consumed. Each item counts
   * as its size plus 64 bytes. The last item sent may exceed the limit.
   *
   * @default 256 KiB
   */
  readonly windowBytes: number
  /**
   * The receive window of the underlying stream: how many bytes a peer may send, across all calls, before this side has
   * read them. It may be up to 16 MiB.
   *
   * @default chosen by yamux, starting at 256 KiB
   */
  readonly streamWindowBytes?: number
  /**
   * Maximum size of a response that `call` assembles from streamed items. After the first 1,000 items, each item counts
   * as its size plus 64 bytes.
   *
   * @default 64 MiB
   */
  readonly maxAnswerBytes: number
  /** A stream without calls is closed after this time, in milliseconds. @default 60000 */
  readonly idleMs: number
  /**
   * The time limit for opening a connection and a stream, in milliseconds. It is part of the time limit of the call.
   *
   * @default 10000
   */
  readonly dialTimeoutMs: number
}

export interface RpcContext {
  /** The peer ID of the caller, which the connection has authenticated. */
  readonly peer: string
  /** Aborts when the caller cancels the call or disconnects. */
  readonly signal: AbortSignal
}

/**
 * Handles one call. It returns either the response bytes, or a sequence of items, which are sent as fast as the caller
 * consumes them. If the handler throws, the caller gets an {@link RpcRemoteError} with the name, code and message of
 * the thrown error.
 */
export type RpcHandler = (
  request: Uint8Array,
  context: RpcContext
) => Uint8Array | AsyncIterable<Uint8Array> | Promise<Uint8Array | AsyncIterable<Uint8Array>>
