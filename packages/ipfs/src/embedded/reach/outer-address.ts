/**
 * Finds this node's external (outer) address: the address at which it can be reached from the internet. The nodes that
 * it dials report the IP address that they see. That IP address is combined with a port that this node listens on, and
 * AutoNAT servers are asked to test the result by dialling it. Created by `public-addresses.ts`.
 *
 * @see docs/decisions/0064-being-reached.md
 */

import { once } from 'node:events'
import type { Connection, IdentifyResult, Libp2p } from '@libp2p/interface'
import type { Multiaddr } from '@multiformats/multiaddr'
import { pause, Tasks } from '@quorate/base'
import { hostOf } from '@quorate/wire/hosts'
import { isPublicIp } from '../transport/address-guard.ts'
import { networkOf } from '../transport/ip-network.ts'
import { AUTONAT_V1, AUTONAT_V2, type AutoNat, type DialResult } from './autonat.ts'
import { Observations } from './observations.ts'

/**
 * The pause between reachability checks. It starts at 2 seconds and doubles up to 3 minutes (90 times the first pause).
 * While the address is confirmed as reachable, the pause is 3 minutes. While it is known to be unreachable, the pause
 * is at least 30 seconds (15 times the first pause).
 */
const FIRST_PAUSE_MS = 2000
const LONGEST_PAUSE_FACTOR = 90
const CLOSED_PAUSE_FACTOR = 15
/** How long a check waits for the DHT lookup that it starts in order to connect to more servers. */
const EXPLORE_MS = 5000
/** Maximum number of additional DHT lookups that one check makes while the reported addresses disagree. */
const MAX_LOOKUPS = 2
/** Minimum interval between checks that are triggered by a report that contradicts the agreed address. */
const DOUBT_MS = 60_000
const SERVERS_PER_CHECK = 4
/**
 * A check fails only if at least this many servers could not reach the node. A single server may lie, or be unable to
 * dial.
 */
const MIN_FAILURES = 2
/**
 * A confirmed address is marked unreachable only after this many failed checks in a row, because the dials of slow
 * servers can also fail when this node is merely busy.
 */
const CHECKS_TO_CLOSE = 3

export interface OuterAddressComponents {
  readonly libp2p: Libp2p
  /** Connects to some DHT servers, which then report the address at which they see this node. */
  readonly explore: (signal: AbortSignal) => Promise<unknown>
  readonly autoNat: Pick<AutoNat, 'start' | 'ask'>
  /**
   * Given the node's external IP address, returns the full address (with a port) at which the node should be reachable.
   */
  readonly addressAt: (ip: string) => Multiaddr | undefined
  readonly onChange: () => void
  /**
   * The first pause between checks, from which the longer pauses are derived.
   *
   * @default 2000
   */
  readonly firstPauseMs?: number
}

/** The node's external address, and the result of testing whether it is reachable. */
export interface OuterFinding {
  readonly address: Multiaddr
  readonly result: DialResult
}

export class OuterAddress {
  readonly #components: OuterAddressComponents
  readonly #observations = new Observations()
  /**
   * The connected AutoNAT servers, each with the protocol version that it speaks. The most recently asked server is
   * last.
   */
  readonly #servers = new Map<Connection, string>()
  readonly #tasks = new Tasks()
  #woken = new AbortController()
  #doubtedAtMs = Number.NEGATIVE_INFINITY
  #finding: OuterFinding | undefined
  /** The number of consecutive failed checks since the finding was last set or confirmed. */
  #failedChecks = 0

