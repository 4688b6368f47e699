/**
 * Makes commands take effect exactly once (dissertation §6.3). The replicated state remembers the answers to its
 * clients, so if a client repeats a command because it does not know the outcome, the command is answered again but not
 * applied again.
 *
 * A client opens a session with a command of the log; the index of that command is the session's name. The client
 * numbers its commands, and includes in each the number up to which it needs no answers any more. A state machine calls
 * `admit` before it applies a command, and `record` with the result. The table is part of the replicated state. It
 * depends on the log alone, not on clocks, and is stored in snapshots and in the same atomic write as the changes of
 * the commands. `session-rows.ts` defines its bytes, `session-client.ts` is the other side.
 *
 * The table is bounded by rules that every node applies at the same entry. If there are too many sessions, the least
 * recently used one is dropped. The number of commands of one session under way is limited. If the results take too
 * many bytes, the oldest are dropped, and only the fact remains that their command was applied.
 */

import type { Index } from '../core/types.ts'
import { decodeHead, decodePage, encodeHead, encodePage, PAGE_RESULTS, pageKey, parseKey } from './session-rows.ts'

/** Limits of a table. They decide which commands are applied, so all nodes of a group must use the same. */
export interface SessionLimits {
  /** The most sessions. Opening one more ends the least recently used one. @default 256 */
  readonly maxSessions: number
  /**
   * The most commands of a session at a time, counted from the first that is not known to be answered.
   *
   * @default 4096
   */
  readonly maxWindow: number
  /** The most bytes of results kept for a session. @default 512 KiB */
  readonly maxResultBytes: number
}

/** The limits of a table that is created without any. */
export const defaultSessionLimits: SessionLimits = {
  maxSessions: 256,
  maxWindow: 4096,
  maxResultBytes: 512 * 1024
}

/** What a client sends along with a command. All numbers are safe integers below 2^48. */
export interface SessionStamp {
  /** The index of the command that opened the session. */
  readonly session: Index
  /** The number of the command in its session, from 1 on. */
  readonly sequence: number
  /** The client needs no answers up to this number any more. Below `sequence`. */
  readonly answeredThrough: number
}

/** Why a command of a session is not applied. */
export type SessionRefusal =
  /** The session does not exist, or has ended. It is unknown whether an earlier try of the command was applied. */
  | 'session-expired'
  /** The client no longer needs an answer, so this is a late copy. */
  | 'already-answered'
  /** The number is too far beyond the first unanswered one. */
  | 'window-exceeded'

/** What to do with a command of a session. */
export type Admission =
  /** Apply it, and call `record` with the result. */
  | { readonly type: 'new' }
  /** Do not apply it. It was applied before, with this result; undefined if the result is no longer kept. */
  | { readonly type: 'repeated'; readonly result: Uint8Array | undefined }
  /** Do not apply it. */
  | { readonly type: 'refused'; readonly reason: SessionRefusal }

/** One record of the table, as a database stores it. Keys are ASCII. Read the records in the order of their keys. */
export interface SessionRow {
  readonly key: string
  /** Undefined if the record must be deleted. */
  readonly value: Uint8Array | undefined
}

/** An existing record. */
export type StoredSessionRow = SessionRow & { readonly value: Uint8Array }

interface Session {
  readonly id: Index
  lastUsedIndex: Index
  answeredThrough: number
  /**
   * Results by number, all above `answeredThrough` and at most `maxWindow` above it; undefined for one that is no
   * longer kept.
   */
  readonly results: Map<number, Uint8Array | undefined>
  /** The size of all `results`. */
  resultBytes: number
}

const NEW: Admission = { type: 'new' }
const refused = (reason: SessionRefusal): Admission => ({ type: 'refused', reason })
const EXPIRED = refused('session-expired')
const ANSWERED = refused('already-answered')
const EXCEEDED = refused('window-exceeded')

const pageOf = (sequence: number): number => Math.floor(sequence / PAGE_RESULTS)

/**
 * The sessions of a replicated state.
 *
 * @example
 * const session = table.open(command.index)
 * // and for each later command of that client:
 * const admission = table.admit(index, stamp)
 * if (admission.type === 'new') table.record(stamp, encodeResult(apply(command)))
 * // with each batch of the state:
 * for (const { key, value } of table.takeChanges()) batch.put(`/s/${key}`, value)
 */
