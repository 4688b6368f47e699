/** What both sides of a call have in common: the limits, and the function that answers a request. */

export interface RpcLimits {
  /** The largest request, answer, or item of a streamed answer. @default 4 MiB */
  readonly maxMessageBytes: number
  /** The most bytes that wait for one peer. @default 16 MiB */
  readonly maxQueuedBytes: number
  /** The most simultaneous calls to one peer, and from one peer. @default 256 */
  readonly maxCalls: number
  /**
   * The most bytes of one streamed answer that are sent but not consumed. Each item counts 64 bytes more than its size. One item may exceed the
   * limit. @default 256 KiB
   */
  readonly windowBytes: number
  /** The bytes of all calls together that a peer may send before this side has read them, up to 16 MiB. @default as yamux chooses, from 256 KiB */
  readonly streamWindowBytes?: number
  /** The largest answer that `call` joins from items. From the thousandth item on, each counts 64 bytes more than its size. @default 64 MiB */
  readonly maxAnswerBytes: number
  /** A stream without calls is closed after this time, in milliseconds. @default 60000 */
  readonly idleMs: number
  /** The time limit for opening a connection and a stream, in milliseconds. It is part of the time limit of the call. @default 10000 */
  readonly dialTimeoutMs: number
}

export interface RpcContext {
  /** The peer ID of the caller, which the connection has authenticated. */
  readonly peer: string
  /** Aborts when the caller cancels the call or disconnects. */
  readonly signal: AbortSignal
}

/**
 * Answers one call with bytes, or with a sequence of items, which are sent as fast as the caller consumes them. If the handler throws an error, the
 * caller gets an {@link RpcRemoteError} with the same name, code and message.
 */
export type RpcHandler = (
  request: Uint8Array,
  context: RpcContext
) => Uint8Array | AsyncIterable<Uint8Array> | Promise<Uint8Array | AsyncIterable<Uint8Array>>
