/**
 * Errors that end the daemon. Errors that callers of the API see are in `client/src/api/errors.ts`. Other errors are defined in the folder
 * that throws them.
 */

/** The daemon cannot start or continue. The message is for the operator, and the process exits with code 1. */
export class StartError extends Error {
  static override readonly name = 'StartError'
  override readonly name = 'StartError'
  readonly code = 'cannot-start'
}

/**
 * Another process runs with the identity of this peer. Callers compare the `code`, which is kept when peers forward the error.
 */
export class IdentityInUseError extends Error {
  static override readonly name = 'IdentityInUseError'
  override readonly name = 'IdentityInUseError'
  static readonly code = 'identity-in-use'
  readonly code = IdentityInUseError.code

  /** @param address - where the other was seen */
  constructor(peer: string, address: string) {
    super(
      `another daemon runs with the identity of this peer, ${peer}, at ${address}: stop one of them, or give one a new identity`
    )
  }
}