export class SessionTable {
  readonly #limits: SessionLimits
  /** Sessions by ID. The least recently used one is first. */
  readonly #sessions = new Map<Index, Session>()
  /** Sessions whose first record changed, or which ended, since `takeChanges`. */
  readonly #changedHeads = new Set<Index>()
  /** Pages of results that changed since, by session. */
  readonly #changedPages = new Map<Index, Set<number>>()

  constructor(limits: SessionLimits = defaultSessionLimits) {
    this.#limits = limits
  }

  /**
   * Creates a table from its records, in the order of their keys.
   *
   * @throws {RangeError} when they are not the records of a table with these limits
   */
  static async fromRows(
    rows: AsyncIterable<StoredSessionRow> | Iterable<StoredSessionRow>,
    limits: SessionLimits = defaultSessionLimits
  ): Promise<SessionTable> {
    const table = new SessionTable(limits)
    for await (const row of rows) table.#load(row)
    table.#sortByUse()
    return table
  }

  /** Like `fromRows`, for records in memory. @throws {RangeError} */
  static of(rows: Iterable<StoredSessionRow>, limits: SessionLimits = defaultSessionLimits): SessionTable {
    const table = new SessionTable(limits)
    for (const row of rows) table.#load(row)
    table.#sortByUse()
    return table
  }

