/** Defines the error that a joining peer receives when the cluster sees another process with the same identity. */

/**
 * Thrown when another process runs with the identity of this peer. Compare the `code` rather than the class, because
 * the code survives when peers forward the error.
 */
export class IdentityInUseError extends Error {
  static override readonly name = 'IdentityInUseError'
  override readonly name = 'IdentityInUseError'
  static readonly code = 'identity-in-use'
  readonly code = IdentityInUseError.code

  /** @param address - the address at which the other process was seen */
  constructor(peer: string, address: string) {
    super(
      `another daemon runs with the identity of this peer, ${peer}, at ${address}: stop one of them, or make the clone a new peer with \`quorate-service init --new-identity\``
    )
  }
}
