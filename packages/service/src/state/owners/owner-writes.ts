/**
 * Applies the commands that change owners and their claims, as part of a batch (`pin-batch.ts`). Every change of a
 * claim goes through `#plan`. That method keeps three things consistent: the owner's record of the CID, the owner's
 * usage counters, and the cluster's shared pin.
 */

import type { CidString, Pin } from '@quorate/client/api'
import type { Claim, Claimant, OwnedPin, Removal } from '@quorate/ports'
import { ownerIn } from '@quorate/rules'
import type { BatchAccess } from '../log/batch-access.ts'
import { type CommandOutcome, OUTCOME, refusal } from '../log/op-results.ts'
import type { OpErrorCode, PurgedEntry, Refused } from '../log/ops.ts'
import { nameFor } from '../names/series.ts'
import { merge, ownerClaimant, successorOf, supersededClaimant } from '../pins/claims.ts'
import { unmanaged } from '../pins/marks.ts'
import { withChanges } from '../pins/option-merge.ts'
import { cidFromBytes, encodePin } from '../pins/pin-codec.ts'
import { keepsAllOf } from '../pins/removed-pin.ts'
import { strengthened } from '../pins/upload-merge.ts'
import { policyIn } from '../policy/policy-writes.ts'
import { OWNER_PREFIX, type StateStore, type StoreWrite } from '../store/state-store.ts'
import { erasedMessage } from '../takedown/erase-ops.ts'
import {
  adding,
  decodeOwned,
  encodeOwned,
  ending,
  isListed,
  isPending,
  keeping,
  leftoverAfter,
  listedPin,
  noContent,
  type OwnedContent,
  ownClaim,
  ownedKey,
  ownedPinOf,
  pendingKey,
  usageOf
} from './owned-content.ts'
import {
  countStoredBytes,
  isNearlyFull,
  NO_ROOM_FOR_ERROR,
  sharedAllowance,
  storedBytesOf,
  storedExcessOf,
  withStored
} from './owner-bounds.ts'
import type { NewClaim, OwnerOperation } from './owner-ops.ts'
import {
  borrowedAfter,
  encodeOwner,
  excessOf,
  MAX_OWNERS,
  MAX_RECORDS_OF_A_KIND,
  mustAwaitReplacements,
  NO_BOUNDS,
  NO_USAGE,
  recordLimitOf,
  type StoredOwner,
  withUsage
} from './stored-owner.ts'

/**
 * Maximum size of an owner's record of one CID, so that the record fits into a snapshot. A claim that would exceed it
 * is refused.
 */
const MAX_OWNED_BYTES = 512 * 1024
/**
 * Maximum number of replaced CIDs that one CID is linked to. Beyond it, the earliest ones lose the discount for shared
 * blocks, and count towards the owner's usage with their full size.
 */
const MAX_OLDER = 16
const NOTHING = new Uint8Array(0)

/** A change of one owner's pin of one CID. `before` or `after` is undefined if the owner has no pin at that point. */
export interface OwnerChange {
  readonly owner: string
  readonly cid: CidString
  readonly before: OwnedPin | undefined
  readonly after: OwnedPin | undefined
  readonly index: number
}

/** The planned effect of an owner's change on the cluster's shared pin. `write` carries it out. */
export interface SharedChange {
  readonly before: Pin | undefined
  readonly after: Pin | undefined
  readonly isTooLarge: boolean
  write(): void
}

/**
 * Plans the change of the cluster's shared pin when an owner adds or removes claims.
 *
 * @param added - the new claims. A claim without allocations inherits the allocations of the pin
 */
export type ShareClaims = (
  index: number,
  cid: CidString,
  added: readonly Claim[],
  ended: readonly Claimant[]
) => SharedChange

interface CommandContext {
  readonly index: number
  readonly removal?: Removal | undefined
}

/** A change that has passed its checks. `write` carries it out. */
export interface PlannedChange {
  write(): void
}

export const missing = (owner: string): Refused => ({
  code: 'OWNER_NOT_FOUND',
  message: `there is no owner "${owner}"`
})

