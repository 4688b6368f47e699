/**
 * Errors of an IPFS node. There are two kinds, because the caller handles them differently. If the node rejects a request, the caller counts
 * a failed attempt and retries that pin later. If the node is unavailable, all pins wait, and no attempt is counted. Used by both connectors,
 * and by the worker protocol, which identifies them by name.
 */

/** Why a node rejected a request. `unsupported`: an unknown codec, hash or path. `no-space`: the disk or `storage_max` is full. `denied`: the operators refuse this content. */
export type IpfsRequestErrorCode =
  | 'bad-request'
  | 'unsupported'
  | 'not-found'
  | 'no-space'
  | 'corrupt'
  | 'denied'
  | 'failed'

/** The node rejected the request. */
export class IpfsRequestError extends Error {
  static override readonly name = 'IpfsRequestError'
  override readonly name = 'IpfsRequestError'
  readonly code: IpfsRequestErrorCode

  constructor(message: string, code: IpfsRequestErrorCode = 'failed', options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The node is down, restarting, or unreachable. Any request may succeed later. */
export class IpfsUnavailableError extends Error {
  static override readonly name: string = 'IpfsUnavailableError'
  override readonly name: string = 'IpfsUnavailableError'
}

/** The node did not answer in time. It may be busy, or waiting for content that no node has. */
export class IpfsTimeoutError extends IpfsUnavailableError {
  static override readonly name = 'IpfsTimeoutError'
  override readonly name = 'IpfsTimeoutError'
}

/** Kubo does not accept the credentials. It keeps the name of its parent, because pins must wait for the operator instead of failing. */
export class IpfsDeniedError extends IpfsUnavailableError {}

/** The error of a call that was aborted by the caller's signal: the reason of the signal. */
export function abortReason(signal: AbortSignal): unknown {
  return signal.reason ?? new DOMException('This operation was aborted', 'AbortError')
}
