/**
 * Damages the data of machines: damaged bits, zeroed pages, lost and misdirected writes; disks that are wiped, restored
 * from an earlier copy, or swapped with another node's; and disks that are full for a while. It only affects a minority
 * of the first voters. So a majority of every configuration keeps all its data, and everything that an affected node
 * acknowledged also exists on other nodes.
 *
 * It only damages data that the node can know to be durable (`DiskReader.markedCommits`), because a node cannot
 * distinguish a damaged last commit from one that a crash cut short; see `segment-log.ts` of `packages/raft`. Called by
 * `simulate-full.ts`.
 */

import { readU64 } from '../../../../raft/src/storage/bytes.ts'
import type { Prng } from '../../prng.ts'
import { Violation } from '../../violation.ts'
import type { World } from '../../world.ts'
import { type History, TraceCode } from '../history.ts'
import { Timers } from '../timers.ts'
import type { DriverBug } from './bugs.ts'
import { FileNode, FolderNode, findNode } from './disk-content.ts'
import type { Extent } from './disk-reader.ts'
import type { FullNode } from './full-node.ts'
import type { Disaster, FullProfile } from './full-profile.ts'

export interface DiskNemesisStats {
  rot: number
  wipe: number
  rollback: number
  foreign: number
  fullDisks: number
  /** The number of machines that returned under a new name. */
  renamed: number
}

export interface DiskNemesisComponents {
  readonly world: World
  readonly history: History
  readonly nodes: readonly FullNode[]
  readonly profile: FullProfile
  readonly voterCount: number
  readonly bugs: ReadonlySet<DriverBug>
  /** Ends the process in this slot, if it is running, and restarts it later. */
  readonly crash: (slot: number) => void
  /** The machine in this slot has a new name. */
  readonly onRenamed: (slot: number) => void
  readonly judge: (task: () => void) => void
}

const PAGE_BYTES = 512

export class DiskNemesis {
  readonly stats: DiskNemesisStats = { rot: 0, wipe: 0, rollback: 0, foreign: 0, fullDisks: 0, renamed: 0 }
  readonly #c: DiskNemesisComponents
  readonly #prng: Prng
  readonly #fullDisks: Prng
  readonly #victims: readonly FullNode[]
  /** Slots whose data differs from what the node wrote. */
  readonly #damaged = new Set<number>()
  readonly #saved = new Map<number, FolderNode>()
  readonly #timers: Timers

  constructor(components: DiskNemesisComponents, prng: Prng) {
    this.#c = components
    this.#timers = new Timers(components.world)
    this.#prng = prng.fork('disasters')
    this.#fullDisks = prng.fork('full disks')
    const order = prng.fork('victims').shuffle(components.nodes.slice(0, components.voterCount))
    this.#victims = order.slice(0, Math.floor((components.voterCount - 1) / 2))
  }

  start(): void {
    const { profile } = this.#c
    if (profile.disasters.length > 0 && this.#victims.length > 0) {
      this.#timers.repeat(profile.disasterEveryUs, this.#prng, () => this.#strike())
    }
    this.#timers.repeat(profile.fullDiskEveryUs, this.#fullDisks, () => this.#fill())
  }

