/**
 * Runs a group of gossip cores in virtual time. Connections open and close as the cores ask for it, lose messages, and
 * break when a process ends. Tests and the measurements of `scale.ts` stop, kill and join nodes, and ask what the
 * others see.
 */

import type { Member } from '../../../gossip/src/api.ts'
import { encodeMessage } from '../../../gossip/src/codec.ts'
import { conflictOf } from '../../../gossip/src/conflicts.ts'
import { GossipCore } from '../../../gossip/src/core/gossip-core.ts'
import { DEFAULT_OPTIONS, type GossipOptions } from '../../../gossip/src/core/options.ts'
import type { Effects, Input, MemberRecord, Message, Update } from '../../../gossip/src/core/types.ts'
import { memberOf, Names } from '../../../gossip/src/member-view.ts'
import { Prng } from '../prng.ts'
import { EventKind, type SimEvent, World } from '../world.ts'

export type Status = 'alive' | 'suspect' | 'failed' | 'left'

export interface GossipGroupInit {
  readonly seed: number
  /** Nodes that run from the start, and know each other. */
  readonly size: number
  /** Share of the messages that are lost, in millionths. */
  readonly loss?: number
  readonly options?: Partial<GossipOptions>
  /** Divides the nodes into datacenters of this size. Messages between two of them take `delayMs` longer. */
  readonly datacenters?: { readonly size: number; readonly delayMs: number } | undefined
  /** True for the clients that cannot be dialled, as behind a router. All other nodes are servers. */
  readonly onlyDialsOut?: (index: number) => boolean
  /** Says why a node refuses another one, besides the rules of gossip. */
  readonly refusalOf?: (observer: number, member: Member) => string | undefined
}

export interface NodeInit {
  /** @default the peer ID */
  readonly name?: string
  /** That of another node if its identity was copied. */
  readonly peerId?: string
}

const MIN_DELAY_US = 500
const MEAN_DELAY_US = 1500
/** Opening a connection takes several round trips and some computing. */
const MIN_DIAL_US = 15_000
const MEAN_DIAL_US = 15_000
const DIAL_MESSAGES = 8
/** First and longest wait before a peer is dialled again, as in `@quorate/wire`. */
const FIRST_REDIAL_US = 40_000
const REDIAL_US = 800_000
/** As many bytes as a member with a few tags takes. */
const RECORD_BYTES = 350
/** Every so many messages, one is encoded to learn its size. */
const SIZE_SAMPLE = 64

interface SimNode {
  readonly index: number
  readonly peerId: string
  readonly name: string
  core: GossipCore
  names: Names
  record: MemberRecord
  /** Where it listens. */
  address: string
  /** Addresses of the others as this node knows them, by peer ID. It keeps them over restarts. */
  readonly addresses: Map<string, string>
  /** Why it was refused last. */
  refusal: string | undefined
  state: 'running' | 'paused' | 'ended'
  /** Counts the starts of its process. Events of an earlier one are ignored. */
  boot: number
  wanted: ReadonlySet<string>
  /** Open connections. */
  readonly connections: Set<number>
  /** What arrived while the process was paused. */
  backlog: Input[]
}

export interface Traffic {
  messages: number
  bytes: number
  /** Connections that were opened. */
  dials: number
  /** How often a node began to suspect another one. */
  suspicions: number
  /** How often a node listed another one as failed, */
  failures: number
  /** and how often that one was running at the time. */
  falseFailures: number
}

export class GossipGroup {
  readonly traffic: Traffic = { messages: 0, bytes: 0, dials: 0, suspicions: 0, failures: 0, falseFailures: 0 }
  readonly #world = new World()
  readonly #prng: Prng
  readonly #options: GossipOptions
  readonly #nodes: SimNode[] = []
  readonly #byPeerId = new Map<string, SimNode[]>()
  /** Connections that are being opened, by `#pair`. */
  readonly #dialling = new Set<number>()
  #loss: number
  readonly #refusalOf: GossipGroupInit['refusalOf']
  readonly #onlyDialsOut: (index: number) => boolean
  readonly #datacenters: { readonly size: number; readonly delayMs: number }
  /** Nodes in different parts cannot reach each other. */
  #partOf: (index: number) => number = () => 0

