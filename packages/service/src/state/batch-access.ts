/** Types shared by the files that apply commands as a part of a batch, such as `pin-writes.ts` and `owner-writes.ts`. */

import type { CidString } from '@quorate/client/api'
import type { Removal } from '@quorate/ports'
import type { ClaimedPin } from './claims.ts'
import type { CommandOutcome } from './op-results.ts'
import type { ClaimScope } from './ops.ts'
import type { NameOperation, StoredNames } from './stored-name.ts'

/** What the commands use of their batch. */
export interface BatchAccess {
  get(key: string): Uint8Array | undefined
  set(key: string, value: Uint8Array | undefined): void
  /** Adds an effect to the digest. */
  chain(index: number, outcome: number, effect?: Uint8Array): void
  names(): StoredNames
  changeName(index: number, operation: NameOperation): CommandOutcome
  endTokensOf(owner: string): void
  isErased(cid: CidString): boolean
}

/** The command that is being applied. */
export interface CommandContext {
  readonly index: number
  readonly removal: Removal | undefined
  readonly scope: ClaimScope | undefined
}

/** A pin in the state. */
export interface StoredPin extends ClaimedPin {
  readonly cidBytes: Uint8Array
  readonly value: Uint8Array
}
