/**
 * Settles the privacy of the pins of a restore request before a block is stored. The blocks of a request are stored as
 * public only if all its pins will be public, so the command sends public and private pins in separate requests.
 */

import { errorMessage } from '@quorate/base'
import { isPrivate, isPrivateByDefault, type Pin, type RestoreQuery } from '@quorate/client/api'
import type { BackupState, SavedTree, TreesApi } from '@quorate/ports'
import { inBatches } from '../../client-role/relay.ts'
import { withoutPrivacy } from '../../state/pins/claims.ts'
import { privacyBits } from '../../state/pins/pin-codec.ts'
import type { Peer } from './needs.ts'
import { rootOfShard, type SavedPin, savedTreeOf } from './saved-pins.ts'

const READS_AT_ONCE = 128

export interface RestoredPrivacyComponents extends Pick<Peer, 'pins'> {
  readonly backupState: Pick<BackupState, 'preparePrivacy'>
  readonly trees: Pick<TreesApi, 'restoresPublicly'>
}

export interface Settled {
  /** The pin to commit. */
  readonly pin: Pin
  /** Whether its content is public after the restore. */
  readonly isPublic: boolean
  /** Why it must not be restored. */
  readonly refusal?: string | undefined
  readonly note?: string | undefined
}

const OLD_COMMAND = 'restored as private. To restore public pins, use the quorate-ctl of this release'

/** @param existing - for each saved pin, the cluster's pin if it makes the restore add no claim */
export async function settlePrivacy(
  { pins, trees, backupState }: RestoredPrivacyComponents,
  saved: readonly SavedPin[],
  existing: readonly (Pin | undefined)[],
  { statesPrivacy }: RestoreQuery,
  signal: AbortSignal
): Promise<readonly Settled[]> {
  let preparing: Promise<readonly string[]> | undefined
  async function whyNotPrivate(): Promise<string | undefined> {
    preparing ??= backupState.preparePrivacy({ signal })
    return (await preparing)[0]
  }

  async function ofTree(pin: Pin, tree: SavedTree): Promise<Settled> {
    try {
      return { pin, isPublic: await trees.restoresPublicly(tree, signal) }
    } catch (error) {
      signal.throwIfAborted()
      return { pin, isPublic: false, refusal: `cannot restore the tree of files: ${errorMessage(error)}` }
    }
  }

  async function settle([at, one]: readonly [number, SavedPin]): Promise<Settled> {
    if (one.isTree) return await ofTree(one.pin, savedTreeOf(one))
    const root = rootOfShard(one.pin)
    const present = await pins.get(root ?? one.pin.cid)
    const isUnstated = !statesPrivacy && !isPrivate(one.pin) && (await whyNotPrivate()) === undefined
    // A shard follows its root, which is restored first.
    const followsRoot = root !== undefined && present?.type === 'meta-pin'
    const isWithheld = followsRoot ? present.private === true : isUnstated || isPrivate(one.pin)
    const plain = withoutPrivacy(one.pin)
    // A share is private without saying so, which every feature level allows.
    const pin = isWithheld === isPrivateByDefault(plain) ? plain : { ...plain, private: isWithheld }
    const refusal = privacyBits(pin) === 0 ? undefined : await whyNotPrivate()
    const kept = existing[at]
    if (kept !== undefined) return { pin, refusal, isPublic: !isPrivate(kept) }
    const isPublic = !isWithheld && (present === undefined || !isPrivate(present))
    return { pin, refusal, isPublic, note: isUnstated ? OLD_COMMAND : undefined }
  }

  return await inBatches([...saved.entries()], READS_AT_ONCE, (some) => Promise.all(some.map(settle)))
}