  constructor(init: GossipGroupInit) {
    this.#prng = new Prng(init.seed)
    this.#loss = init.loss ?? 0
    this.#refusalOf = init.refusalOf
    this.#onlyDialsOut = init.onlyDialsOut ?? (() => false)
    this.#datacenters = init.datacenters ?? { size: Number.POSITIVE_INFINITY, delayMs: 0 }
    this.#options = { ...DEFAULT_OPTIONS, ...init.options }
    for (let i = 0; i < init.size; i++) this.#addNode({})
    const updates = this.#nodes.map(({ record }) => ({ type: 'record', record, ageSeconds: 0 }) as const)
    const message: Message = { body: { type: 'news' }, tableHash: 0, updates }
    for (const node of this.#nodes) this.#step(node, { type: 'message', from: '', message })
  }

  get nowMs(): number {
    return this.#world.nowUs / 1000
  }

  get size(): number {
    return this.#nodes.length
  }

  /** Lets so much time pass. */
  run(ms: number): void {
    this.#world.run(this.#world.nowUs + Math.round(ms * 1000), (event) => this.#dispatch(event))
  }

  /**
   * Runs until the condition holds, which is checked every 10 ms.
   *
   * @returns the milliseconds it took; undefined if it did not within `limitMs`
   */
  runUntil(condition: () => boolean, limitMs: number): number | undefined {
    const startMs = this.nowMs
    while (!condition()) {
      if (this.nowMs - startMs >= limitMs) return undefined
      this.run(10)
    }
    return this.nowMs - startMs
  }

  /** How `observer` lists `subject`. */
  statusOf(observer: number, subject: number): Status | undefined {
    return this.#node(observer).core.entry(this.#node(subject).peerId)?.status
  }

  /** Whether all running nodes list `subject` with this status. */
  allSee(subject: number, status: Status): boolean {
    return this.#nodes.every(
      (node) => node.state !== 'running' || node.index === subject || this.statusOf(node.index, subject) === status
    )
  }

  /** Number of open connections of each running node. */
  connections(): number[] {
    return this.#nodes.filter(({ state }) => state === 'running').map(({ connections }) => connections.size)
  }

  /** Whether the node has announced that it leaves, and was not started again. */
  hasLeft(index: number): boolean {
    return this.#node(index).record.departure !== 'none'
  }

  isRunning(index: number): boolean {
    return this.#node(index).state === 'running'
  }

  /** Ends the process without notice, as `kill -9` does. The system closes its connections. */
  kill(index: number): void {
    const node = this.#node(index)
    node.state = 'ended'
    node.boot++
    node.backlog = []
    node.wanted = new Set()
    for (const peer of [...node.connections]) this.#disconnect(node, this.#node(peer))
  }

  /** The node announces that it leaves. Its process goes on. */
  leave(index: number): void {
    this.#publish(this.#node(index), { departure: 'temporary' })
  }

  /** Stops the process for a while, as SIGSTOP does. Its connections stay open. */
  pause(index: number): void {
    this.#node(index).state = 'paused'
  }

  resume(index: number): void {
    const node = this.#node(index)
    if (node.state !== 'paused') return
    node.state = 'running'
    const { backlog } = node
    node.backlog = []
    for (const input of backlog) this.#step(node, input)
    this.#scheduleTick(node)
  }

  /**
   * Starts a process again that was killed. It remembers some members, as the real one does.
   *
   * @param address - if it is a new one
   */
  restart(index: number, address?: string): void {
    const node = this.#node(index)
    node.address = address ?? node.address
    const remembered = this.#nodes.filter((other) => other !== node).map(({ peerId }) => peerId)
    node.state = 'running'
    this.#start(node)
    this.#step(node, { type: 'remember', peerIds: remembered })
  }

