/** What backups read and restore. */

import type { BackupExtra, CidString, Pin, PinsetHead, RestoredPin, RestoreQuery } from '@quorate/client/api'
import type { CID } from 'multiformats/cid'
import type { StoredToken } from './access.ts'

/** The pin of an owner in a backup, and its measured size. */
export interface SavedClaim {
  readonly owner: string
  readonly pin: Pin
  readonly bytes: number
}

export type RestoreResult = { readonly pin: Pin; readonly isNew: boolean } | Error

/** The pinset at one index of the log. Its user must dispose of it. */
export interface PinsetRecords extends PinsetHead, AsyncDisposable {
  /** As `state/pin-codec.ts` stores them, many at a time. They have nothing of the claims of owners, which follow them. They can be read once. */
  records(): AsyncIterable<readonly (Uint8Array | SavedClaim)[]>
}

/** What a backup reads and restores of the replicated state (`features/backups/state/local-state.ts`). Reads have all changes that were committed before. */
export interface BackupState {
  pinset(signal: AbortSignal): Promise<PinsetRecords>
  pins(cids: readonly CidString[], signal: AbortSignal): Promise<readonly (Pin | undefined)[]>
  /** Allocates and commits the pins that are missing. @returns for each the pin that the cluster has, or why it was refused */
  restorePins(pins: readonly Pin[], signal: AbortSignal): Promise<readonly RestoreResult[]>
  /** As `pins`, for the CIDs that these owners have pinned. */
  claimed(
    asked: readonly { owner: string; cid: CidString }[],
    signal: AbortSignal
  ): Promise<readonly (Pin | undefined)[]>
  /** As `restorePins`, whatever the limits of the owners are. */
  restoreClaims(claims: readonly SavedClaim[], signal: AbortSignal): Promise<readonly RestoreResult[]>
  /** JSON for each owner, and for each pin that waits to be fetched. */
  owners(signal: AbortSignal): AsyncIterable<string>
  /** Adds those that are missing. @param json - an array of them. @returns sentences for the user */
  restoreOwners(json: string, signal: AbortSignal): Promise<readonly string[]>
  tokens(signal: AbortSignal): Promise<readonly StoredToken[]>
  restoreToken(token: StoredToken, signal: AbortSignal): Promise<'restored' | 'present' | 'revoked' | 'no-owner'>
  /** JSON for each list of versions and each follow, and lines with the denied CIDs. */
  series(signal: AbortSignal): AsyncIterable<string>
  /** Lists its restored pins again. @param isPartial - only some pins were restored. @returns a sentence for each thing that was left out */
  restoreSeries(json: string, isPartial: boolean, signal: AbortSignal): Promise<readonly string[]>
}

/** What clients have registered on this node, in the JSON of Consul (`discovery/src/catalog/saved-services.ts`). */
export interface SavedServices {
  save(): { readonly services: readonly unknown[]; readonly checks: readonly unknown[] }
  /** Registers those whose IDs are unknown here. @returns why each of the others was left out */
  restore(saved: ReturnType<SavedServices['save']>): Promise<readonly string[]>
}

/** Reads and restores the whole cluster (`features/backups/operations.ts`). A backup reads the blocks through `BlockReader`. */
export interface BackupApi extends Pick<BackupState, 'series' | 'restoreSeries' | 'owners' | 'restoreOwners'> {
  /** `lines` are those of `state export`, without line feeds. */
  pinset(signal: AbortSignal): Promise<PinsetHead & AsyncDisposable & { lines(): AsyncIterable<readonly string[]> }>
  extra(kind: BackupExtra, signal: AbortSignal): Promise<unknown>
  /** For each CID, whether it is pinned and a peer has all of its content. @param owners - who must have pinned each, in place of the operators */
  stored(
    cids: readonly CidString[],
    signal: AbortSignal,
    owners?: readonly (string | undefined)[]
  ): Promise<readonly boolean[]>
  /** Resolves when the pins have their copies. The bytes of the blocks may be moved to another thread. @throws {ApiError} `too-many-streams` */
  restore(
    read: () => Promise<{ lines: readonly string[]; blocks: AsyncIterable<{ cid: CID; bytes: Uint8Array }> }>,
    query: RestoreQuery,
    signal: AbortSignal
  ): Promise<readonly RestoredPin[]>
  /** @returns a sentence for each thing that was left out, or that needs attention */
  restoreExtra(kind: BackupExtra, value: unknown, signal: AbortSignal): Promise<readonly string[]>
}