export class OwnerWrites {
  /**
   * The owners that this batch has changed, by name. The value is undefined for an owner that the batch has removed.
   */
  readonly changed = new Map<string, StoredOwner | undefined>()
  readonly changes: OwnerChange[] = []
  /** The owners that this batch has removed, with the log index of each removal. */
  readonly removed = new Map<string, number>()
  readonly #batch: BatchAccess
  readonly #stored: ReadonlyMap<string, StoredOwner>
  readonly #share: ShareClaims
  /** The current size of the records of each owner that a command of this batch is going to count. */
  readonly #counted = new Map<string, number>()
  #count: number

  /** @param stored - the owners before the batch */
  constructor(batch: BatchAccess, stored: ReadonlyMap<string, StoredOwner>, share: ShareClaims) {
    this.#batch = batch
    this.#stored = stored
    this.#share = share
    this.#count = stored.size
  }

  get(name: string): StoredOwner | undefined {
    return this.changed.has(name) ? this.changed.get(name) : this.#stored.get(name)
  }

  /** Prepares the batch for an `owner-count` command. Must be called before the first command is applied. */
  async loadCount(store: StateStore, name: string): Promise<void> {
    if (this.#counted.has(name)) return
    const owner = this.#stored.get(name)
    this.#counted.set(name, owner?.isBounded ? owner.storedBytes : await countStoredBytes(store, name))
  }

  *writes(): Generator<StoreWrite> {
    for (const [name, owner] of this.changed) yield { key: OWNER_PREFIX + name, value: owner && encodeOwner(owner) }
  }

  perform(step: CommandContext, command: OwnerOperation): CommandOutcome {
    const { owner: name } = command
    const owner = this.get(name)
    if (command.kind === 'owner-create') {
      if (owner !== undefined) return this.#failed(step, 'OWNER_EXISTS', `the owner "${name}" exists already`)
      if (this.#count >= MAX_OWNERS)
        return this.#failed(step, 'TOO_MANY_OWNERS', `there are already ${MAX_OWNERS} owners. Remove some first`)
      this.#count++
      const { limits, createdMs } = command
      return this.#put(step, name, { name, ...limits, createdMs, isCounted: 0, ...NO_USAGE, ...NO_BOUNDS })
    }
    if (owner === undefined) return this.#failed(step, 'OWNER_NOT_FOUND', missing(name).message)
    switch (command.kind) {
      case 'owner-set': {
        const { quotaBytes = owner.quotaBytes, maxPins = owner.maxPins, maxCopies = owner.maxCopies } = command.limits
        const changed = { ...owner, quotaBytes, maxPins, maxCopies, grantedBytes: owner.storedBytes }
        return this.#put(step, name, { ...changed, borrowedBytes: borrowedAfter(changed, 0) })
      }
      case 'owner-count': {
        const storedBytes = this.#counted.get(name)!
        const counted = { ...owner, isBounded: 1, storedBytes, grantedBytes: storedBytes }
        return this.#put(step, name, owner.isBounded ? owner : counted)
      }
      case 'owner-remove':
        return this.#remove(step, owner)
      case 'owner-claim': {
        const refusals = command.claims.flatMap((claim, at) => {
          const claimant = claim.isUnpinned === true ? ownerClaimant(name, 'upload') : ownerClaimant(name)
          const planned = this.planClaim(step, name, claimant, this.#merged(name, claim), {
            isUnlimited: command.isUnlimited
          })
          if ('write' in planned) planned.write()
          else this.#batch.chain(step.index, OUTCOME.error, Buffer.from(planned.code))
          return 'write' in planned ? [] : [{ at, ...planned }]
        })
        if (command.isUnlimited && owner.isBounded) {
          const restored = { ...this.get(name)!, borrowedBytes: owner.borrowedBytes }
          const borrowedBytes = borrowedAfter(restored, 0)
          this.#put(step, name, { ...restored, borrowedBytes, grantedBytes: restored.storedBytes })
        }
        return { result: { ok: true, kind: 'claims', refusals } }
      }
      case 'owner-settle':
        return this.#settle(step, name, command.claim, command.error)
      case 'owner-sweep':
        for (const { cid, index, remains } of command.swept) {
          const { left } = this.#read(name, cid)
          if (left?.index === index)
            this.#change(step, name, cid, { left: remains ? { ...left, bytes: 0 } : undefined })
        }
        return this.#put(step, name, { ...this.get(name)!, isCounted: 1 })
    }
  }

  /** Merges the claim of an upload or a merging request with the owner's pin and pending request. */
  #merged(name: string, claim: NewClaim): NewClaim {
    const { upload, changes, pin: asked } = claim
    if ((upload ?? changes) === undefined) return claim
    const content = this.#read(name, asked.cid)
    const own = ownClaim(content, ownerClaimant(name))
    const base = content.request?.pin ?? own
    const pin = upload ? strengthened(base, asked, upload) : withChanges(base, asked, changes!)
    // The claim may have been allocated for lower factors. Without allocations, it takes over those of the pin.
    const isShort = pin.replicationFactorMax > Math.max(asked.replicationFactorMax, asked.allocations.length)
    const takesOver = pin.replicationFactorMin === -1 || (own !== undefined && isShort)
    return { ...claim, pin: { ...pin, allocations: takesOver ? [] : asked.allocations } }
  }

