/**
 * Copies the pins of another datacenter, the source, to this one, according to the decisions of `plan.ts`. In this
 * folder, a *copy* is the pin that a mirror creates here for a pin of the source.
 *
 * A mirror compares both pinsets once, and then follows the changes of the source. After an interruption, it resumes
 * from the last log index that it has seen. If the source cannot replay from that index, the mirror compares everything
 * again. The leader runs one mirror per source (`mirrors.ts`).
 */

import {
  type AbortOptions,
  errorCode,
  errorMessage,
  fallbackOn,
  joinSorted,
  type Logger,
  pause,
  pauseOrThrow,
  slicesOf,
  Wakeup
} from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import {
  type CidString,
  isMarkedByUser,
  type MirrorDecision,
  type MirrorStatus,
  type Pin,
  type PinRequest,
  readShareId,
  resemblesTreePin
} from '@quorate/client/api'
import type { MirrorRule } from '@quorate/config'
import type { Pins, PinsetChange } from '@quorate/ports'
import { clusterClock, isEndedShare, isUnnamed, withShareEnded } from '@quorate/rules'
import { compareCids } from '../../../state/pins/cid-order.ts'
import { type MirrorPosition, orphanAlert } from './mirrors-metric.ts'
import { copyOf, isSelected, type MirrorSource, planSteps } from './plan.ts'
import { Source } from './source.ts'
import type { SourceRecord, SourceRecordStore } from './source-record.ts'
import { MAX_SUCCESSORS, Successors } from './successors.ts'

/** Number of changes that a comparison commits together. `MAX_WAITING` limits the changes that are buffered. */
const GROUP_PINS = 500
const MAX_WAITING = 10 * GROUP_PINS
/** Maximum number of concurrent requests to the source for single pins. */
const MAX_ASKING = 100
/** Interval at which the source's latest log index is read, in order to measure the lag. */
const PROBE_INTERVAL_MS = 2_000
const PROBE_TIMEOUT_MS = 5_000
/** Pause after the first failure. It roughly doubles with each further failure. */
const PAUSE_FIRST_MS = 250
const PAUSE_LONGEST_MS = 10_000
/** Interval for retrying changes that this datacenter has refused, for example because no peer had space. */
const REFUSED_PAUSE_MS = 60_000

/** The API calls that a mirror makes at the source. */
export type MirroredPins = Pick<QuorateClient, 'identity' | 'events' | 'allocations' | 'allocation' | 'claims'>

export interface MirrorComponents {
  readonly theirs: MirroredPins
  readonly ours: Pick<Pins, 'get' | 'list' | 'pinMany' | 'follow'>
  /**
   * Removes a pin of this datacenter, unless it has changed or is protected. If a successor is given, the content is
   * kept until the successor is replicated here.
   *
   * @returns whether the pin was removed
   */
  readonly unpinUnchanged: (pin: Pin, options: AbortOptions, successor?: CidString) => Promise<boolean>
  readonly record: SourceRecordStore
  readonly logger: Logger
  /** Called with the reason each time the mirror fails. */
  readonly onError?: (reason: string) => void
}

/** The source cluster that the mirror currently follows, with the record that identifies it. */
interface Followed extends MirrorSource {
  readonly record: SourceRecord
}

