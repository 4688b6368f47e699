/**
 * Searches the whole cluster for the pins that contain a block. A server asks each member to search its own blocks
 * (`local-search.ts`), and then adds the claims on each root that was found. Clients ask a server to do this
 * (`remote-search.ts`).
 */

import { type AbortOptions, each, errorCode, errorMessage, slicesOf } from '@quorate/base'
import {
  ApiError,
  type CidString,
  type PeerIdString,
  type PeerProblem,
  type SearchReport,
  type TreeEntry
} from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { LocalSearch, Member, SearchProgress, ServerSearch } from '@quorate/ports'
import { answer } from '../../../client-role/relay.ts'
import { MAX_ROOTS } from '../../../cluster/rpc/schemas.ts'
import { MAX_REPORT_ENTRIES, searchCalls, searchMethods } from '../calls.ts'
import type { Peer } from '../needs.ts'
import { stepsOf } from '../steps.ts'
import { FoundClaims, type FoundClaimsComponents, unlistedPins } from './found-claims.ts'
import { MAX_FOUND, TOO_MANY_FOUND } from './local-search.ts'
import { keyOfEntry } from './tree-entries.ts'

/**
 * A member's search counts as failed after this long without a report. A member that is searching reports twice a
 * second.
 */
const SILENCE_MS = 20_000
const CONCURRENT_MEMBERS = 64
const MAX_SEARCHES = 16
const REPORT_ROOTS = 16

export type ClusterSearchComponents = FoundClaimsComponents & Pick<Peer, 'id' | 'rpc' | 'members' | 'pins'>

export class ClusterSearch implements ServerSearch {
  readonly #parts: ClusterSearchComponents
  #runningCount = 0

  constructor(components: ClusterSearchComponents) {
    this.#parts = components
  }

  /** Registers the handlers for the search calls of clients. */
  answerClients(here: LocalSearch): void {
    const search = this.everywhere.bind(this)
    async function* everywhere(cid: CidString, call: AbortOptions): AsyncGenerator<SearchReport> {
      for await (const report of search(cid, here, call)) {
        // Send one root in each row, because the claims of a single root may nearly fill a message.
        if (report.found.length === 0) yield report
        for (const root of report.found) yield { ...report, found: [root] }
      }
    }
    answer(searchCalls, { everywhere, unlisted: (call) => this.unlisted(call) }, this.#parts.rpc)
  }

  async *unlisted(call: AbortOptions): AsyncGenerator<PinRoot[]> {
    for await (const page of unlistedPins(this.#parts.state, call)) {
      const roots = page.map(({ pin: { cid, mode } }) => ({ cid, mode }))
      while (roots.length > 0) yield roots.splice(0, MAX_ROOTS)
    }
  }

  async *everywhere(cid: CidString, here: LocalSearch, call: AbortOptions = {}): AsyncGenerator<SearchReport> {
    if (this.#runningCount >= MAX_SEARCHES)
      throw new ApiError('too-many-streams', `this server runs ${MAX_SEARCHES} searches already`)
    this.#runningCount++
    try {
      yield* this.#search(cid, here, call)
    } finally {
      this.#runningCount--
    }
  }

  async *#search(cid: CidString, here: LocalSearch, call: AbortOptions): AsyncGenerator<SearchReport> {
    const { id: self, members, pins } = this.#parts
    await pins.refresh('default', call)
    const found = new FoundClaims(this.#parts, cid)
    const files = new Map<string, TreeEntry>()
    const steps = new Map<PeerIdString, SearchProgress>()
    const unasked = new Map<PeerIdString, PeerProblem>()
    const note = (peer: PeerIdString, why: string): void => {
      const peername = members.list().find(({ id }) => id === peer)?.peername ?? ''
      unasked.set(peer, { peer, peername, why: why.slice(0, 500) })
    }
    const ask = async (member: Member, signal: AbortSignal): Promise<void> => {
      for await (const step of member.id === self ? here(cid, { signal }) : this.#searchAt(member, cid, signal)) {
        steps.set(member.id, step)
        for (const entry of step.files ?? []) {
          if (files.size >= MAX_FOUND) throw new Error(TOO_MANY_FOUND)
          files.set(keyOfEntry(entry), entry)
        }
        for (const root of step.found) {
          if (found.roots.size >= MAX_FOUND && !found.roots.has(root)) throw new Error(TOO_MANY_FOUND)
          found.roots.add(root)
        }
      }
    }
    const work = async (signal: AbortSignal): Promise<void> => {
      const holders = members.list().filter(({ holdsPins }) => holdsPins)
      await each(holders, CONCURRENT_MEMBERS, async (member) => {
        await ask(member, signal).catch((error: unknown) => note(member.id, reasonOf(error)))
        signal.throwIfAborted()
      })
      // Catch up again, because a member may have found a pin that this server has not applied yet.
      await pins.refresh('default', { signal })
      const fault = await found.complete({ signal })
      if (fault !== undefined) note(self, fault)
    }
    const report = (): SearchReport => ({
      found: [],
      searched: steps.values().reduce((sum, { searched }) => sum + searched, 0),
      total: steps.values().reduce((sum, { total }) => sum + total, 0),
      unasked: [...unasked.values()].sort((a, b) => (a.peer < b.peer ? -1 : 1)),
      done: false
    })
    for await (const _step of stepsOf(work, call.signal)) yield report()
    const last = report()
    const roots = [...found.roots].sort()
    for (const batch of slicesOf(roots, REPORT_ROOTS)) {
      call.signal?.throwIfAborted()
      const described = await Promise.all(batch.map((root) => found.describe(root, call)))
      yield { ...last, found: described.flat(), unasked: [] }
    }
    const entries = [...files.values()]
    for (const batch of slicesOf(entries, MAX_REPORT_ENTRIES)) yield { ...last, files: batch, unasked: [] }
    yield { ...last, done: true }
  }

  #searchAt({ id, status, storing }: Member, cid: CidString, signal: AbortSignal): AsyncIterable<SearchProgress> {
    // Do not trust a storing member's results, because an erasure would remove any pin that it names.
    if (storing !== undefined) throw new Error('it only stores, and its answer cannot be checked')
    if (status !== 'alive') throw new Error('it is down')
    return this.#parts.rpc.stream(id, searchMethods.here, { cid }, { signal, timeoutMs: SILENCE_MS })
  }
}

/** Describes why a member could not be searched. */
const reasonOf = (error: unknown): string =>
  errorCode(error) === 'forbidden' || errorCode(error) === 'unknown-method' ? 'it is starting' : errorMessage(error)
