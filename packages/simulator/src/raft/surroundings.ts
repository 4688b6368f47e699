/**
 * What all nodes of a run share, and the interfaces between the parts of a node. Used by `node.ts`, `requests.ts` and
 * `applier.ts`.
 */

import type { Message } from '../../../raft/src/core/messages.ts'
import type { Index, Input, RaftCore, Term } from '../../../raft/src/core/types.ts'
import type { Network } from '../network.ts'
import type { World } from '../world.ts'
import type { SimActor } from './actor.ts'
import type { Admissions } from './admissions.ts'
import type { Mutation } from './bugs/mutations.ts'
import type { Disk, StateImage } from './disk.ts'
import type { History } from './history.ts'
import type { Panel } from './judges/panel.ts'
import type { Settle } from './outcome.ts'
import type { SwarmProfile } from './swarm.ts'

/** What all nodes of a run share, in both modes. */
export interface Surroundings {
  readonly world: World
  readonly history: History
  readonly panel: Panel
  readonly admissions: Admissions
  readonly mutations: ReadonlySet<Mutation>
  /** Changes once, when the liveness phase begins. */
  profile: SwarmProfile
  /** A node requested votes, became leader, or committed for the first time as leader. */
  readonly onElection: (slot: number, stage: ElectionStage) => void
}

export interface NodeSurroundings extends Surroundings {
  readonly network: Network<Message>
  readonly nodes: readonly SteppedNode[]
  /** A write failed, so the process ends, as with the real driver. */
  readonly onDiskFailure: (slot: number) => void
}

/** A node of the core mode (`node.ts`), as its parts and its peers use it. */
export interface SteppedNode extends Pick<SimActor, 'slot' | 'id' | 'view' | 'boot'> {
  readonly disk: Disk
  readonly applier: StateAnswers
  /** The time according to the clock of the node. */
  readonly nowMs: number
  /** Undefined while the node is down. */
  readonly core: RaftCore | undefined
  step(input: Input): void
  /** Calls `happen` now, or when the node's pause ends. */
  whenAwake(happen: () => void): void
  /** Calls `happen` after `delayUs`, unless the node crashes before. */
  after(delayUs: number, happen: () => void): void
  beginWrite(): void
}

/** The state machine of a node (`applier.ts`), as the node's other parts use it. */
export interface StateAnswers {
  readonly state: StateImage
  /** The state in the form that a snapshot stores. */
  stored(): StateImage
  /** Answers a proposal once its last entry, of `term`, is applied. */
  proposed(last: Index, term: Term, settle: Settle): void
  /** Answers a read once the state has reached `index`. */
  readable(index: Index, settle: Settle): void
}

export type ElectionStage = 'asks' | 'leads' | 'commits'
