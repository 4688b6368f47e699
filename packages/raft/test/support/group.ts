/** Nodes in one process with disks and a network in memory. Tests can start, crash and restart them. */

import type { Raft, RaftInit } from '../../src/api.ts'
import type { CoreOptions, NodeId } from '../../src/core/types.ts'
import { systemClock } from '../../src/driver/clock.ts'
import { openRaft } from '../../src/driver/driver.ts'
import type { Clock, FlightRecordStore } from '../../src/ports.ts'
import { MemoryNetwork } from './memory-network.ts'
import { MemoryDisk, MemoryLog, MemorySnapshots } from './memory-storage.ts'
import { RegisterMachine } from './register-machine.ts'
import { until } from './until.ts'

/** Short timeouts, because the network has no delay. */
export const quickOptions: Partial<CoreOptions> = { electionTimeoutMs: 150, heartbeatMs: 30 }

export interface Member {
  readonly id: NodeId
  readonly disk: MemoryDisk
  machine: RegisterMachine
  raft: Raft<string>
}

export class Group implements AsyncDisposable {
  readonly network = new MemoryNetwork()
  readonly members = new Map<NodeId, Member>()
  /** The store for flight records of the nodes that are opened from now on. */
  flightRecords: FlightRecordStore | undefined
  /** An option of the nodes that are opened from now on. */
  clock: Clock = systemClock
  readonly #options: Partial<CoreOptions>

  constructor(options: Partial<CoreOptions> = {}) {
    this.#options = { ...quickOptions, ...options }
  }

  /** For the nodes that start from now on. */
  minLevel = 1

  /** Starts the nodes of a new group. */
  static async start(ids: readonly NodeId[], options: Partial<CoreOptions> = {}): Promise<Group> {
    const group = new Group(options)
    for (const id of ids) await group.open(id, ids)
    return group
  }

  /** Starts a node, or restarts it with the data on its disk. */
  async open(id: NodeId, voters?: readonly NodeId[], own: Partial<CoreOptions> = {}): Promise<Member> {
    const supportedLevel = this.network.levels.get(id)
    const known = this.members.get(id)
    const disk = known?.disk ?? new MemoryDisk()
    const machine = known?.machine.crash() ?? new RegisterMachine()
    const init: RaftInit = {
      id,
      options: { ...this.#options, ...own },
      ...(supportedLevel === undefined ? {} : { supportedLevel }),
      minLevel: this.minLevel,
      ...(voters === undefined ? {} : { bootstrap: { voters, outgoing: [], learners: [] } })
    }
    const raft = await openRaft(
      {
        storage: new MemoryLog(disk),
        snapshots: new MemorySnapshots(disk),
        transport: this.network.transport(id),
        stateMachine: machine,
        clock: this.clock,
        ...(this.flightRecords === undefined ? {} : { flightRecords: this.flightRecords })
      },
      init
    )
    const member: Member = known ?? { id, disk, machine, raft }
    member.machine = machine
    member.raft = raft
    this.members.set(id, member)
    return member
  }

  get(id: NodeId): Member {
    return this.members.get(id)!
  }

  /** Waits for a leader that all reachable members of its configuration follow. */
  async leader(among: readonly NodeId[] = [...this.members.keys()]): Promise<Member> {
    let found: Member | undefined
    await until('there is a leader', () => {
      const leaders = among.map((id) => this.get(id)).filter(({ raft }) => raft.status().role === 'leader')
      found = leaders[0]
      return (
        leaders.length === 1 &&
        found!.raft.status().commitIndex > 0 &&
        among.every((id) => this.get(id).raft.status().leader === found!.id)
      )
    })
    return found!
  }

  /** Writes this many commands through a leader, and compacts its log to the entries that it keeps for peers. These must be far fewer. */
  async compacted(commands: readonly Uint8Array[]): Promise<Member> {
    const leader = await this.leader()
    const { length } = commands
    await leader.raft.proposeMany(commands)
    await Promise.all([...this.members.values()].map(({ raft }) => raft.waitApplied(length)))
    await leader.raft.checkpoint()
    await until('the log is compacted', () => leader.raft.status().baseIndex > length - 100)
    return leader
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.members.values()].map(({ raft }) => raft.close()))
  }
}