  constructor(components: OuterAddressComponents) {
    this.#components = components
    const { libp2p } = components
    libp2p.addEventListener('peer:identify', ({ detail }) => this.#onIdentified(detail))
    libp2p.addEventListener('connection:close', ({ detail }) => this.#servers.delete(detail))
  }

  /** The external address and its test result. Undefined until other nodes agree on a public IP address. */
  get finding(): OuterFinding | undefined {
    return this.#finding
  }

  async start(): Promise<void> {
    await this.#components.autoNat.start()
    this.#tasks.run((signal) => this.#run(signal))
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** Cuts the current pause short, so that the next check starts soon. */
  checkSoon(): void {
    this.#woken.abort()
  }

  #onIdentified({ connection, observedAddr, protocols }: IdentifyResult): void {
    const server = hostOf(connection.remoteAddr)
    // Reports on inbound connections are ignored, because anybody can connect to this node any number of times and so
    // sway the vote.
    if (connection.direction === 'inbound' || !server.includes('.') || observedAddr === undefined) return
    const protocol = [AUTONAT_V2, AUTONAT_V1].find((one) => protocols.includes(one))
    const isName = connection.remoteAddr.toString().startsWith('/dns')
    if (protocol !== undefined && connection.status === 'open' && (isName || isPublicIp(server))) {
      if (this.#servers.size === 0 && this.#finding?.result === 'unknown') this.checkSoon()
      this.#servers.set(connection, protocol)
    }
    const before = this.#observations.agreed
    this.#observations.add(server, hostOf(observedAddr))
    const { agreed } = this.#observations
    if (agreed === undefined) return
    const isInDoubt = !this.#observations.isSettled && performance.now() - this.#doubtedAtMs > DOUBT_MS
    if (isInDoubt) this.#doubtedAtMs = performance.now()
    if (isInDoubt || agreed !== before) this.checkSoon()
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { firstPauseMs = FIRST_PAUSE_MS } = this.#components
    const longestPauseMs = LONGEST_PAUSE_FACTOR * firstPauseMs
    let pauseMs = firstPauseMs
    while (!signal.aborted) {
      await pause(pauseMs, AbortSignal.any([signal, this.#woken.signal]))
      const wasWoken = this.#woken.signal.aborted
      this.#woken = new AbortController()
      if (signal.aborted) return
      // New connections are opened to get up-to-date reports. Reports from old connections may still name an address
      // that has since changed.
      if (!wasWoken || this.#servers.size < SERVERS_PER_CHECK) await this.#explore(signal)
      for (let count = 0; count < MAX_LOOKUPS && !this.#observations.isSettled; count++) await this.#explore(signal)
      await this.#check(signal)
      const result = this.#finding?.result
      if (result === 'open') pauseMs = this.#failedChecks === 0 ? longestPauseMs : firstPauseMs
      else if (result === 'closed') pauseMs = Math.max(2 * pauseMs, CLOSED_PAUSE_FACTOR * firstPauseMs)
      else pauseMs = wasWoken ? firstPauseMs : 2 * pauseMs
      pauseMs = Math.min(pauseMs, longestPauseMs)
      // This pause cannot be cut short, so that constantly changing reports do not keep the node busy.
      await pause(firstPauseMs, signal)
    }
  }

  /**
   * Connects to more DHT servers. Stops waiting early if the reported address changes or the first AutoNAT server is
   * found.
   */
  async #explore(stopped: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(EXPLORE_MS)])
    const woken = once(this.#woken.signal, 'abort', { signal })
    await Promise.race([this.#components.explore(signal), woken]).catch(() => undefined)
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { agreed } = this.#observations
    const address = agreed === undefined ? this.#finding?.address : this.#components.addressAt(agreed)
    if (address === undefined) return
    if (this.#finding?.address.equals(address) !== true) this.#set({ address, result: 'unknown' })
    // Without an agreed IP address, no test is run. An AutoNAT v1 server dials the IP address that it sees rather than
    // the requested one, so it could confirm the wrong address.
    if (agreed === undefined) return
    const byNetwork = Map.groupBy(this.#servers, ([{ remoteAddr }]) => networkOf(hostOf(remoteAddr)))
    const results = await Promise.all(
      [...byNetwork.values()].slice(0, SERVERS_PER_CHECK).map(async (servers) => {
        const [server, protocol] = servers[0]!
        this.#servers.delete(server)
        this.#servers.set(server, protocol)
        const result = await this.#components.autoNat.ask(server, protocol, address, signal)
        if (result === 'open' && this.#observations.agreed === agreed) this.#set({ address, result })
        return result
      })
    )
    const failures = results.filter((result) => result === 'closed').length
    if (results.includes('open')) return
    // An inconclusive check resets the counter and thereby ends the quick rechecks, so that unresponsive servers do not
    // keep the node busy.
    this.#failedChecks = failures >= MIN_FAILURES ? this.#failedChecks + 1 : 0
    if (this.#failedChecks >= (this.#finding?.result === 'open' ? CHECKS_TO_CLOSE : 1))
      this.#set({ address, result: 'closed' })
  }

  #set(finding: OuterFinding): void {
    const before = this.#finding
    this.#finding = finding
    this.#failedChecks = 0
    if (before?.result !== finding.result || !before.address.equals(finding.address)) this.#components.onChange()
  }
}
