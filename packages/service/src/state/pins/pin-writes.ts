/**
 * Applies the commands that change pins and the trash, as part of a batch (`pin-batch.ts`). The rules for combining
 * claims are in `claims.ts`.
 *
 * The *scope* of a command names the claimant whose claims it changes. A command without a scope was proposed below
 * feature level 8, before claims existed. Such a command treats the whole pin as a single claim of the operators. It
 * must have exactly the effect that it has in earlier releases, because stored logs contain it, and one server may have
 * applied it before its upgrade. The servers compare checksums of their states (digests).
 */

import type { CidString, Pin } from '@quorate/client/api'
import { isPrivate } from '@quorate/client/api'
import type { Claim, Claimant, PinsetChange } from '@quorate/ports'
import type { BatchAccess, CommandContext, StoredPin } from '../log/batch-access.ts'
import { type CommandOutcome, OUTCOME, refusal } from '../log/op-results.ts'
import type { ClaimScope, OpErrorCode } from '../log/ops.ts'
import type { DecodedOperation } from '../log/read-op.ts'
import { claimantOf, listedBy, type Series } from '../names/series.ts'
import { SeriesWrites } from '../names/series-writes.ts'
import { decodeOwned, ownedKey } from '../owners/owned-content.ts'
import { claimsIn } from '../owners/owner-ops.ts'
import { OwnerWrites, type SharedChange } from '../owners/owner-writes.ts'
import type { StoredOwner } from '../owners/stored-owner.ts'
import { policyIn, putPolicy } from '../policy/policy-writes.ts'
import { OWNED_PREFIX, PIN_PREFIX, SUPERSEDED_PREFIX, TRASH_PREFIX } from '../store/state-store.ts'
import { type ClaimRemoval, erasedMessage } from '../takedown/erase-ops.ts'
import { isEmptyVersion, rootsOf, type StoredTrees } from '../trees/stored-tree.ts'
import { TreeWrites } from '../trees/tree-writes.ts'
import {
  type ClaimedPin,
  claimOf,
  derivePin,
  handedOver,
  idIn,
  isAttempt,
  isOfOperators,
  isOfOwner,
  isOfTree,
  isSpareAttempt,
  isSuperseded,
  OPERATORS,
  onlyOwnersHave,
  ownerOf,
  successorOf,
  superseded,
  supersededClaimant,
  unlessHidden,
  withClaim,
  withOnly,
  withOwnersClaims,
  withoutAttempts,
  withoutClaim,
  withoutOwners
} from './claims.ts'
import { type ClaimChanges, withChanges } from './option-merge.ts'
import { cidFromBytes, cidToBytes, decodePin, encodePin, idOfCid, isProtected } from './pin-codec.ts'
import { decodeEntry, encodeEntry, keepsAllOf, nextEntry } from './removed-pin.ts'
import { decodeClaims, encodeClaims, hasClaims, hasSuperseded, isHidden, isMarked, recordIn } from './stored-claims.ts'
import { strengthened } from './upload-merge.ts'

export const pinKey = (cidBytes: Uint8Array): string => PIN_PREFIX + idOfCid(cidBytes)
export const supersededKey = (cidBytes: Uint8Array): string => SUPERSEDED_PREFIX + idOfCid(cidBytes)
export const trashKey = (cidBytes: Uint8Array): string => TRASH_PREFIX + idOfCid(cidBytes)

/**
 * An owner's record of a CID can refer to other CIDs of that owner, such as a pin that it replaces. Returns the
 * database keys of those other CIDs, so that the batch can load them in advance. Their own references need not be
 * loaded, because no command follows them.
 */
export function linkedKeys(key: string, value: Uint8Array | undefined): readonly string[] {
  if (value === undefined || !key.startsWith(OWNED_PREFIX)) return []
  const { owner, older = [], request } = decodeOwned(value)
  return [older, request?.replaces ?? []].flat().flatMap((cid) => [ownedKey(owner, cid), pinKey(cidToBytes(cid))])
}

/**
 * Maximum size of a stored pin with all its claims, so that the pin fits into a snapshot. The operators' claim is never
 * refused, even if it takes the pin over this limit. The excess is bounded, because that claim alone is smaller than
 * the limit.
 */
const MAX_STORED_BYTES = 768 * 1024
/**
 * An owner's claim is refused if it would make the stored pin larger than this. The limit is lower than
 * `MAX_STORED_BYTES`, so that owners cannot use up the room that the claims of versions and mirrors need.
 */
