/**
 * Copies the pins of a Kubo daemon or a pinning service into the running cluster. It lists the pins, prints a plan,
 * copies them, and waits for their content to be replicated.
 *
 * A run does not record its progress. It asks the cluster what is left to do for each pin, so it can be killed at any
 * time and repeated. All lists are kept on disk. The source is listed completely before anything is copied, because
 * Kubo cannot pin while it is listing.
 */

import { setMaxListeners } from 'node:events'
import { Backoff, errorMessage, pause } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import { type PinSource, SourceError, type SourcePin } from './pin-source.ts'
import { Spool } from './spool.ts'
import { TargetCluster } from './target-cluster.ts'

const CONCURRENT_PINS = 16
const PROGRESS_INTERVAL_MS = 2000
const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = 5000

export interface CopyPinsInit {
  readonly dryRun: boolean
  /** Whether the new pins are private. Undefined if the user has not chosen. */
  readonly isPrivate: boolean | undefined
  /** The wait for content ends when no further pin has become complete for this long. */
  readonly waitMs: number
  /** Asks the user for confirmation. Called after the plan is printed, and only if there is work to do. */
  readonly confirm: () => Promise<boolean>
  /** Receives the lines of the plan and of the result. */
  readonly print: (line: string) => Promise<void>
  readonly showProgress: (line: string) => void
}

/**
 * The result of a run. `incomplete` means that some pins failed, lack their content, or could not be listed,
 * or that the source has something else that would be lost.
 */
export type CopyOutcome = 'done' | 'declined' | 'incomplete'

/** Runs the whole copy. @throws if the source or the cluster cannot be used at all */
export async function copyPins(source: PinSource, client: QuorateClient, init: CopyPinsInit): Promise<CopyOutcome> {
  using run = new CopyRun(source, client, init)
  return await run.run()
}

type Named = Pick<SourcePin, 'cid' | 'name' | 'mode'>

class CopyRun implements Disposable {
  readonly #source: PinSource
  readonly #cluster: TargetCluster
  readonly #init: CopyPinsInit
  readonly #ended = new AbortController()
  readonly #call = { signal: this.#ended.signal }
  /** The pins that were missing or incomplete in the cluster when the plan was made. */
  readonly #work = new Spool<SourcePin>()
  /** One line of the final report for each pin that has failed or lacks its content. */
  readonly #problems = new Spool<string>()
  readonly #gaps: string[] = []
  /** Returns the progress line for the current step. Undefined between steps. */
  #progress: (() => string) | undefined
  readonly #timer = setInterval(() => this.#progress && this.#init.showProgress(this.#progress()), PROGRESS_INTERVAL_MS)