  /** Starts a new node that joins through `contact`. @returns its index */
  join(contact: number): number {
    const index = this.add()
    this.contact(index, contact)
    return index
  }

  /** Starts a new node that knows no other one. @returns its index */
  add(init: NodeInit = {}): number {
    return this.#addNode(init).index
  }

  /** Lets a node join the group of another one by its address. */
  contact(index: number, other: number): void {
    const [node, { peerId, address }] = [this.#node(index), this.#node(other)]
    if (node.state !== 'running') return
    node.addresses.set(peerId, address)
    this.#step(node, { type: 'contact', peerId })
  }

  setTags(index: number, tags: Readonly<Record<string, string>>): void {
    this.#publish(this.#node(index), { tags })
  }

  /** The members as a node lists them, itself included. */
  members(index: number): readonly Member[] {
    const { core, names } = this.#node(index)
    return names.list([...core.entries()])
  }

  /** Why a node was refused last. */
  refusalOf(index: number): string | undefined {
    return this.#node(index).refusal
  }

  /** The node that a process reaches under a peer ID now; undefined if none answers. */
  reach(index: number, peerId: string): number | undefined {
    const node = this.#node(index)
    const peer = this.#find(node, peerId)
    const answers = node.state === 'running' && peer?.state === 'running'
    return answers && this.#partOf(index) === this.#partOf(peer.index) ? peer.index : undefined
  }

  /** Calls a function after some time, unless the process of the node has ended by then. */
  after(ms: number, index: number, run: () => void): void {
    const { boot } = this.#node(index)
    this.#world.after(Math.round(ms * 1000), () => {
      if (this.#node(index).boot === boot) run()
    })
  }

  /** Cuts the connections between nodes for which `partOf` differs. */
  partition(partOf: (index: number) => number): void {
    this.#partOf = partOf
    for (const node of this.#nodes) {
      for (const peer of [...node.connections]) {
        if (partOf(node.index) !== partOf(peer)) this.#disconnect(node, this.#node(peer))
      }
    }
  }

  /** Ends partitions and losses. */
  heal(): void {
    this.#partOf = () => 0
    this.#loss = 0
  }

