/**
 * The reasons why an upload cannot be added. An error with the code `invalid-parameter` is thrown before any content is
 * read. The other codes occur later. Messages about parameters are the same as in IPFS Cluster and Kubo, because
 * callers may depend on the exact text.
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