  #load({ key, value }: StoredSessionRow): void {
    const { session: id, page } = parseKey(key)
    const known = this.#sessions.get(id)
    if (page !== undefined) {
      if (known === undefined)
        throw new RangeError(`there are results of session ${id}, but the session does not exist`)
      this.#loadPage(known, page, value)
      return
    }
    if (known !== undefined) throw new RangeError(`session ${id} exists twice`)
    if (this.#sessions.size === this.#limits.maxSessions) {
      throw new RangeError(`there are more than ${this.#sessions.size} sessions`)
    }
    this.#sessions.set(id, { id, ...decodeHead(value), results: new Map(), resultBytes: 0 })
  }

  #sortByUse(): void {
    const sorted = [...this.#sessions.values()].sort((a, b) => a.lastUsedIndex - b.lastUsedIndex)
    this.#sessions.clear()
    for (const session of sorted) this.#sessions.set(session.id, session)
  }

  #loadPage(session: Session, page: number, value: Uint8Array): void {
    for (const { sequence, result } of decodePage(page, value)) {
      const { answeredThrough } = session
      if (sequence <= answeredThrough || sequence > answeredThrough + this.#limits.maxWindow) {
        throw new RangeError(`session ${session.id} keeps ${sequence}, and is answered through ${answeredThrough}`)
      }
      if (session.results.has(sequence)) throw new RangeError(`session ${session.id} keeps ${sequence} twice`)
      session.results.set(sequence, result)
      session.resultBytes += result?.length ?? 0
    }
    if (session.resultBytes > this.#limits.maxResultBytes) {
      throw new RangeError(`session ${session.id} keeps more than ${this.#limits.maxResultBytes} bytes`)
    }
  }

  /** The number of sessions. */
  get size(): number {
    return this.#sessions.size
  }

  /**
   * Opens the session that the command at `index` requests. If there are too many, the least recently used one
   * ends. @returns the name of the session
   */
  open(index: Index): Index {
    this.#sessions.set(index, {
      id: index,
      lastUsedIndex: index,
      answeredThrough: 0,
      results: new Map(),
      resultBytes: 0
    })
    this.#changedHeads.add(index)
    if (this.#sessions.size > this.#limits.maxSessions) {
      const [oldest] = this.#sessions.values()
      this.#end(oldest!)
    }
    return index
  }

  /** Ends a session that its client does not use any more. Does nothing if there is none with this name. */
  close(id: Index): void {
    const session = this.#sessions.get(id)
    if (session !== undefined) this.#end(session)
  }

  /**
   * Decides what to do with the command at `index`. Call it exactly once for each command of the log that has a stamp,
   * in the order of the log, because it also notes which answers the client no longer needs.
   */
  admit(index: Index, stamp: SessionStamp): Admission {
    const session = this.#sessions.get(stamp.session)
    if (session === undefined) return EXPIRED
    this.#use(session, index)
    this.#forget(session, Math.min(stamp.answeredThrough, stamp.sequence - 1))
    const { sequence } = stamp
    if (sequence <= session.answeredThrough) return ANSWERED
    if (session.results.has(sequence)) return { type: 'repeated', result: session.results.get(sequence) }
    return sequence > session.answeredThrough + this.#limits.maxWindow ? EXCEEDED : NEW
  }

  /**
   * Stores the result of a new command, until its client no longer needs it. Shares memory with `result`.
   *
   * @throws {Error} when the session does not exist, because the command was not admitted
   */
  record(stamp: SessionStamp, result: Uint8Array): void {
    const session = this.#sessions.get(stamp.session)
    if (session === undefined) throw new Error(`There is no session ${stamp.session} to keep a result for`)
    session.results.set(stamp.sequence, result)
    session.resultBytes += result.length
    this.#changePage(session, stamp.sequence)
    this.#dropOldest(session)
  }

  #use(session: Session, index: Index): void {
    session.lastUsedIndex = index
    // Reinserted, so that the map stays sorted from the least to the most recently used.
    this.#sessions.delete(session.id)
    this.#sessions.set(session.id, session)
    this.#changedHeads.add(session.id)
  }

  #forget(session: Session, through: number): void {
    const from = session.answeredThrough + 1
    if (through < from) return
    session.answeredThrough = through
    // Loops over the numbers or over the stored results, whichever are fewer, because the client chooses the numbers.
    if (through - from < session.results.size) {
      for (let sequence = from; sequence <= through; sequence++) this.#remove(session, sequence)
    } else {
      for (const sequence of session.results.keys()) if (sequence <= through) this.#remove(session, sequence)
    }
  }

  #remove(session: Session, sequence: number): void {
    const result = session.results.get(sequence)
    if (!session.results.delete(sequence)) return
    session.resultBytes -= result?.length ?? 0
    this.#changePage(session, sequence)
  }

  /** Drops the results with the lowest numbers when they take too many bytes. Their commands still count as applied. */
  #dropOldest(session: Session): void {
    for (let sequence = session.answeredThrough + 1; session.resultBytes > this.#limits.maxResultBytes; sequence++) {
      const result = session.results.get(sequence)
      if (result === undefined) continue
      session.results.set(sequence, undefined)
      session.resultBytes -= result.length
      this.#changePage(session, sequence)
    }
  }

  #end(session: Session): void {
    for (const sequence of session.results.keys()) this.#changePage(session, sequence)
    this.#sessions.delete(session.id)
    this.#changedHeads.add(session.id)
  }

  #changePage({ id }: Session, sequence: number): void {
    const pages = this.#changedPages.get(id)
    if (pages === undefined) this.#changedPages.set(id, new Set([pageOf(sequence)]))
    else pages.add(pageOf(sequence))
  }

  /**
   * The records that changed since the last call, or since the table was created. Write them in the same batch as the
   * changes of the commands. Read the generator to its end; only then do the records count as written.
   */
  *takeChanges(): Generator<SessionRow> {
    for (const id of this.#changedHeads) {
      const session = this.#sessions.get(id)
      yield { key: pageKey(id, undefined), value: session && encodeHead(session) }
    }
    for (const [id, pages] of this.#changedPages) {
      const session = this.#sessions.get(id)
      for (const page of pages) yield { key: pageKey(id, page), value: session && this.#page(session, page) }
    }
    this.#changedHeads.clear()
    this.#changedPages.clear()
  }

  /** All records, in the order of their keys. */
  *rows(): Generator<StoredSessionRow> {
    for (const session of [...this.#sessions.values()].sort((a, b) => a.id - b.id)) {
      yield { key: pageKey(session.id, undefined), value: encodeHead(session) }
      const pages = new Set([...session.results.keys()].map(pageOf))
      for (const page of [...pages].sort((a, b) => a - b)) {
        yield { key: pageKey(session.id, page), value: this.#page(session, page)! }
      }
    }
  }

  #page(session: Session, page: number): Uint8Array | undefined {
    return encodePage(page, (sequence) =>
      session.results.has(sequence) ? { result: session.results.get(sequence) } : undefined
    )
  }
}
