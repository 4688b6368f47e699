/**
 * Conditions that must always hold inside one node. If one does not, the node stops permanently before it can send anything false: `raft.ts` turns the
 * error into the effect `halt`.
 */

/** An invariant does not hold. Never leaves the core: `step` answers `halt` with its message. */
class BrokenInvariant extends Error {
  static override readonly name = 'BrokenInvariant'
  override readonly name = 'BrokenInvariant'
}

/** @throws {BrokenInvariant} unless `condition` holds. The message contains the values that break it. */
export function invariant(condition: boolean, message: () => string): asserts condition {
  if (!condition) throw new BrokenInvariant(message())
}
