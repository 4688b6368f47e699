/**
 * The locks of WebDAV clients (decision 0106). The leader keeps them in memory, so they end with its term. Paths are
 * percent-encoded here, because they travel between peers as plain text.
 */

import type { FileLock, LockRequest } from '@quorate/ports'
import { isWithin } from './folders.ts'

export const LOCK_LIMITS = { seconds: 3600, ownerCharacters: 1024, treeBytes: 256 * 1024, bytes: 64e6 } as const
/** The estimated memory of a lock without its path and its owner. */
const LOCK_BYTES = 256

interface Held extends Omit<FileLock, 'seconds'> {
  readonly untilMs: number
}

/** Whether a lock applies to a path. */
export const covers = (lock: Pick<FileLock, 'path' | 'isDeep'>, path: string): boolean =>
  lock.isDeep ? isWithin(path, lock.path) : path === lock.path

const bytesOf = (locks: readonly Omit<Held, 'untilMs'>[]): number =>
  locks.reduce((sum, { path, owner }) => sum + LOCK_BYTES + path.length + Buffer.byteLength(owner), 0)

export class LockTable {
  readonly #trees = new Map<string, readonly Held[]>()
  #bytes = 0
  #sweptMs = 0

  clear(): void {
    this.#trees.clear()
    this.#bytes = 0
  }

  /** Implements `FilesApi.locks`. */
  apply(tree: string, request: LockRequest, nowMs: number): FileLock[] {
    const live = (name: string): Held[] => (this.#trees.get(name) ?? []).filter(({ untilMs }) => untilMs > nowMs)
    if (nowMs - this.#sweptMs > 60_000) {
      this.#sweptMs = nowMs
      for (const name of this.#trees.keys()) this.#store(name, live(name))
    }
    const locks = live(tree)
    const [kept, answer] = decide(locks, request, nowMs)
    const addedBytes = bytesOf(kept) - bytesOf(locks)
    const isFull = bytesOf(kept) > LOCK_LIMITS.treeBytes || this.#bytes + addedBytes > LOCK_LIMITS.bytes
    if (addedBytes > 0 && isFull) return []
    this.#store(tree, kept)
    return answer.map(({ untilMs, ...lock }) => ({ ...lock, seconds: Math.ceil((untilMs - nowMs) / 1000) }))
  }

  #store(tree: string, locks: readonly Held[]): void {
    this.#bytes += bytesOf(locks) - bytesOf(this.#trees.get(tree) ?? [])
    if (locks.length === 0) this.#trees.delete(tree)
    else this.#trees.set(tree, locks)
  }
}

function decide(locks: Held[], request: LockRequest, nowMs: number): [kept: Held[], answer: Held[]] {
  const without = (gone: Held[]): Held[] => locks.filter((lock) => !gone.includes(lock))
  const until = (seconds: number): number => Math.floor(nowMs) + 1000 * Math.min(seconds, LOCK_LIMITS.seconds)
  if (request.op === 'list') {
    const isNear = ({ path }: Held) => request.paths.some((asked) => isWithin(asked, path) || isWithin(path, asked))
    return [locks, locks.filter(isNear)]
  }
  if (request.op === 'drop') return [locks.filter(({ path }) => !isWithin(path, request.path)), []]
  if (request.op === 'take') {
    const { seconds, ...asked } = request.lock
    // The request may be a repetition.
    const others = locks.filter(({ token }) => token !== asked.token)
    const conflict = others.find(
      (other) => !(other.isShared && asked.isShared) && (covers(other, asked.path) || covers(asked, other.path))
    )
    const taken = { ...asked, untilMs: until(seconds) }
    return conflict === undefined ? [[...others, taken], [taken]] : [locks, [conflict]]
  }
  const named = locks.filter((lock) => lock.token === request.token && covers(lock, request.path))
  if (request.op === 'release') return [without(named), named]
  const renewed = named.map((lock) => ({ ...lock, untilMs: until(request.seconds) }))
  return [[...without(named), ...renewed], renewed]
}
