/**
 * Exports and members of earlier releases that programs may still use, added to the present ones. Only `index.ts`
 * imports this file.
 *
 * A node never holds a lease: `leaseRead` is an ordinary linearizable read, and `leaseMs` has no effect.
 */

import type * as api from './api.ts'
import type { Message } from './core/messages.ts'
import { defaultCoreOptions as presentOptions } from './core/options.ts'
import type * as core from './core/types.ts'
import { openRaft as openPresentRaft } from './driver/driver.ts'
import type * as metrics from './driver/metrics.ts'
import type { NodeStart } from './ports.ts'
import * as transport from './transport/libp2p-transport.ts'
import { PeersSeen } from './transport/peers-seen.ts'

/** @deprecated Only leases depended on the drift of clocks. */
export const CLOCK_DRIFT = 0.11

/** @deprecated `leaseMs` has no effect. */
export const MAX_LEASE_MS = 60_000

export type {
  /** @deprecated Use `NodeStart`. */
  NodeStart as Life
}

interface NoLease {
  /** @deprecated Always 0. */
  readonly leaseRemainingMs: number
}
const noLease: NoLease = { leaseRemainingMs: 0 }

interface LeaseOption {
  /** @deprecated Has no effect. */
  readonly leaseMs?: number
}

export interface CoreOptions extends core.CoreOptions, LeaseOption {}
export interface LogBase extends core.LogBase, LeaseOption {}
export interface CoreStatus extends core.CoreStatus, NoLease {}
export interface RaftMetrics extends metrics.RaftMetrics, NoLease {}

export interface RaftCore extends core.RaftCore {
  status(nowMs: number): CoreStatus
  /** @deprecated Always undefined. */
  leaseIndex(nowMs: number): core.Index | undefined
  /** @deprecated Always false. */
  holdsLease(nowMs: number): boolean
}

/** The defaults that {@link CoreOptions} documents. */
export const defaultCoreOptions: CoreOptions & Required<LeaseOption> = { ...presentOptions, leaseMs: 0 }

export interface RaftInit extends api.RaftInit {
  /** @default `defaultCoreOptions`, for each option that is left out */
  readonly options?: Partial<CoreOptions>
}

/**
 * A running node. After `halt` or `close` it refuses all requests; `status` and `metrics` still return its last state.
 */
export interface Raft<Result> extends api.Raft<Result> {
  status(): CoreStatus
  metrics(): RaftMetrics
  /** @deprecated Call `readBarrier`, and then read the state. This does the same. */
  leaseRead<T>(read: () => T | Promise<T>, options?: api.AbortOptions): Promise<T>
}

/**
 * Opens a node. If its data is damaged, it is first repaired from the peers.
 *
 * @throws {RaftStartError} when log, snapshots and state do not fit together
 * @throws {QuarantineNeededError} when the node has lost data that no peer can restore
 */
export async function openRaft<Result>(components: api.RaftComponents<Result>, init: RaftInit): Promise<Raft<Result>> {
  const { leaseMs: _unused, ...options } = init.options ?? {}
  const raft = await openPresentRaft(components, { ...init, options })
  const [status, readMetrics] = [raft.status.bind(raft), raft.metrics.bind(raft)]
  return Object.assign(raft, {
    status: (): CoreStatus => Object.assign(status(), noLease),
    metrics: (): RaftMetrics => Object.assign(readMetrics(), noLease),
    async leaseRead<T>(read: () => T | Promise<T>, abort?: api.AbortOptions): Promise<T> {
      await raft.readBarrier(abort)
      return await read()
    }
  })
}

export interface Libp2pTransportInit extends transport.Libp2pTransportInit {
  /** @deprecated Use `nodeStart`. */
  readonly life?: NodeStart
}

export interface Libp2pTransport extends transport.Libp2pTransport {
  /** @deprecated Use `stopMessages`. */
  fallSilent(): void
  /** @deprecated Use `refuseNode`. */
  condemn(name: core.NodeId, why: string): void
}

/**
 * Creates a transport. `openRaft` starts and stops it.
 *
 * @throws {RangeError} when `nodeId` is not a name of the host's peer ID, or a field of the hello is too long
 */
export function createLibp2pTransport(init: Libp2pTransportInit): Libp2pTransport {
  const made = transport.createLibp2pTransport(init.life === undefined ? init : { nodeStart: init.life, ...init })
  return Object.assign(made, { fallSilent: made.stopMessages.bind(made), condemn: made.refuseNode.bind(made) })
}

// `openSeenFile` also creates instances, so the class itself gets these methods.
declare module './transport/peers-seen.ts' {
  interface PeersSeen {
    /** @deprecated Use `recordHello`. */
    met(name: core.NodeId, life: NodeStart): Seen
    /** @deprecated Use `recordMessage`. */
    heard(record: Seen, message: Message): void
    /** @deprecated Use `refuse`. */
    condemn(name: core.NodeId, why: string): void
  }
}
PeersSeen.prototype.met = PeersSeen.prototype.recordHello
PeersSeen.prototype.heard = PeersSeen.prototype.recordMessage
PeersSeen.prototype.condemn = PeersSeen.prototype.refuse
