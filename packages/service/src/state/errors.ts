/** The error classes of the replicated state. */

/** A snapshot is incomplete, damaged, or of an unsupported version. The state has not changed. */
export class SnapshotUnreadableError extends Error {
  static override readonly name = 'SnapshotUnreadableError'
  override readonly name = 'SnapshotUnreadableError'
}