  /** Adds no further faults. Damaged data stays damaged until a node reads and repairs it. */
  stop(): void {
    this.#timers.stopped = true
    for (const node of this.#c.nodes) node.disk.full = false
  }

  #fill(): void {
    const { nodes, profile, world } = this.#c
    const { disk } = this.#fullDisks.pick(nodes)
    this.stats.fullDisks++
    disk.full = true
    world.after(1 + this.#fullDisks.exponential(profile.fullDiskUs), () => {
      disk.full = false
    })
  }

  #strike(): void {
    const prng = this.#prng
    const node = prng.pick(this.#victims)
    const disaster = prng.pick(this.#c.profile.disasters)
    const done = this.#cause(node, disaster)
    if (!done) return
    this.stats[disaster]++
    const { history } = this.#c
    history.note(TraceCode.alarm, node.slot, disaster.length, 0, disaster)
  }

  /** @returns whether there was data to damage */
  #cause(node: FullNode, disaster: Disaster): boolean {
    const { bugs, crash } = this.#c
    switch (disaster) {
      case 'rot':
        return this.#corrupt(node)
      case 'wipe':
        crash(node.slot)
        if (bugs.has('wiped-under-old-name')) this.#exchange(node, new FolderNode())
        else this.#rename(node)
        return true
      case 'rollback': {
        const saved = this.#saved.get(node.slot)
        this.#saved.delete(node.slot)
        if (saved === undefined) {
          this.#saved.set(node.slot, node.disk.root.copy())
          return false
        }
        crash(node.slot)
        if (bugs.has('rolled-back-under-old-name')) this.#exchange(node, saved)
        else this.#rename(node)
        return true
      }
      case 'foreign': {
        const other = this.#prng.pick(this.#c.nodes)
        // A node with an empty folder from another machine looks like a new node.
        if (other === node || other.reader.markedCommits().length === 0) return false
        crash(node.slot)
        this.#exchange(node, other.disk.root.copy())
        return true
      }
    }
  }

  #exchange(node: FullNode, root: FolderNode): void {
    node.exchangeDisk(root)
    this.#damaged.add(node.slot)
  }

  #rename(node: FullNode): void {
    node.rename()
    this.#damaged.delete(node.slot)
    this.#saved.delete(node.slot)
    this.stats.renamed++
    this.#c.onRenamed(node.slot)
  }

  #corrupt(node: FullNode): boolean {
    const prng = this.#prng
    const extent = this.#dataToDamage(node)
    if (extent === undefined || extent.to <= extent.from) return false
    this.#damaged.add(node.slot)
    const { node: file, from, to } = extent
    const there = file.durable.view()
    const at = from + prng.below(to - from)
    const end = Math.min(to, at + PAGE_BYTES)
    const kind = prng.below(4)
    if (kind === 0 && extent.name.endsWith('.seg')) {
      // This write, and all later ones to the file, were lost.
      file.damages.push({ type: 'cut', length: from })
    } else if (kind === 1) {
      file.damages.push({ type: 'bytes', at, bytes: new Uint8Array(end - at) })
    } else if (kind === 2) {
      // Data that belongs to another position was written here.
      const source = prng.below(Math.max(1, there.length - (end - at)))
      file.damages.push({ type: 'bytes', at, bytes: Uint8Array.from(there.subarray(source, source + end - at)) })
    } else {
      file.damages.push({ type: 'bytes', at, bytes: Uint8Array.of((there[at] as number) ^ (1 << prng.below(8))) })
    }
    // A running process does not read its files again. So this crashes it most of the time.
    if (prng.below(3) > 0) this.#c.crash(node.slot)
    return true
  }

  /** Selects data that the node relies on. Of term and vote, it is usually one copy, and sometimes both. */
  #dataToDamage(node: FullNode): Extent | undefined {
    const prng = this.#prng
    const { root } = node.disk
    const whole = (path: string, from: number, to: number): Extent | undefined => {
      const file = findNode(root, path)
      if (!(file instanceof FileNode) || file.durable.length < to || file.pending.length > 0) return undefined
      return { node: file, name: path, from, to: to === 0 ? file.durable.length : to }
    }
    const where = prng.below(12)
    if (where === 0) return whole('/state/registers.json', 0, 0)
    if (where === 1) return whole(prng.pick(['/raft/base.json', '/raft/base-copy.json']), 0, 0)
    if (where === 2) return this.#partOfSnapshot(root)
    if (where <= 6) {
      const slot = prng.below(2)
      // If a change of term or vote has only one copy yet, the node has not acted on it. Without that copy the change
      // never happened, which is not a fault.
      if (!copiesSettled(findNode(root, '/raft/hard-state'))) return undefined
      if (prng.below(4) === 0) this.#spoilCopy(whole('/raft/hard-state', 4096 * (1 - slot), 4096 * (2 - slot)))
      return whole('/raft/hard-state', 4096 * slot, 4096 * (slot + 1))
    }
    const commits = node.reader.markedCommits()
    return commits.length === 0 ? undefined : prng.pick(commits)
  }

  #spoilCopy(extent: Extent | undefined): void {
    if (extent === undefined) return
    const { node, from } = extent
    node.damages.push({ type: 'bytes', at: from + 16, bytes: Uint8Array.of(0xff, 0xff) })
  }

  #partOfSnapshot(root: FolderNode): Extent | undefined {
    const folder = findNode(root, '/raft/snapshots')
    if (!(folder instanceof FolderNode) || folder.names.size === 0) return undefined
    const name = this.#prng.pick([...folder.names.keys()].sort())
    const path = `/raft/snapshots/${name}/${this.#prng.pick(['data', 'manifest.json'])}`
    const file = findNode(root, path)
    if (!(file instanceof FileNode) || file.pending.length > 0) return undefined
    return { node: file, name: path, from: 0, to: file.durable.length }
  }

  // ---- what the nodes say

  halted(slot: number, message: string, faulted: boolean): void {
    if (faulted || this.#damaged.has(slot)) this.#c.crash(slot)
    else this.#object('halt', slot, message)
  }

  /** A node with damaged data reports this, and is replaced by a new member. Every other node must start. */
  notStarted(slot: number, error: Error, faulted: boolean): void {
    if (!faulted && !this.#damaged.has(slot)) {
      this.#object('start', slot, `does not start: ${error.stack ?? error.message}`)
      return
    }
    this.#c.crash(slot)
    if (!faulted) this.#rename(this.#c.nodes[slot] as FullNode)
  }

  #object(judge: string, slot: number, message: string): void {
    const { nodes } = this.#c
    this.#c.judge(() => {
      throw new Violation(judge, `n${slot}, named ${(nodes[slot] as FullNode).id}: ${message}`)
    })
  }
}

/** Whether both copies of term and vote are the same. */
function copiesSettled(node: FileNode | FolderNode | undefined): boolean {
  if (!(node instanceof FileNode) || node.durable.length < 8192) return false
  const bytes = node.durable.view()
  return Math.abs(readU64(bytes, 16) - readU64(bytes, 4096 + 16)) !== 1
}
