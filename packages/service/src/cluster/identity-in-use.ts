/** The error for a duplicate identity, which the peer that notices it sends to the peer that tries to join. */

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
