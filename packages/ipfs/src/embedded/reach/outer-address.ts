/**
 * Finds out at which address the internet reaches this node. The nodes that it dials report its IP address. The port is one that it listens on,
 * and servers of AutoNAT are asked to dial the two together. Created by `public-addresses.ts`.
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

/** The pause between checks doubles from the first to the longest, which is three minutes. It is the longest for an open address, and at least 30 seconds for a closed one. */
const FIRST_PAUSE_MS = 2000
const LONGEST_PAUSE_FACTOR = 90
const CLOSED_PAUSE_FACTOR = 15
/** A check waits this long for the lookup that connects the node to further servers. */
const EXPLORE_MS = 5000
/** Further lookups of one check while the reports disagree. */
const MAX_LOOKUPS = 2
/** How often a report of another address may cause a check. */
const DOUBT_MS = 60_000
const SERVERS_PER_CHECK = 4
/** One server may lie, or be unable to dial. */
const MIN_FAILURES = 2
/** A confirmed address is given up only after this many failed checks in a row, because slow servers also fail when this node is busy. */
const CHECKS_TO_CLOSE = 3

export interface OuterAddressComponents {
  readonly libp2p: Libp2p
  /** Connects to some nodes of the DHT. */
  readonly explore: (signal: AbortSignal) => Promise<unknown>
  readonly autoNat: Pick<AutoNat, 'start' | 'ask'>
  /** The address with this IP address at which the node should be reachable. */
  readonly addressAt: (ip: string) => Multiaddr | undefined
  readonly onChange: () => void
  /** @default 2000 */
  readonly firstPauseMs?: number
}

export interface OuterFinding {
  readonly address: Multiaddr
  readonly result: DialResult
}

export class OuterAddress {
  readonly #components: OuterAddressComponents
  readonly #observations = new Observations()
  /** The connected servers with their protocols. The one that was asked last is at the end. */
  readonly #servers = new Map<Connection, string>()
  readonly #tasks = new Tasks()
  #woken = new AbortController()
  #doubtedAtMs = Number.NEGATIVE_INFINITY
  #finding: OuterFinding | undefined
  /** Since the finding was last set or confirmed. */
  #failedChecks = 0

  constructor(components: OuterAddressComponents) {
    this.#components = components
    const { libp2p } = components
    libp2p.addEventListener('peer:identify', ({ detail }) => this.#onIdentified(detail))
    libp2p.addEventListener('connection:close', ({ detail }) => this.#servers.delete(detail))
  }

  /** Undefined until other nodes agree on a public address. */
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

  /** Ends the pause before the next check. */
  checkSoon(): void {
    this.#woken.abort()
  }

  #onIdentified({ connection, observedAddr, protocols }: IdentifyResult): void {
    const server = hostOf(connection.remoteAddr)
    // Anybody can connect to this node, as often as they like.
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
      // New connections bring current reports, because old ones may outlive a change of the address.
      if (!wasWoken || this.#servers.size < SERVERS_PER_CHECK) await this.#explore(signal)
      for (let count = 0; count < MAX_LOOKUPS && !this.#observations.isSettled; count++) await this.#explore(signal)
      await this.#check(signal)
      const result = this.#finding?.result
      if (result === 'open') pauseMs = this.#failedChecks === 0 ? longestPauseMs : firstPauseMs
      else if (result === 'closed') pauseMs = Math.max(2 * pauseMs, CLOSED_PAUSE_FACTOR * firstPauseMs)
      else pauseMs = wasWoken ? firstPauseMs : 2 * pauseMs
      pauseMs = Math.min(pauseMs, longestPauseMs)
      // Reports that keep changing must not keep the node busy.
      await pause(firstPauseMs, signal)
    }
  }

  /** Ends early if the reports change, or the first server appears. */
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
    // A server of version 1 dials the IP address that it sees, whichever one it is asked for.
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
    // A check without a result ends the haste, so that silent servers do not keep the node busy.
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