  constructor(source: PinSource, client: QuorateClient, init: CopyPinsInit) {
    this.#source = source
    setMaxListeners(0, this.#call.signal)
    this.#cluster = new TargetCluster(client, this.#call.signal, init.isPrivate)
    this.#init = init
  }

  [Symbol.dispose](): void {
    this.#ended.abort()
    clearInterval(this.#timer)
    this.#work[Symbol.dispose]()
    this.#problems[Symbol.dispose]()
  }

  async run(): Promise<CopyOutcome> {
    const { dryRun, confirm, print } = this.#init
    const member = await this.#cluster.memberWith(await this.#source.ipfsId?.(this.#call))
    const total = await this.#plan(member?.peername)
    // The Kubo of a member already follows the policy of the cluster.
    if (member === undefined && this.#work.length > 0) await this.#refuseToPublish()
    if (!dryRun && this.#work.length > 0) {
      if (!(await confirm())) return 'declined'
      using waiting = new Spool<Named>()
      await this.#copy(member?.id, waiting)
      await this.#awaitContent(waiting)
    }
    const { length } = this.#problems
    if (length > 0) await print(`Pins that ${dryRun ? 'cannot be taken' : 'have failed or still lack their content'}:`)
    for (const line of this.#problems) await print(`  ${line}`)
    for (const gap of this.#gaps) await print(`The list is incomplete: ${gap}.`)
    // A member's Kubo stays in use, and `migrate leave-kubo` takes the rest of it.
    const left = member === undefined ? ((await this.#source.leftBehind?.(this.#call)) ?? []) : []
    for (const line of left) await print(line)
    const isComplete = length + this.#gaps.length + left.length === 0
    if (dryRun) await print('Nothing was changed.')
    else if (isComplete) await print(`Done: the cluster has all ${total} pins, with their content.`)
    else
      await print(
        `Not done: the cluster has ${total - length} of ${total} listed pins with their content. Keep the source, and run this again.`
      )
    return isComplete ? 'done' : 'incomplete'
  }

  /** @throws {SourceError} if the cluster would publish content that the source may have kept from strangers */
  async #refuseToPublish(): Promise<void> {
    if (this.#init.isPrivate !== undefined) return
    const reason = await this.#source.whyPrivate?.(this.#call)
    if (reason === undefined || !(await this.#cluster.isPublic())) return
    throw new SourceError(
      `nothing was copied, because the cluster would publish content that may be private: ${reason}. Add --private or --public`
    )
  }

  /**
   * Lists the pins of the source, compares them with the cluster, and prints the plan.
   *
   * @param member - if the source is the IPFS node of a member, the name of that member
   * @returns the number of pins in the source
   */
  async #plan(member: string | undefined): Promise<number> {
    const source = this.#source
    using all = new Spool<SourcePin>()
    this.#progress = () => `listing: ${all.length} pins`
    for await (const pin of source.pins({ ...this.#call, onGap: (reason) => this.#gaps.push(reason) })) all.push(pin)
    const counts = { absent: 0, lacking: 0, complete: 0 }
    await this.#forEach('comparing', all, async (pin) => {
      const holding = await this.#cluster.holding(pin)
      if (holding.kind === 'conflict') return this.#report(pin, holding.reason)
      counts[holding.kind]++
      if (holding.kind !== 'complete') this.#work.push(pin)
    })
    const row = (count: number, text: string): string => `${String(count).padStart(9)} ${text}`
    const copies = source.archive !== undefined && member === undefined
    const lines = [
      `Plan for the ${all.length} pins of ${source.title}`,
      row(counts.absent, `are new, and will be pinned${copies ? ' after their content is copied' : ''}`),
      row(counts.lacking, 'are pinned in the cluster and lack copies; their options stay'),
      row(counts.complete, 'are complete in the cluster, and stay as they are'),
      ...(this.#problems.length === 0 ? [] : [row(this.#problems.length, 'cannot be taken')]),
      ...this.#gaps
        .map((gap) => `The list is incomplete: ${gap}.`)
        .filter(() => !this.#init.dryRun && this.#work.length > 0),
      ...(member === undefined
        ? []
        : [`This is the IPFS node of the member ${member}, which keeps a copy of each new pin.`]),
      ...source.notes()
    ]
    for (const line of lines) await this.#init.print(line)
    return all.length
  }

  /**
   * Pins the missing CIDs in the cluster, and uploads their content if the source provides it.
   *
   * @param member - if the source is the IPFS node of a member, the ID of that member. New pins must be allocated to
   *   it, or it could delete content of which there is no other copy yet
   * @param waiting - receives the pins that may still lack copies
   */
  async #copy(member: string | undefined, waiting: Spool<Named>): Promise<void> {
    const archive = member === undefined ? this.#source.archive : undefined
    let copiedBytes = 0
    const onBytes = (bytes: number): void => {
      copiedBytes += bytes
    }
    /**
     * The running copy for each CID. A service may list a CID several times, and the first entry must be pinned before
     * the next one is checked.
     */
    const busy = new Map<string, Promise<unknown>>()
    const copy = async (pin: SourcePin): Promise<void> => {
      // The cluster is asked again, because the plan may be hours old.
      const holding = await this.#cluster.holding(pin)
      if (holding.kind === 'complete') return
      if (holding.kind === 'conflict') return this.#report(pin, holding.reason)
      const isNew = holding.kind === 'absent'
      const isWithheld = holding.kind === 'lacking' && holding.isWithheld
      // Content is uploaded only if the cluster has no copy. Peers fetch further copies from each other.
      if (archive !== undefined && (isNew || holding.copies === 0)) {
        if (await this.#cluster.copy(pin, archive, { isNew, isWithheld, onBytes })) return
      } else if (isNew) await this.#cluster.pin(pin, member)
      waiting.push({ cid: pin.cid, name: pin.name, mode: pin.mode })
    }
    const inTurn = async (pin: SourcePin): Promise<void> => {
      while (busy.has(pin.cid)) await busy.get(pin.cid)?.catch(() => undefined)
      const copying = copy(pin).finally(() => busy.delete(pin.cid))
      busy.set(pin.cid, copying)
      await copying
    }
    const size = (): string => (archive === undefined ? '' : `, ${(copiedBytes / 2 ** 20).toFixed(1)} MiB`)
    await this.#forEach(archive === undefined ? 'pinning' : 'copying', this.#work, inTurn, size)
  }

  async #awaitContent(first: Spool<Named>): Promise<void> {
    let waiting = first
    let progressAtMs = performance.now()
    try {
      for (const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS); waiting.length > 0; ) {
        const isLast = performance.now() - progressAtMs >= this.#init.waitMs
        const current = waiting
        // The first list is disposed by the caller.
        using _owned = current === first ? undefined : current
        const rest = new Spool<Named>()
        waiting = rest
        await this.#forEach('checking', current, async (pin) => {
          const holding = await this.#cluster.holding(pin)
          if (holding.kind === 'complete') progressAtMs = performance.now()
          else if (holding.kind === 'lacking' && !isLast) rest.push(pin)
          else this.#report(pin, holding.kind === 'absent' ? 'it was unpinned meanwhile' : holding.reason)
        })
        this.#progress = () => `waiting for the content of ${rest.length} pins`
        if (rest.length > 0)
          await pause(Math.max(0, Math.min(backoff.next(), progressAtMs + this.#init.waitMs - performance.now())))
      }
    } finally {
      this.#progress = undefined
      if (waiting !== first) waiting[Symbol.dispose]()
    }
  }

  /**
   * Calls `work` for several pins concurrently, and records the pins that fail.
   *
   * @throws the first error that would affect all pins
   */
  async #forEach<Pin extends Named>(
    doing: string,
    pins: Spool<Pin>,
    work: (pin: Pin) => Promise<void>,
    detail = (): string => ''
  ): Promise<void> {
    let done = 0
    this.#progress = () => `${doing}: ${done} of ${pins.length} pins${detail()}`
    const { signal } = this.#call
    const shared = pins[Symbol.iterator]()
    const worker = async (): Promise<void> => {
      for (const pin of shared) {
        try {
          await work(pin)
        } catch (error) {
          signal.throwIfAborted()
          await this.#source.checkAfter?.(error, this.#call)
          await this.#cluster.checkAfter(error)
          this.#report(pin, errorMessage(error))
        }
        done++
      }
    }
    await Promise.all(
      Array.from({ length: CONCURRENT_PINS }, () => worker().catch((error) => this.#ended.abort(error)))
    )
    this.#progress = undefined
    signal.throwIfAborted()
  }

  #report({ cid, name }: Named, reason: string): void {
    const line = `${cid}${name && ` ${JSON.stringify(name.slice(0, 200))}`}: ${reason}`
    // Control characters are removed, because the CID and the name come from the source and must not control the
    // terminal.
    this.#problems.push(line.replace(/\p{Cc}+/gu, ' ').slice(0, 2000))
  }
}
