/**
 * Applies the commands that change owners and their claims, as a part of a batch (`pin-batch.ts`). Every change of a claim goes through `#plan`, which
 * keeps the owner's record, its usage and the pin of the cluster in step.
 */

import type { CidString, Pin } from '@quorate/client/api'
import { type Claim, type Claimant, type OwnedPin, ownerIn, type Removal } from '@quorate/ports'
import type { BatchAccess } from './batch-access.ts'
import { merge, ownerClaimant, successorOf, supersededClaimant } from './claims.ts'
import { erasedMessage } from './erase-ops.ts'
import { unmanaged } from './marks.ts'
import { type CommandOutcome, OUTCOME, refusal } from './op-results.ts'
import type { OpErrorCode, PurgedEntry, Refused } from './ops.ts'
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
import type { NewClaim, OwnerOperation } from './owner-ops.ts'
import { cidFromBytes, encodePin } from './pin-codec.ts'
import { keepsAllOf } from './removed-pin.ts'
import { OWNER_PREFIX, type StoreWrite } from './state-store.ts'
import {
  encodeOwner,
  excessOf,
  MAX_OWNERS,
  MAX_RECORDS_OF_A_KIND,
  mustAwaitReplacements,
  NO_USAGE,
  recordLimitOf,
  type StoredOwner,
  withUsage
} from './stored-owner.ts'

/** No claim makes the record of an owner larger than this, so that it fits into a snapshot. */
const MAX_OWNED_BYTES = 512 * 1024
/** If one CID replaces more pins than this, the earliest of them count in full again. */
const MAX_OLDER = 16
const NOTHING = new Uint8Array(0)

/** The change of one CID for one owner. `pin` is undefined if the owner has none. */
export interface OwnerChange {
  readonly owner: string
  readonly cid: CidString
  readonly before: OwnedPin | undefined
  readonly after: OwnedPin | undefined
  readonly index: number
}

/** What a change of an owner's claims makes of the pin of the cluster. */
export interface SharedChange {
  readonly before: Pin | undefined
  readonly after: Pin | undefined
  readonly isTooLarge: boolean
  write(): void
}

/** @param added - without allocations, such a claim takes those of the pin */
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

/** A change that is checked, and not yet made. */
export interface PlannedChange {
  write(): void
}

export const missing = (owner: string): Refused => ({
  code: 'OWNER_NOT_FOUND',
  message: `there is no owner "${owner}"`
})

