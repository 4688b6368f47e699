/**
 * Keeps prune apart from all other commands, with nothing but files. A command writes its lock and then lists the others, so of two commands at least one
 * sees the other.
 *
 * A holder renews a second file. If it stops doing so, or its process is gone, another command deletes the lock before it goes on. The lock is never
 * written again, so a holder that still finds it knows that no other command has taken over. Clocks only decide how long a command waits.
 *
 * @see docs/decisions/0050-backups-are-car-files.md for a holder that is paused right after that check
 */

import { readlinkSync } from 'node:fs'
import { hostname } from 'node:os'
import { backoffMs, Deadline, errorCode, orUndefined, pauseOrThrow } from '@quorate/base'
import { BackupError, isDamage } from '../errors.ts'
import type { Target } from '../ports.ts'
import { parseObject, putFlag, randomName } from './layout.ts'

const LEASE_MS = 120_000
const RENEWALS_PER_LEASE = 6
const RELEASE_MS = 5000
const LOCK_PATH = /^(locks\/(create|read|prune)-[0-9a-f]{16})\.(json|alive)$/

/** `read` is for restore and verify. */
export type LockKind = 'create' | 'read' | 'prune'

export interface LockOptions {
  /** How long to wait for other commands. The default outlasts the lock of a machine that has crashed. @default 150000 ms */
  readonly lockWaitMs?: number | undefined
  /** Called once if the command has to wait, with words such as "a prune (process 17 on host1)". */
  readonly onWait?: ((holder: string) => void) | undefined
}

export interface Lock extends AsyncDisposable {
  /** @throws {BackupError} `locked` if another command has removed the lock */
  confirm(signal: AbortSignal): Promise<void>
}

/**
 * A reader that cannot write its lock goes on without one, so that a full or read-only target can be restored.
 *
 * @throws {BackupError} `locked`
 */
export async function lockTarget(
  target: Target,
  kind: LockKind,
  { lockWaitMs = LEASE_MS + 30_000, onWait }: LockOptions,
  signal: AbortSignal
): Promise<Lock> {
  const endMs = performance.now() + lockWaitMs
  for (let attempt = 0; ; attempt++) {
    await using held = new AsyncDisposableStack()
    const lock = held.use(new HeldLock(target, kind))
    try {
      await lock.write(signal)
    } catch (error) {
      if (kind !== 'read' || signal.aborted) throw error
      return { confirm: async () => undefined, [Symbol.asyncDispose]: async () => undefined }
    }
    const holder = await findHolder(target, lock.name, kind, signal)
    if (holder === undefined) {
      held.move()
      return lock
    }
    await held.disposeAsync()
    if (performance.now() >= endMs)
      throw new BackupError(`${target.name} is in use by ${holder}. Try again when it has ended`, 'locked')
    if (attempt === 0) onWait?.(holder)
    // The random part keeps two commands from meeting again and again.
    await pauseOrThrow(backoffMs(20, 3000, attempt) * (0.5 + Math.random()), signal)
  }
}

class HeldLock implements Lock {
  readonly name: string
  readonly #target: Target
  readonly #released = new AbortController()
  #timer: NodeJS.Timeout | undefined
  #renewing: Promise<void> | undefined
  #wasRenewed = false

  constructor(target: Target, kind: LockKind) {
    this.#target = target
    this.name = `locks/${kind}-${randomName()}`
  }

  async write(signal: AbortSignal): Promise<void> {
    const holder = { host: hostname(), pid: process.pid, processes: processSpace() }
    await putFlag(this.#target, `${this.name}.json`, JSON.stringify(holder), signal)
    this.#timer = setInterval(() => {
      this.#renewing ??= this.#renew()
    }, LEASE_MS / RENEWALS_PER_LEASE).unref()
  }

  async #renew(): Promise<void> {
    this.#wasRenewed = true
    // A failure matters only if the lock is removed, which `confirm` finds.
    await putFlag(this.#target, `${this.name}.alive`, '', this.#released.signal).catch(() => undefined)
    this.#renewing = undefined
  }

  async confirm(signal: AbortSignal): Promise<void> {
    if ((await readLock(this.#target, this.name, signal)) !== undefined) return
    throw new BackupError(
      `another command has removed the lock of this one in ${this.#target.name}, because it was not renewed for ${LEASE_MS / 1000} s. Run this command again`,
      'locked'
    )
  }

  /** A lock that cannot be deleted expires. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer)
    this.#released.abort()
    await this.#renewing
    using deadline = new Deadline(RELEASE_MS, undefined)
    const endings = this.#wasRenewed ? ['json', 'alive'] : ['json']
    await Promise.allSettled(endings.map((ending) => this.#target.delete(`${this.name}.${ending}`, deadline.signal)))
  }
}

/** A lock also counts if it is damaged, or empty because the target was full. */
const readLock = (target: Target, name: string, signal: AbortSignal): Promise<Uint8Array | undefined> =>
  target.get(`${name}.json`, signal).catch((error) => {
    if (isDamage(error)) return new Uint8Array()
    throw error
  })

const COMMANDS: Readonly<Record<string, string>> = { create: 'a backup', read: 'a restore or check', prune: 'a prune' }

/** Describes a live lock that excludes this one, and deletes those that are stale. */
async function findHolder(
  target: Target,
  own: string,
  kind: LockKind,
  signal: AbortSignal
): Promise<string | undefined> {
  const locks = new Map<string, { kind: string; renewedMs: number }>()
  for await (const { path, modifiedMs } of target.list('locks', signal)) {
    const [, name, otherKind = ''] = LOCK_PATH.exec(path) ?? []
    if (name !== undefined)
      locks.set(name, { kind: otherKind, renewedMs: Math.max(modifiedMs, locks.get(name)?.renewedMs ?? 0) })
  }
  const nowMs = locks.get(own)?.renewedMs
  if (nowMs === undefined) return 'a command that has removed the lock of this one'
  for (const [name, other] of locks) {
    if (name === own || (kind !== 'prune' && other.kind !== 'prune')) continue
    // A time far ahead is from a clock that was set back since. That lock would never expire.
    if (Math.abs(nowMs - other.renewedMs) <= LEASE_MS) {
      const file = await readLock(target, name, signal)
      const { host, pid, processes } = (file && parseObject(file)) ?? {}
      const isGone = file === undefined || (host === hostname() && processes === processSpace() && hasEnded(pid))
      const who = typeof host === 'string' && typeof pid === 'number'
      if (!isGone) return `${COMMANDS[other.kind]} (${who ? `process ${pid} on ${printable(host)}` : name})`
    }
    await target.delete(`${name}.json`, signal)
    await target.delete(`${name}.alive`, signal)
  }
  return undefined
}

const printable = (host: string): string => host.slice(0, 100).replace(/[^\w.-]/g, '?')

/** Containers may share the name of their host, but not its process IDs. */
function processSpace(): string {
  return orUndefined(() => readlinkSync('/proc/self/ns/pid')) ?? ''
}

function hasEnded(pid: unknown): boolean {
  if (typeof pid !== 'number' || pid <= 0) return false
  try {
    // Signal 0 only asks whether the process exists.
    process.kill(pid, 0)
    return false
  } catch (error) {
    return errorCode(error) === 'ESRCH'
  }
}
