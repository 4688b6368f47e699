/**
 * Reads the files in `cluster.denylist_files`, and reloads them when they change. It polls for changes, because file
 * notifications do not work for network file systems, replaced symbolic links, or folders that are created later.
 *
 * A copy of the last valid version of each file is kept on disk. Its rules apply while the file is missing or invalid,
 * even after a restart.
 */

import { hash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { chmod, copyFile, mkdir, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { Activity, errorCode, errorMessage, Lock, type Logger, nextBeat, Tasks, type WorkerStatus } from '@quorate/base'
import { exists, syncFile, syncFolder } from '@quorate/base/disk'
import { decodeWithLineFeeds } from '@quorate/client/api'
import { extendsTable, type LineProblem, parseDenylist, type RuleTable } from '@quorate/ipfs/dag'

const POLL_MS = 500
/**
 * A changed file may be only half written. So its previous rules apply in addition to the new ones until the file has
 * been unchanged for this long.
 */
const SETTLE_MS = 1000
/**
 * How long a file must stay without rules before its saved copy is deleted. A download may stall after the header long
 * before it fails.
 */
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

  /**
   * @param onRules - receives the rules of all files, in the order of the files
   * @param folder - where the copies are stored
   */
  constructor(onRules: (tables: readonly RuleTable[]) => void, folder: string, logger: Logger) {
    this.#folder = folder
    this.#onRules = onRules
    this.#logger = logger
  }

  /**
   * Loads these files, and drops the rules of all other files. Resolves when the new rules apply. Problems with a file
   * are reported in its status instead of being thrown.
   */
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

  /** Returns one status for each file. */
  statuses(): WorkerStatus[] {
    return this.#files.map((file) => file.status())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#tasks.stop()
  }

  /**
   * Returns the paths of the files that are missing or invalid. For such a file, its last valid rules apply, if there
   * are any.
   */
  unusable(): string[] {
    return this.#files.filter(({ isUnusable }) => isUnusable).map(({ path }) => path)
  }

  async #poll(signal: AbortSignal): Promise<void> {
    while (await nextBeat(POLL_MS, signal)) {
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
  /** The path of the copy of the file's last valid version. */
  readonly copy: string
  isUnusable = false
  /**
   * The rules that apply. The last table is the version that was read last. Until the file has stopped changing, it is
   * preceded by the table of the previous version.
   */
  tables: readonly RuleTable[] = []
  readonly #logger: Logger
  readonly #activity: Activity
  /** Identifies the version that was read last, by the file's inode, size and timestamps. */
  #stamp = ''
  #settlesAtMs = 0
  /** When the version that was read last should be saved as the copy. */
  #copiesAtMs = Number.POSITIVE_INFINITY
  /**
   * The file is not read again before this time. The pause is as long as the last read took, so a large file that keeps
   * changing is being read at most half of the time.
   */
  #restsUntilMs = 0
  /** The file's problems that have already been logged. */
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

  /**
   * Reads the file if it has changed.
   *
   * @param isForced - read the file even if it seems unchanged, and drop its previous rules at once
   * @returns whether `tables` has changed
   */
  async refresh(isForced: boolean, signal: AbortSignal): Promise<boolean> {
    const before = this.tables
    try {
      const stamp = await stampOf(this.path)
      const nowMs = performance.now()
      if (isForced || (stamp !== this.#stamp && nowMs >= this.#restsUntilMs)) {
        // Clear the stamp first, so that a failed read is retried. An I/O error may go away without the file changing.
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
    // A download truncates the file before it can fail.
    if (table.count === 0 && (await stat(this.path)).size === 0 && (await this.#earlierRules(signal)) !== undefined)
      throw new Error('it is empty, as after a failed download. To drop its rules, write a comment into it')
    const earlier = problemCount > table.count ? await this.#earlierRules(signal) : undefined
    // A file with mostly invalid lines is probably a downloaded error page. It may add rules, but must not remove any.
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

  /**
   * Returns the rules of the last valid version, and makes sure that they apply. They are loaded from the copy if they
   * are not in memory, because the peer has restarted or the file was empty in between.
   */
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
      // The file has changed since it was validated, so this copy must not replace the good one.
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
  // Accept only regular files, because reading a pipe may never finish.
  if (!found.isFile())
    throw new Error(found.isDirectory() ? 'it is a folder: name each file in it' : 'it is not a file')
  return `${found.dev} ${found.ino} ${found.size} ${found.mtimeNs} ${found.ctimeNs}`
}

/**
 * The parser reports each line with invalid bytes, and the other lines still apply. Windows-1252 is not tried, because
 * a misread rule would deny nothing without an error.
 */
const textOf = (path: string): AsyncGenerator<string> =>
  decodeWithLineFeeds(createReadStream(path), undefined, { keepInvalid: true })
