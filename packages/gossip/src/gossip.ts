/**
 * Runs the protocol core over libp2p. This file supplies what the core lacks: long-lived streams to and from each
 * neighbour, a timer, signatures, and the file that stores the members across restarts. Every input passes through
 * `#step`, so the core processes one input at a time.
 */

import { peerIdFromString } from '@libp2p/peer-id'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { errorCode, errorMessage, Lock, MalformedError, untilAborted } from '@quorate/base'
import { createLinks, type FrameLinks } from '@quorate/wire'
import type { Gossip, GossipInit, JoinFailure, JoinResult, Member, MemberListener } from './api.ts'
import { decodeMessage, encodeMessage, MAX_MESSAGE_BYTES } from './codec.ts'
import { conflictOf, isAboutName } from './conflicts.ts'
import { GossipCore } from './core/gossip-core.ts'
import { DEFAULT_OPTIONS } from './core/options.ts'
import type { Effects, Input, MemberRecord } from './core/types.ts'
import { isPruned, memberOf, Names } from './member-view.ts'
import { MembersFile, type RememberedPeer } from './members-file.ts'
import { CONTROL_CHARACTERS, type ReceivedRecord, readRecord, type Statement, signRecord } from './signed-record.ts'

/** The default value of `GossipInit.protocol`. */
export const GOSSIP_PROTOCOL = '/quorate/gossip/1'
/**
 * Maximum size of the send queue of one link. It is large enough for the records that a joining node receives in a
 * group of 5,000 members, at 500 bytes each.
 */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024
/** Time limit for joining through one address, which includes connecting and receiving the list of members. */
const JOIN_TIMEOUT_MS = 15_000
const LEAVE_TIMEOUT_MS = 2000
/**
 * How much time may be spent on incoming messages between two ticks. Once it is used up, each peer that sends another
 * message is paused until the next tick.
 */
const MAX_BUSY_MS = DEFAULT_OPTIONS.tickMs / 2
/**
 * If the host has more connections than this, it closes the idle connections to peers with which gossip has no link any
 * more.
 */
const FREE_CONNECTIONS = 32
/** Interval at which idle connections are closed and this node's addresses are refreshed. */
const IDLE_INTERVAL_MS = 10_000
/** Minimum time between two warnings that another process uses the identity of this node. */
const DUPLICATE_WARNING_MS = 60_000
/** The members file is written this long after a change, so that a burst of changes causes only one write. */
const SAVE_DELAY_MS = 1000

/** Returns the time in milliseconds since 1970, from a monotonic clock. */
const now = (): number => performance.timeOrigin + performance.now()
const randomU32 = (): number => crypto.getRandomValues(new Uint32Array(1))[0]!

const withoutPeerId = (address: string): string => address.replace(/\/p2p\/[^/]+$/, '')

/** Flattens the `AggregateError` of a failed dial, in which libp2p wraps one error for each address. */
const innermost = (error: unknown): unknown[] =>
  error instanceof AggregateError && error.errors.length > 0 ? error.errors.flatMap(innermost) : [error]

const isTimeout = (error: unknown): boolean =>
  error instanceof Error && (error.name === 'TimeoutError' || error.name === 'AbortError')

/** Returns the distinct reasons why a dial failed, as one message. */
function reasonOf(error: unknown): string {
  const reasons = innermost(error).map((inner) =>
    isTimeout(inner) ? `no answer within ${JOIN_TIMEOUT_MS / 1000} s` : errorMessage(inner)
  )
  return [...new Set(reasons)].join('; ')
}

/**
 * Whether a dial failed because no process listens at the peer's addresses. A timeout does not prove that, because an
 * overloaded machine accepts connections and then responds slowly.
 */
const isNothingThere = (error: unknown): boolean => {
  const errors = innermost(error)
  return errors.some((inner) => errorCode(inner) === 'ECONNREFUSED') && !errors.some(isTimeout)
}

