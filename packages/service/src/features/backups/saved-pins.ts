/**
 * Converts pins to and from the JSON lines of a backup. The line for an owner's pin has a distinct `type` and the extra
 * fields `owner` and `bytes`, and is restored as a claim of that owner.
 */

import {
  type CidString,
  DecodeError,
  encodeLine,
  type Pin,
  parseJson,
  parseOwnerName,
  pinCodec,
  publicTreeMark
} from '@quorate/client/api'
import type { BackupState, RestoreResult, SavedClaim, SavedTree } from '@quorate/ports'
import { isCid } from '../../cluster/rpc/schemas.ts'
import { completePin, OWNER_PIN } from '../../state/import/complete-pin.ts'
import {
  isOuterLineage,
  isTreeUpload,
  LINEAGE,
  lineageOf,
  SHARD_OF,
  TREE_RETENTION,
  withoutLineage
} from '../../state/pins/marks.ts'
import { decodePin } from '../../state/pins/pin-codec.ts'

export interface SavedPin {
  readonly pin: Pin
  /** The owner of the pin. Undefined for a pin of the operators. */
  readonly owner?: string | undefined
  readonly bytes?: number | undefined
  /** True if the line stands for a tree of files. */
  readonly isTree?: true
}

const ESCAPE = 'escaped:'
const RESERVED_KEY = new RegExp(`^(?:${ESCAPE})*${LINEAGE}$`)

const withKeys = <T>(metadata: Readonly<Record<string, T>>, rename: (key: string) => string): Record<string, T> =>
  Object.fromEntries(
    Object.entries(metadata).map(([key, value]) => [RESERVED_KEY.test(key) ? rename(key) : key, value])
  )

/**
 * Prepares a pin that is no tree for a backup. A line with the mark of a tree is restored as a tree, so a user's
 * key of that name gets a prefix, which `readLine` removes.
 */
export const escaped = (pin: Pin): Pin =>
  isTreeUpload(pin) ? withoutLineage(pin) : { ...pin, metadata: withKeys(pin.metadata, (key) => ESCAPE + key) }

export function lineOf(saved: Uint8Array | SavedClaim): string {
  if (saved instanceof Uint8Array) return encodeLine(pinCodec, decodePin(saved).pin).slice(0, -1)
  const { owner, pin, bytes } = saved
  return JSON.stringify({ ...JSON.parse(encodeLine(pinCodec, pin)), type: OWNER_PIN, owner, bytes })
}

export function readLine(line: string): SavedPin {
  const json = parseJson(line, 'the pin') as Record<string, unknown>
  const { metadata } = json
  if (!line.includes(LINEAGE) || typeof metadata !== 'object' || metadata === null) return readObject(json)
  const saved = readObject({ ...json, metadata: withKeys({ ...metadata }, (key) => key.replace(ESCAPE, '')) })
  // Releases without trees saved a user's key as it was, so the name must be that of a saved tree too.
  const isTree = LINEAGE in metadata && lineageOf(saved.pin) !== undefined && /^files(?:$| of )/.test(saved.pin.name)
  return isTree ? { ...saved, isTree } : saved
}

function readObject(json: Record<string, unknown>): SavedPin {
  const { owner, bytes, ...rest } = json
  if (json.type !== OWNER_PIN) return { pin: completePin(json) }
  if (typeof owner !== 'string') throw new DecodeError('pin.owner', 'it is not a string')
  if (typeof bytes !== 'number' || !Number.isSafeInteger(bytes) || bytes < 0)
    throw new DecodeError('pin.bytes', `${JSON.stringify(bytes)?.slice(0, 40)} is not a size`)
  return { pin: completePin({ ...rest, type: 'pin' }), owner: parseOwnerName(owner), bytes }
}

export function savedTreeOf({ pin, owner = '' }: SavedPin): SavedTree {
  const { cid, replicationFactorMin, replicationFactorMax, metadata } = pin
  const period = metadata[TREE_RETENTION] ?? ''
  return {
    tree: owner,
    cid,
    keepMs: /^\d{1,13}$/.test(period) ? Number(period) : undefined,
    isOuter: isOuterLineage(lineageOf(pin)),
    copies: { replicationFactorMin, replicationFactorMax },
    isPublic: metadata[publicTreeMark] === 'true'
  }
}

/**
 * Returns the root to which a shard belongs. The metadata value is validated, because a backup may contain any text
 * there.
 */
export const rootOfShard = ({ type, metadata }: Pin): CidString | undefined =>
  type === 'shard-pin' && isCid(metadata[SHARD_OF] ?? '') ? metadata[SHARD_OF] : undefined

/**
 * Splits the items by claimant, and makes one call for the operators' items and then one for the owners' items.
 *
 * @returns the results in the order of the items
 */
async function byClaimant<T extends { readonly owner?: string | undefined }, R>(
  items: readonly T[],
  ofOperators: (items: readonly T[]) => Promise<readonly R[]>,
  ofOwners: (items: readonly (T & { readonly owner: string })[]) => Promise<readonly R[]>
): Promise<readonly R[]> {
  const owned = items.filter((item): item is T & { owner: string } => item.owner !== undefined)
  const first = (await ofOperators(items.filter(({ owner }) => owner === undefined))).values()
  const second = (owned.length === 0 ? [] : await ofOwners(owned)).values()
  return items.map(({ owner }) => (owner === undefined ? first : second).next().value as R)
}

/**
 * Returns for each CID the cluster's pin if the given owner has a claim on it. Without an owner, the operators' claim
 * is checked.
 */
export const findSaved = (
  state: BackupState,
  asked: readonly { readonly cid: CidString; readonly owner?: string | undefined }[],
  signal: AbortSignal
): Promise<readonly (Pin | undefined)[]> =>
  byClaimant(
    asked,
    (some) =>
      state.pins(
        some.map(({ cid }) => cid),
        { signal }
      ),
    (some) => state.claimed(some, { signal })
  )

/** Commits saved pins, each as a claim of its owner or of the operators. The results are in the order of the pins. */
export const commitSaved = (
  state: BackupState,
  saved: readonly SavedPin[],
  signal: AbortSignal
): Promise<readonly RestoreResult[]> =>
  byClaimant(
    saved,
    (some) =>
      state.restorePins(
        some.map(({ pin }) => pin),
        { signal }
      ),
    (some) =>
      state.restoreClaims(
        some.map(({ owner, pin, bytes = 0 }) => ({ owner, pin, bytes })),
        { signal }
      )
  )
