/**
 * Applies the commands that change trees (`tree-ops.ts`), as part of a batch (`pin-batch.ts`). A tree has one claim on
 * each root of its current version and of its staged version. No other command adds or ends these claims.
 */

import type { CidString, PeerIdString, Pin } from '@quorate/client/api'
import type { Claimant } from '@quorate/ports'
import type { BatchAccess, StoredPin } from '../log/batch-access.ts'
import { fenceIn } from '../log/fence.ts'
import { type CommandOutcome, OUTCOME, refusal } from '../log/op-results.ts'
import type { Refused } from '../log/ops.ts'
import { missing, type OwnerWrites } from '../owners/owner-writes.ts'
import type { StoredOwner } from '../owners/stored-owner.ts'
import {
  type ClaimedPin,
  claimOf,
  derivePin,
  handedOver,
  merge,
  treeClaimant,
  UPLOAD,
  withClaim,
  withoutClaim
} from '../pins/claims.ts'
import { LINEAGE, lineageFor } from '../pins/marks.ts'
import { keepsAllOf } from '../pins/removed-pin.ts'
import { policyIn, putPolicy } from '../policy/policy-writes.ts'
import { NO_RULES } from '../policy/stored-policy.ts'
import { erasedMessage } from '../takedown/erase-ops.ts'
import { syncsKey, withSyncs } from './last-syncs.ts'
import {
  encodePurged,
  encodeTree,
  isEmptyVersion,
  purgedKey,
  rootsOf,
  type StagedVersion,
  type StoredTree,
  type StoredTrees,
  type TreeVersion,
  totalBytesOf,
  treeIn,
  treeKey,
  withEdits
} from './stored-tree.ts'
import type { TreeOperation } from './tree-ops.ts'

/** The access to the pinset that `pin-writes.ts` provides. */
export interface TreePins {
  read(cid: CidString): StoredPin | undefined
  /** Stores a pin, or deletes it if `after` is undefined. `successor` is the root that takes its place. */
  put(index: number, before: StoredPin | undefined, after: ClaimedPin | undefined, successor?: CidString): void
  /** Whether the pin has too many claims to accept another one. */
  isFull(pin: StoredPin): boolean
}

type Command<Kind> = Extract<TreeOperation, { kind: Kind }>

/**
 * The number of old versions of owners' trees that have no leftover, after which the leader makes the members delete
 * them (`features/owners/sweeper.ts`).
 */
export const UNRECORDED_VERSIONS = 1000

/**
 * Returns how many bytes one change of an owner's tree may free without leaving a leftover in the state. Small writes
 * then cost no record, and all unrecorded versions together free no more than one quota, or half of it from the
 * owner's `owner-count` on.
 */
const unrecordedBytes = ({ quotaBytes, isBounded }: StoredOwner): number =>
  Math.min(2 ** 20, (quotaBytes || Infinity) / (isBounded ? 2 : 1) / UNRECORDED_VERSIONS)

export class TreeWrites {
  /** The trees that this batch has changed, by ID. The value is undefined for a tree that it has removed. */
  readonly changed = new Map<string, StoredTree | undefined>()
  readonly #batch: BatchAccess
  readonly #pins: TreePins
  readonly #owners: OwnerWrites
  readonly #stored: StoredTrees

  /** @param stored - the trees before the batch */
  constructor(batch: BatchAccess, pins: TreePins, owners: OwnerWrites, stored: StoredTrees) {
    this.#batch = batch
    this.#pins = pins
    this.#owners = owners
    this.#stored = stored
  }

