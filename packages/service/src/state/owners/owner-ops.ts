/**
 * Defines the commands that manage owners and their claims, and encodes the bytes that follow the kind byte (`ops.ts`).
 */

import type { CidString, OwnerChanges, Pin } from '@quorate/client/api'
import type { UploadMerge } from '@quorate/ports'
import * as codec from '../codec.ts'
import type { ClaimChanges } from '../pins/option-merge.ts'
import { binaryCid, decodePin, encodePin, optionalCid } from '../pins/pin-codec.ts'
import { ownerName } from './stored-owner.ts'

export interface NewClaim {
  readonly pin: Pin
  /**
   * The measured size of the content. If it is omitted, the pin becomes a pending request, unless the owner already
   * claims that content.
   */
  readonly bytes?: number | undefined
  /** True if the claim keeps an upload that is not pinned. Such a claim must have an expiry. */
  readonly isUnpinned?: boolean | undefined
  /** The CID of another pin of the owner, which is removed when this claim is made. */
  readonly replaces?: CidString | undefined
  /**
   * Set together with `replaces`: the size of the blocks that both CIDs share, or 0 if it is unknown. If it is
   * omitted, as in old logs, the replaced pin is removed without waiting for the new pin's copies, and the quota must
   * have room for both pins.
   */
  readonly sharedBytes?: number | undefined
  /**
   * By how much the owner's usage may exceed the quota after this claim, because a sync or publish is about to free
   * that much. Only for an upload or a staged version.
   */
  readonly spareBytes?: number | undefined
  /** Set if the claim comes from an upload (`upload-merge.ts`). Needs `SAFE_DEFAULTS_LEVEL`. */
  readonly upload?: UploadMerge | undefined
  /** What the claim changes in the existing one (`option-merge.ts`). Needs `PIN_REQUESTS_LEVEL`. */
  readonly changes?: ClaimChanges | undefined
}

export type OwnerErrorCode =
  | 'OWNER_NOT_FOUND'
  | 'OWNER_EXISTS'
  | 'OWNER_IN_USE'
  | 'TOO_MANY_OWNERS'
  | 'OVER_QUOTA'
  /**
   * A replacement must stay pending. The old content of earlier replacements is still kept, and leaves no room to keep
   * the old content of this one.
   */
  | 'REPLACEMENTS_WAITING'
  /** The claim lacks a required size or expiry, or is of a kind that an owner cannot make. */
  | 'INVALID_CLAIM'

/** The flags of an encoded claim. They never occur together, because an upload without a pin replaces nothing. */
const UNPINNED = 1
const WITH_SHARED_BYTES = 2
const UNPINNED_WITH_SPARE = 3
const OF_UPLOAD = { 'keep-name': 4, rename: 5 } as const
const WITH_CHANGES = 6

/**
 * Maximum length of the error of a failed pin. Longer errors are truncated, because the state stores one for each
 * failed pin.
 */
export const MAX_ERROR_LENGTH = 1000

export const claimsIn = (operation: OwnerOperation): readonly NewClaim[] =>
  operation.kind === 'owner-claim' ? operation.claims : operation.kind === 'owner-settle' ? [operation.claim] : []

const newClaim: codec.Codec<NewClaim> = {
  write(writer, { pin, bytes, isUnpinned, replaces, sharedBytes, spareBytes, upload, changes }) {
    const unpinned = spareBytes ? UNPINNED_WITH_SPARE : UNPINNED
    const plain = upload === undefined ? (changes ? WITH_CHANGES : 0) : OF_UPLOAD[upload]
    const flags = isUnpinned === true ? unpinned : sharedBytes === undefined ? plain : WITH_SHARED_BYTES
    codec.optionalVarint.write(writer.bytes(encodePin(pin)), bytes)
    optionalCid.write(writer.u8(flags), replaces)
    if (flags === WITH_SHARED_BYTES) writer.varint(sharedBytes!)
    if (flags === UNPINNED_WITH_SPARE) writer.varint(spareBytes!)
    if (flags === WITH_CHANGES) codec.strings.write(writer, changes!)
  },
  read(reader) {
    const [{ pin }, bytes, flags] = [decodePin(reader.bytes()), codec.optionalVarint.read(reader), reader.u8()]
    const claim = { pin, bytes, isUnpinned: flags === UNPINNED, replaces: optionalCid.read(reader) }
    if (flags === OF_UPLOAD['keep-name']) return { ...claim, upload: 'keep-name' }
    if (flags === WITH_CHANGES) return { ...claim, changes: codec.strings.read(reader) }
    if (flags === OF_UPLOAD.rename) return { ...claim, upload: 'rename' }
    if (flags === UNPINNED_WITH_SPARE) return { ...claim, isUnpinned: true, spareBytes: reader.varint() }
    return flags === WITH_SHARED_BYTES ? { ...claim, sharedBytes: reader.varint() } : claim
  }
}

const sweptLeftover = codec.struct({
  cid: binaryCid,
  /** The log index of the leftover. If the CID has a newer leftover by now, the command does not change it. */
  index: codec.varint,
  /** True if a member still stores the content. The leftover is then kept, with its size set to 0. */
  remains: codec.flag
})
export type SweptLeftover = codec.Value<typeof sweptLeftover>

const limitsOf = <T>(limit: codec.Codec<T>) => codec.struct({ quotaBytes: limit, maxPins: limit, maxCopies: limit })
const allLimits = limitsOf(codec.parsed(codec.optionalVarint, (limit) => limit ?? 0))
const changedLimits = codec.parsed(limitsOf(codec.optionalVarint), codec.withoutUndefined) as codec.Codec<OwnerChanges>
const error = codec.checked(
  codec.string,
  ({ length }) => length > MAX_ERROR_LENGTH && `an error has ${length} characters`
)

export const ownerCommands = {
  'owner-create': codec.struct({ owner: ownerName, limits: allLimits, createdMs: codec.varint }),
  'owner-set': codec.struct({ owner: ownerName, limits: changedLimits }),
  /** Removes an owner and its tokens. Fails if the owner still has anything else, such as pins, names or trash. */
  'owner-remove': codec.struct({ owner: ownerName }),
  /**
   * Adds claims in the given order. Each claim is accepted or refused separately. `isUnlimited` ignores the owner's
   * quota and its limit on pins, and is used to restore a backup.
   */
  'owner-claim': codec.struct({ owner: ownerName, isUnlimited: codec.flag, claims: codec.list(newClaim, 4) }),
  /**
   * Completes a pending pin. It becomes pinned if `claim.bytes` is set, and otherwise fails with `error`. The claim
   * must equal the pending request, except for its allocations.
   */
  'owner-settle': codec.struct({ owner: ownerName, error, claim: newClaim }),
  /**
   * Clears leftovers (`owned-content.ts`) after the members were asked to delete them. The first sweep of an owner also
   * starts the accounting of its record bytes and leftovers.
   */
  'owner-sweep': codec.struct({ owner: ownerName, swept: codec.list(sweptLeftover, 3) }),
  /**
   * Measures the records that the owner has, and applies `owner-bounds.ts` to it from then on.
   */
  'owner-count': codec.struct({ owner: ownerName })
}
export type OwnerOperation = codec.Commands<typeof ownerCommands>
