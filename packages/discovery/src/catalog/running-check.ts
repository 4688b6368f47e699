/** Keeps the status of one check: runs its probe again and again, or expects the reports of its service. Created by `registry.ts`. */

import type { Check, CheckDefinition, CheckStatus } from '@quorate/config'
import { type ProbeResult, runProbe } from './run-probe.ts'

const MAX_OUTPUT_CHARACTERS = 200
const MAX_TIMER_MS = 2 ** 31 - 1

export interface CheckListeners {
  /** @param isNew - whether the status has changed, and not only the output */
  onResult(check: Check, isNew: boolean): void
  /** The check was critical for `deregisterAfterMs`. Called again with each further critical result. */
  onCriticalTooLong(): void
}

export class RunningCheck {
  readonly definition: CheckDefinition
  readonly #listeners: CheckListeners
  readonly #stopping = new AbortController()
  #status: CheckStatus
  #output = ''
  /** Results in a row. They begin above every threshold, because as in Consul the first result counts at once. */
  #successes = Infinity
  #failures = Infinity
  #criticalSinceMs: number | undefined
  #timer: NodeJS.Timeout | undefined
  #criticalTimer: NodeJS.Timeout | undefined

  /** Starts the check. It calls no listener before the constructor has returned. */
  constructor(definition: CheckDefinition, listeners: CheckListeners) {
    this.definition = definition
    this.#listeners = listeners
    this.#status = definition.initialStatus
    this.#watchCriticalTime()
    const { probe } = definition
    if (probe.type === 'ttl') this.#expectReport(probe.ttlMs)
    else if (probe.type !== 'maintenance') void this.#repeat(probe)
  }

  stop(): void {
    clearTimeout(this.#timer)
    clearTimeout(this.#criticalTimer)
    this.#stopping.abort()
  }

  current(): Check {
    const { id, name, notes, serviceId } = this.definition
    return { id, name, status: this.#status, notes, output: this.#output, serviceId }
  }

  /** @returns false if the check has no `ttl`, and so takes no reports */
  report(result: ProbeResult): boolean {
    const { probe } = this.definition
    if (probe.type !== 'ttl') return false
    this.#expectReport(probe.ttlMs)
    this.#set(result)
    return true
  }

  #expectReport(ttlMs: number): void {
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.report({ status: 'critical', output: 'TTL expired' }), ttlMs).unref()
  }

  async #repeat(probe: Parameters<typeof runProbe>[0]): Promise<void> {
    const { signal } = this.#stopping
    const result = await runProbe(probe, signal)
    if (signal.aborted) return
    this.#timer = setTimeout(() => void this.#repeat(probe), probe.intervalMs).unref()
    const status = this.#count(result.status)
    if (status !== undefined) this.#set({ ...result, status })
  }

  /** @returns the status after this result; undefined while too few results in a row agree. As in Consul, a warning counts as a success */
  #count(status: CheckStatus): CheckStatus | undefined {
    const { passing = 0, warning = 0, critical = 0 } = this.definition.thresholds ?? {}
    if (status !== 'critical') {
      this.#failures = 0
      return ++this.#successes >= passing ? status : undefined
    }
    this.#successes = 0
    if (++this.#failures >= critical || this.#status === 'critical') return 'critical'
    return this.#failures >= warning ? 'warning' : undefined
  }

  #set({ status, output }: ProbeResult): void {
    const isNew = this.#status !== status
    this.#status = status
    this.#output = output.slice(0, Math.min(this.definition.outputMaxSize ?? Infinity, MAX_OUTPUT_CHARACTERS))
    this.#watchCriticalTime()
    this.#listeners.onResult(this.current(), isNew)
  }

  #watchCriticalTime(): void {
    const { deregisterAfterMs } = this.definition
    clearTimeout(this.#criticalTimer)
    if (this.#status !== 'critical' || deregisterAfterMs === 0) {
      this.#criticalSinceMs = undefined
      return
    }
    this.#criticalSinceMs ??= performance.now()
    const leftMs = Math.max(this.#criticalSinceMs + deregisterAfterMs - performance.now(), 0)
    // A longer time is looked at again with the next result.
    if (leftMs > MAX_TIMER_MS) return
    this.#criticalTimer = setTimeout(() => this.#listeners.onCriticalTooLong(), leftMs).unref()
  }
}
