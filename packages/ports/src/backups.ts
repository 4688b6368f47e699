/** Interfaces through which the state of a cluster is backed up and restored. */

import type { AbortOptions } from '@quorate/base'
import type {
  BackupExtra,
  CidString,
  Pin,
  PinsetHead,
  RestoredPin,
  RestoreQuery,
  SavedStamp
} from '@quorate/client/api'
import type { CID } from 'multiformats/cid'
import type { StoredToken } from './access.ts'

type Call = Required<AbortOptions>

/** An owner's pin in a backup, with the measured size of its content. */
export interface SavedClaim {
  readonly owner: string
  readonly pin: Pin
  readonly bytes: number
}

export type RestoreResult = { readonly pin: Pin; readonly isNew: boolean } | Error

/** A snapshot of the pinset at one log index. It must be disposed of after use. */
export interface PinsetRecords extends PinsetHead, AsyncDisposable {
  /**
   * Yields the snapshot in batches, and can be iterated only once. The pins come first, encoded as in
   * `service/src/state/pins/pin-codec.ts` and without anything from owners' claims. The owners' claims follow as
   * `SavedClaim` objects.
   */
  records(): AsyncIterable<readonly (Uint8Array | SavedClaim)[]>
}

/**
 * Reads and restores the replicated state for backups. Every read reflects all changes that were committed before it
 * began. Implemented in `service/src/features/backups/local-state.ts`.
 */
export interface BackupState {
  pinset(call: Call): Promise<PinsetRecords>
  pins(cids: readonly CidString[], call: Call): Promise<readonly (Pin | undefined)[]>
  /**
   * Allocates and commits those of the pins that the cluster does not have yet.
   *
   * @returns for each pin, the pin that the cluster has afterwards, or the error with which it was refused
   */
  restorePins(pins: readonly Pin[], call: Call): Promise<readonly RestoreResult[]>
  /** Prepares the cluster for private pins. @returns why it cannot have any, as a list of at most one reason */
  preparePrivacy(call: Call): Promise<readonly string[]>
  /** Publishes the private claims that still have the timestamps of saved pins. @returns the number of those pins */
  publish(pins: readonly SavedStamp[], call: Call): Promise<number>
  /** Like `pins`, but looks up each CID among the pins of the given owner. */
  claimed(asked: readonly { owner: string; cid: CidString }[], call: Call): Promise<readonly (Pin | undefined)[]>
  /** Like `restorePins`, but for the pins of owners. The owners' limits are not enforced. */
  restoreClaims(claims: readonly SavedClaim[], call: Call): Promise<readonly RestoreResult[]>
  /** Yields one JSON text for each owner, and one for each of the owners' pins that is pending or has failed. */
  owners(call: Call): AsyncIterable<string>
  /**
   * Restores the owners and pending pins that the cluster does not have.
   *
   * @param json - a JSON array of items that `owners` has yielded
   * @returns messages to show to the user
   */
  restoreOwners(json: string, call: Call): Promise<readonly string[]>
  tokens(call: Call): Promise<readonly StoredToken[]>
  restoreToken(token: StoredToken, call: Call): Promise<'restored' | 'present' | 'revoked' | 'no-owner'>
  /**
   * Yields one JSON text for the version list of each name and for each followed path. Further items list the denied
   * CIDs.
   */
  series(call: Call): AsyncIterable<string>
  /**
   * Restores one item that `series` has yielded. For a version list, this registers the already restored pins as the
   * versions of the name.
   *
   * @param isPartial - whether only some of the backup's pins were restored
   * @returns a message for each thing that was skipped
   */
  restoreSeries(json: string, isPartial: boolean, call: Call): Promise<readonly string[]>
}

/**
 * Saves and restores the services and health checks that callers have registered on this node, in Consul's JSON format.
 * Implemented in `discovery/src/catalog/saved-services.ts`.
 */
export interface SavedServices {
  save(): { readonly services: readonly unknown[]; readonly checks: readonly unknown[] }
  /**
   * Registers the saved services and checks, except for those whose IDs already exist on this node.
   *
   * @returns the error message for each one that could not be registered
   */
  restore(saved: ReturnType<SavedServices['save']>): Promise<readonly string[]>
}

/**
 * The operations with which the API backs up and restores a whole cluster. Blocks are not read here but through
 * `BlockReader`. Implemented in `service/src/features/backups/operations.ts`.
 */
export interface BackupApi
  extends Pick<BackupState, 'series' | 'restoreSeries' | 'owners' | 'restoreOwners' | 'preparePrivacy' | 'publish'> {
  /**
   * Takes a snapshot of the pinset. `lines` yields its pins in batches, in the format of `state export` and without
   * line feeds.
   */
  pinset(signal: AbortSignal): Promise<PinsetHead & AsyncDisposable & { lines(): AsyncIterable<readonly string[]> }>
  extra(kind: BackupExtra, signal: AbortSignal): Promise<unknown>
  /**
   * Returns for each CID whether it is pinned and some peer has all of its content.
   *
   * @param owners - for each CID, the owner whose pin to check. Undefined means the operators' pin
   */
  stored(
    cids: readonly CidString[],
    signal: AbortSignal,
    owners?: readonly (string | undefined)[]
  ): Promise<readonly boolean[]>
  /**
   * Restores a batch of pins with their blocks, and resolves when the pins have their copies. The buffers of the blocks
   * may be transferred to another thread, so they must not be used afterwards.
   *
   * @throws {ApiError} `too-many-streams` if too many restores are running
   */
  restore(
    read: () => Promise<{ lines: readonly string[]; blocks: AsyncIterable<{ cid: CID; bytes: Uint8Array }> }>,
    query: RestoreQuery,
    signal: AbortSignal
  ): Promise<readonly RestoredPin[]>
  /**
   * Restores the services or the tokens from a backup.
   *
   * @returns a message for each thing that was skipped or needs attention
   */
  restoreExtra(kind: BackupExtra, value: unknown, signal: AbortSignal): Promise<readonly string[]>
}
