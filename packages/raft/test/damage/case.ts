/**
 * One case of the damage suite. It damages the disks of a minority of the nodes in an image and starts all nodes. The group must recover by itself. A
 * node that needs a new name gets one and joins again, as a service would do. The test checks what a client sees: no node lacks an acknowledged
 * write, and the group accepts a new one.
 */

import type { Raft } from '../../src/api.ts'
import type { NodeId } from '../../src/core/types.ts'
import type { LogStorage } from '../../src/ports.ts'
import { CrashFileSystem, PowerCut } from '../storage/crash-file-system.ts'
import type { Random } from '../storage/random.ts'
import { RegisterMachine } from '../support/register-machine.ts'
import { harm } from './harm.ts'
import type { Image, NodeImage } from './image.ts'
import { World } from './world.ts'

/** In virtual time. Enough for an election, a repair, a snapshot and two membership changes. */
const PATIENCE_MS = 60_000
const MAX_POWER_CUTS = 3

export interface Outcome {
  readonly victims: number
  /** Nodes that started with their old data without a fault. */
  readonly sound: number
  readonly repaired: number
  readonly quarantined: number
  /** How often the power failed while a damaged node was being repaired. */
  readonly powerCuts: number
  readonly ledByVictim: boolean
}

export interface CaseInit {
  readonly image: Image
  readonly seed: number
  /** Wraps the log of a damaged node, to show that the suite can fail. */
  readonly around?: (log: LogStorage) => LogStorage
}

/** @throws {Error} with the damage, when an acknowledged write is lost or the group does not recover */
export async function runCase({ image, seed, around }: CaseInit): Promise<Outcome> {
  const trial = new Trial(image, seed, around)
  try {
    return await trial.run()
  } catch (error) {
    throw new Error(`seed ${seed}: ${(error as Error).message}\n  ${trial.story.join('\n  ')}`, { cause: error })
  } finally {
    trial.end()
  }
}

interface CaseNode {
  id: NodeId
  fileSystem: CrashFileSystem
  machine: RegisterMachine
  readonly startsAtMs: number
  readonly isVictim: boolean
  raft: Raft<string> | undefined
  readonly stop: AbortController
}

class Trial {
  readonly story: string[] = []
  readonly #world: World
  readonly #random: Random
  readonly #image: Image
  readonly #around: ((log: LogStorage) => LogStorage) | undefined
  readonly #nodes: CaseNode[]
  readonly #failures: Error[] = []
  #sound = 0
  #repaired = 0
  #quarantined = 0
  #powerCuts = 0

  constructor(image: Image, seed: number, around: ((log: LogStorage) => LogStorage) | undefined) {
    this.#world = new World(seed)
    this.#random = this.#world.random
    this.#image = image
    this.#around = around
    this.#nodes = this.#prepare(image.nodes)
  }