/**
 * Starts gossip on this node. At first the node is the only member of its group. If it saved members before a restart,
 * it tries to contact them in the background.
 *
 * @throws {GossipInputError} if the description of this node is invalid or too large
 */
export async function openGossip(init: GossipInit): Promise<Gossip> {
  const { self, privateKey } = init
  const statement: Statement = {
    incarnation: Math.floor(now()),
    processId: randomU32(),
    name: self.name,
    role: self.role,
    datacenter: self.datacenter,
    addresses: self.addresses.map(withoutPeerId),
    tags: self.tags ?? {},
    departure: 'none'
  }
  const gossip = new Libp2pGossip(init, await signRecord(statement, privateKey))
  await gossip.start()
  return gossip
}

class Libp2pGossip implements Gossip {
  readonly #init: GossipInit
  readonly #core: GossipCore
  readonly #links: FrameLinks
  readonly #file: MembersFile | undefined
  readonly #listeners = new Set<MemberListener>()
  /** Callbacks that check the conditions of pending `#until` calls. They run after each step. */
  readonly #waiting = new Set<() => void>()
  /** For each peer that refused a link, the reason that it gave. The entry is removed when the link comes up. */
  readonly #refusals = new Map<string, string>()
  readonly #closed = new AbortController()
  readonly #names: Names
  /** The time spent on incoming messages since the last tick. */
  #busyMs = 0
  /** The peers whose messages are not read until the next tick. */
  readonly #paused = new Set<string>()
  #record: MemberRecord
  #members: readonly Member[] | undefined
  readonly #publishing = new Lock()
  #refuting = false
  readonly #linking = new Lock()
  #linked: ReadonlySet<string> = new Set()
  /** The peers to which this node had a link earlier, and whose connections may still be open. */
  readonly #unlinked = new Set<string>()
  #idleCheckMs = 0
  #nextDuplicateWarningMs = 0
  #ticker: NodeJS.Timeout | undefined
  /** When `#ticker` fires, on the clock of `performance.now`. */
  #tickMs = 0
  #saving: NodeJS.Timeout | undefined

