/**
 * Tracks the status of one health check. An HTTP or TCP check runs its probe periodically. A TTL check waits for its
 * service to report, and becomes critical if no report arrives in time.
 */

import type { Check, CheckDefinition, CheckStatus } from '@quorate/config'
import { type ProbeResult, runProbe } from './run-probe.ts'

const MAX_OUTPUT_CHARACTERS = 200
const MAX_TIMER_MS = 2 ** 31 - 1

export interface CheckListeners {
  /**
   * Called after each result that the check records.
   *
   * @param isNew - true if the status has changed, and false if at most the output has changed
   */
  onResult(check: Check, isNew: boolean): void
  /** Called when the check has been critical for `deregisterAfterMs`, and again after each further critical result. */
  onCriticalTooLong(): void
}

export class RunningCheck {
  readonly definition: CheckDefinition
  readonly #listeners: CheckListeners
  readonly #stopping = new AbortController()
  #status: CheckStatus
  #output = ''
  /**
   * The numbers of consecutive successes and failures. Both start at infinity, so that the first result sets the status
   * immediately, as in Consul.
   */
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

  /**
   * Records a status that the service has reported, and restarts the TTL timer.
   *
   * @returns false if this is not a TTL check, in which case the report is ignored
   */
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

  /**
   * Counts a result towards the thresholds of the check. As in Consul, a warning is counted as a success.
   *
   * @returns the new status, or undefined if too few consecutive results agree to change it
   */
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
    // A timer cannot run for this long. The remaining time is computed again when the next result arrives.
    if (leftMs > MAX_TIMER_MS) return
    this.#criticalTimer = setTimeout(() => this.#listeners.onCriticalTooLong(), leftMs).unref()
  }
}