const MAX_SHARED_BYTES = 640 * 1024
const NOTHING = new Uint8Array(0)

type Command<Kind> = Extract<DecodedOperation, { kind: Kind }>
export type PinCommand = Command<
  | 'pin'
  | 'unpin'
  | 'unpin-unchanged'
  | 'replace'
  | 'purge'
  | 'reallocate'
  | 'protect'
  | 'switch-shards'
  | 'batch'
  | 'series-write'
>

export class PinWrites {
  pinCount: number
  readonly changes: { change: PinsetChange; readonly index: number }[] = []
  readonly owners: OwnerWrites
  readonly trees: TreeWrites
  readonly #batch: BatchAccess
  readonly #series: SeriesWrites

  constructor(
    batch: BatchAccess,
    pinCount: number,
    series: ReadonlyMap<string, Series>,
    owners: ReadonlyMap<string, StoredOwner>,
    trees: StoredTrees
  ) {
    this.#batch = batch
    this.owners = new OwnerWrites(batch, owners, (...change) => this.#share(...change))
    this.pinCount = pinCount
    this.trees = new TreeWrites(
      batch,
      {
        read: (cid) => this.#read(stepAt(0), cidToBytes(cid)),
        put: (index, before, after, successor) => {
          if (after === undefined) this.#delete(stepAt(index), before!, successor)
          else this.#store(stepAt(index), cidToBytes(after.pin.cid), encodeClaims(after), changeOf(after, before))
        },
        isFull: ({ value }) => value.length > MAX_STORED_BYTES
      },
      this.owners,
      trees
    )
    this.#series = new SeriesWrites(
      batch,
      {
        read: (step, cid) => this.#read(step, cidToBytes(cid)),
        claim: (step, pin) =>
          this.#claim(step, { kind: 'pin', pin, cidBytes: cidToBytes(pin.cid), record: encodePin(pin) }),
        change: (step, before, after) =>
          this.#store(step, before.cidBytes, encodeClaims(after), changeOf(after, before)),
        release: (step, before, hasEnded) => this.#release(step, before, hasEnded),
        ended: (step) => this.#ended(step),
        failed: (step, code, message) => this.#failed(step, code, message)
      },
      this.owners,
      series
    )
  }

  get series(): ReadonlyMap<string, Series> {
    return this.#series.all
  }

  /**
   * Adds to `keys` the database keys that a command may read, so that the batch can load them in advance.
   *
   * The CIDs of a series are taken from the state before the batch. This misses a CID that an earlier command of the
   * same batch adds to the series, but the keys of that CID are loaded for that earlier command.
   */
  addKeys(operation: DecodedOperation, keys: Set<string>): void {
    for (const { cid, claimant } of 'endings' in operation ? operation.endings : []) {
      const [cidBytes, owner] = [cidToBytes(cid), claimant && ownerOf(claimant)]
      keys.add(pinKey(cidBytes)).add(owner === undefined ? trashKey(cidBytes) : ownedKey(owner, cid))
    }
    for (const cid of this.#treeCidsIn(operation)) {
      keys.add(pinKey(cidToBytes(cid)))
      if ('tree' in operation && operation.tree !== '') keys.add(ownedKey(operation.tree, cid))
    }
    const owner = 'owner' in operation ? operation.owner : operation.scope && ownerOf(operation.scope.claimant)
    if (owner !== undefined) {
      for (const cid of this.#cidsIn(operation)) keys.add(ownedKey(owner, cid)).add(pinKey(cidToBytes(cid)))
      return
    }
    if (operation.kind === 'purge') for (const { cidBytes } of operation.entries) keys.add(trashKey(cidBytes))
    if (operation.kind === 'series-write') {
      const { series, pin } = operation
      const listed = [this.series.get(series.id) ?? series, series].flatMap(listedBy)
      for (const cid of pin === undefined ? listed : [pin.cid, ...listed]) keys.add(pinKey(cidToBytes(cid)))
      for (const cid of series.retired) keys.add(trashKey(cidToBytes(cid)))
    }
    if (operation.kind === 'replace') keys.add(pinKey(cidToBytes(operation.successor)))
    const root = operation.scope && idIn(operation.scope.claimant, 'root')
    if (root !== undefined) keys.add(pinKey(cidToBytes(root)))
    for (const change of operation.kind === 'batch' ? operation.changes : [operation]) {
      if (!('cidBytes' in change)) continue
      keys.add(pinKey(change.cidBytes))
      if (operation.removal !== undefined && change.kind !== 'pin') keys.add(trashKey(change.cidBytes))
    }
  }

  #treeCidsIn(operation: DecodedOperation): readonly CidString[] {
    if (operation.kind === 'erase') return this.trees.withStaged().flatMap((id) => this.trees.claimed(id))
    if (operation.kind === 'privacy-begin') return this.trees.ids().flatMap((id) => this.trees.claimed(id))
    if (operation.kind === 'owner-remove') return this.trees.claimed(operation.owner)
    if (!('tree' in operation)) return []
    const staged = 'staged' in operation ? rootsOf(operation.staged) : []
    return [...this.trees.claimed(operation.tree), ...staged, ...('releases' in operation ? operation.releases : [])]
  }