export class OwnerWrites {
  /** The owners that this batch has changed; undefined for one that it has removed. */
  readonly changed = new Map<string, StoredOwner | undefined>()
  readonly changes: OwnerChange[] = []
  /** The index at which each owner was removed. */
  readonly removed = new Map<string, number>()
  readonly #batch: BatchAccess
  readonly #stored: ReadonlyMap<string, StoredOwner>
  readonly #share: ShareClaims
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
      return this.#put(step, name, { name, ...command.limits, createdMs: command.createdMs, isCounted: 0, ...NO_USAGE })
    }
    if (owner === undefined) return this.#failed(step, 'OWNER_NOT_FOUND', missing(name).message)
    switch (command.kind) {
      case 'owner-set': {
        const { quotaBytes = owner.quotaBytes, maxPins = owner.maxPins, maxCopies = owner.maxCopies } = command.limits
        return this.#put(step, name, { ...owner, quotaBytes, maxPins, maxCopies })
      }
      case 'owner-remove':
        return this.#remove(step, owner)
      case 'owner-claim': {
        const refusals = command.claims.flatMap((claim, at) => {
          const claimant = claim.isUnpinned === true ? ownerClaimant(name, 'upload') : ownerClaimant(name)
          const planned = this.planClaim(step, name, claimant, claim, { isUnlimited: command.isUnlimited })
          if ('write' in planned) planned.write()
          else this.#batch.chain(step.index, OUTCOME.error, Buffer.from(planned.code))
          return 'write' in planned ? [] : [{ at, ...planned }]
        })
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

  /** @param how - `takesOver`: another claimant of the same owner, whose claim ends */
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
      // Several pending pins may replace the same one, so they get one spare pin together.
      return attempt(after, excessOf(limited, withUsage(rest, usageOf(before), usageOf(after)), replacedPins))
    }
    if (size === undefined) return asPending()
    let after = ending(claiming(before, { claimant, pin }, size), (other) => other.claimant === how.takesOver)
    const grown = withUsage(rest, usageOf(before), usageOf(after))
    let old = replaced && (isPin ? this.#replacing(step, replaced, claim) : replaced)
    if (replaced === undefined || old === undefined || sharedBytes === undefined)
      return attempt(after, excessOf(limited, { ...grown, pins: grown.pins - replacedPins }, 0), old)
    if (old.claims.length > 0 && sharedBytes > 0) [old, after] = linked(old, after, Math.min(sharedBytes, size))
    // A follow keeps its current content until the successor has its copies. The quota judges what is left after that.
    const isLeaving =
      !isPin && step.removal?.keptUntilMs === undefined && old.claims.every((one) => one.claimant === claimant)
    const usage = withUsage(grown, usageOf(replaced), usageOf(old))
    const excess = excessOf(limited, usage, 0, isLeaving ? usageOf(old).bytes : 0)
    const mustWait = excess === undefined && mustAwaitReplacements(limited, usage)
    // It may fit once the leader has measured what the two have in common.
    if ((excess !== undefined || mustWait) && bytes === undefined && isPin) return asPending()
    if (!mustWait) return attempt(after, excess, old)
    return {
      code: 'REPLACEMENTS_WAITING',
      message: `${pin.cid} waits until earlier replacements of the owner ${name} have their copies`
    }
  }

  /** @returns `skipped`: a replacement that was itself pending or had failed. The new claim takes its place */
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

  /** Ends the owner's own pin. From feature level 10 on, a superseded claim keeps its content until the successor has its copies. */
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
    const failing = (why: string): PlannedChange =>
      this.#plan(step, before, { ...before, request: { ...request, error: why } })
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
   * Ends all that the owner has pinned or asked for, or the one claim of an upload, a series or the trash.
   *
   * @param expected - ends only this claim or request, and only if it has not been made again. For expiry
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
    // The retention period of a replaced pin begins again when it is released, unless its entry of the trash was purged.
    const { keptUntilMs } = step.removal ?? {}
    if (successorOf({ claimant }) !== undefined && keptUntilMs !== undefined && rest.removed !== undefined)
      rest = keeping(rest, { ...rest.removed, keptUntilMs })
    const planned = this.#plan(step, before, pin === own ? this.#removing(step, rest, hasEnded) : rest)
    planned.write()
    const allocations = (planned.shared?.allocations ?? []).slice(0, Math.max(0, pin.replicationFactorMax))
    const removed = pin === own ? { ...pin, allocations } : pin
    return { result: { ok: true, kind: 'unpin', pin: removed }, record: encodePin(removed) }
  }

  /** Deletes entries of the owner's trash, and ends the claims that keep their content. */
  purge(step: CommandContext, name: string, entries: readonly PurgedEntry[]): void {
    for (const { cidBytes, removedAtMs } of entries) {
      const before = this.#read(name, cidFromBytes(cidBytes))
      if (before.removed?.removedAtMs !== removedAtMs) continue
      const after = ending(before, ({ claimant }) => claimant === ownerClaimant(name, 'trash'))
      this.#plan(step, before, { ...after, removed: undefined }).write()
    }
  }

  /** Ends all that the owner has of a CID, also in its trash. */
  erase(step: CommandContext, name: string, cid: CidString): void {
    if (this.#batch.get(ownedKey(name, cid)) !== undefined)
      this.#plan(step, this.#read(name, cid), noContent(name, cid), true).write()
  }

  has(name: string, claimant: Claimant, cid: CidString): boolean {
    return ownClaim(this.#read(name, cid), claimant) !== undefined
  }

  /** Ends the claim of a series, and lets the owner's own pin keep what it has kept. */
  handOver(step: CommandContext, name: string, claimant: Claimant, cid: CidString): void {
    const before = this.#read(name, cid)
    const pin = merge([ownerClaimant(name), claimant].flatMap((one) => ownClaim(before, one) ?? []))
    const own = { claimant: ownerClaimant(name), pin: { ...pin, metadata: unmanaged(pin.metadata), allocations: [] } }
    const after = ending(adding(before, own, 0), (claim) => claim.claimant === claimant)
    this.#plan(step, before, after).write()
  }

  /** Ends claims. What the owner's pins no longer keep goes to its trash, where it counts for as long as it is kept. */
  #removing({ removal }: CommandContext, before: OwnedContent, hasEnded: (claim: Claim) => boolean): OwnedContent {
    const { owner, bytes, removed: earlier } = before
    const after = ending(before, hasEnded)
    const listed = listedPin(before)
    if (removal === undefined || listed === undefined || keepsAllOf(listedPin(after), listed)) return after
    const kept = ownClaim(before, ownerClaimant(owner, 'trash'))
    // An entry that keeps content is always made. `excessOf` limits those, by refusing new pins.
    const usage = this.get(owner)!
    const isFull =
      (earlier === undefined && usage.trashed >= MAX_RECORDS_OF_A_KIND) ||
      // The other half is for pins, so that removing some always makes room for others.
      (kept === undefined && usage.recordBytes > recordLimitOf(usage) / 2)
    if (removal.keptUntilMs === undefined && isFull) return after
    const pin = kept !== undefined && earlier !== undefined && !keepsAllOf(listed, kept) ? earlier.pin : listed
    // In this order, because content that has no claim for a moment loses its links to other versions.
    return ending(keeping(before, { ...removal, pin, bytes }), hasEnded)
  }

  /** Nothing else may change this CID between the plan and its `write`. */
  #plan(
    { index }: CommandContext,
    before: OwnedContent,
    wanted: OwnedContent,
    leavesNothing = !this.get(before.owner)!.isCounted
  ): PlannedChange & { readonly isTooLarge: boolean; readonly shared: Pin | undefined } {
    const { owner, cid } = before
    const after = leavesNothing ? wanted : { ...wanted, left: leftoverAfter(before, wanted, index) }
    const added = after.claims.filter((claim) => !before.claims.includes(claim))
    const ended = before.claims.map(({ claimant }) => claimant).filter((claimant) => !ownClaim(after, claimant))
    const shared = this.#share(index, cid, added, ended)
    const key = ownedKey(owner, cid)
    const record = encodeOwned(after)
    const longest = Math.max(MAX_OWNED_BYTES, this.#batch.get(key)?.length ?? 0)
    const write = (): void => {
      shared.write()
      this.#batch.set(key, record)
      if (isPending(before) !== isPending(after))
        this.#batch.set(pendingKey(owner, cid), isPending(after) ? NOTHING : undefined)
      this.changed.set(owner, withUsage(this.get(owner)!, usageOf(before), usageOf(after)))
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
    return { write, isTooLarge: shared.isTooLarge || (record?.length ?? 0) > longest, shared: shared.before }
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

/** Whether the end of the owner's own pin leaves nothing that counts for `maxPins`. */
const endsWithPin = (content: OwnedContent): boolean =>
  usageOf(content).pins === 1 &&
  content.claims.every((claim) => !isListed(claim) || claim.claimant === ownerClaimant(content.owner))

/** Records that two versions share blocks, which then count for the newer one alone. */
function linked(old: OwnedContent, successor: OwnedContent, sharedBytes: number): [OwnedContent, OwnedContent] {
  const older = [...(successor.older ?? []).filter((cid) => cid !== old.cid), old.cid].slice(-MAX_OLDER)
  return [
    { ...old, newer: { cid: successor.cid, sharedBytes } },
    { ...successor, older }
  ]
}

/** The content with a measured claim. */
function claiming(before: OwnedContent, claim: Claim, bytes: number): OwnedContent {
  const { owner, removed } = before
  // An upload does not shorten or narrow an earlier one of the same root.
  const earlier = isListed(claim) ? undefined : ownClaim(before, claim.claimant)
  let after = adding(before, earlier === undefined ? claim : { ...claim, pin: merge([claim.pin, earlier]) }, bytes)
  // So the links between versions never form a circle, in which shared blocks would count for none of them.
  after = { ...after, newer: undefined }
  if (claim.claimant === ownerClaimant(owner)) after = { ...after, request: undefined }
  // An entry of the trash that a pin hides stays only while it keeps content, because the pin may be removed at a server that keeps nothing.
  const isHidden = removed !== undefined && isListed(claim) && keepsAllOf(claim.pin, removed.pin)
  return isHidden && !ownClaim(before, ownerClaimant(owner, 'trash')) ? { ...after, removed: undefined } : after
}
