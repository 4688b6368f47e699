/**
 * The errors of an IPFS node. There are two kinds, because the caller handles them differently. If the node rejects a
 * request, the caller counts a failed attempt and retries that pin later. If the node is unavailable, all pins wait,
 * and no attempt is counted. Both connectors use these errors, and the worker thread protocol identifies them by name.
 */

/**
 * The reason why a node rejected a request. `unsupported` means an unknown codec, hash or kind of path. `no-space`
 * means that the disk is full or `storage_max` is reached. `denied` means that the operators have blocked this content.
 */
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

/**
 * Kubo has rejected the credentials. This error keeps the name `IpfsUnavailableError`, so that pins wait for the
 * operator to fix the credentials instead of failing.
 */
export class IpfsDeniedError extends IpfsUnavailableError {}

/** Creates the error for a request that needs a block that the deny list marks as erased. */
export const erasedError = (cid: { toString(): string }): Error =>
  new IpfsRequestError(`block ${cid} is erased, so this node does not store or fetch it`, 'denied')
