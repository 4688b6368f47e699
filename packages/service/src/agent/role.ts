/** What the life cycle (`run-node.ts`) needs from a role. `server/` and `client/` implement it. */

import type { PeerIdString } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import type { MembershipLoss } from '../cluster/members/membership-watch.ts'
import type { OpenFeatures } from '../features/feature.ts'
import type { OpResult } from '../state/ops.ts'
import type { ServedRole } from './listeners/start-progress.ts'
import type { PeerSources } from './shared/components.ts'
import type { ResolvingIpfsNode } from './shared/ipfs-node.ts'
import type { OpenFeature, Peer } from './shared/peer.ts'

/** The exit code, or the reason why the node has to start again without its current data. */
export type Outcome = { readonly exitCode: number } | { readonly lost: string }

/** Why a role ended by itself: the node was removed, its data must not be used any more, or it cannot go on. */
export type RoleEnd = MembershipLoss | { readonly type: 'halted'; readonly reason: string }

export interface RoleControl {
  /** Aborts when the role has ended or the node stops. */
  readonly signal: AbortSignal
  readonly end: RoleEnd | undefined
  /** Ends the role. The first reason counts. */
  finish(end: RoleEnd): void
}

/** A server or a client that has found its cluster. */
export interface Role {
  /** @param parts - stops what this starts, also if a later part fails */
  open(
    ipfs: ResolvingIpfsNode,
    parts: AsyncDisposableStack,
    features: OpenFeatures,
    control: RoleControl
  ): Promise<RoleParts>
  /**
   * Called if the role fails to start or to become ready.
   *
   * @returns the outcome; undefined if the error only says that the start was aborted
   * @throws the error, or one with advice
   */
  onError(error: unknown, control: RoleControl): Outcome | undefined
  /** Records why the role ended, once it has stopped. @param end - undefined if the node was told to stop */
  conclude(end: RoleEnd | undefined): Promise<Outcome>
  /** The log lines of `leave_on_shutdown`. */
  readonly leaveMessages: { readonly done?: string; readonly failed: string }
}

/** The parts in which the roles differ. The methods are called in the order in which they are listed. */
export interface RoleParts {
  readonly sources: PeerSources
  readonly api: Pick<
    ServedRole,
    'servicesOf' | 'refreshServices' | 'asksServer' | 'tokens' | 'ownRaft' | 'notReady' | 'refusal'
  >
  /** Undefined on a client. */
  readonly raft: Raft<OpResult> | undefined
  /** The servers that this node knows. */
  readonly serverIds: () => readonly PeerIdString[]
  readonly openFeature: OpenFeature
  /** Begins to receive changes of the pinset, which the tracker follows by now. */
  connect?(): void
  /** Resolves when the tracker may see the pinset. */
  stateComplete?(): Promise<void>
  /** Starts what needs the running tracker and monitor. */
  start(peer: Peer): void | Promise<void>
  /** @returns the fields of the READY line. @throws if the signal aborts */
  waitReady(signal: AbortSignal): Promise<object>
  onReady?(): void
}
