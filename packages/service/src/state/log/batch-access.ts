/**
 * Types shared by the files that apply commands as a part of a batch, such as `pin-writes.ts` and `owner-writes.ts`.
 */

import type { CidString } from '@quorate/client/api'
import type { Removal } from '@quorate/ports'
import type { NameOperation, StoredNames } from '../names/stored-name.ts'
import type { ClaimedPin } from '../pins/claims.ts'
import type { CommandOutcome } from './op-results.ts'
import type { ClaimScope } from './ops.ts'

/** The operations that a command can use to read and change the batch in which it is applied (`pin-batch.ts`). */
export interface BatchAccess {
  get(key: string): Uint8Array | undefined
  set(key: string, value: Uint8Array | undefined): void
  /**
   * Adds the outcome of a command, and the bytes that it changed, to the digest (the running checksum of the state).
   */
  chain(index: number, outcome: number, effect?: Uint8Array): void
  names(): StoredNames
  changeName(index: number, operation: NameOperation): CommandOutcome
  endTokensOf(owner: string): void
  isErased(cid: CidString): boolean
}

/** The log index and the modifiers of the command that is being applied. */
export interface CommandContext {
  readonly index: number
  readonly removal: Removal | undefined
  readonly scope: ClaimScope | undefined
}

/** A decoded pin with its claims, together with the bytes that the state stores for it. */
export interface StoredPin extends ClaimedPin {
  readonly cidBytes: Uint8Array
  readonly value: Uint8Array
}
