/**
 * The errors of calls between peers. To identify an error, compare its `name` or `code` instead of using `instanceof`,
 * because two copies of this package may be loaded.
 */

/** Why a peer could not be reached. */
export type RpcUnreachableCode =
  /** No connection or stream could be opened. The peer has not received the request. */
  | 'dial-failed'
  /** The stream was lost before the answer arrived. The peer may have received the request and executed it. */
  | 'connection-lost'
  /** The local RPC endpoint has been stopped. */
  | 'stopped'

/** The peer could not be reached, or the connection was lost before it answered. */
export class RpcUnreachableError extends Error {
  override readonly name = 'RpcUnreachableError'
  readonly code: RpcUnreachableCode
  readonly peer: string

  constructor(code: RpcUnreachableCode, peer: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.peer = peer
  }
}

/**
 * The response, or the next item of a streamed response, did not arrive in time. The peer may have executed the
 * request.
 */
export class RpcTimeoutError extends Error {
  override readonly name = 'RpcTimeoutError'
  readonly code = 'timeout'
  readonly peer: string
  readonly timeoutMs: number

  constructor(peer: string, method: string, timeoutMs: number) {
    super(`Peer ${peer} did not answer ${method} within ${timeoutMs} ms`)
    this.peer = peer
    this.timeoutMs = timeoutMs
  }
}

/** Why a request was refused. */
export type RpcRefusedCode =
  /** The caller is not authorized to call this method. */
  | 'forbidden'
  /** The peer has no such method. */
  | 'unknown-method'
  /** Too many calls or bytes are pending, either locally or on the peer. Try again later. */
  | 'busy'
  /** The request or its response exceeds a size limit. */
  | 'too-large'

/**
 * The call was refused, either locally or by the peer. The request was not executed, except when `too-large` refers to
 * the response.
 */
export class RpcRefusedError extends Error {
  override readonly name = 'RpcRefusedError'
  readonly code: RpcRefusedCode
  readonly peer: string

  constructor(code: RpcRefusedCode, peer: string, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.peer = peer
  }
}

/** The method ran at the peer and failed. Contains the name, code and message of the original error. */
export class RpcRemoteError extends Error {
  override readonly name = 'RpcRemoteError'
  /** The `code` of the original error. Empty if it had none. */
  readonly code: string
  /** The `name` of the original error. */
  readonly remoteName: string
  readonly peer: string

  constructor(peer: string, remoteName: string, code: string, message: string) {
    super(message)
    this.peer = peer
    this.remoteName = remoteName
    this.code = code
  }
}

/** The error with which a stream is aborted when the peer violates the protocol. */
export class WireProtocolError extends Error {
  override readonly name = 'WireProtocolError'
  readonly code = 'protocol'
}