export class Mirror {
  readonly #parts: MirrorComponents
  readonly #from: string
  readonly #rules: readonly MirrorRule[]
  readonly #source: Source
  readonly #successors = new Successors()
  #position: Omit<MirrorPosition, 'ownIndex'> | undefined
  #ownIndex: number
  #state: MirrorStatus['state'] = 'waiting'
  #error = ''
  #copied = 0
  #removed = 0
  /** CIDs whose latest change this datacenter has refused. They are retried later. */
  readonly #refused = new Set<CidString>()
  /**
   * Changes from the source that are not applied here yet. The value is the latest pin, or undefined if it was removed.
   */
  #waiting = new Map<CidString, Pin | undefined>()
  /** The source's log index that the mirror will have reached once `#waiting` is applied. */
  #waitingIndex: number | undefined
  /** CIDs whose copies this mirror is removing at the moment. */
  readonly #removing = new Set<CidString>()
  /**
   * CIDs for which the mirror is asking the source whether it still pins them, for example after they were unpinned
   * here.
   */
  readonly #asking = new Set<CidString>()
  #mustCompare = false
  /** True if the source must be identified again, because its record may be out of date. */
  #mustIdentify = false
  /** Wakes the main loop when there may be something to copy. */
  readonly #news = new Wakeup()
  /**
   * Monotonic time since which the source has had changes that are not copied yet. Undefined if the mirror is up to
   * date.
   */
  #behindSinceMs: number | undefined = performance.now()
  #probed: { readonly index: number; readonly atMs: number } | undefined

  /** @param position - the position that the previous leader's mirror had reached, if known */
  constructor(components: MirrorComponents, rules: readonly MirrorRule[], position: MirrorPosition | undefined) {
    this.#parts = components
    this.#from = rules[0]!.from
    this.#rules = rules
    this.#source = new Source(components, rules)
    this.#position = position
    this.#ownIndex = position?.ownIndex ?? 0
  }

