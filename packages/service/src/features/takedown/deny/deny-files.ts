/**
 * Reads the files of `cluster.denylist_files`, and again when they change. It polls, because notifications miss network file systems, replaced links
 * and folders that are created later. A copy of the last good version of each file applies while the file is missing or is no denylist, also after a restart.
 */

import { hash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { chmod, copyFile, mkdir, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Activity, errorCode, errorMessage, Lock, type Logger, pause, Tasks, type WorkerStatus } from '@quorate/base'
import { exists, syncFile, syncFolder } from '@quorate/base/disk'
import { decodeWithLineFeeds, isInvalidText } from '@quorate/client/api'
import { extendsTable, type LineProblem, parseDenylist, type RuleTable } from '@quorate/ipfs/dag'

const POLL_MS = 500
/** A file may be half written, so its earlier rules apply too until it has not changed for this time. */
const SETTLE_MS = 1000
/** A download empties its file long before it fails, so a version without rules replaces the copy only after this time. */
const EMPTY_SETTLE_MS = 10 * 60_000
const RETRY_COPY_MS = 60_000

export class DenyFiles implements AsyncDisposable {
  readonly #onRules: (tables: readonly RuleTable[]) => void
  readonly #logger: Logger
  readonly #folder: string
  readonly #tasks = new Tasks()
  readonly #lock = new Lock()
  #files: readonly DenyFile[] = []
  #isPolling = false

  /** @param onRules - gets the rules of all files, in their order @param folder - for the copies */
  constructor(onRules: (tables: readonly RuleTable[]) => void, folder: string, logger: Logger) {
    this.#folder = folder
    this.#onRules = onRules
    this.#logger = logger
  }

  /** Reads these files, and drops the rules of all others. Resolves when they apply. What is wrong with a file is in its status. */
  async set(paths: readonly string[]): Promise<void> {
    const { signal } = this.#tasks
    await this.#lock.run(async () => {
      const files = paths
        .filter((path, at) => paths.lastIndexOf(path) === at)
        .map((path) => this.#files.find((file) => file.path === path) ?? new DenyFile(path, this.#folder, this.#logger))
      for (const file of files) await file.refresh(true, signal)
      this.#files = files
      this.#publish()
      for (const name of await readdir(this.#folder).catch(() => [])) {
        const copy = join(this.#folder, name)
        if (!files.some((file) => file.copy === copy)) await rm(copy).catch(() => undefined)
      }
    })
    if (this.#isPolling || paths.length === 0) return
    this.#isPolling = true
    this.#tasks.run(() => this.#poll(signal))
  }

  /** One for each file. */
  statuses(): WorkerStatus[] {
    return this.#files.map((file) => file.status())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#tasks.stop()
  }

  /** The files that cannot be used as they are, so that earlier rules apply in their place, or none. */
  unusable(): string[] {
    return this.#files.filter(({ isUnusable }) => isUnusable).map(({ path }) => path)
  }

  async #poll(signal: AbortSignal): Promise<void> {
    while (await pause(POLL_MS, signal, { ref: false })) {
      await this.#lock.run(async () => {
        for (const file of this.#files) if (await file.refresh(false, signal)) this.#publish()
      })
    }
  }

  #publish(): void {
    this.#onRules(this.#files.flatMap((file) => file.tables))
  }
}

class DenyFile {
  readonly path: string
  /** Where its last good version is kept. */
  readonly copy: string
  isUnusable = false
  /** The rules as they were read last. Until the file has settled, those of the version before it come first. */
  tables: readonly RuleTable[] = []
  readonly #logger: Logger
  readonly #activity: Activity
  /** Identifies the version that was read last. */
  #stamp = ''
  #settlesAtMs = 0
  /** When the version that was read last is due to be copied. */
  #copiesAtMs = Number.POSITIVE_INFINITY
  /** A large file that changes all the time is read for at most half of the time. */
  #restsUntilMs = 0
  /** What is wrong with the file, as it was logged. */
  #problems: readonly string[] = []
  #detail = ''

  constructor(path: string, folder: string, logger: Logger) {
    this.path = path
    this.copy = join(folder, `${hash('sha256', path).slice(0, 16)}.deny`)
    this.#logger = logger
    this.#activity = new Activity(`denylist ${path}`)
  }

