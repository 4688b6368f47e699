/** A fake Raft node and a fake RPC endpoint, controlled by the test, without timers and network. */

import type { Logger } from '@quorate/base'
import type {
  ClusterConfig,
  Committed,
  CoreStatus,
  MembershipChange,
  PeerStatus,
  Raft,
  RaftEvents,
  RaftMetrics
} from '@quorate/raft'
import type { RpcMethod } from '../../../src/cluster/rpc/method.ts'
import type { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import type { OpResult } from '../../../src/state/log/ops.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'

export const silent: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

/** Admits peers without a grant. */
export const noGrants = { issue: async () => new Uint8Array(0) }

export { turn, until } from '../../../../base/test/until.ts'

export const named = (name: string, more: object = {}): Error =>
  Object.assign(new Error(`a ${name}`), { name, ...more })

export class FakeRaft implements Raft<OpResult> {
  readonly id: string
  config: ClusterConfig
  leader: string | undefined
  lastIndex = 0
  progress: PeerStatus[] = []
  /** Descriptions of all proposals and membership changes, in order. */
  readonly done: string[] = []
  onPropose: (command: Uint8Array, signal?: AbortSignal) => Promise<OpResult> = async () => ({ ok: true, kind: 'pin' })
  onChange: (change: MembershipChange) => Promise<void> = async () => undefined
  onBarrier: (signal?: AbortSignal) => Promise<number> = async () => this.lastIndex
  onApplied: (index: number, signal?: AbortSignal) => Promise<void> = async () => undefined
  readonly #listeners = new Map<string, Set<(event: never) => void>>()

  constructor(id: string, config: Partial<ClusterConfig> = {}) {
    this.id = id
    this.config = { voters: [], outgoing: [], learners: [], ...config }
  }

  async propose(command: Uint8Array, options: { signal?: AbortSignal } = {}): Promise<Committed<OpResult>> {
    const { kind } = decodeOperation(command)
    // Not recorded, because most tests ignore the session.
    if (kind === 'session-open') return { index: ++this.lastIndex, term: 1, result: { ok: true, kind } }
    this.done.push(kind)
    const result = await this.onPropose(command, options.signal)
    return { index: ++this.lastIndex, term: 1, result }
  }

  proposeMany(): Promise<never> {
    throw new Error('not used')
  }

  level = 15

  readBarrier(options: { signal?: AbortSignal } = {}): Promise<number> {
    return this.onBarrier(options.signal)
  }

  reportSpace(): void {}

  waitApplied(index: number, options: { signal?: AbortSignal } = {}): Promise<void> {
    return this.onApplied(index, options.signal)
  }

  async changeMembers(change: MembershipChange): Promise<void> {
    await this.onChange(change)
    this.done.push(`${change.voters.join(',')}|${change.learners.join(',')}`)
    this.setConfig({ ...change, outgoing: [] })
  }

  setConfig(config: Partial<ClusterConfig>): void {
    this.config = { ...this.config, ...config }
    this.emit('config', { config: this.config, index: this.lastIndex, committed: true })
  }

  setLeader(leader: string | undefined): void {
    this.leader = leader
    this.emit('role', { role: leader === this.id ? 'leader' : 'follower', term: 1, leader })
  }

  async transferLeadership(): Promise<void> {}

  status(): CoreStatus {
    const { id, leader, config, lastIndex } = this
    return {
      id,
      role: leader === id ? 'leader' : 'follower',
      term: 1,
      votedFor: undefined,
      leader,
      baseIndex: 0,
      lastIndex,
      lastTerm: 1,
      durableIndex: lastIndex,
      commitIndex: lastIndex,
      appliedIndex: lastIndex,
      config,
      configIndex: 0,
      configCommitted: true,
      logBytes: 0,
      health: 'good',
      priority: 0,
      level: this.level,
      supportedLevel: 16,
      peers: this.progress
    } as unknown as CoreStatus
  }

  async dumpFlightRecord(): Promise<string> {
    return ''
  }

  metrics(): RaftMetrics {
    return { commitLatency: { bounds: [], counts: [], sum: 12, count: 3 } } as unknown as RaftMetrics
  }

  on<K extends keyof RaftEvents>(event: K, listener: (event: RaftEvents[K]) => void): () => void {
    const listeners = this.#listeners.get(event) ?? new Set()
    this.#listeners.set(event, listeners)
    listeners.add(listener as (event: never) => void)
    return () => void listeners.delete(listener as (event: never) => void)
  }

  emit<K extends keyof RaftEvents>(event: K, value: RaftEvents[K]): void {
    for (const listener of this.#listeners.get(event) ?? []) (listener as (event: RaftEvents[K]) => void)(value)
  }

  get listenerCount(): number {
    return [...this.#listeners.values()].reduce((count, listeners) => count + listeners.size, 0)
  }

  async checkpoint(): Promise<void> {}
  async close(): Promise<void> {}
}

export type FakeCall = (peer: string, method: string, request: unknown, signal?: AbortSignal) => Promise<unknown>

/** Passes calls to `onCall`, and stores handlers by method. */
export class FakeRpc {
  readonly handlers = new Map<
    string,
    (request: never, context: { peer: string; signal: AbortSignal }) => Promise<unknown>
  >()
  readonly calls: string[] = []
  onCall: FakeCall
  /** Handles the request for a session before the first write. `calls` does not contain it. */
  onOpen: (peer: string) => Promise<unknown> = async () => ({ index: 1, result: { ok: true, kind: 'session-open' } })

  constructor(onCall: FakeCall = () => Promise.reject(named('RpcUnreachableError', { code: 'dial-failed' }))) {
    this.onCall = onCall
  }

  readonly roundTripMs = (): number => 0

  get asPeerRpc(): PeerRpc {
    return this as unknown as PeerRpc
  }

  handle(
    method: RpcMethod,
    handler: (request: never, context: { peer: string; signal: AbortSignal }) => Promise<unknown>
  ): void {
    this.handlers.set(method.name, handler)
  }

  /** Simulates a call from another peer. */
  receive(peer: string, method: string, request: unknown): Promise<unknown> {
    return this.handlers.get(method)!(request as never, { peer, signal: new AbortController().signal })
  }

  async call(
    peer: string,
    { name: method }: RpcMethod,
    request: unknown,
    options: { signal?: AbortSignal } = {}
  ): Promise<unknown> {
    if (method !== 'Consensus.propose') return await this.#call(peer, method, request, options)
    const { ops } = request as { ops: readonly Uint8Array[] }
    const outcomes = ops.map((op) =>
      decodeOperation(op).kind === 'session-open' ? this.onOpen(peer) : this.#call(peer, method, { op }, options)
    )
    return { outcomes: await Promise.all(outcomes) }
  }

  #call(peer: string, method: string, request: unknown, options: { signal?: AbortSignal }): Promise<unknown> {
    this.calls.push(`${peer} ${method}`)
    return this.onCall(peer, method, request, options.signal)
  }
}

/** Settles only when the signal aborts. */
export const hang = (signal: AbortSignal | undefined): Promise<never> =>
  new Promise((_resolve, reject) => {
    if (signal?.aborted === true) reject(signal.reason)
    else signal?.addEventListener('abort', () => reject(signal.reason))
  })