  #node(index: number): SimNode {
    return this.#nodes[index]!
  }

  /** The process that a node is connected to under this peer ID, or else the one at the address that it knows. */
  #find(node: SimNode, peerId: string): SimNode | undefined {
    const processes = this.#byPeerId.get(peerId) ?? []
    const address = node.addresses.get(peerId)
    return (
      processes.find(({ index }) => node.connections.has(index)) ??
      processes.find((peer) => address === undefined || peer.address === address)
    )
  }

  #addNode(init: NodeInit): SimNode {
    const index = this.#nodes.length
    const peerId = init.peerId ?? `peer-${index}`
    const node: SimNode = {
      index,
      peerId,
      name: init.name ?? peerId,
      core: undefined as unknown as GossipCore,
      names: undefined as unknown as Names,
      record: undefined as unknown as MemberRecord,
      address: `address-${index}`,
      addresses: new Map(),
      refusal: undefined,
      state: 'running',
      boot: 0,
      wanted: new Set(),
      connections: new Set(),
      backlog: []
    }
    this.#nodes.push(node)
    this.#byPeerId.getOrInsert(peerId, []).push(node)
    this.#start(node)
    return node
  }

  #start(node: SimNode): void {
    node.record = {
      peerId: node.peerId,
      incarnation: 1_000_000 + Math.floor(this.nowMs),
      processId: this.#prng.u32(),
      name: node.name,
      role: this.#onlyDialsOut(node.index) ? 'client' : 'server',
      datacenter: 'dc1',
      addresses: [node.address],
      tags: {},
      departure: 'none',
      signed: SIGNED
    }
    node.core = new GossipCore(node.record, this.#prng.u32(), this.nowMs, this.#options)
    node.names = new Names((peerId) => node.core.entry(peerId))
    node.names.update(node.core.entry(node.peerId)!)
    this.#scheduleTick(node)
  }

  #scheduleTick(node: SimNode): void {
    // Nodes do not tick in step.
    const delayUs = this.#prng.below(this.#options.tickMs * 1000)
    this.#world.schedule(delayUs, EventKind.tick, node.index, node.boot, 0, undefined)
  }

  #dispatch(event: SimEvent): boolean {
    if (event.kind === EventKind.call) {
      ;(event.payload as () => void)()
      return true
    }
    const node = this.#node(event.slot)
    if (event.a !== node.boot) return true
    if (event.kind === EventKind.tick) {
      if (node.state !== 'running') return true
      if (this.nowMs >= node.core.dueMs) this.#step(node, { type: 'tick' })
      this.#world.schedule(this.#options.tickMs * 1000, EventKind.tick, node.index, node.boot, 0, undefined)
      return true
    }
    // A message of a connection that was closed meanwhile is lost.
    if (node.connections.has(event.b)) {
      const message = this.#accepted(node, event.payload as Message)
      this.#input(node, { type: 'message', from: this.#node(event.b).peerId, message })
    }
    return true
  }

  /** Without the records of members that the node refuses. */
  #accepted(node: SimNode, message: Message): Message {
    const refusalOf = this.#refusalOf
    if (refusalOf === undefined) return message
    const isAccepted = (update: Update): boolean =>
      update.type !== 'record' || refusalOf(node.index, asMember(update.record)) === undefined
    return { ...message, updates: message.updates.filter(isAccepted) }
  }

  /** A paused process gets its inputs later. */
  #input(node: SimNode, input: Input): void {
    if (node.state === 'running') this.#step(node, input)
    else if (node.state === 'paused') node.backlog.push(input)
  }

  #step(node: SimNode, input: Input): void {
    const effects = node.core.step(this.nowMs, input)
    if (effects.changed.size > 0) this.#onChanged(node, effects)
    for (const { to, message } of effects.messages) this.#send(node, this.#find(node, to), message)
    if (effects.links !== undefined) {
      const before = node.wanted
      node.wanted = effects.links
      for (const peerId of effects.links) if (!before.has(peerId)) this.#dial(node, peerId, 0)
      for (const peerId of before) if (!effects.links.has(peerId)) this.#closeUnwanted(node, peerId)
    }
    if (effects.refute && node.record.departure === 'none') this.#publish(node, {})
  }

  #onChanged(node: SimNode, effects: Effects): void {
    for (const peerId of effects.changed) {
      const entry = node.core.entry(peerId)
      const status = entry?.status
      if (entry !== undefined) {
        node.names.update(entry)
        node.addresses.set(peerId, entry.record.addresses[0]!)
      }
      if (status === 'suspect') this.traffic.suspicions++
      if (status === 'failed') this.traffic.failures++
      if (status === 'failed' && this.#find(node, peerId)?.state === 'running') this.traffic.falseFailures++
    }
  }

  #publish(node: SimNode, changes: Partial<MemberRecord>): void {
    const incarnation = Math.max(node.core.nextIncarnation, 1_000_000 + Math.floor(this.nowMs))
    node.record = { ...node.record, ...changes, incarnation }
    this.#step(node, { type: 'self', record: node.record })
  }

  #send(from: SimNode, to: SimNode | undefined, message: Message): void {
    if (to === undefined || !from.connections.has(to.index)) return
    const { traffic } = this
    if (traffic.messages++ % SIZE_SAMPLE === 0) traffic.bytes += SIZE_SAMPLE * encodeMessage(message).length
    if (this.#prng.chance(this.#loss)) return
    const delayUs = this.#farUs(from, to) + MIN_DELAY_US + this.#prng.exponential(MEAN_DELAY_US)
    this.#world.schedule(delayUs, EventKind.deliver, to.index, to.boot, from.index, message)
  }

  /** What a message takes longer because it goes to another datacenter. */
  #farUs(from: SimNode, to: SimNode): number {
    const { size, delayMs } = this.#datacenters
    return Math.floor(from.index / size) === Math.floor(to.index / size) ? 0 : delayMs * 1000
  }

  // --- connections ---------------------------------------------------------------------------------------------------

  #pair(a: SimNode, b: SimNode): number {
    return Math.min(a.index, b.index) * 65_536 + Math.max(a.index, b.index)
  }

  /** Opens a connection, and tries again for as long as one of the nodes wants it. */
  #dial(from: SimNode, peerId: string, waitUs: number): void {
    const to = this.#find(from, peerId)
    // Nothing listens there any more, until the node hears of another address.
    if (to === undefined) {
      this.#redial(from, peerId)
      return
    }
    const pair = this.#pair(from, to)
    if (from.connections.has(to.index) || this.#dialling.has(pair)) return
    this.#dialling.add(pair)
    const { boot } = from
    const delayUs = waitUs + DIAL_MESSAGES * this.#farUs(from, to) + MIN_DIAL_US + this.#prng.exponential(MEAN_DIAL_US)
    this.#world.after(delayUs, () => {
      this.#dialling.delete(pair)
      if (from.boot !== boot || from.state === 'ended') {
        if (to.wanted.has(from.peerId)) this.#dial(to, from.peerId, 0)
        return
      }
      if (!from.wanted.has(peerId) && !to.wanted.has(from.peerId)) return
      // Such a client keeps a connection to every server, on which a server can open a link.
      const isBehindRouters = this.#onlyDialsOut(from.index) && this.#onlyDialsOut(to.index)
      const isCut = isBehindRouters || this.#partOf(from.index) !== this.#partOf(to.index)
      if (from.state === 'running' && to.state === 'running' && !isCut && this.#connect(from, to)) return
      // A paused process and a partition do not answer at all.
      if (to.state === 'ended' && !isCut) this.#input(from, { type: 'unreachable', peerId })
      this.#dial(from, peerId, REDIAL_US)
    })
  }

  #redial(from: SimNode, peerId: string): void {
    this.after(REDIAL_US / 1000, from.index, () => {
      if (!from.wanted.has(peerId)) return
      this.#input(from, { type: 'unreachable', peerId })
      this.#dial(from, peerId, 0)
    })
  }

  /** @returns whether both accept each other */
  #connect(a: SimNode, b: SimNode): boolean {
    const sides = [
      [a, b],
      [b, a]
    ] as const
    for (const [node, peer] of sides) {
      const refusal = this.#refusal(node, peer)
      if (refusal === undefined) continue
      peer.refusal = refusal
      return false
    }
    this.traffic.dials++
    a.connections.add(b.index)
    b.connections.add(a.index)
    for (const [node, peer] of sides) {
      this.#step(node, { type: 'hello', record: peer.record })
      this.#step(node, { type: 'up', peerId: peer.peerId })
    }
    return true
  }

  /** Why a node refuses another one that opens a connection. */
  #refusal(node: SimNode, { peerId, record }: SimNode): string | undefined {
    const isHeard = [...node.connections].some((index) => this.#node(index).peerId === peerId)
    return (
      conflictOf(record, node.core.entry(peerId), node.names, isHeard) ??
      this.#refusalOf?.(node.index, asMember(record))
    )
  }

  #disconnect(a: SimNode, b: SimNode): void {
    a.connections.delete(b.index)
    b.connections.delete(a.index)
    for (const [node, peer] of [
      [a, b],
      [b, a]
    ] as const) {
      this.#input(node, { type: 'down', peerId: peer.peerId })
      if (node.state !== 'ended' && node.wanted.has(peer.peerId)) this.#dial(node, peer.peerId, FIRST_REDIAL_US)
    }
  }

  #closeUnwanted(a: SimNode, peerId: string): void {
    const b = this.#find(a, peerId)
    if (b !== undefined && a.connections.has(b.index) && !a.wanted.has(b.peerId) && !b.wanted.has(a.peerId))
      this.#disconnect(a, b)
  }
}

const asMember = (record: MemberRecord): Member =>
  memberOf({ record, status: 'alive', sinceMs: 0, accusation: undefined })

/** The simulation does not sign. */
const SIGNED = new Uint8Array(RECORD_BYTES)