  /** The position from which the next leader can resume. Undefined if it has to compare everything. */
  get position(): MirrorPosition | undefined {
    if (this.#position === undefined || this.#mustCompare || this.#refused.size > 0) return undefined
    return { ...this.#position, ownIndex: this.#ownIndex }
  }

  status(): MirrorStatus {
    const { orphaned, record } = this.#source
    const orphans = orphaned === 0 ? {} : { orphaned, ...(record?.decision && { decision: record.decision }) }
    return {
      from: this.#from,
      state: this.#state,
      lagMs: this.#behindSinceMs === undefined ? 0 : Math.round(performance.now() - this.#behindSinceMs),
      copied: this.#copied,
      removed: this.#removed,
      refused: this.#refused.size,
      ...orphans,
      error: [this.#error, orphanAlert({ from: this.#from, ...orphans })].filter((text) => text !== '').join('; ')
    }
  }

  /**
   * Records the operator's decision about the orphaned copies (see `source-record.ts`). If they are released, the next
   * comparison removes them.
   */
  async decide(decision: MirrorDecision, options: AbortOptions): Promise<void> {
    await this.#source.decide(decision, options)
    this.#identifyAgain()
  }

  #identifyAgain(): void {
    this.#mustIdentify = true
    this.#news.wake()
  }

  /** Runs the mirror until the signal aborts. It retries after failures, and never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { logger, ours } = this.#parts
    const unfollow = ours.follow((change, index) => this.#onOwnChange(change, index, signal), this.#ownIndex)
    void this.#probe(signal)
    const counting = this.#source.keepCounting(() => this.#state !== 'comparing', signal)
    let pauseMs = 0
    while (!signal.aborted) {
      const beganMs = performance.now()
      try {
        await this.#mirror(signal)
      } catch (error) {
        if (signal.aborted) break
        const reason = errorMessage(error)
        if (reason !== this.#error) logger.warn({ from: this.#from, reason }, 'the mirror waits')
        this.#error = reason
        this.#parts.onError?.(reason)
        this.#state = 'waiting'
      }
      const wasLong = performance.now() - beganMs > PAUSE_LONGEST_MS
      pauseMs = wasLong ? PAUSE_FIRST_MS : Math.min(2 * pauseMs + PAUSE_FIRST_MS, PAUSE_LONGEST_MS)
      await pause(pauseMs, signal)
    }
    unfollow()
    await counting
  }

  #onOwnChange(change: PinsetChange, index: number, signal: AbortSignal): void {
    const isRestored = change.type === 'restored'
    // Several changes may share one log index, so only the previous index is known to be handled completely.
    if (this.#asking.size === 0) this.#ownIndex = isRestored ? index : index - 1
    if (isRestored) this.#mustCompare = true
    else if (change.type === 'unpin' && !this.#removing.has(change.cid)) void this.#ask(change.cid, signal)
  }

  async #mirror(signal: AbortSignal): Promise<void> {
    const { logger } = this.#parts
    this.#mustIdentify = false
    const record = await this.#source.identify(signal)
    const source = { name: this.#from, clusterId: record.mark, releasesOrphans: record.decision === 'release', record }
    if (this.#position?.source !== JSON.stringify(record) || this.#mustCompare) {
      await this.#compare(source, signal).finally(() => this.#source.countAgain())
      logger.info({ from: this.#from, copied: this.#copied, removed: this.#removed }, 'the mirror is complete')
    }
    this.#state = 'following'
    this.#error = ''
    const ending = new AbortController()
    const either = AbortSignal.any([signal, ending.signal])
    const reading = this.#read(either).finally(() => ending.abort())
    // The stream may fail while the loop below waits for a commit. A rejection without a handler would end the process.
    reading.catch(() => undefined)
    const retrying = setInterval(() => this.#retryRefused(), REFUSED_PAUSE_MS)
    try {
      while (!either.aborted && !this.#mustCompare && !this.#mustIdentify) {
        if (this.#waiting.size === 0 && this.#waitingIndex === undefined) await this.#news.wait(undefined, either)
        else await this.#copyWaiting(source, signal)
      }
    } finally {
      clearInterval(retrying)
      ending.abort()
      // This rethrows the error of the event stream, if the stream failed by itself.
      await reading
    }
  }

  /** Compares both pinsets completely, and applies all differences. */
  async #compare(source: Followed, signal: AbortSignal): Promise<void> {
    const { theirs, ours } = this.#parts
    this.#state = 'comparing'
    this.#mustCompare = false
    // The position is cleared so that, if the comparison fails, the next attempt or the next leader compares again.
    this.#position = undefined
    // Buffered changes are dropped. The comparison reads newer pins, and the changes between the two points are
    // unknown.
    this.#waiting = new Map()
    this.#waitingIndex = undefined
    const index = await this.#latestIndex(signal)
    // The read must be linearizable. A server without a quorum may lack the latest pins, whose copies would then be
    // removed here.
    const list = theirs.allocations({ consistency: 'linearizable', signal })
    // Removals are applied last, when their successors are known and pinned.
    const removed = new Set<CidString>()
    const unnamed: CidString[] = []
    let different = new Map<CidString, Pin | undefined>()
    for await (const [their, our] of joinSorted(list, ours.list({ signal }), (a, b) => compareCids(a.cid, b.cid))) {
      const { cid } = (their ?? our)!
      if (their !== undefined) this.#successors.noteCompared(their, our === undefined)
      const mustAsk = this.#isShare(their) || this.#mayBeTree(their)
      if (!mustAsk && this.#steps(source, cid, their, our).length === 0) continue
      if (our === undefined && their !== undefined && isUnnamed(their) && unnamed.length < MAX_SUCCESSORS)
        unnamed.push(cid)
      if (their === undefined && removed.size < MAX_SUCCESSORS) removed.add(cid)
      else different.set(cid, their)
      if (different.size < GROUP_PINS) continue
      await this.#copy(source, different, signal)
      different = new Map()
    }
    await this.#copy(source, different, signal)
    // The list shows no details of an owner's pin. Its claims do.
    const noteClaims = async (cid: CidString): Promise<void> =>
      this.#successors.noteClaims(await theirs.claims(cid, { signal }), removed)
    for (const cids of slicesOf(removed.size > 0 ? unnamed : [], MAX_ASKING)) await Promise.all(cids.map(noteClaims))
    for (const batch of slicesOf([...removed], GROUP_PINS))
      await this.#copy(source, new Map(batch.map((cid) => [cid, undefined])), signal)
    this.#successors.endComparison()
    this.#advance(source, index)
  }

  /** Reads the source's changes into `#waiting`, until the signal aborts or the source reports a gap in its changes. */
  async #read(signal: AbortSignal): Promise<void> {
    const events = this.#parts.theirs.events({ types: ['state', 'pin', 'unpin'], after: this.#position!.index, signal })
    try {
      for await (const { event, index } of events) {
        if (event.type === 'restored') {
          this.#mustCompare = true
          return
        }
        if (event.type === 'state') this.#checkSender(event.foundingId)
        if (event.type !== 'pin' && event.type !== 'unpin') continue
        const cid = event.type === 'pin' ? event.pin.cid : event.cid
        this.#asking.delete(cid)
        if (event.type === 'pin') this.#successors.notePinned(event.pin)
        else this.#successors.noteRemoved(cid, event.successor)
        this.#put(cid, event.type === 'pin' ? event.pin : undefined)
        this.#waitingIndex = index ?? this.#waitingIndex
        while (this.#waiting.size >= MAX_WAITING && !signal.aborted) await pauseOrThrow(10, signal)
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  /**
   * Checks that the events come from the cluster that the mirror has identified.
   *
   * @throws if the sender has a different founding ID, for example because it is left over from before the source was
   *   rebuilt
   */
  #checkSender(foundingId: string | undefined): void {
    const known = this.#source.record?.foundingId
    if (foundingId === undefined || known === undefined || foundingId === known) return
    this.#identifyAgain()
    // A source that had no founding ID may just have been upgraded, which is not an error.
    if (known !== '')
      throw new Error(`a server of datacenter '${this.#from}' has the founding ID ${foundingId} instead of ${known}`)
  }

  #put(cid: CidString, pin: Pin | undefined): void {
    this.#waiting.set(cid, pin)
    this.#news.wake()
  }

  async #copyWaiting(source: Followed, signal: AbortSignal): Promise<void> {
    const changes = this.#waiting
    const index = this.#waitingIndex
    this.#waiting = new Map()
    this.#waitingIndex = undefined
    try {
      await this.#copy(source, changes, signal)
    } catch (error) {
      // The changes are put back for the next attempt. Changes that arrived in the meantime are newer, and take
      // precedence.
      this.#waiting = new Map([...changes, ...this.#waiting])
      this.#waitingIndex ??= index
      throw error
    }
    if (index !== undefined) this.#advance(source, index)
  }

  #steps(source: MirrorSource, cid: CidString, their: Pin | undefined, our: Pin | undefined, isTree = false) {
    const wanted = their && copyOf(their, source, this.#rules, clusterClock.now(), isTree)
    // No rule selects this copy any more, because its rule was removed or narrowed. The copy is kept, whatever happens
    // to the pin at the source.
    if (wanted === undefined && our !== undefined && !isSelected(our, this.#rules)) return []
    return planSteps(cid, source, wanted, our)
  }

  #mayBeTree(their: Pin | undefined): their is Pin {
    return their !== undefined && resemblesTreePin(their) && isSelected(their, this.#rules)
  }

  /** Returns the CIDs of the pins that belong to trees of files. Users can set the same mark, so the claims decide. */
  async #findTrees(pins: readonly (Pin | undefined)[], signal: AbortSignal): Promise<ReadonlySet<CidString>> {
    const trees = new Set<CidString>()
    const read = async (pin: Pin): Promise<void> => {
      const { claims } = await this.#parts.theirs.claims(pin.cid, { signal })
      if (!isMarkedByUser(pin, claims)) trees.add(pin.cid)
    }
    const marked = pins.filter((pin) => this.#mayBeTree(pin))
    for (const some of slicesOf(marked, MAX_ASKING)) await Promise.all(some.map(read))
    return trees
  }

  #isShare(their: Pin | undefined): their is Pin {
    return their !== undefined && readShareId(their.cid) !== undefined && isSelected(their, this.#rules)
  }

  /** Returns the pins of shares, marked if they have ended. Neither the source's list nor its events tell that. */
  async #readShares(pins: readonly (Pin | undefined)[], signal: AbortSignal): Promise<ReadonlyMap<CidString, Pin>> {
    const shares = new Map<CidString, Pin>()
    const read = async (pin: Pin): Promise<void> => {
      const asked = this.#parts.theirs.allocation(pin.cid, { consistency: 'linearizable', signal })
      const found = await asked.catch(fallbackOn('pin-not-found'))
      shares.set(pin.cid, withShareEnded(pin, found === undefined || isEndedShare(found.pin)))
    }
    const wanted = pins.filter((pin) => this.#isShare(pin))
    for (const some of slicesOf(wanted, MAX_ASKING)) await Promise.all(some.map(read))
    return shares
  }

  async #copy(source: Followed, changes: ReadonlyMap<CidString, Pin | undefined>, signal: AbortSignal): Promise<void> {
    const { ours, logger } = this.#parts
    const held = new Map(await Promise.all([...changes.keys()].map(async (cid) => [cid, await ours.get(cid)] as const)))
    const shares = await this.#readShares([...changes.values()], signal)
    const trees = await this.#findTrees([...changes.values()], signal)
    const steps = [...changes].map(([cid, their]) =>
      this.#steps(source, cid, shares.get(cid) ?? their, held.get(cid), trees.has(cid))
    )
    const removed = steps.flat().filter(({ type }) => type === 'unpin')
    const requests = steps.flat().flatMap((step): PinRequest[] => (step.type === 'pin' ? [step] : []))
    if (removed.length > 0) await this.#source.confirm(source.record, signal)
    const remove = (cid: CidString, successor?: CidString) => this.#remove(held.get(cid)!, successor, signal)
    const pinned = new Set(requests.map(({ cid }) => cid))
    // A copy whose mode changes is removed before it is pinned again. All other removals happen after the new pins,
    // which may include their successors.
    const early = await Promise.all(removed.map(({ cid }) => (pinned.has(cid) ? remove(cid) : undefined)))
    const ofRequests = await this.#pin(requests, signal)
    const lacking = new Set(requests.filter((_request, at) => ofRequests[at] !== undefined).map(({ cid }) => cid))
    const isLacking = (cid: CidString): boolean => lacking.has(cid) || (this.#refused.has(cid) && !changes.has(cid))
    const isWanted = async (cid: CidString): Promise<boolean> =>
      isLacking(cid) || ((await ours.get(cid)) !== undefined && (pinned.has(cid) || !removedCids.has(cid)))
    const removedCids = new Set(removed.map(({ cid }) => cid))
    const ofRemoved = removed.map(async ({ cid }, at) => {
      if (pinned.has(cid)) return early[at]
      const successor = await this.#successors.find(held.get(cid)!, isWanted)
      if (successor === undefined || !isLacking(successor)) return await remove(cid, successor)
      // The successor is remembered for the retry, which may happen after the comparison has ended.
      this.#successors.noteRemoved(cid, successor)
      return new Error(`${cid} is kept, because its successor ${successor} could not be copied`)
    })
    const refusals = [...(await Promise.all(ofRemoved)), ...ofRequests]
    const refused = [...removed, ...requests].flatMap(({ cid }, at) => {
      const refusal = refusals[at]
      return refusal === undefined ? [] : [{ cid, reason: errorMessage(refusal) }]
    })
    this.#copied += requests.length - refusals.slice(removed.length).filter((refusal) => refusal !== undefined).length
    if (this.#refused.size === 0 && refused.length > 0)
      logger.warn({ from: this.#from, ...refused[0] }, 'cannot copy a change, will try again')
    for (const cid of changes.keys()) this.#refused.delete(cid)
    for (const { cid } of refused) if (this.#refused.size < MAX_WAITING) this.#refused.add(cid)
    if (refused[0] !== undefined) this.#parts.onError?.(`cannot copy ${refused[0].cid}: ${refused[0].reason}`)
  }

  /**
   * Commits copies. If the expiry of a copy has already passed by this cluster's clock, the copy is made without an
   * expiry.
   *
   * @returns for each request the reason why it was refused, or undefined if it succeeded
   */
  async #pin(requests: readonly PinRequest[], signal: AbortSignal): Promise<readonly (Error | undefined)[]> {
    if (requests.length === 0) return []
    const refusals = await this.#parts.ours.pinMany(requests, { signal })
    const isLate = (at: number): boolean =>
      requests[at]!.options.expireAtMs !== undefined && errorCode(refusals[at]) === 'invalid-pin'
    const lasting = requests.flatMap(({ cid, options }, at) =>
      isLate(at) ? [{ cid, options: { ...options, expireAtMs: undefined } }] : []
    )
    const second = [...(await this.#pin(lasting, signal))]
    return refusals.map((refusal, at) => (isLate(at) ? second.shift() : refusal))
  }

  /** Removes a copy. @returns an error if the copy is protected and therefore kept */
  async #remove(copy: Pin, successor: CidString | undefined, signal: AbortSignal): Promise<Error | undefined> {
    if (copy.protected === true) return new Error(`${copy.cid} is protected`)
    this.#removing.add(copy.cid)
    try {
      if (await this.#parts.unpinUnchanged(copy, { signal }, successor)) this.#removed++
      // Somebody changed the pin in the meantime, and may have made it a pin of this datacenter. The CID is evaluated
      // again.
      else void this.#ask(copy.cid, signal)
      return undefined
    } finally {
      this.#removing.delete(copy.cid)
    }
  }

  #retryRefused(): void {
    for (const cid of this.#refused) void this.#ask(cid, AbortSignal.timeout(PROBE_TIMEOUT_MS))
  }

  /**
   * Reads one pin from the source again, and queues the result as a change. This is needed, for example, when a local
   * pin of the same CID was removed, and a copy must take its place.
   */
  async #ask(cid: CidString, signal: AbortSignal): Promise<void> {
    try {
      if (this.#asking.size >= MAX_ASKING) throw new Error('too many at a time')
      this.#asking.add(cid)
      const asked = this.#parts.theirs.allocation(cid, { consistency: 'linearizable', signal })
      const pin = await asked.then((found) => found.pin, fallbackOn('pin-not-found'))
      // If an event for this CID arrived in the meantime, the event is newer than this response.
      if (this.#asking.has(cid)) this.#put(cid, pin)
    } catch {
      this.#mustCompare = true
      this.#news.wake()
    } finally {
      this.#asking.delete(cid)
    }
  }

  // --- Measuring the lag ---

  /** Returns the log index of the latest change at the source. */
  async #latestIndex(signal: AbortSignal): Promise<number> {
    for await (const { event, index } of this.#parts.theirs.events({ types: ['state'], signal })) {
      if (event.type !== 'state' || index === undefined) continue
      this.#checkSender(event.foundingId)
      return index
    }
    throw new Error(`datacenter '${this.#from}' does not say which changes it has`)
  }

  async #probe(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const atMs = performance.now()
      try {
        const index = await this.#latestIndex(AbortSignal.any([signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]))
        this.#probed = { index, atMs }
        if ((this.#position?.index ?? -1) < index) this.#behindSinceMs ??= atMs
        else this.#behindSinceMs = undefined
      } catch {
        this.#behindSinceMs ??= atMs
      }
      await pause(PROBE_INTERVAL_MS, signal, { ref: false })
    }
  }

  #advance({ record }: Followed, index: number): void {
    this.#position = { source: JSON.stringify(record), index }
    if (this.#probed !== undefined && index >= this.#probed.index) this.#behindSinceMs = undefined
  }
}