  constructor(init: GossipInit, record: MemberRecord) {
    this.#init = init
    this.#record = record
    this.#core = new GossipCore(record, randomU32(), now(), DEFAULT_OPTIONS)
    this.#names = new Names((peerId) => this.#listed(peerId))
    this.#names.update(this.#core.entry(record.peerId)!)
    this.#file = init.folder === undefined ? undefined : new MembersFile(init.folder)
    this.#links = createLinks({
      libp2p: init.libp2p,
      protocol: init.protocol ?? GOSSIP_PROTOCOL,
      maxFrameBytes: MAX_MESSAGE_BYTES,
      maxQueuedBytes: MAX_QUEUED_BYTES,
      hello: () => this.#record.signed,
      onHello: (peerId, hello) => this.#onHello(peerId, hello),
      logger: init.log
    })
  }

  async start(): Promise<void> {
    const remembered = (await this.#file?.read()) ?? []
    await this.#links.start({
      onFrame: (peerId, frame) => this.#onFrame(peerId, frame),
      onUp: (peerId) => {
        this.#refusals.delete(peerId)
        this.#step({ type: 'up', peerId })
      },
      onDown: (peerId) => this.#step({ type: 'down', peerId }),
      onFailed: (peerId, error) => {
        if (error.name === 'UnsupportedProtocolError') this.#onRefused(peerId, 'it does not take part in gossip')
        if (isNothingThere(error)) this.#step({ type: 'unreachable', peerId })
      },
      onRefused: (peerId, reason) => this.#onRefused(peerId, reason)
    })
    this.#planTick()
    this.#init.signal?.addEventListener('abort', () => void this.close(), { once: true })
    if (this.#init.signal?.aborted === true) await this.close()
    await this.#remember(remembered)
  }

  get self(): Member {
    return memberOf(this.#core.entry(this.#record.peerId)!)
  }

  members(): readonly Member[] {
    this.#members ??= this.#names.list([...this.#core.entries()].filter((entry) => !isPruned(entry)))
    return this.#members
  }

  follow(listener: MemberListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  async join(addresses: readonly string[], options: { readonly signal?: AbortSignal } = {}): Promise<JoinResult> {
    const failures: JoinFailure[] = []
    await Promise.all(
      addresses.map(async (address) => {
        const signals = [this.#closed.signal, AbortSignal.timeout(JOIN_TIMEOUT_MS)]
        if (options.signal !== undefined) signals.push(options.signal)
        try {
          await this.#joinThrough(multiaddr(address), AbortSignal.any(signals))
        } catch (error) {
          failures.push({ address, reason: reasonOf(error) })
        }
      })
    )
    return { joined: addresses.length - failures.length, failures }
  }

  isOwnAddress(text: string): boolean {
    const { libp2p } = this.#init
    const address = multiaddr(text)
    const own = new Set(libp2p.getMultiaddrs().map((known) => withoutPeerId(known.toString())))
    const isOwn = own.has(withoutPeerId(address.toString())) || this.#init.isOwnAddress?.(address) === true
    // Another machine may have the same IP address on a network of its own. Its peer ID tells it from this node.
    const named = address.getComponents().findLast(({ name }) => name === 'p2p')?.value
    return isOwn && (named === undefined || named === libp2p.peerId.toString())
  }

  async leave(options: { readonly permanent?: boolean; readonly signal?: AbortSignal } = {}): Promise<void> {
    const { permanent = false, signal } = options
    await this.#publish(() => ({ departure: permanent ? 'permanent' : 'temporary' }))
    const limit = AbortSignal.any([AbortSignal.timeout(LEAVE_TIMEOUT_MS), ...(signal === undefined ? [] : [signal])])
    await this.#until(() => this.#core.published, limit).catch(() => {
      this.#init.log.warn(
        'Not all neighbours have confirmed that this node leaves. They may list it as failed for some time.'
      )
    })
    if (permanent) await this.#file?.remove()
  }

  forceLeave(name: string, { prune = false }: { readonly prune?: boolean } = {}): boolean {
    const members = this.members()
    const member =
      members.find(({ peerId }) => peerId === name) ??
      members.find((other) => other.name.toLowerCase() === name.toLowerCase())
    if (member === undefined) return false
    this.#step({ type: 'force-leave', peerId: member.peerId, forced: prune ? 'pruned' : 'left' })
    return true
  }

  async setTags(tags: Readonly<Record<string, string>>): Promise<void> {
    await this.#publish(() => ({ tags: { ...tags } }))
  }

  async setRole(role: Member['role']): Promise<void> {
    await this.#publish(() => ({ role }))
  }

  async close(): Promise<void> {
    if (this.#closed.signal.aborted) return
    this.#closed.abort(new Error('the gossip of this node was closed'))
    clearTimeout(this.#ticker)
    clearTimeout(this.#saving)
    await this.#links.stop()
    await this.#save()
  }

  // --- the core ------------------------------------------------------------------------------------------------------

  /**
   * Sets the timer to the first tick that can have work. Ticks fall on multiples of `tickMs`, where they share a
   * wake-up with the other periodic checks of the process.
   */
  #planTick(): void {
    if (this.#closed.signal.aborted) return
    const { tickMs } = DEFAULT_OPTIONS
    const nowMs = performance.now()
    // An overdue tick stays, because frequent messages would otherwise postpone it again and again.
    if (this.#ticker !== undefined && this.#tickMs <= nowMs) return
    const dueMs = this.#paused.size > 0 ? 0 : Math.min(this.#core.dueMs, this.#idleCheckMs) - performance.timeOrigin
    const atMs = Math.ceil(Math.max(dueMs, nowMs) / tickMs) * tickMs
    if (this.#ticker !== undefined && atMs === this.#tickMs) return
    clearTimeout(this.#ticker)
    this.#tickMs = atMs
    this.#ticker = setTimeout(() => this.#onTick(), Math.ceil(atMs - nowMs) + 1)
  }

  #onTick(): void {
    this.#ticker = undefined
    this.#busyMs = 0
    for (const peerId of this.#paused) this.#links.resume(peerId)
    this.#paused.clear()
    this.#step({ type: 'tick' })
    if (now() < this.#idleCheckMs) return
    this.#idleCheckMs = now() + IDLE_INTERVAL_MS
    this.#closeIdle()
    this.#refreshAddresses()
  }

  #refreshAddresses(): void {
    const addresses = this.#init.currentAddresses?.().map(withoutPeerId) ?? []
    if (addresses.length === 0 || addresses.join() === this.#record.addresses.join()) return
    this.#publish(() => ({ addresses })).then(
      () => this.#init.log.info(`This node now has the addresses ${addresses.join(', ')}`),
      (error: unknown) => this.#init.log.warn(`Cannot announce the addresses of this node: ${errorMessage(error)}`)
    )
  }

  #step(input: Input): void {
    if (this.#closed.signal.aborted) return
    const effects = this.#core.step(now(), input)
    for (const { to, message } of effects.messages) this.#links.send(to, encodeMessage(message))
    if (effects.links !== undefined) this.#setLinks(effects.links)
    if (effects.refute && this.#record.departure === 'none') this.#refute()
    if (effects.duplicate !== undefined) this.#warnOfDuplicate(effects.duplicate)
    if (effects.changed.size > 0) this.#onChanged(effects)
    for (const wake of this.#waiting) wake()
    this.#planTick()
  }

  #listed(peerId: string): ReturnType<GossipCore['entry']> {
    const entry = this.#core.entry(peerId)
    return entry === undefined || isPruned(entry) ? undefined : entry
  }

  #onChanged({ changed }: Effects): void {
    this.#members = undefined
    if (this.#file !== undefined) {
      this.#saving ??= setTimeout(() => {
        this.#saving = undefined
        void this.#save()
      }, SAVE_DELAY_MS)
    }
    const entries = [...changed].map((peerId) => [peerId, this.#listed(peerId)] as const)
    for (const [, entry] of entries) if (entry !== undefined) this.#names.update(entry)
    // `members()` calls `Names.list`, which is the only place where unused names are removed.
    if (this.#names.size > 2 * DEFAULT_OPTIONS.maxMembers) this.members()
    for (const [peerId, entry] of entries) {
      const member = entry === undefined ? undefined : this.#names.memberOf(entry)
      for (const listener of this.#listeners) {
        try {
          listener(peerId, member)
        } catch (error) {
          this.#init.log.warn(`A listener failed on a change of ${member?.name ?? peerId}: ${errorMessage(error)}`)
        }
      }
    }
  }

  /** Resolves as soon as the condition is true. Rejects if the signal aborts or the condition throws. */
  async #until(condition: () => boolean, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const check = (): void => {
      try {
        if (condition()) resolve()
      } catch (error) {
        reject(error)
      }
    }
    this.#waiting.add(check)
    check()
    await untilAborted(promise, signal).finally(() => this.#waiting.delete(check))
  }

  // --- this node -----------------------------------------------------------------------------------------------------

  /** Signs and publishes a new record of this node with the given changes. Calls run one at a time, in order. */
  #publish(change: () => Partial<Statement>): Promise<void> {
    return this.#publishing.run(async () => {
      const incarnation = Math.max(this.#core.nextIncarnation, Math.floor(now()))
      this.#record = await signRecord({ ...this.#record, ...change(), incarnation }, this.#init.privateKey)
      this.#step({ type: 'self', record: this.#record })
    })
  }

  /**
   * Publishes a new name for this node. The links that were refused retry by themselves, and then present the new name.
   */
  #rename(name: string, reason: string): void {
    const { log } = this.#init
    this.#publish(() => ({ name })).then(
      () => log.info(`This node is now called ${name}, because ${reason}`),
      (error: unknown) => log.warn(`Cannot change the name of this node: ${errorMessage(error)}`)
    )
  }

  #refute(): void {
    if (this.#refuting) return
    this.#refuting = true
    this.#publish(() => ({}))
      .catch((error: unknown) =>
        this.#init.log.warn(`Cannot sign the description of this node: ${errorMessage(error)}`)
      )
      .finally(() => {
        this.#refuting = false
      })
  }

  #warnOfDuplicate(record: MemberRecord): void {
    if (now() < this.#nextDuplicateWarningMs) return
    this.#nextDuplicateWarningMs = now() + DUPLICATE_WARNING_MS
    this.#init.log.warn(
      `Another process uses the identity of this node: ${record.peerId}, named ${record.name}, at ${record.addresses.join(', ')}. Was its identity file copied? To make a clone a new peer, run \`quorate-service init --new-identity\` on it`
    )
  }

  // --- links ---------------------------------------------------------------------------------------------------------

  #onHello(peerId: string, hello: Uint8Array): string | undefined {
    const refused = this.#init.refuseLink?.(peerId)
    if (refused !== undefined) return refused
    const received = readRecord(hello)
    const { record } = received
    if (record.peerId !== peerId || !received.isGenuine()) return 'the description of the node is not its own'
    const refusal =
      conflictOf(record, this.#core.entry(peerId), this.#names, this.#links.hears(peerId)) ?? this.#refusalOf(record)
    if (refusal !== undefined) return refusal
    this.#step({ type: 'hello', record })
    return undefined
  }

  /** Returns the reason why the application's `refuse` callback rejects a node, or undefined if it accepts the node. */
  #refusalOf(record: MemberRecord): string | undefined {
    return this.#init.refuse?.(memberOf({ record, status: 'alive', sinceMs: now(), accusation: undefined }))
  }

  #onFrame(peerId: string, frame: Uint8Array): string | undefined {
    const startMs = performance.now()
    try {
      const unlisted = new Set<string>()
      const message = decodeMessage(frame, (received) => this.#accepts(received, unlisted))
      // Accusations against members that this node does not list are dropped. Otherwise the core would request the
      // missing record, receive the same message again, and loop.
      const updates = message.updates.filter(
        (update) => update.type === 'record' || !unlisted.has(update.accusation.peerId)
      )
      this.#step({ type: 'message', from: peerId, message: { ...message, updates } })
    } catch (error) {
      if (error instanceof MalformedError) return error.message
      throw error
    }
    this.#busyMs += performance.now() - startMs
    if (this.#busyMs > MAX_BUSY_MS && !this.#paused.has(peerId)) {
      this.#paused.add(peerId)
      this.#links.pause(peerId)
      this.#planTick()
    }
    return undefined
  }

  /**
   * Decides whether a received record is passed to the core.
   *
   * @param unlisted - receives the member's peer ID if this node refuses the member or has no room for it
   * @throws {MalformedError} if the signature is invalid. The sender is at fault, because members verify a record
   *   before they forward it
   */
  #accepts(received: ReceivedRecord, unlisted: Set<string>): boolean {
    const { record } = received
    if (!this.#core.isNews(record.peerId, record.incarnation)) {
      if (this.#core.entry(record.peerId) === undefined) unlisted.add(record.peerId)
      return false
    }
    if (!received.isGenuine()) throw new MalformedError(`the description of ${record.peerId} was not signed by it`)
    // This node must hear what others say about its earlier descriptions, or it could not contradict that it has left.
    if (record.peerId === this.#record.peerId || this.#refusalOf(record) === undefined) return true
    unlisted.add(record.peerId)
    return false
  }

  #onRefused(peerId: string, text: string): void {
    if (this.#init.refuseLink?.(peerId) !== undefined) return
    const reason = text.replaceAll(CONTROL_CHARACTERS, ' ')
    const { alternativeName } = this.#init
    if (isAboutName(reason) && alternativeName !== undefined && this.#record.name !== alternativeName) {
      this.#rename(alternativeName, reason)
      return
    }
    this.#refusals.set(peerId, reason)
    this.#init.log.warn(`Peer ${peerId} refused this node: ${reason}`)
    for (const wake of this.#waiting) wake()
  }

  /**
   * Stores the addresses of the peers in libp2p's peer store, and then opens and closes links so that exactly these
   * peers are linked.
   */
  #setLinks(peerIds: ReadonlySet<string>): void {
    void this.#linking.run(async () => {
      for (const peerId of peerIds) {
        const record = this.#core.entry(peerId)?.record
        if (record !== undefined && !this.#links.isUp(peerId)) await this.#learn(record)
      }
      this.#links.setPeers(peerIds)
      for (const peerId of this.#refusals.keys()) if (!peerIds.has(peerId)) this.#refusals.delete(peerId)
      for (const peerId of this.#linked) this.#unlinked.add(peerId)
      for (const peerId of peerIds) this.#unlinked.delete(peerId)
      this.#linked = peerIds
    })
  }

  /**
   * Closes unused connections to formerly linked peers. libp2p keeps a connection open even if it has no streams, so
   * connections would accumulate as the neighbours change.
   */
  #closeIdle(): void {
    const { libp2p } = this.#init
    const areTooMany = libp2p.getConnections().length > FREE_CONNECTIONS
    for (const peerId of this.#unlinked) {
      const connections = libp2p.getConnections(peerIdFromString(peerId))
      if (connections.length === 0) this.#unlinked.delete(peerId)
      for (const connection of areTooMany ? connections : []) {
        if (connection.streams.length === 0) void connection.close().catch(() => undefined)
      }
    }
  }

  async #learn({ peerId, addresses }: RememberedPeer): Promise<void> {
    try {
      const multiaddrs = addresses.map((address) => multiaddr(address))
      await this.#init.libp2p.peerStore.merge(peerIdFromString(peerId), { multiaddrs })
    } catch (error) {
      this.#init.log.warn(`Cannot use the addresses ${addresses.join(', ')} of ${peerId}: ${errorMessage(error)}`)
    }
  }

  async #joinThrough(address: Multiaddr, signal: AbortSignal): Promise<void> {
    const { libp2p } = this.#init
    if (this.isOwnAddress(address.toString())) return
    const connection = await libp2p.dial(address, { signal })
    const peerId = connection.remotePeer.toString()
    const refused = this.#init.refuseLink?.(peerId)
    if (refused !== undefined) throw new Error(refused)
    this.#refusals.delete(peerId)
    this.#step({ type: 'contact', peerId })
    await this.#until(() => {
      const refusal = this.#refusals.get(peerId)
      if (refusal !== undefined) throw new Error(refusal)
      return this.#core.hasExchanged(peerId)
    }, signal)
  }

  // --- the file ------------------------------------------------------------------------------------------------------

  async #remember(peers: readonly RememberedPeer[] | string): Promise<void> {
    if (this.#file === undefined) return
    try {
      if (typeof peers === 'string') throw new Error(peers)
      for (const { peerId } of peers) peerIdFromString(peerId)
      for (const peer of peers) await this.#learn(peer)
      this.#step({ type: 'remember', peerIds: peers.map((peer) => peer.peerId) })
    } catch (error) {
      this.#init.log.warn(`Cannot use ${this.#file.path}, so this node has to be joined again: ${errorMessage(error)}`)
    }
  }

  async #save(): Promise<void> {
    // A permanent leave deletes the file. A save that was scheduled earlier must not create it again.
    if (this.#file === undefined || this.#record.departure === 'permanent') return
    const peers = this.members()
      .filter(({ peerId, status }) => peerId !== this.#record.peerId && status !== 'left')
      .map(({ peerId, addresses }) => ({ peerId, addresses }))
    // An empty list is not saved. A node that has not found its group yet must keep the addresses from before its
    // restart.
    if (peers.length === 0) return
    try {
      await this.#file.write(peers)
    } catch (error) {
      this.#init.log.warn(`Cannot write ${this.#file.path}: ${errorMessage(error)}`)
    }
  }
}