  /** Removes an owner, together with its tree if that is empty. A tree that has files keeps the owner. */
  removeOwner(index: number, owner: string): CommandOutcome {
    const { current, staged } = this.trees.get(owner)
    if (!isEmptyVersion(current))
      return this.#failed(stepAt(index), 'OWNER_IN_USE', `the owner "${owner}" still has files. Remove them first`)
    const outcome = this.owners.perform({ index }, { kind: 'owner-remove', owner })
    if (outcome.result.ok && (current ?? staged) !== undefined) this.trees.remove(index, owner)
    return outcome
  }

  #cidsIn(operation: DecodedOperation): readonly CidString[] {
    if (operation.kind === 'owner-sweep') return operation.swept.map(({ cid }) => cid)
    if ('owner' in operation) return claimsIn(operation).flatMap(({ pin, replaces }) => [pin.cid, replaces ?? pin.cid])
    if (operation.kind === 'purge') return operation.entries.map(({ cidBytes }) => cidFromBytes(cidBytes))
    if (operation.kind === 'batch') return operation.changes.flatMap((change) => this.#cidsIn(change))
    if (operation.kind !== 'series-write') return 'cid' in operation ? [operation.cid] : []
    const { series, pin } = operation
    return [this.series.get(series.id) ?? series, series].flatMap(listedBy).concat(pin?.cid ?? [])
  }

  perform(index: number, command: PinCommand): CommandOutcome {
    const first = this.changes.length
    const performed = this.#perform(index, command)
    const successor = command.kind === 'series-write' ? command.series.versions[0]?.cid : undefined
    // If this command unpins old versions of a name or a follow, name the newest version as their successor in the
    // changes that listeners receive.
    for (const entry of successor === undefined ? [] : this.changes.slice(first))
      if (entry.change.type === 'unpin') entry.change = { ...entry.change, successor: successor! }
    return performed
  }