  get(id: string): StoredTree {
    return this.changed.has(id) ? (this.changed.get(id) ?? treeIn(new Map(), id)) : treeIn(this.#stored, id)
  }

  /** Returns the CIDs on which a tree has claims. */
  claimed(id: string): CidString[] {
    const { current, staged } = this.get(id)
    return [...rootsOf(current), ...rootsOf(staged)]
  }

  ids(): string[] {
    return [...new Set([...this.#stored.keys(), ...this.changed.keys()])].sort()
  }

  /** Returns the IDs of the trees that have a staged version. */
  withStaged(): string[] {
    return this.ids().filter((id) => this.get(id).staged)
  }

  /** Applies `privacy-begin`. The claims of trees must say that they are private, because others can inherit them. */
  beginPrivacy(index: number, beganAtMs: number): void {
    if (policyIn(this.#batch) !== undefined) return
    putPolicy(this.#batch, index, { beganAtMs, rules: NO_RULES, hasPrivateContent: false })
    for (const id of this.ids()) this.#claimAgain(index, this.get(id))
  }

  #claimAgain(index: number, tree: StoredTree): void {
    for (const cid of new Set(this.claimed(tree.id))) this.#claim(index, tree, cid, [])
  }

  perform(index: number, command: TreeOperation): CommandOutcome {
    const refused = this.#perform(index, command)
    if (refused === undefined) this.#batch.chain(index, OUTCOME.batch)
    else this.#batch.chain(index, OUTCOME.error, Buffer.from(refused.code))
    return { result: refused === undefined ? { ok: true, kind: 'batch' } : refusal(refused.code, refused.message) }
  }

  #perform(index: number, command: TreeOperation): Refused | undefined {
    const tree = this.get(command.tree)
    if (tree.id !== '' && this.#owners.get(tree.id) === undefined) return missing(tree.id)
    if (command.kind === 'tree-keep') return void this.#put(index, { ...tree, keepMs: command.keepMs })
    if (command.kind === 'tree-public') {
      this.#put(index, { ...tree, isPublic: command.isPublic || undefined })
      return void this.#claimAgain(index, this.get(tree.id))
    }
    if (command.revision !== tree.revision)
      return { code: 'TREE_CHANGED', message: `the tree has the revision ${tree.revision}, not ${command.revision}` }
    if (command.kind === 'tree-remove') return void this.remove(index, tree.id)
    if (command.kind === 'tree-switch') {
      const { staged } = tree
      if (staged?.root === command.root && staged.outer === command.outer)
        return this.#switch(index, tree, staged, command)
      return { code: 'TREE_CHANGED', message: `${command.root} is not the staged root of the tree` }
    }
    if (command.kind === 'tree-commit') {
      if (tree.staged !== undefined || command.fence <= fenceIn(this.#batch))
        return { code: 'TREE_CHANGED', message: `the leases of ${command.staged.root} may have ended` }
      return this.#checkStage(tree, command.staged) ?? this.#switch(index, tree, command.staged, command)
    }
    if (command.kind === 'tree-purged') {
      const record = encodePurged(tree.id, command.purged)
      this.#batch.set(purgedKey(tree.id), record)
      return void this.#batch.chain(index, OUTCOME.tree, record)
    }
    const refused = command.staged && this.#checkStage(tree, command.staged)
    if (refused !== undefined) return refused
    this.cancel(index, tree.id)
    if (command.staged === undefined) return undefined
    this.#claimStaged(index, tree, command.staged)
    return void this.#put(index, { ...tree, staged: command.staged })
  }

  #checkStage({ id, current }: StoredTree, staged: StagedVersion): Refused | undefined {
    for (const cid of rootsOf(staged)) {
      if (this.#batch.isErased(cid)) return { code: 'CONTENT_ERASED', message: erasedMessage(cid) }
      const pin = this.#pins.read(cid)
      if (id !== '' && pin !== undefined && !claimOf(pin, treeClaimant(id)) && this.#pins.isFull(pin))
        return { code: 'TOO_MANY_CLAIMS', message: `${cid} has too many claims` }
    }
    // A tree keeps the copies that it has, even if its owner's limit has been lowered since.
    const copiesOf = ({ replicationFactorMax: max }: TreeVersion): number => (max === -1 ? Infinity : max)
    const limit = this.#owners.get(id)?.maxCopies || Infinity
    if (copiesOf(staged) <= Math.max(limit, current === undefined ? 0 : copiesOf(current))) return undefined
    const asked = staged.replicationFactorMax === -1 ? 'a copy on every peer' : `${staged.replicationFactorMax} copies`
    return { code: 'INVALID_CLAIM', message: `the owner ${id} may have at most ${limit} copies, and asks for ${asked}` }
  }

  #claimStaged(index: number, tree: StoredTree, staged: StagedVersion): void {
    // A root that is already pinned keeps its holders, and gains those of the tree.
    for (const cid of rootsOf(staged))
      this.#claim(index, { ...tree, staged }, cid, [
        ...(this.#pins.read(cid)?.pin.allocations ?? []),
        ...staged.allocations
      ])
  }

  /** Ends the claims of a tree's staged version, if it has one. */
  cancel(index: number, id: string): void {
    const { staged, ...tree } = this.get(id)
    if (staged === undefined) return
    for (const cid of rootsOf(staged)) {
      if (rootsOf(tree.current).includes(cid)) this.#claim(index, tree, cid, staged.from)
      else this.#release(index, treeClaimant(id), cid)
    }
    this.#put(index, tree)
  }

  #switch(
    index: number,
    before: StoredTree,
    staged: StagedVersion,
    command: Command<'tree-switch' | 'tree-commit'>
  ): Refused | undefined {
    const { id, current: old } = before
    const { allocations, from, ...current } = staged
    const bytes = isEmptyVersion(current) ? 0 : command.bytes
    const { past } = command
    const releases = [...new Set(command.releases)]
    if (id !== '') {
      const refused = this.#owners.resizeTree(index, id, bytes - before.bytes, releases, command.isUnlimited)
      if (refused !== undefined) return refused
      const oldBytes = totalBytesOf(before)
      const freedBytes = Math.min(oldBytes, Math.max(command.freedBytes ?? 0, oldBytes - totalBytesOf({ bytes, past })))
      if (old !== undefined && freedBytes > unrecordedBytes(this.#owners.get(id)!))
        this.#owners.leave(index, id, old.outer ?? old.root, freedBytes, true)
    } else for (const cid of releases) this.#release(index, UPLOAD, cid)
    const revision = before.revision + 1
    const edits = withEdits(before.edits, command.editIds, revision)
    const settings = { keepMs: before.keepMs, ...(before.isPublic && { isPublic: before.isPublic }) }
    const tree = {
      id,
      revision,
      current,
      bytes,
      expiresAtMs: command.expiresAtMs,
      edits,
      ...settings,
      ...(past && { past })
    }
    const moved = this.#movedTo(old, staged)
    if (before.staged === undefined) this.#claimStaged(index, before, staged)
    for (const cid of rootsOf(current))
      if (moved !== undefined || rootsOf(old).includes(cid)) this.#claim(index, tree, cid, moved ?? allocations)
    for (const cid of rootsOf(old)) {
      const successor = cid === old!.outer ? (current.outer ?? current.root) : current.root
      if (!rootsOf(current).includes(cid)) this.#release(index, treeClaimant(id), cid, successor)
    }
    this.#put(index, tree)
    if (command.syncs?.length) {
      const record = withSyncs(id, this.#batch.get(syncsKey(id)), command.syncs)
      this.#batch.set(syncsKey(id), record)
      this.#batch.chain(index, OUTCOME.tree, record)
    }
    return undefined
  }

  /**
   * Returns the new holders of the current root, if it was moved while the next version waited for its copies.
   * Otherwise each write to a busy tree could undo the work of repair or draining. If the leader chose other holders
   * for the staged version itself, its choice stands.
   */
  #movedTo(old: TreeVersion | undefined, { allocations, from }: StagedVersion): readonly PeerIdString[] | undefined {
    const present = (old && this.#pins.read(old.root)?.pin.allocations) ?? []
    const isSame = (peers: readonly PeerIdString[]): boolean =>
      new Set(peers).symmetricDifference(new Set(from)).size === 0
    return present.length > 0 && from.length > 0 && isSame(allocations) && !isSame(present) ? present : undefined
  }

  /** Deletes the record of a tree, and ends its claims. */
  remove(index: number, id: string): void {
    const { current, bytes, past } = this.get(id)
    for (const cid of new Set(this.claimed(id))) this.#release(index, treeClaimant(id), cid)
    if (current !== undefined && this.#owners.get(id) !== undefined) {
      this.#owners.resizeTree(index, id, -bytes, [], true)
      // Even an empty tree leaves a leftover, which makes the leader delete the earlier versions too.
      this.#owners.leave(index, id, current.outer ?? current.root, Math.max(1, totalBytesOf({ bytes, past })), false)
    }
    this.#batch.set(purgedKey(id), undefined)
    this.#batch.set(syncsKey(id), undefined)
    this.#put(index, treeIn(new Map(), id))
  }

  /**
   * Makes the tree's claim on a CID match the versions that have it as a root.
   *
   * @param holders - the new allocations. If the CID has other claims, their holders are kept too
   */
  #claim(index: number, tree: StoredTree, cid: CidString, holders: readonly PeerIdString[]): void {
    const { id, current, staged } = tree
    const claimant = treeClaimant(id)
    const versions = [current, staged].flatMap((version) => (rootsOf(version).includes(cid) ? version! : []))
    const before = this.#pins.read(cid)
    const own = merge(versions.map((one) => pinOfTree(id, one, cid)))
    const privacy = policyIn(this.#batch) && { private: tree.isPublic !== true }
    const { pin, claims } = withClaim(before, { claimant, pin: { ...own, ...privacy } })
    const present = before?.pin.allocations ?? []
    const peers = [...new Set([...(claims.length > 1 || holders.length === 0 ? present : []), ...holders])]
    // No allocations mean that every peer holds the pin. It stays that way while too few holders are known.
    const isEverywhere = before !== undefined && present.length === 0 && peers.length < pin.replicationFactorMin
    const hasNone = pin.type === 'meta-pin' || pin.replicationFactorMax === -1 || isEverywhere
    this.#pins.put(index, before, derivePin(claims, { ...pin, allocations: hasNone ? [] : peers }))
  }

  /** Ends a claim without a trash entry. If protected content would be released, the operators take the claim over. */
  #release(index: number, claimant: Claimant, cid: CidString, successor?: CidString): void {
    const before = this.#pins.read(cid)
    if (before === undefined || claimOf(before, claimant) === undefined) return
    const rest = withoutClaim(before, claimant)
    const isNeeded = before.pin.protected === true && !keepsAllOf(rest?.pin, before.pin)
    this.#pins.put(index, before, isNeeded ? handedOver(before, claimant) : rest, successor)
  }

  #put(index: number, tree: StoredTree): void {
    const isGone =
      tree.current === undefined && tree.staged === undefined && (tree.keepMs ?? tree.isPublic) === undefined
    const record = isGone ? undefined : encodeTree(tree)
    this.changed.set(tree.id, isGone ? undefined : tree)
    this.#batch.set(treeKey(tree.id), record)
    this.#batch.chain(index, OUTCOME.tree, record ?? Buffer.from(tree.id))
  }
}

/** Returns the claim of one version on one of its roots, without allocations. */
export function pinOfTree(id: string, version: TreeVersion, cid: CidString): Pin {
  const isOuter = cid === version.outer
  return {
    cid,
    type: 'pin',
    name: `files${id === '' ? '' : ' of an owner'}${isOuter ? ', with removed files' : ''}`,
    mode: 'recursive',
    maxDepth: -1,
    replicationFactorMin: version.replicationFactorMin,
    replicationFactorMax: version.replicationFactorMax,
    shardSizeBytes: 0,
    userAllocations: [],
    allocations: [],
    origins: [],
    metadata: { [LINEAGE]: lineageFor(id, isOuter) },
    expireAtMs: undefined,
    pinUpdate: undefined,
    reference: undefined,
    timestampMs: Math.floor(version.timestampMs / 1000) * 1000
  }
}
