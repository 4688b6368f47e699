/**
 * Defines the interface between a node's life cycle (`run-node.ts`) and its role, which is server or client. `server/`
 * and `client/` implement it.
 */

import type { PeerIdString } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import type { MembershipLoss } from '../cluster/members/membership-watch.ts'
import type { OpenFeatures } from '../features/feature.ts'
import type { OpResult } from '../state/log/ops.ts'
import type { ServedRole } from './listeners/start-progress.ts'
import type { RoleComponents } from './shared/components.ts'
import type { ResolvingIpfsNode } from './shared/ipfs-node.ts'
import type { OpenFeature, Peer } from './shared/peer.ts'

/**
 * The result of one run of a node: either the exit code of the process, or the reason why the node must start again
 * without its current data.
 */
export type Outcome = { readonly exitCode: number } | { readonly lost: string }

/**
 * The reason why a role ended by itself: the node was removed, its data must not be used any more, or it has halted.
 */
export type RoleEnd = MembershipLoss | { readonly type: 'halted'; readonly reason: string }

/** Lets a role end itself, and learn when it has to stop. */
export interface RoleControl {
  /** Aborts when the role has ended or the node stops. */
  readonly signal: AbortSignal
  readonly end: RoleEnd | undefined
  /** Ends the role. If this is called several times, only the first reason is kept. */
  finish(end: RoleEnd): void
}

/** A server or a client that has found its cluster. */
export interface Role {
  /**
   * Creates the parts of the role.
   *
   * @param parts - receives the cleanup of everything that is started, so that it also stops if a later part fails
   */
  open(
    ipfs: ResolvingIpfsNode,
    parts: AsyncDisposableStack,
    features: OpenFeatures,
    control: RoleControl
  ): Promise<RoleParts>
  /**
   * Called if the role fails to start or to become ready.
   *
   * @returns the outcome of the run, or undefined if the error only means that the start was aborted
   * @throws the given error, or a new error with advice for the operator
   */
  onError(error: unknown, control: RoleControl): Outcome | undefined
  /**
   * Called after the role has stopped. Records why it ended, and returns the outcome of the run.
   *
   * @param end - undefined if the node was told to stop
   */
  conclude(end: RoleEnd | undefined): Promise<Outcome>
  /** The messages to log when leaving the cluster for `leave_on_shutdown` succeeds or fails. */
  readonly leaveMessages: { readonly done?: string; readonly failed: string }
}

/**
 * The parts that differ between a server and a client. The methods are called in the order in which they are listed.
 */
export interface RoleParts {
  readonly sources: RoleComponents
  readonly api: Pick<
    ServedRole,
    'servicesOf' | 'refreshServices' | 'asksServer' | 'tokens' | 'ownRaft' | 'notReady' | 'refusal'
  >
  /** The Raft node of a server. Undefined on a client. */
  readonly raft: Raft<OpResult> | undefined
  /** Returns the IDs of the servers that this node knows. */
  readonly serverIds: () => readonly PeerIdString[]
  readonly openFeature: OpenFeature
  /** Starts receiving changes of the pinset. The pin tracker has already subscribed to them when this is called. */
  connect?(): void
  /** Resolves when the local pinset is complete enough for the pin tracker to start. */
  stateComplete?(): Promise<void>
  /** Starts the parts that depend on the running pin tracker and metrics exchange. */
  start(peer: Peer): void | Promise<void>
  /**
   * Waits until the role can answer requests.
   *
   * @returns the fields for the READY log line
   * @throws if the signal aborts
   */
  waitReady(signal: AbortSignal): Promise<object>
  onReady?(): void
}