  status(): WorkerStatus {
    return { ...this.#activity.status(), detail: this.#detail }
  }

  /** @param isForced - read it even if it seems unchanged, and drop the earlier rules at once. @returns whether `tables` has changed */
  async refresh(isForced: boolean, signal: AbortSignal): Promise<boolean> {
    const before = this.tables
    try {
      const stamp = await stampOf(this.path)
      const nowMs = performance.now()
      if (isForced || (stamp !== this.#stamp && nowMs >= this.#restsUntilMs)) {
        // A failure that is not in the content may pass without a change of the file.
        this.#stamp = ''
        await this.#read(stamp, isForced, signal)
      } else if (stamp === this.#stamp && before.length > 1 && nowMs >= this.#settlesAtMs) this.tables = before.slice(1)
      if (stamp === this.#stamp && performance.now() >= this.#copiesAtMs) await this.#saveCopy()
    } catch (error) {
      signal.throwIfAborted()
      const reason = errorCode(error) === 'ENOENT' ? 'it does not exist' : errorMessage(error)
      const count = (await this.#earlierRules(signal))?.count ?? 0
      this.isUnusable = true
      this.#detail = count === 0 ? 'no rules' : `its last ${count} rules still apply`
      this.#report([`cannot read ${this.path}: ${reason}`])
      this.#stamp = ''
    }
    return this.tables !== before
  }

  async #read(stamp: string, isForced: boolean, signal: AbortSignal): Promise<void> {
    const startMs = performance.now()
    const { table, problems, problemCount } = await parseDenylist(textOf(this.path), { signal }).finally(() => {
      this.#restsUntilMs = 2 * performance.now() - startMs
    })
    const earlier = problemCount > table.count ? await this.#earlierRules(signal) : undefined
    // Such a version is probably an error message. It may add rules, but does not remove any.
    this.isUnusable = earlier === undefined ? problemCount > 0 && table.count === 0 : !extendsTable(table, earlier)
    if (this.isUnusable) {
      this.tables = [...(earlier === undefined ? [] : [earlier]), table]
      this.#stamp = stamp
      this.#settlesAtMs = this.#copiesAtMs = Number.POSITIVE_INFINITY
      this.#detail = earlier === undefined ? 'no rules' : `its last ${earlier.count} rules still apply`
      const [{ line, reason }] = problems as [LineProblem]
      return this.#report([`${this.path}, line ${line}: ${reason}. Most lines are wrong, so it may not be a denylist`])
    }
    const isWhole = isForced && stamp === (await stampOf(this.path))
    this.tables = [...this.tables.slice(0, isWhole ? 0 : 1).filter((before) => !extendsTable(table, before)), table]
    this.#stamp = stamp
    this.#settlesAtMs = Math.max(startMs + SETTLE_MS, performance.now())
    this.#copiesAtMs = isWhole ? 0 : this.#settlesAtMs + (table.count === 0 ? EMPTY_SETTLE_MS : 0)
    this.#detail = `${table.count} rules${problemCount > 0 ? `, ${problemCount} wrong lines` : ''}`
    this.#logger.info({ file: this.path, rules: table.count, wrongLines: problemCount }, 'read a denylist')
    this.#report(problems.map(({ line, reason }) => `${this.path}, line ${line}: ${reason}`))
  }

  /** The rules of the last good version, which then apply. They come from the copy if the peer has restarted, or the file was empty in between. */
  async #earlierRules(signal: AbortSignal): Promise<RuleTable | undefined> {
    if (!this.tables[0]?.count && (await exists(this.copy).catch(() => false))) {
      const saved = await parseDenylist(textOf(this.copy), { signal }).catch(() => undefined)
      if (saved?.table.count) this.tables = [saved.table, ...this.tables.slice(1)]
    }
    return this.tables[0]?.count ? this.tables[0] : undefined
  }

  async #saveCopy(): Promise<void> {
    this.#copiesAtMs = Number.POSITIVE_INFINITY
    const temporary = `${this.copy}.tmp`
    try {
      if (this.tables.at(-1)?.count === 0) return await rm(this.copy, { force: true })
      await mkdir(dirname(this.copy), { recursive: true, mode: 0o700 })
      await copyFile(this.path, temporary)
      await chmod(temporary, 0o600)
      // Nobody has checked a newer version yet.
      if (this.#stamp !== (await stampOf(this.path))) return
      await syncFile(temporary)
      await rename(temporary, this.copy)
      await syncFolder(dirname(this.copy))
    } catch (error) {
      this.#logger.warn({ file: this.path, error: errorMessage(error) }, 'cannot keep a copy of a denylist')
      this.#copiesAtMs = performance.now() + RETRY_COPY_MS
    } finally {
      await rm(temporary, { force: true }).catch(() => undefined)
    }
  }

  #report(problems: readonly string[]): void {
    for (const problem of problems) if (!this.#problems.includes(problem)) this.#logger.warn(problem)
    if (problems.length === 0) this.#activity.finish()
    else if (problems[0] !== this.#problems[0]) this.#activity.fail(problems[0])
    this.#problems = problems
  }
}

async function stampOf(path: string): Promise<string> {
  const found = await stat(path, { bigint: true })
  // The reading of a pipe may never end.
  if (!found.isFile())
    throw new Error(found.isDirectory() ? 'it is a folder: name each file in it' : 'it is not a file')
  return `${found.dev} ${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`
}

async function* textOf(path: string): AsyncGenerator<string> {
  try {
    yield* decodeWithLineFeeds(createReadStream(path), () => undefined)
  } catch (error) {
    if (!isInvalidText(error)) throw error
    // The parser reports this line, and the lines before it apply.
    yield '\ufffd'
  }
}
