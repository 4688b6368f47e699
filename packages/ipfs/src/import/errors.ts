/**
 * The error of an upload that cannot be added. `invalid-parameter` is thrown before anything is read, the other codes later. Messages about parameters
 * are the same as in IPFS Cluster and Kubo, because clients may match on them.
 */

export type AddErrorCode =
  | 'invalid-parameter'
  /** IPFS Cluster answers such an upload with status 500. */
  | 'invalid-content'
  /** The upload exceeds a limit, for example the depth of a path. Answered with status 400. */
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