  #remove(step: CommandContext, owner: StoredOwner): CommandOutcome {
    const { name, pins, unpinned } = owner
    const trashed = Math.max(owner.trashed, owner.superseded, owner.leftovers)
    const names = [...this.#batch.names().values()].filter(({ label }) => ownerIn(label) === name).length
    const left =
      pins + names > 0 ? `pins (${pins}) or names (${names})` : `uploads or removed pins (${unpinned + trashed})`
    if (pins + names + unpinned + trashed > 0)
      return this.#failed(step, 'OWNER_IN_USE', `the owner "${name}" still has ${left}. Remove them first`)
    this.#count--
    this.removed.set(name, step.index)
    this.#batch.endTokensOf(name)
    return this.#put(step, name, undefined)
  }

  #put({ index }: CommandContext, name: string, owner: StoredOwner | undefined): CommandOutcome {
    this.changed.set(name, owner)
    this.#batch.chain(index, OUTCOME.owner, owner === undefined ? Buffer.from(name) : encodeOwner(owner))
    return { result: { ok: true, kind: 'batch' } }
  }

  /**
   * Checks a new claim against the owner's limits. Returns the planned change, or the refusal.
   *
   * @param how - `takesOver` names another claimant of the same owner, whose claim the new one replaces
   */
  planClaim(
    step: CommandContext,
    name: string,
    claimant: Claimant,
    claim: NewClaim,
    how: { readonly isUnlimited?: boolean; readonly takesOver?: Claimant | undefined } = {}
  ): PlannedChange | Refused {
    const { pin, bytes, sharedBytes } = claim
    const owner = this.get(name)
    if (owner === undefined) return missing(name)
    if (this.#batch.isErased(pin.cid)) return { code: 'CONTENT_ERASED', message: erasedMessage(pin.cid) }
    const invalid = (why: string): Refused => ({ code: 'INVALID_CLAIM', message: `cannot pin ${pin.cid}: ${why}` })
    if (pin.type !== 'pin' || pin.protected === true || pin.reference !== undefined)
      return invalid('an owner has no sharded or protected pins')
    if (pin.maxDepth > 0) return invalid('the pin of an owner is direct or recursive')
    if (!isListed({ claimant, pin }) && pin.expireAtMs === undefined) return invalid('an upload needs an expiry')
    const before = this.#read(name, pin.cid)
    const isPin = claimant === ownerClaimant(name)
    const size = bytes ?? (before.claims.some((one) => keepsAllOf(one.pin, pin)) ? before.bytes : undefined)
    if (size === undefined && !isPin) return invalid('its size is not measured')
    const { replaced, skipped } = this.#replacedBy(name, claimant, claim)
    const limited = { ...owner, ...(how.isUnlimited === true && { quotaBytes: 0, maxPins: 0 }) }
    const rest = skipped ? withUsage(owner, usageOf(skipped), usageOf({ ...skipped, request: undefined })) : owner
    const replacedPins = Number(isPin && replaced !== undefined && endsWithPin(replaced))
    const attempt = (after: OwnedContent, excess: string | undefined, old?: OwnedContent): PlannedChange | Refused => {
      if (excess !== undefined) return { code: 'OVER_QUOTA', message: excess }
      const planned = this.#plan(step, before, after)
      if (planned.isTooLarge) return { code: 'TOO_MANY_CLAIMS', message: `${pin.cid} has too many claims` }
      if (owner.isBounded) {
        const addedBytes =
          planned.addedBytes +
          (old === undefined ? 0 : storedBytesOf(old) - storedBytesOf(replaced!)) +
          (skipped === undefined ? 0 : storedBytesOf({ ...skipped, request: undefined }) - storedBytesOf(skipped))
        const isAdditional = isPin && (replaced === undefined || usageOf(replaced).pins === 0)
        const tooLarge = storedExcessOf(limited, addedBytes, !isAdditional)
        if (tooLarge !== undefined) return { code: 'OVER_QUOTA', message: tooLarge }
      }
      return {
        write: () => {
          planned.write()
          if (old !== undefined) this.#plan(step, replaced!, old).write()
          if (skipped !== undefined) this.#change(step, name, skipped.cid, { request: undefined })
        }
      }
    }
    const asPending = (): PlannedChange | Refused => {
      const after = { ...before, request: { pin, error: '', replaces: replaced?.cid } }
      // A pending replacement may exceed `maxPins` by one. The allowance is one pin for the whole owner, because
      // several pending pins may replace the same pin.
      return attempt(after, excessOf(limited, withUsage(rest, usageOf(before), usageOf(after)), replacedPins))
    }
    if (size === undefined) return asPending()
    let after = ending(claiming(before, { claimant, pin }, size), (other) => other.claimant === how.takesOver)
    const grown = withUsage(rest, usageOf(before), usageOf(after))
    let old = replaced && (isPin ? this.#replacing(step, replaced, claim) : replaced)
    // An allowance is only for content that goes again unless it takes the place of other content.
    const isHeld =
      size > before.bytes &&
      (this.#isNamed(owner, pin.cid) ||
        (owner.isBounded > 0 && before.claims.some((one) => one.claimant !== claimant && !isUpload(one))))
    const excessAt = (usage: StoredOwner, spareBytes = 0): string | undefined =>
      excessOf(
        limited,
        usage,
        0,
        isHeld ? 0 : sharedAllowance(owner, spareBytes),
        recheckedBytes(owner, before, { claimant, pin })
      )
    if (replaced === undefined || old === undefined || sharedBytes === undefined)
      return attempt(after, excessAt({ ...grown, pins: grown.pins - replacedPins }, claim.spareBytes), old)
    if (old.claims.length > 0 && sharedBytes > 0) [old, after] = linked(old, after, Math.min(sharedBytes, size))
    // A follow keeps its current content only until the successor has its copies. The quota is checked against the
    // usage that remains after that.
    const isLeaving =
      !isPin &&
      step.removal?.keptUntilMs === undefined &&
      old.claims.every((one) => one.claimant === claimant) &&
      !this.#isNamed(owner, old.cid)
    const usage = withUsage(grown, usageOf(replaced), usageOf(old))
    const excess = excessAt(usage, isLeaving ? usageOf(old).bytes : 0)
    const mustWait = excess === undefined && mustAwaitReplacements(limited, usage)
    // Keep the pin pending, because it may fit once the leader has measured the blocks that the old and new content
    // share.
    if ((excess !== undefined || mustWait) && bytes === undefined && isPin) return asPending()
    if (!mustWait) return attempt(after, excess, old)
    return {
      code: 'REPLACEMENTS_WAITING',
      message: `${pin.cid} waits until earlier replacements of the owner ${name} have their copies`
    }
  }

  /** Whether a name of the owner points to the CID, so that a series would keep it after it is retired. */
  #isNamed({ name, isBounded }: StoredOwner, cid: CidString): boolean {
    return isBounded > 0 && nameFor(this.#batch.names(), cid, name) !== undefined
  }

  /**
   * Finds the content that a new claim replaces. The claim may name a CID that is itself only a pending or failed
   * replacement. That request is then returned as `skipped`, and the new claim replaces the pin that the request would
   * have replaced.
   */
  #replacedBy(
    name: string,
    claimant: Claimant,
    { pin, replaces, sharedBytes }: NewClaim
  ): { readonly replaced?: OwnedContent | undefined; readonly skipped?: OwnedContent } {
    const read = (cid: CidString | undefined) =>
      cid === undefined || cid === pin.cid ? undefined : this.#read(name, cid)
    const isPin = claimant === ownerClaimant(name)
    const replaced = isPin || sharedBytes !== undefined ? read(replaces) : undefined
    const earlier = isPin && sharedBytes !== undefined ? replaced?.request?.replaces : undefined
    return earlier === undefined || ownClaim(replaced!, claimant) !== undefined
      ? { replaced }
      : { replaced: read(earlier), skipped: replaced! }
  }

  /**
   * Removes the owner's own pin, because it is being replaced. From feature level 10 on, a superseded claim keeps the
   * old content until the successor has its copies.
   */
  #replacing(step: CommandContext, before: OwnedContent, { pin: successor, sharedBytes }: NewClaim): OwnedContent {
    const own = ownerClaimant(before.owner)
    const pin = ownClaim(before, own)
    const claimant = supersededClaimant(successor.cid, before.owner)
    const kept =
      pin === undefined || sharedBytes === undefined
        ? before
        : adding(before, { claimant, pin: { ...pin, allocations: [], expireAtMs: undefined } }, 0)
    return this.#removing(step, { ...kept, request: undefined }, (claim) => claim.claimant === own)
  }

  #change(step: CommandContext, name: string, cid: CidString, changes: Partial<OwnedContent>): void {
    const before = this.#read(name, cid)
    this.#plan(step, before, { ...before, ...changes }).write()
  }

  #settle(step: CommandContext, name: string, claim: NewClaim, error: string): CommandOutcome {
    const before = this.#read(name, claim.pin.cid)
    const { request } = before
    const recordOf = (pin: Pin): Buffer => Buffer.from(encodePin({ ...pin, allocations: [] }))
    if (
      request?.error !== '' ||
      request.replaces !== claim.replaces ||
      !recordOf(request.pin).equals(recordOf(claim.pin))
    )
      return this.#failed(step, 'PIN_CHANGED', `${claim.pin.cid} is not pending as it was`)
    const failing = (why: string): PlannedChange => {
      const plan = (error: string) => this.#plan(step, before, { ...before, request: { ...request, error } })
      const whole = plan(why)
      return storedExcessOf(this.get(name)!, whole.addedBytes, true) === undefined ? whole : plan(NO_ROOM_FOR_ERROR)
    }
    const planned =
      claim.bytes === undefined
        ? failing(error || 'it cannot be fetched')
        : this.planClaim(step, name, ownerClaimant(name), claim)
    if ('code' in planned && planned.code === 'REPLACEMENTS_WAITING')
      return this.#failed(step, planned.code, planned.message)
    const settled = 'write' in planned ? planned : failing(planned.message)
    settled.write()
    return { result: { ok: true, kind: 'pin' } }
  }

  /**
   * Removes claims of an owner on a CID. For the owner's own claimant, it removes the request and all claims, except
   * the trash claim and superseded claims. For any other claimant, such as an upload, a series or the trash, it removes
   * only that claim.
   *
   * @param expected - used for expiry. If given, only this claim or request is removed, and only if it has not been
   *   renewed
   */
  unpin(step: CommandContext, name: string, claimant: Claimant, cid: CidString, expected?: Pin): CommandOutcome {
    const before = this.#read(name, cid)
    const isPin = claimant === ownerClaimant(name)
    const isMeant = ({ timestampMs, expireAtMs }: Pin): boolean =>
      expected === undefined || (timestampMs === expected.timestampMs && expireAtMs === expected.expireAtMs)
    const isTotal = isPin && expected === undefined
    const request = isPin && before.request !== undefined && isMeant(before.request.pin) ? before.request : undefined
    const own = isTotal ? listedPin(before) : ownClaim(before, claimant)
    const pin = own !== undefined && isMeant(own) ? own : request?.pin
    if (pin === undefined)
      return this.#failed(step, own ? 'PIN_CHANGED' : 'PIN_NOT_FOUND', `cannot unpin ${cid}: it is not pinned`)
    const hasEnded = (claim: Claim): boolean =>
      isTotal
        ? claim.claimant !== ownerClaimant(name, 'trash') && successorOf(claim) === undefined
        : claim.claimant === claimant && isMeant(claim.pin)
    let rest = request === undefined ? before : { ...before, request: undefined }
    // When a superseded claim is removed, the retention period of the replaced pin starts again, unless its trash entry
    // was purged.
    const { keptUntilMs } = step.removal ?? {}
    if (successorOf({ claimant }) !== undefined && keptUntilMs !== undefined && rest.removed !== undefined)
      rest = keeping(rest, { ...rest.removed, keptUntilMs }, policyIn(this.#batch) !== undefined)
    const planned = this.#plan(step, before, pin === own ? this.#removing(step, rest, hasEnded) : rest)
    planned.write()
    const allocations = (planned.shared?.allocations ?? []).slice(0, Math.max(0, pin.replicationFactorMax))
    const removed = pin === own ? { ...pin, allocations } : pin
    return { result: { ok: true, kind: 'unpin', pin: removed }, record: encodePin(removed) }
  }

  /** Deletes entries of the owner's trash, and removes the claims that keep their content. */
  purge(step: CommandContext, name: string, entries: readonly PurgedEntry[]): void {
    for (const { cidBytes, removedAtMs } of entries) {
      const before = this.#read(name, cidFromBytes(cidBytes))
      if (before.removed?.removedAtMs !== removedAtMs) continue
      const after = ending(before, ({ claimant }) => claimant === ownerClaimant(name, 'trash'))
      this.#plan(step, before, { ...after, removed: undefined }).write()
    }
  }

  /** Removes everything that the owner has of a CID, including its trash entry. */
  erase(step: CommandContext, name: string, cid: CidString): void {
    if (this.#batch.get(ownedKey(name, cid)) !== undefined)
      this.#plan(step, this.#read(name, cid), noContent(name, cid), true).write()
  }

  /**
   * Adds the growth of an owner's tree to its usage, and ends the upload claims on the content that has entered the
   * tree. The quota is checked against the usage after both changes, and a refusal changes nothing.
   */
  resizeTree(
    index: number,
    name: string,
    addedBytes: number,
    releases: readonly CidString[],
    isUnlimited: boolean
  ): Refused | undefined {
    const owner = this.get(name)!
    const released = (before: OwnedContent): OwnedContent =>
      ending(before, ({ claimant }) => claimant === ownerClaimant(name, 'upload'))
    const uploads = releases.filter((cid) => this.has(name, ownerClaimant(name, 'upload'), cid))
    const grown = (usage: StoredOwner): StoredOwner => ({ ...usage, bytes: usage.bytes + addedBytes })
    const after = uploads
      .map((cid) => this.#read(name, cid))
      .reduce((usage, before) => withUsage(usage, usageOf(before), usageOf(released(before))), grown(owner))
    const excess = excessOf(isUnlimited ? { ...owner, quotaBytes: 0 } : owner, after, 0)
    if (excess !== undefined) return { code: 'OVER_QUOTA', message: excess }
    // The tree now keeps this content, so it leaves no leftover.
    for (const cid of uploads) {
      const before = this.#read(name, cid)
      this.#plan({ index }, before, released(before), true).write()
    }
    const borrowedBytes = borrowedAfter({ ...owner, bytes: after.bytes }, after.bytes - owner.bytes)
    this.#put({ index }, name, { ...grown(this.get(name)!), borrowedBytes })
    return undefined
  }

  /** Records that members may still store `bytes` of content that only an old root of the owner's tree leads to. */
  leave(index: number, name: string, cid: CidString, bytes: number, isOfTree: boolean): void {
    this.#change({ index }, name, cid, { left: { mode: 'recursive', bytes, index, ...(isOfTree && { isOfTree }) } })
  }

  has(name: string, claimant: Claimant, cid: CidString): boolean {
    return ownClaim(this.#read(name, cid), claimant) !== undefined
  }

  /** Transfers the claim of a series to the owner's own pin, so that the content stays pinned. */
  handOver(step: CommandContext, name: string, claimant: Claimant, cid: CidString): void {
    const before = this.#read(name, cid)
    const pin = merge([ownerClaimant(name), claimant].flatMap((one) => ownClaim(before, one) ?? []))
    const own = { claimant: ownerClaimant(name), pin: { ...pin, metadata: unmanaged(pin.metadata), allocations: [] } }
    const after = ending(adding(before, own, 0), (claim) => claim.claimant === claimant)
    this.#plan(step, before, after).write()
  }

  /**
   * Removes the claims for which `hasEnded` is true. Content that the owner's remaining pins do not cover moves to its
   * trash, and counts towards its quota during the retention period.
   */
  #removing({ removal }: CommandContext, before: OwnedContent, hasEnded: (claim: Claim) => boolean): OwnedContent {
    const { owner, bytes, removed: earlier } = before
    const after = ending(before, hasEnded)
    const listed = listedPin(before)
    if (removal === undefined || listed === undefined || keepsAllOf(listedPin(after), listed)) return after
    const kept = ownClaim(before, ownerClaimant(owner, 'trash'))
    // A full trash skips only entries without a retention period. An entry that retains content is always created, and
    // `excessOf` limits their number by refusing new pins.
    const usage = this.get(owner)!
    const isFull =
      (earlier === undefined && usage.trashed >= MAX_RECORDS_OF_A_KIND) ||
      // The trash may use only half of the record limit. The other half is reserved for pins, so that removing pins
      // always makes room for new ones.
      (kept === undefined && (usage.recordBytes > recordLimitOf(usage) / 2 || isNearlyFull(usage)))
    if (removal.keptUntilMs === undefined && isFull) return after
    const pin = kept !== undefined && earlier !== undefined && !keepsAllOf(listed, kept) ? earlier.pin : listed
    // Add the trash claim before removing the other claims, because a record without claims loses its `newer` and
    // `older` links.
    return ending(keeping(before, { ...removal, pin, bytes }, policyIn(this.#batch) !== undefined), hasEnded)
  }

  /**
   * Plans the change of an owner's record from `before` to `wanted`. Nothing else may change this CID between this call
   * and the `write` of the plan.
   */
  #plan(
    { index }: CommandContext,
    before: OwnedContent,
    wanted: OwnedContent,
    leavesNothing = !this.get(before.owner)!.isCounted
  ): PlannedChange & { readonly isTooLarge: boolean; readonly addedBytes: number; readonly shared: Pin | undefined } {
    const { owner, cid } = before
    const after = leavesNothing ? wanted : { ...wanted, left: leftoverAfter(before, wanted, index) }
    const added = after.claims.filter((claim) => !before.claims.includes(claim))
    const ended = before.claims.map(({ claimant }) => claimant).filter((claimant) => !ownClaim(after, claimant))
    const shared = this.#share(index, cid, added, ended)
    const key = ownedKey(owner, cid)
    const record = encodeOwned(after)
    const longest = Math.max(MAX_OWNED_BYTES, this.#batch.get(key)?.length ?? 0)
    const isMeasured = this.get(owner)!.isBounded > 0 || this.#counted.has(owner)
    const addedBytes = isMeasured ? storedBytesOf(after, record) - storedBytesOf(before, this.#batch.get(key)) : 0
    const write = (): void => {
      shared.write()
      this.#batch.set(key, record)
      if (isPending(before) !== isPending(after))
        this.#batch.set(pendingKey(owner, cid), isPending(after) ? NOTHING : undefined)
      const usage = withUsage(this.get(owner)!, usageOf(before), usageOf(after))
      this.changed.set(owner, usage.isBounded ? withStored(usage, addedBytes) : usage)
      if (this.#counted.has(owner)) this.#counted.set(owner, this.#counted.get(owner)! + addedBytes)
      this.#batch.chain(index, OUTCOME.owned, record ?? Buffer.from(key))
      for (const older of before.older ?? [])
        if (after.older?.includes(older) !== true && this.#read(owner, older).newer?.cid === cid)
          this.#change({ index }, owner, older, { newer: undefined })
      const isChanged = (claim: Claim, other: OwnedContent): boolean => isListed(claim) && !other.claims.includes(claim)
      if (
        before.request !== after.request ||
        after.claims.some((claim) => isChanged(claim, before)) ||
        before.claims.some((claim) => isChanged(claim, after))
      ) {
        const pins = { before: ownedPinOf(before, shared.before), after: ownedPinOf(after, shared.after) }
        this.changes.push({ owner, cid, ...pins, index })
      }
    }
    return {
      write,
      addedBytes,
      isTooLarge: shared.isTooLarge || (record?.length ?? 0) > longest,
      shared: shared.before
    }
  }

  #read(owner: string, cid: CidString): OwnedContent {
    const record = this.#batch.get(ownedKey(owner, cid))
    return record === undefined ? noContent(owner, cid) : decodeOwned(record)
  }

  #failed({ index }: CommandContext, code: OpErrorCode, message: string): CommandOutcome {
    this.#batch.chain(index, OUTCOME.error, Buffer.from(code))
    return { result: refusal(code, message) }
  }
}

/**
 * Whether removing the owner's own pin lowers its number of pins, because nothing else in this record counts towards
 * `maxPins`.
 */
const endsWithPin = (content: OwnedContent): boolean =>
  usageOf(content).pins === 1 &&
  content.claims.every((claim) => !isListed(claim) || claim.claimant === ownerClaimant(content.owner))

const isUpload = ({ claimant }: Claim): boolean => claimant.endsWith('/upload')

/**
 * While an owner has borrowed, any of its content may be what the allowance has let in, or what it expects to go. A new
 * claim could make that content stay, so it must fit the quota although it does not raise the usage.
 *
 * @returns the part of the usage that must be checked again
 */
function recheckedBytes(owner: StoredOwner, before: OwnedContent, claim: Claim): number {
  const holders = [claim.claimant, ownerClaimant(owner.name)]
  const isKept = holders.some((claimant) => keepsAllOf(ownClaim(before, claimant), claim.pin))
  return owner.borrowedBytes === 0 || isUpload(claim) || isKept ? 0 : usageOf(before).bytes
}

/** Links an old version to its successor, so that their shared blocks count only towards the size of the successor. */
function linked(old: OwnedContent, successor: OwnedContent, sharedBytes: number): [OwnedContent, OwnedContent] {
  const older = [...(successor.older ?? []).filter((cid) => cid !== old.cid), old.cid].slice(-MAX_OLDER)
  return [
    { ...old, newer: { cid: successor.cid, sharedBytes } },
    { ...successor, older }
  ]
}

/** Returns the record after adding a claim whose size is known. */
function claiming(before: OwnedContent, claim: Claim, bytes: number): OwnedContent {
  const { owner, removed } = before
  // A repeated upload of the same root must not shorten the expiry or narrow the mode of the earlier upload.
  const earlier = isListed(claim) ? undefined : ownClaim(before, claim.claimant)
  let after = adding(before, earlier === undefined ? claim : { ...claim, pin: merge([claim.pin, earlier]) }, bytes)
  // Clear `newer`, so that the links between versions never form a cycle. In a cycle, the shared blocks would not count
  // for any version.
  after = { ...after, newer: undefined }
  if (claim.claimant === ownerClaimant(owner)) after = { ...after, request: undefined }
  // The owner does not see its unlisted claims as pins, so they must not keep the content of a private pin public.
  if (claim.claimant === ownerClaimant(owner) && claim.pin.private === true)
    for (const { claimant, pin } of after.claims.filter((other) => !isListed(other) && other.pin.private !== true))
      after = adding(after, { claimant, pin: { ...pin, private: true } }, 0)
  // A pin that covers the content of a trash entry hides the entry. The hidden entry is dropped, unless it still
  // retains content. It must then stay, because the pin might later be removed through a server that has no retention
  // period.
  const isHidden = removed !== undefined && isListed(claim) && keepsAllOf(claim.pin, removed.pin)
  return isHidden && !ownClaim(before, ownerClaimant(owner, 'trash')) ? { ...after, removed: undefined } : after
}
