/**
 * The permit that the store demands before it deletes anything. `deletion-gate.ts` states the conditions for it.
 */

declare const isFromGate: unique symbol

/** Only `deletion-gate.ts` may create a permit. It is valid for one pass of a garbage collection. */
export interface DeletionPermit {
  readonly [isFromGate]: true
  /** The caller must delete the block in the same synchronous step. */
  allows(multihash: Uint8Array): boolean
  /** Call it in the same synchronous step as each deletion. @throws {IpfsRequestError} if the permit has ended */
  assertValid(): void
}
