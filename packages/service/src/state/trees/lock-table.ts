/**
 * The locks of WebDAV clients (decision 0106), as every server has them in memory. `pin-batch.ts` changes the table,
 * and stores the records. Paths are percent-encoded here, because they travel between peers as plain text.
 *
 * A lock ends when its time has passed or its access token is revoked, although it is only deleted by a later command.
 */

import type { FileLock, LockRequest } from '@quorate/ports'
import type { TokenTable } from '../access/token-table.ts'
import type { LockChange, StoredLock } from './lock-ops.ts'
import { isWithin, overlap } from './tree-paths.ts'

/** These numbers decide the result of log commands, so all servers must use the same ones. */
export const LOCK_LIMITS = { seconds: 3600, ownerCharacters: 1024, treeBytes: 256 * 1024, bytes: 64e6 } as const
/** The estimated memory of a lock without its path and its owner. */
const LOCK_BYTES = 256
/** A lock that ends this far in the future was dated by a wrong clock, and would otherwise outlive its timeout. */
const FAR_AHEAD_MS = 3 * 1000 * LOCK_LIMITS.seconds

/** What decides whether a lock has ended. */
export interface LockMoment {
  readonly nowMs: number
  readonly tokens: Pick<TokenTable, 'has'>
}

type Scope = Pick<FileLock, 'path' | 'isDeep'>

/** Whether a lock applies to a path. */
export const covers = (lock: Scope, path: string): boolean =>
  lock.isDeep ? isWithin(path, lock.path) : path === lock.path

/** Whether two locks apply to a common path. */
export const intersect = (one: Scope, other: Scope): boolean => covers(one, other.path) || covers(other, one.path)

const bytesOf = (locks: readonly StoredLock[]): number =>
  locks.reduce((sum, { path, owner }) => sum + LOCK_BYTES + path.length + Buffer.byteLength(owner), 0)

export class LockTable {
  /** `dueMs` is when the first of the locks expires. */
  readonly #trees = new Map<string, { readonly locks: readonly StoredLock[]; readonly dueMs: number }>()
  #bytes = 0

  /** Returns the stored locks of a tree, including those that have ended. */
  stored(tree: string): readonly StoredLock[] {
    return this.#trees.get(tree)?.locks ?? []
  }

  set(tree: string, locks: readonly StoredLock[]): void {
    this.#bytes += bytesOf(locks) - bytesOf(this.stored(tree))
    if (locks.length === 0) this.#trees.delete(tree)
    else this.#trees.set(tree, { locks, dueMs: Math.min(...locks.map(({ untilMs }) => untilMs)) })
  }

  /** Returns the locks of a tree that have not ended. */
  held(tree: string, at: LockMoment): FileLock[] {
    return shown(this.#live(tree, at), at)
  }

  /** Returns what `FilesApi.locks` would answer if there were room for a new lock. It changes nothing. */
  answer(tree: string, request: LockRequest, at: LockMoment): FileLock[] {
    return shown(decide(this.#live(tree, at), request, at.nowMs)[1], at)
  }

  /**
   * Applies a change, unless it takes a lock for which there is no room. It also deletes all expired locks.
   *
   * @returns the trees whose locks may have changed
   */
  apply(tree: string, change: LockChange, at: LockMoment): string[] {
    const changed = [tree]
    for (const [id, { dueMs }] of this.#trees) if (dueMs <= at.nowMs && id !== tree) changed.push(id)
    for (const id of changed) this.set(id, this.#live(id, at))
    const locks = this.stored(tree)
    const [kept] = decide(locks, change, at.nowMs)
    const addedBytes = bytesOf(kept) - bytesOf(locks)
    const isFull = bytesOf(kept) > LOCK_LIMITS.treeBytes || this.#bytes + addedBytes > LOCK_LIMITS.bytes
    if (addedBytes <= 0 || !isFull) this.set(tree, kept)
    return changed
  }

  #live(tree: string, { nowMs, tokens }: LockMoment): StoredLock[] {
    return this.stored(tree).filter(
      ({ untilMs, issuer }) => untilMs > nowMs && untilMs < nowMs + FAR_AHEAD_MS && (!issuer || tokens.has(issuer))
    )
  }
}

const shown = (locks: readonly StoredLock[], { nowMs }: LockMoment): FileLock[] =>
  locks.map(({ untilMs, ...lock }) => ({
    ...lock,
    seconds: Math.min(Math.ceil((untilMs - nowMs) / 1000), LOCK_LIMITS.seconds)
  }))

type Locks = readonly StoredLock[]

function decide(locks: Locks, request: LockRequest, nowMs: number): [kept: Locks, answer: Locks] {
  const without = (gone: Locks): Locks => locks.filter((lock) => !gone.includes(lock))
  const until = (seconds: number): number => Math.floor(nowMs) + 1000 * Math.min(seconds, LOCK_LIMITS.seconds)
  if (request.op === 'list')
    return [locks, locks.filter(({ path }) => request.paths.some((asked) => overlap(asked, path)))]
  if (request.op === 'drop') {
    const below = locks.filter(({ path }) => isWithin(path, request.path))
    return [without(below), below]
  }
  if (request.op === 'take') {
    const { seconds, ...asked } = request.lock
    // The request may be a repetition.
    const others = locks.filter(({ token }) => token !== asked.token)
    const conflict = others.find((other) => !(other.isShared && asked.isShared) && intersect(other, asked))
    const taken = { ...asked, untilMs: until(seconds) }
    return conflict === undefined ? [[...others, taken], [taken]] : [locks, [conflict]]
  }
  const named = locks.filter((lock) => lock.token === request.token && covers(lock, request.path))
  if (request.op === 'release') return [without(named), named]
  const renewed = named.map((lock) => ({ ...lock, untilMs: until(request.seconds) }))
  return [[...without(named), ...renewed], renewed]
}