  /** Copies the disks, damages some, and draws the start times. Sometimes the damaged nodes start long before the others. */
  #prepare(nodes: readonly NodeImage[]): CaseNode[] {
    const random = this.#random
    const victims = new Set<NodeId>()
    const count = 1 + random.below((nodes.length - 1) / 2)
    while (victims.size < count) victims.add(nodes[random.below(nodes.length)]!.id)
    const fullest = Math.max(...nodes.map(({ lastIndex }) => lastIndex))
    const late = random.below(2) === 0
    return nodes.map((node) => {
      const isVictim = victims.has(node.id)
      const fileSystem = node.fileSystem.copy()
      let machine = node.machine.crash()
      if (isVictim) {
        const foreign = nodes.find(({ id }) => id !== node.id)!.fileSystem.copy()
        for (let n = random.below(4) === 0 ? 3 : 1; n > 0; n--) {
          this.story.push(`${node.id}: ${harm(fileSystem, foreign, random)}`)
        }
        if (random.below(8) === 0) {
          machine = new RegisterMachine()
          this.story.push(`${node.id}: the state is gone`)
        }
      }
      const isLate = late && !isVictim && node.lastIndex === fullest
      const startsAtMs = random.below(300) + (isLate ? 3000 : 0)
      return { id: node.id, fileSystem, machine, startsAtMs, isVictim, raft: undefined, stop: new AbortController() }
    })
  }

  async run(): Promise<Outcome> {
    const clock = this.#world.clock()
    for (const node of this.#nodes) clock.after(node.startsAtMs, () => this.#start(node))
    await this.#demand('all nodes run', () => this.#nodes.every(({ raft }) => raft !== undefined))
    await this.#write('after damage')
    const victim = this.#nodes.find(({ isVictim }) => isVictim)!
    const ledByVictim = this.#random.below(3) === 0
    if (ledByVictim) {
      await this.#demand(`${victim.id} leads`, () => this.#handTo(victim))
      await this.#write('under the victim')
    }
    this.#judge()
    return {
      victims: this.#nodes.filter(({ isVictim }) => isVictim).length,
      sound: this.#sound,
      repaired: this.#repaired,
      quarantined: this.#quarantined,
      powerCuts: this.#powerCuts,
      ledByVictim
    }
  }

  end(): void {
    for (const { stop, raft } of this.#nodes) {
      stop.abort()
      void raft?.close().catch(() => {})
    }
  }

  #start(node: CaseNode): void {
    const { id, fileSystem, machine, isVictim, stop } = node
    let faults = 0
    const around = (inner: LogStorage): LogStorage => {
      const log = isVictim && this.#around !== undefined ? this.#around(inner) : inner
      const load = log.load.bind(log)
      log.load = async () => {
        const loaded = await load()
        faults = loaded.faults.length
        return loaded
      }
      return log
    }
    if (isVictim && this.#powerCuts < MAX_POWER_CUTS && this.#random.below(6) === 0) {
      fileSystem.cutAt = fileSystem.operations + 1 + this.#random.below(40)
    }
    const voters = this.#image.nodes.map((node) => node.id)
    const note = (message: string): void =>
      void this.story.push(`${id}, at ${Math.round(this.#world.nowMs)} ms: ${message}`)
    const logger = { debug() {}, info: note, warn: note, error: note }
    this.#world.start({ id, fileSystem, machine, around, logger, signal: stop.signal, knownPeers: voters }).then(
      (raft) => {
        if (stop.signal.aborted) return
        node.raft = raft
        if (isVictim) {
          if (faults > 0) this.#repaired++
          else this.#sound++
        }
        raft.on('halt', ({ reason }) => this.#ended(node, new Error(reason)))
        if (fileSystem.cutAt < Number.POSITIVE_INFINITY) fileSystem.cutAt = Number.POSITIVE_INFINITY
      },
      (error: unknown) => this.#ended(node, error as Error)
    )
  }

  #ended(node: CaseNode, error: Error): void {
    if (node.stop.signal.aborted) return
    node.raft = undefined
    if (node.fileSystem.cutAt < Number.POSITIVE_INFINITY && causes(error).some((cause) => cause instanceof PowerCut)) {
      this.#powerCuts++
      this.story.push(`${node.id}: the power goes at ${this.#world.nowMs} ms`)
      node.fileSystem = node.fileSystem.image(this.#random.below(2 ** 32))
      node.machine = node.machine.crash()
      this.#world.kill(node.id)
      this.#world.clock().after(100, () => this.#start(node))
    } else if (error.name === 'QuarantineNeededError') {
      this.#quarantined++
      this.story.push(`${node.id}: ${error.message}`)
      const former = node.id
      node.id = `${former}#2`
      node.fileSystem = new CrashFileSystem()
      node.machine = new RegisterMachine()
      this.#start(node)
      this.#replace(former, node.id)
    } else {
      this.#failures.push(new Error(`${node.id} ended: ${error.name}: ${error.message}`, { cause: error }))
    }
  }

  /** Asks the leader until it is done: first replaces the old name by the new one as a learner, then makes it a voter. */
  #replace(former: NodeId, name: NodeId): void {
    const clock = this.#world.clock()
    const attempt = (): void => {
      const leader = this.#leader()
      if (leader !== undefined) {
        const { config } = leader.status()
        const voters = config.voters.filter((id) => id !== former)
        if (config.voters.includes(name)) return
        const peer = leader.status().peers.find(({ id }) => id === name)
        const caughtUp = peer !== undefined && peer.matchIndex > 0 && peer.matchIndex >= leader.status().commitIndex - 1
        const others = config.learners.filter((id) => id !== name)
        const change = caughtUp
          ? { voters: [...voters, name], learners: others }
          : { voters, learners: [...others, name] }
        leader.changeMembers(change).catch(() => {})
      }
      clock.after(200, attempt)
    }
    clock.after(200, attempt)
  }

  #leader(): Raft<string> | undefined {
    return this.#nodes.map(({ raft }) => raft).find((raft) => raft?.status().role === 'leader')
  }

  #handTo(node: CaseNode): boolean {
    if (node.raft?.status().role === 'leader') return true
    if (this.#random.below(50) === 0)
      void this.#leader()
        ?.transferLeadership(node.id)
        .catch(() => {})
    return false
  }

  async #demand(what: string, condition: () => boolean): Promise<void> {
    const done = await this.#world.run(() => this.#failures.length > 0 || condition(), PATIENCE_MS)
    if (this.#failures.length > 0) throw this.#failures[0]!
    if (!done) throw new Error(`waited in vain until ${what}: ${this.#describe()}`)
  }

  /** Writes through the current leader, and waits until all nodes have the write. */
  async #write(text: string): Promise<void> {
    let index: number | undefined
    let asked: Raft<string> | undefined
    const clock = this.#world.clock()
    const attempt = (): void => {
      if (index !== undefined) return
      const leader = this.#leader()
      if (leader !== undefined && leader !== asked) {
        asked = leader
        leader.propose(Buffer.from(text)).then(
          (committed) => {
            index = committed.index
          },
          () => {
            asked = undefined
          }
        )
      }
      clock.after(50, attempt)
    }
    attempt()
    await this.#demand(`all nodes have the write ${text}`, () =>
      this.#nodes.every(({ machine }) => machine.texts.at(-1) === text)
    )
    await this.#demand(`all nodes vote`, () => {
      const config = this.#leader()?.status().config
      return (
        config !== undefined &&
        config.outgoing.length === 0 &&
        this.#nodes.every(({ id }) => config.voters.includes(id))
      )
    })
  }

  #judge(): void {
    for (const { id, machine } of this.#nodes) {
      const texts = new Map(machine.applied.map(({ index, text }) => [index, text]))
      for (const { index, text } of this.#image.acknowledged) {
        if (texts.get(index) !== text) throw new Error(`${id} lacks what was acknowledged at ${index}: ${text}`)
      }
      if (machine.texts.join('\n') !== this.#nodes[0]!.machine.texts.join('\n')) {
        throw new Error(`${id} and ${this.#nodes[0]!.id} hold different things`)
      }
    }
  }

  #describe(): string {
    return this.#nodes
      .map(({ id, raft, machine }) => {
        const status = raft?.status()
        return `${id} ${status === undefined ? 'does not run' : `${status.role} of term ${status.term} at ${status.lastIndex}`}, applied ${machine.appliedIndex()}`
      })
      .join('; ')
  }
}

function causes(error: unknown): unknown[] {
  const found: unknown[] = []
  for (let at: unknown = error; at instanceof Error; at = at.cause) found.push(at)
  return found
}
