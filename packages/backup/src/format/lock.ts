/**
 * Prevents a prune from running at the same time as any other command on a target (a backup folder or bucket), using
 * only files. A command first writes its own lock file and then lists the other locks. So if two commands start
 * together, at least one sees the other.
 *
 * While it runs, a command regularly rewrites a second file, `.alive`, as a heartbeat. If the heartbeat stops or the
 * process has exited, another command deletes the lock before it proceeds. The lock file itself is written only once,
 * so a command that still finds its lock knows that no other command has taken over. Clocks affect only how long a
 * command waits.
 *
 * @see docs/decisions/0050-backups-are-car-files.md for what happens if a command is paused just after it has checked
 *   its lock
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

/** The kind of command that takes a lock. Restore and verify both use `read`. */
export type LockKind = 'create' | 'read' | 'prune'

export interface LockOptions {
  /**
   * How long to wait for conflicting commands. The default is long enough for the lock of a crashed machine to expire.
   *
   * @default 150000 ms
   */
  readonly lockWaitMs?: number | undefined
  /**
   * Called once if the command has to wait. The argument describes the other command, for example "a prune (process 17
   * on host1)".
   */
  readonly onWait?: ((otherCommand: string) => void) | undefined
}

export interface Lock extends AsyncDisposable {
  /**
   * Checks that the lock file still exists.
   *
   * @throws {BackupError} `locked` if another command has removed the lock
   */
  confirm(signal: AbortSignal): Promise<void>
}

/**
 * Takes a lock on the target, and waits for conflicting commands to finish. If a `read` lock cannot be written, the
 * command proceeds without a lock, so that a full or read-only target can still be restored.
 *
 * @throws {BackupError} `locked` if the target is still in use after `lockWaitMs`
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
    const otherCommand = await findConflictingCommand(target, lock.name, kind, signal)
    if (otherCommand === undefined) {
      held.move()
      return lock
    }
    await held.disposeAsync()
    if (performance.now() >= endMs)
      throw new BackupError(`${target.name} is in use by ${otherCommand}. Try again when it has ended`, 'locked')
    if (attempt === 0) onWait?.(otherCommand)
    // The jitter prevents two commands from colliding on every attempt.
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
    const identity = { host: hostname(), pid: process.pid, processes: processSpace() }
    await putFlag(this.#target, `${this.name}.json`, JSON.stringify(identity), signal)
    this.#timer = setInterval(() => {
      this.#renewing ??= this.#renew()
    }, LEASE_MS / RENEWALS_PER_LEASE).unref()
  }

  async #renew(): Promise<void> {
    this.#wasRenewed = true
    // A failed heartbeat matters only if another command then removes the lock, and `confirm` detects that.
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

  /** Releases the lock. Failures are ignored, because a lock that cannot be deleted expires by itself. */
  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer)
    this.#released.abort()
    await this.#renewing
    using deadline = new Deadline(RELEASE_MS, undefined)
    const endings = this.#wasRenewed ? ['json', 'alive'] : ['json']
    await Promise.allSettled(endings.map((ending) => this.#target.delete(`${this.name}.${ending}`, deadline.signal)))
  }
}

/**
 * Reads a lock file, or returns undefined if it does not exist. A lock is valid even if its file is damaged, or is
 * empty because the target was full.
 */
const readLock = (target: Target, name: string, signal: AbortSignal): Promise<Uint8Array | undefined> =>
  target.get(`${name}.json`, signal).catch((error) => {
    if (isDamage(error)) return new Uint8Array()
    throw error
  })

const COMMANDS: Readonly<Record<string, string>> = { create: 'a backup', read: 'a restore or check', prune: 'a prune' }

/**
 * Looks for an active lock that conflicts with this command's lock, and deletes stale conflicting locks along the way.
 * Returns a description of the other command, or undefined if there is no conflict.
 */
async function findConflictingCommand(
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
    // Use the absolute difference. A timestamp far in the future means that the clock has been set back since, and such
    // a lock would otherwise never expire.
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

/**
 * Identifies this process's PID namespace. Containers may have the same host name as their host while having separate
 * process IDs.
 */
function processSpace(): string {
  return orUndefined(() => readlinkSync('/proc/self/ns/pid')) ?? ''
}

function hasEnded(pid: unknown): boolean {
  if (typeof pid !== 'number' || pid <= 0) return false
  try {
    // Signal 0 only tests whether the process exists.
    process.kill(pid, 0)
    return false
  } catch (error) {
    return errorCode(error) === 'ESRCH'
  }
}
