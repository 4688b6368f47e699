/**
 * The error for an upload that cannot be added. `invalid-parameter` is thrown before any content is read, and the other
 * codes are thrown later. Messages about parameters are the same as in IPFS Cluster and Kubo, because callers may match
 * on them.
 */

export type AddErrorCode =
  | 'invalid-parameter'
  /** The content of the upload is malformed. IPFS Cluster responds to such an upload with status 500. */
  | 'invalid-content'
  /** The upload exceeds a limit, for example on the depth of a path. The response has status 400. */
  | 'unacceptable-content'

export class AddError extends Error {
  static override readonly name = 'AddError'
  override readonly name = 'AddError'
  readonly code: AddErrorCode

  constructor(code: AddErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