  #perform(index: number, command: PinCommand): CommandOutcome {
    const step = { index, removal: command.removal, scope: command.scope }
    const owner = command.scope && ownerOf(command.scope.claimant)
    if (owner !== undefined) return this.#performFor(owner, step, command.scope!, command)
    switch (command.kind) {
      case 'pin':
        return this.#claim(step, command)
      case 'unpin':
      case 'unpin-unchanged':
        return this.#unpin(step, command)
      case 'replace':
        return this.#replace(step, command)
      case 'reallocate':
      case 'protect':
        return this.#changeShared(step, command)
      case 'switch-shards':
        return this.#switchShards(step, command)
      case 'batch':
        return this.#many(step, command)
      case 'series-write':
        return this.#series.write(step, command)
      case 'purge':
        for (const { cidBytes, removedAtMs } of command.entries) {
          const entry = this.#batch.get(trashKey(cidBytes))
          if (entry === undefined || decodeEntry(entry).removedAtMs !== removedAtMs) continue
          this.#batch.set(trashKey(cidBytes), undefined)
          this.#batch.chain(index, OUTCOME.purged, entry)
        }
        return this.#ended(step)
    }
  }

  /**
   * Removes the claims and the trash entry that an erasure selects. This method ignores protection, so the code that
   * calls it must have checked that the pin is not protected.
   */
  erase(index: number, { cid, claimant }: ClaimRemoval): void {
    const step = stepAt(index)
    const [cidBytes, owner] = [cidToBytes(cid), claimant && ownerOf(claimant)]
    if (owner !== undefined) {
      this.owners.erase(step, owner, cid)
      return
    }
    const before = this.#read(step, cidBytes)
    const hasEnded = (claim: Pick<Claim, 'claimant'>): boolean =>
      !isOfTree(claim) && (claimant === undefined ? !isOfOwner(claim) : claim.claimant === claimant)
    if (before?.claims.some(hasEnded)) this.#release(step, before, hasEnded)
    const entry = this.#batch.get(trashKey(cidBytes))
    if (entry === undefined) return
    this.#batch.set(trashKey(cidBytes), undefined)
    this.#batch.chain(index, OUTCOME.purged, entry)
  }

  /**
   * Applies a pin command on behalf of an owner. Commands that simply add a pin are refused here. Owners add pins with
   * the command `owner-claim` instead, which carries the size of each pin and gives each pin its own result.
   */
  #performFor(owner: string, step: CommandContext, scope: ClaimScope, command: PinCommand): CommandOutcome {
    const { claimant } = scope
    if (command.kind === 'unpin') return this.owners.unpin(step, owner, claimant, command.cid)
    if (command.kind === 'unpin-unchanged')
      return this.owners.unpin(step, owner, claimant, command.cid, decodePin(command.record).pin)
    if (command.kind === 'series-write' && claimant === claimantOf(command.series))
      return this.#series.writeOwned(owner, step, scope, command)
    if (command.kind === 'purge') this.owners.purge(step, owner, command.entries)
    else if (command.kind === 'batch' && command.changes.every((change) => change.kind === 'unpin'))
      for (const { cid } of command.changes) this.owners.unpin(step, owner, claimant, cid)
    else return this.#failed(step, 'INVALID_CLAIM', `${claimant} cannot make a claim with the command ${command.kind}`)
    return this.#ended(step)
  }

  /**
   * An owner's claims are stored in the owner's own record, and are also copied into the pin in the pinset. This method
   * prepares the update of that pin after the owner's claims have changed. Nothing is stored until `write` of the
   * result is called.
   */
  #share(index: number, cid: CidString, added: readonly Claim[], ended: readonly Claimant[]): SharedChange {
    const step = stepAt(index)
    const cidBytes = cidToBytes(cid)
    const before = this.#read(step, cidBytes)
    if (added.length + ended.length === 0)
      return { before: before?.pin, after: before?.pin, isTooLarge: false, write: () => {} }
    const after = withOwnersClaims(before, added, ended)
    const value = after && encodeClaims(after)
    const write = (): void => {
      if (after !== undefined) this.#store(step, cidBytes, value!, changeOf(after, before))
      else if (before !== undefined) this.#delete(step, before)
      this.#series.leave(step, cid, (claimant) => ended.includes(claimant))
    }
    const isTooLarge = (value?.length ?? 0) > Math.max(MAX_SHARED_BYTES, before?.value.length ?? 0)
    return { before: before?.pin, after: after?.pin, isTooLarge, write }
  }

  #many(step: CommandContext, { changes, untilMs }: Command<'batch'>): CommandOutcome {
    let refused: CommandOutcome | undefined
    const merges = step.scope?.merges?.values()
    for (const change of changes) {
      const merge = change.kind === 'pin' ? merges?.next().value : undefined
      const value = untilMs === undefined ? undefined : this.#batch.get(pinKey(change.cidBytes))
      const present = value && withoutOwners(withoutAttempts(decodeClaims(value, new Map())))
      if (present !== undefined && present.pin.timestampMs > untilMs!) continue
      if (change.kind === 'unpin') this.#unpin(step, change)
      else {
        const performed = this.#claim(step, change, merge)
        if (!performed.result.ok) refused = performed
      }
    }
    return refused ?? this.#ended(step)
  }

  #claim(step: CommandContext, { pin, cidBytes, record }: Command<'pin'>, merge?: ClaimChanges): CommandOutcome {
    if (this.#batch.isErased(pin.cid)) return this.#failed(step, 'CONTENT_ERASED', erasedMessage(pin.cid))
    const { claimant = OPERATORS, replaces, upload } = step.scope ?? {}
    const before = this.#read(step, cidBytes)
    const isPlain = step.scope === undefined || (claimant === OPERATORS && !isMarked(pin))
    if (before === undefined && isPlain) return this.#store(step, cidBytes, record, { type: 'pin', pin })
    const own = claimOf(before, claimant)
    const merged = upload ? strengthened(own, pin, upload) : merge ? withChanges(own, pin, merge) : pin
    const after = withClaim(before, { claimant, pin: merged }, replaces)
    if (before !== undefined && !usesClaims(step, before)) {
      const value = isProtected(before.value) && !isProtected(record) ? encodePin(after.pin) : record
      return this.#store(step, cidBytes, value, changeOf(after, before))
    }
    const value = encodeClaims(after)
    if (claimant !== OPERATORS && value.length > Math.max(MAX_STORED_BYTES, before?.value.length ?? 0))
      return this.#failed(step, 'TOO_MANY_CLAIMS', `the claims of ${pin.cid} would have ${value.length} bytes`)
    return this.#store(step, cidBytes, value, changeOf(after, before))
  }

  #unpin(step: CommandContext, command: Command<'unpin' | 'unpin-unchanged'>): CommandOutcome {
    const removable = this.#removable(step, command)
    if ('result' in removable) return removable
    const claimant = step.scope?.claimant ?? OPERATORS
    return isSuperseded({ claimant })
      ? this.#endSuperseded(step, removable.before, claimant)
      : this.#release(step, removable.before, removable.hasEnded)
  }

  /**
   * Replaces one pin with another. All checks on both pins come before the first change, so that a refusal changes
   * nothing.
   */
  #replace(step: CommandContext, command: Command<'replace'>): CommandOutcome {
    const removable = this.#removable(step, command)
    if ('result' in removable) return removable
    const { before, hasEnded } = removable
    if (step.scope === undefined || isSuperseded(step.scope) || before.pin.type !== 'pin')
      return this.#failed(
        step,
        'INVALID_CLAIM',
        `this pin type cannot be updated: ${command.cid} is a ${before.pin.type}`
      )
    const after = superseded(before, supersededClaimant(command.successor), hasEnded)
    const { length } = encodeClaims(after)
    if (length > Math.max(MAX_STORED_BYTES, before.value.length))
      return this.#failed(step, 'TOO_MANY_CLAIMS', `the claims of ${command.cid} would have ${length} bytes`)
    const claimed = command.claim && this.#claim(step, command.claim)
    return claimed?.result.ok === false ? claimed : this.#release(step, before, hasEnded, after)
  }

  /**
   * Removes a superseded claim, which has kept the content of a replaced pin until its successor had its copies.
   *
   * The replaced pin has been in the trash since the replacement. Its retention period starts again now, unless the
   * trash entry has been purged.
   *
   * The old pin may have been protected since the replacement. If removing the claim would then release protected
   * content, the claim is transferred to the operators instead.
   */
  #endSuperseded({ index, removal }: CommandContext, before: StoredPin, claimant: Claimant): CommandOutcome {
    const step = { index, removal: undefined, scope: { claimant } }
    const rest = withoutClaim(before, claimant)
    const after =
      before.pin.protected === true && !keepsAllOf(rest?.pin, before.pin) ? handedOver(before, claimant) : rest
    const stored = removal?.keptUntilMs === undefined ? undefined : this.#batch.get(trashKey(before.cidBytes))
    if (stored !== undefined) {
      const { record, ...entry } = decodeEntry(stored)
      const keptUntilMs = Math.max(entry.keptUntilMs ?? 0, removal!.keptUntilMs!)
      const renewed = encodeEntry({ ...entry, keptUntilMs }, record)
      this.#batch.set(trashKey(before.cidBytes), renewed)
      this.#batch.chain(index, OUTCOME.trashed, renewed)
    }
    return this.#release(step, before, (claim) => claim.claimant === claimant, after)
  }

  /**
   * Checks whether a command may remove claims from a pin, and selects the claims.
   *
   * An `unpin` or a `replace` by the operators selects their own claim and the claims of the features that act for
   * them, such as mirrors. Such a command is refused if the pin is a shard that a sharded root still claims. Any other
   * command selects only the claim of the claimant that it names.
   *
   * @returns the stored pin and a predicate that selects the claims to remove, or the refusal of the command
   */
  #removable(
    step: CommandContext,
    command: Command<'unpin' | 'unpin-unchanged' | 'replace'>
  ): { readonly before: StoredPin; readonly hasEnded: HasEnded } | CommandOutcome {
    const { claimant = OPERATORS, reference } = step.scope ?? {}
    const failed = (code: OpErrorCode, why: string): CommandOutcome =>
      this.#failed(step, code, `cannot ${command.kind === 'replace' ? 'replace' : 'unpin'} ${command.cid}: ${why}`)
    const before = this.#read(step, command.cidBytes)
    const isTotal = command.kind !== 'unpin-unchanged' && claimant === OPERATORS
    const own = isTotal ? unlessHidden(before) : claimOf(before, claimant)
    if (before === undefined || own === undefined) return failed('PIN_NOT_FOUND', 'it is not part of the pinset')
    if (isTotal && !before.claims.some(isOfOperators)) return failed('PIN_NEEDED', onlyOwnersHave(before))
    if (command.kind === 'unpin-unchanged') {
      const record = usesClaims(step, before) ? encodePin(own) : before.value
      if (Buffer.compare(record, command.record) !== 0) return failed('PIN_CHANGED', 'it has changed')
    }
    if (before.pin.protected === true && !isSuperseded({ claimant }) && !isSpareAttempt({ claimant }, before.claims))
      return failed('PIN_PROTECTED', 'it is protected. Remove the protection first: quorate-ctl pin unprotect')
    const [needing] = isTotal ? before.claims.flatMap((claim) => idIn(claim.claimant, 'root') ?? []) : []
    if (needing !== undefined) return failed('PIN_NEEDED', `${needing} needs it. Unpin that instead`)
    const root = idIn(claimant, 'root')
    const current = root === undefined ? undefined : this.#read(step, cidToBytes(root))?.pin
    if (current?.type === 'meta-pin' && current.reference !== reference)
      return failed('PIN_NEEDED', `${root} was pinned again`)
    return { before, hasEnded: isTotal ? isOfOperators : (claim) => claim.claimant === claimant }
  }

  /**
   * Removes the claims for which `hasEnded` is true. If the command asks for a trash entry (`step.removal`), the pin is
   * also recorded in the trash, unless the remaining claims still keep all of its content.
   *
   * @param after - the pin that remains, or undefined if no claim remains
   */
  #release(
    step: CommandContext,
    before: StoredPin,
    hasEnded: HasEnded,
    after = withOnly(before, (claim) => !hasEnded(claim))
  ): CommandOutcome {
    const { index, removal } = step
    const { cidBytes } = before
    // The pin goes into the operators' trash even if an owner's claim still keeps the content. The owner could remove
    // that claim at any time, and doing so would create no entry in the operators' trash.
    // The same holds for the claim of a waiting request, which is itself no pin that anybody would restore.
    const { pin } = withoutOwners(withoutAttempts(before)) ?? before
    const endsOnlyAttempts = before.claims.some(isAttempt) && before.claims.filter(hasEnded).every(isAttempt)
    const record = pin === before.pin ? recordIn(before.value) : encodePin(pin)
    if (removal !== undefined && !endsOnlyAttempts && !keepsAllOf(withoutOwners(withoutAttempts(after))?.pin, pin)) {
      const entry = nextEntry(removal, pin, record, this.#batch.get(trashKey(cidBytes)))
      this.#batch.set(trashKey(cidBytes), entry)
      this.#batch.chain(index, OUTCOME.trashed, entry)
    }
    if (after === undefined) this.#delete(step, before)
    else this.#store(step, cidBytes, encodeClaims(after), changeOf(after, before))
    this.#series.leave(step, pin.cid, (claimant) =>
      after === undefined ? !isOfOwner({ claimant }) : hasEnded({ claimant })
    )
    this.#batch.chain(index, OUTCOME.unpin, record)
    return { result: { ok: true, kind: 'unpin', pin }, record }
  }

  #delete({ index }: CommandContext, { pin, claims, cidBytes }: StoredPin, next?: CidString): void {
    this.pinCount--
    const successor = next ?? claims.map(successorOf).find((cid) => cid !== undefined)
    const change = { type: 'unpin', cid: pin.cid, pin, ...(successor && { successor }) } as const
    this.#write(index, cidBytes, undefined, change)
  }

  /**
   * Writes or deletes a pin. Every change of a pin goes through this method, so that the index of pins with superseded
   * claims stays up to date.
   */
  #write(
    index: number,
    cidBytes: Uint8Array,
    value: Uint8Array | undefined,
    change: Exclude<PinsetChange, { type: 'restored' }>
  ): void {
    const key = pinKey(cidBytes)
    const before = this.#batch.get(key)
    this.#batch.set(key, value)
    const policy = isPrivate(change.pin) ? policyIn(this.#batch) : undefined
    if (policy?.hasPrivateContent === false) putPolicy(this.#batch, index, { ...policy, hasPrivateContent: true })
    if (hasSuperseded(before) !== hasSuperseded(value))
      this.#batch.set(supersededKey(cidBytes), hasSuperseded(value) ? NOTHING : undefined)
    const staysHidden = isHidden(before) && (value === undefined || isHidden(value))
    const hidden = staysHidden ? 'already' : isHidden(value) && 'now'
    this.changes.push({ change: hidden ? { ...change, hidden } : change, index })
  }

  /**
   * Changes the allocations or the protection, which belong to the pin as a whole. The claims keep their own options.
   */
  #changeShared(step: CommandContext, command: Command<'reallocate' | 'protect'>): CommandOutcome {
    const cannot = `cannot ${command.kind === 'protect' ? 'protect' : 'move'} ${command.cid}`
    const before = this.#read(step, command.cidBytes)
    if (before === undefined || (command.kind === 'protect' && isHidden(before.value)))
      return this.#failed(step, 'PIN_NOT_FOUND', `${cannot}: it is not part of the pinset`)
    if (command.kind === 'reallocate' && before.pin.allocations.join() !== command.from.join())
      return this.#failed(step, 'PIN_CHANGED', `${cannot}: its allocations have changed`)
    const changed = command.kind === 'protect' ? { protected: command.protected } : { allocations: [...command.to] }
    const after = derivePin(before.claims, { ...before.pin, ...changed })
    const value = usesClaims(step, before) ? encodeClaims(after) : encodePin(after.pin)
    return this.#store(step, command.cidBytes, value, changeOf(after, before))
  }

  #switchShards({ index }: CommandContext, { cid, cidBytes, from, to }: Command<'switch-shards'>): CommandOutcome {
    const step = stepAt(index)
    const before = this.#read(step, cidBytes)
    if (before?.pin.type !== 'meta-pin' || before.pin.reference !== from)
      return this.#failed(step, 'PIN_CHANGED', `cannot give ${cid} new shards: it was removed or pinned again`)
    const after = derivePin(before.claims, { ...before.pin, reference: to })
    return this.#store(step, cidBytes, encodeClaims(after), changeOf(after, before))
  }

  #read({ scope }: CommandContext, cidBytes: Uint8Array): StoredPin | undefined {
    const value = this.#batch.get(pinKey(cidBytes))
    if (value === undefined) return undefined
    if (scope !== undefined || hasClaims(value)) return { ...decodeClaims(value, this.series), cidBytes, value }
    const { pin } = decodePin(value)
    return { pin, claims: [{ claimant: OPERATORS, pin }], cidBytes, value }
  }

  #store({ index }: CommandContext, cidBytes: Uint8Array, value: Uint8Array, change: PinChange): CommandOutcome {
    if (change.before === undefined) this.pinCount++
    this.#write(index, cidBytes, value, change)
    this.#batch.chain(index, OUTCOME.pin, value)
    return { result: { ok: true, kind: 'pin' } }
  }

  #ended({ index }: CommandContext): CommandOutcome {
    this.#batch.chain(index, OUTCOME.batch, NOTHING)
    return { result: { ok: true, kind: 'batch' } }
  }

  #failed({ index }: CommandContext, code: OpErrorCode, message: string): CommandOutcome {
    this.#batch.chain(index, OUTCOME.error, Buffer.from(code))
    return { result: refusal(code, message) }
  }
}

const stepAt = (index: number): CommandContext => ({ index, removal: undefined, scope: { claimant: OPERATORS } })

type HasEnded = (claim: Pick<Claim, 'claimant'>) => boolean
type PinChange = Extract<PinsetChange, { type: 'pin' }>

/**
 * Whether the pin must be stored with its list of claims, instead of in the format from before claims existed.
 *
 * A command that names no claimant (`scope`) was proposed before the cluster supported claims, and normally writes the
 * old format. But it may be applied after other commands have given the pin claims, and it must not drop those claims.
 */
const usesClaims = ({ scope }: CommandContext, { value }: StoredPin): boolean => scope !== undefined || hasClaims(value)

function changeOf({ pin, claims }: ClaimedPin, before: { readonly pin: Pin } | undefined): PinChange {
  const isSoleClaim = claims.length === 1 && claims[0]!.claimant === OPERATORS
  return { type: 'pin', pin, ...(before && { before: before.pin }), ...(!isSoleClaim && { claims }) }
}
