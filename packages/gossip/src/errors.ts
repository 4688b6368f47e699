/** The errors that this package throws to its callers. */

/** The caller passed an invalid value, such as a name or a set of tags that is too large. */
export class GossipInputError extends Error {
  static readonly code = 'invalid-input'
  override readonly name = 'GossipInputError'
  readonly code = GossipInputError.code
}
