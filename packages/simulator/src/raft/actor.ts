/**
 * The interface of a simulated node, which workload, nemesis and liveness phase use. `node.ts` implements it with the
 * core alone, `full/full-node.ts` with the real driver. Each node runs on a slot, which stands for a machine: the slot
 * keeps its number if the node gets another name.
 */

import type { CoreStatus, Health, NodeId } from '../../../raft/src/core/types.ts'
import type { Network } from '../network.ts'
import type { World } from '../world.ts'
import type { History } from './history.ts'
import type { Panel } from './judges/panel.ts'
import type { NodeView } from './judges/view.ts'
import type { Settle } from './outcome.ts'
import type { SwarmProfile } from './swarm.ts'

/** The requests of clients and of the nemesis. */
interface ActorRequests {
  propose(payloads: readonly Uint8Array[], settle: Settle): void
  read(settle: Settle): void
  changeMembers(voters: readonly NodeId[], learners: readonly NodeId[], settle: Settle): void
  transfer(to: NodeId | undefined, settle: Settle): void
}

export interface SimActor {
  readonly slot: number
  readonly id: NodeId
  /** The judges' view of the node with the current name. */
  readonly view: NodeView
  /** Counts starts and crashes. Events of an earlier start are ignored. */
  readonly boot: number
  /** Whether the process is running. */
  readonly up: boolean
  readonly paused: boolean
  /** Starts the process from the data on the disk. */
  start(): void
  /** Ends the process. Data that is not durable is lost. */
  crash(): void
  pause(): void
  /** Ends a pause. Everything that arrived during the pause is handled now, in order. */
  resume(): void
  /** Undefined while the node is not running, or is still starting. */
  status(): CoreStatus | undefined
  /** Tells the node that its connection to a peer has opened or closed, unless it has restarted since `boot`. */
  peerHint(boot: number, peer: NodeId, up: boolean): void
  readonly requests: ActorRequests
  /** Sets the health that the node reports from now on. Only some kinds of nodes have this. */
  setHealth?(health: Health): void
}

/** What workload, nemesis and liveness phase act on. */
export interface Stage {
  readonly world: World
  readonly network: Network<never>
  readonly history: History
  readonly panel: Panel
  readonly nodes: readonly SimActor[]
  readonly profile: SwarmProfile
}
