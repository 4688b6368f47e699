/**
 * The permit that the block store requires before it deletes anything. `deletion-gate.ts` defines the conditions under
 * which a permit is issued.
 */

declare const isFromGate: unique symbol

/** Permission to delete blocks during one pass of a garbage collection. Only `deletion-gate.ts` may create a permit. */
export interface DeletionPermit {
  readonly [isFromGate]: true
  /**
   * Whether this block may be deleted. The caller must delete it in the same synchronous step, with no `await` in
   * between.
   */
  allows(multihash: Uint8Array): boolean
  /**
   * Checks that the permit is still valid. Call it in the same synchronous step as each deletion.
   *
   * @throws {IpfsRequestError} if a disk has disappeared or returned, which invalidates the permit
   */
  assertValid(): void
}
