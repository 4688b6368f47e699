/**
 * A machine of the full mode, and the node on it: `openRaft` with the real log and snapshot files on a simulated disk,
 * the real codec on a simulated network, and the clock of the world. Each start is a new process. The disk survives it,
 * and so does the node's name, unless the data is lost.
 *
 * Called by `simulate-full.ts` with events, and by nemesis, workload and service through `SimActor`. It reports to the
 * judges.
 */

import { asError } from '@quorate/base'
import type { Raft } from '../../../../raft/src/api.ts'
import { EMPTY_CONFIG } from '../../../../raft/src/core/members.ts'
import type {
  ClusterConfig,
  CoreInit,
  CoreOptions,
  CoreStatus,
  LogBase,
  NodeId,
  RaftCore
} from '../../../../raft/src/core/types.ts'
import { openRaftAround } from '../../../../raft/src/driver/driver.ts'
import type { Clock } from '../../../../raft/src/ports.ts'
import { contextSeed } from '../../../../raft/src/storage/log-reader.ts'
import { openSegmentLog } from '../../../../raft/src/storage/segment-log.ts'
import { openSnapshotStore } from '../../../../raft/src/storage/snapshot-files.ts'
import { largestMessageBytes } from '../../../../raft/src/transport/codec.ts'
import type { Prng } from '../../prng.ts'
import type { SimActor } from '../actor.ts'
import { loadCore } from '../bugs/load-core.ts'
import { type DiskImage, emptyDisk } from '../disk.ts'
import { messageDigest, TraceCode } from '../history.ts'
import { NodeView } from '../judges/view.ts'
import { drawOptions, upgraded } from '../node-traits.ts'
import type { Surroundings } from '../surroundings.ts'
import { type DriverBug, type TruncatedEntries, withFileBugs, withLogBugs, withSnapshotBugs } from './bugs.ts'
import { FolderNode } from './disk-content.ts'
import { DiskReader, holdsSnapshot } from './disk-reader.ts'
import type { FullProfile } from './full-profile.ts'
import { FullRequests, type RunningNode } from './full-requests.ts'
import { type DiskExtent, diskExtentOf, judgeLoaded } from './loaded.ts'
import { SimulatedProcess } from './process.ts'
import { RegisterMachine } from './register-machine.ts'
import { type MachineDisk, SimulatedFileSystem } from './simulated-file-system.ts'
import { type Packet, SimulatedTransport, type Switchboard, unpack } from './simulated-transport.ts'
import { watchCore } from './watched-core.ts'

const FOLDER = '/raft'

/** What all machines of a run share. */
export interface FullSurroundings extends Surroundings {
  readonly board: Switchboard
  readonly bugs: ReadonlySet<DriverBug>
  readonly consequencesOnly: boolean
  readonly full: FullProfile
  /** The first configuration. */
  readonly first: ClusterConfig
  readonly judge: (task: () => void) => void
  /** The node takes part from now on. */
  readonly onOpened: (slot: number) => void
  /** The node halted. @param faulted - whether the simulator had made an operation of its disk fail */
  readonly onHalt: (slot: number, message: string, faulted: boolean) => void
  /** The node cannot start from its data. */
  readonly onNotStarted: (slot: number, error: Error, faulted: boolean) => void
}

/** One process, from its start to its end. */
interface ProcessRun extends RunningNode {
  /** The simulator made an operation of the disk fail. */
  faulted: boolean
  /** The log was damaged, so some of its entries may have come from peers. */
  repaired: boolean
  /** The content of the disk when the process started. */
  readonly before: DiskExtent
}

export class FullNode implements SimActor {
  readonly slot: number
  id: NodeId
  view: NodeView
  boot = 0
  paused = false
  disk: MachineDisk = { root: new FolderNode(), full: false }
  reader: DiskReader
  readonly #around: FullSurroundings
  readonly #prng: Prng
  readonly #clockRate: number
  /** The options of this node. Priorities differ between nodes. */
  readonly #options: CoreOptions
  readonly #versions: Prng
  readonly requests: FullRequests
  readonly #truncated: TruncatedEntries = { entries: [] }
  #run: ProcessRun | undefined
  #names = 0

  constructor(slot: number, prng: Prng, around: FullSurroundings) {
    this.slot = slot
    this.#prng = prng
    this.#around = around
    const { clockSkew } = around.profile.node
    this.#clockRate = clockSkew === 0 ? 1 : 1 + (prng.between(0, 2 * clockSkew) - clockSkew) / 1000
    this.#options = drawOptions(prng.fork('options'), around.profile.core, around.profile.traits)
    this.#versions = prng.fork('versions')
    this.requests = new FullRequests(this, () => this.#run, around)
    this.id = `n${slot}`
    const { view, reader } = this.#introduce(this.id)
    this.view = view
    this.reader = reader
  }

  /** Registers a name with the judges and the network. */
  #introduce(id: NodeId): { view: NodeView; reader: DiskReader } {
    const { panel, board } = this.#around
    const image = emptyDisk(EMPTY_CONFIG)
    const view = new NodeView(panel.views.length, id, image)
    panel.admits(view)
    board.slotOf.set(id, this.slot)
    return { view, reader: this.#readerOf(id, image) }
  }

  #readerOf(id: NodeId, image: DiskImage): DiskReader {
    return new DiskReader(this.disk.root, contextSeed(this.#contextOf(id)), image)
  }

  #contextOf(id: NodeId): Uint8Array {
    return Buffer.from(this.#around.bugs.has('foreign-files-accepted') ? 'anybody' : id)
  }

  get up(): boolean {
    return this.#run !== undefined
  }

  /** Replaces the disk. The machine keeps its name. Only allowed while no process is running. */
  exchangeDisk(root: FolderNode): void {
    this.disk = { root, full: this.disk.full }
    this.reader = this.#readerOf(this.id, this.view.disk)
    this.#truncated.entries = []
  }

  /** The machine gets an empty disk, a new name, and the newest version in use, and starts again. */
  rename(): void {
    const { board, history, panel } = this.#around
    const version = Math.max(...panel.views.map((view) => view.version))
    board.slotOf.delete(this.id)
    this.id = `n${this.slot}#${++this.#names}`
    this.disk = { root: new FolderNode(), full: this.disk.full }
    this.#truncated.entries = []
    const { view, reader } = this.#introduce(this.id)
    view.version = version
    this.view = view
    this.reader = reader
    history.note(TraceCode.change, this.slot, this.#names, 0, `has the new name ${this.id}`)
  }

  // ---- processes

  start(): void {
    const { world, history, profile } = this.#around
    if (this.boot > 0) this.view.version = upgraded(this.view.version, this.#versions, profile.traits)
    this.boot++
    const run: ProcessRun = {
      process: new SimulatedProcess(world),
      waiting: new Set(),
      raft: undefined,
      machine: undefined,
      faulted: false,
      repaired: false,
      before: diskExtentOf(this.view.disk)
    }
    this.#run = run
    history.note(TraceCode.start, this.slot, this.boot, 0, this.id)
    this.#open(run).catch((error: unknown) => this.#notStarted(run, error))
  }

  async #open(run: ProcessRun): Promise<void> {
    const { full, bugs, first } = this.#around
    const { id } = this
    const prng = this.#prng.fork(`life ${this.boot}`)
    const clock = this.#clockOf(run)
    const files = withFileBugs(this.#filesOf(run, prng.fork('files')), bugs)
    const nonces = prng.fork('nonces')
    const storage = withLogBugs({
      open: () =>
        openSegmentLog({
          folder: FOLDER,
          segmentBytes: full.segmentBytes,
          markDelayMs: full.markDelayMs,
          seedContext: this.#contextOf(id),
          fileSystem: files,
          clock,
          nonce: () => nonces.u32()
        }),
      files,
      folder: FOLDER,
      bugs,
      truncated: this.#truncated
    })
    const load = storage.load.bind(storage)
    storage.load = async () => {
      const loaded = await load()
      run.repaired = loaded.faults.length > 0
      return loaded
    }
    const snapshots = withSnapshotBugs(
      openSnapshotStore({
        folder: FOLDER,
        fileSystem: files,
        newId: () => `${nonces.u32().toString(16)}-${this.boot}`
      }),
      (snapshotId) => this.#removeSnapshot(files, snapshotId),
      bugs
    )
    const applies = prng.fork('applies')
    const machine = await RegisterMachine.open({
      fileSystem: files,
      delay: () => run.process.delay(1 + applies.exponential(this.#around.profile.node.meanApplyUs)),
      onState: (state) => this.#stateStands(run, state),
      indexApart: bugs.has('state-index-apart'),
      answersEarly: bugs.has('answers-before-applied')
    })
    run.machine = machine
    const transport = this.#transportOf(run, prng.fork('transport'))
    const raft = await openRaftAround(
      (init) => this.#createCore(run, machine, init),
      {
        storage,
        snapshots,
        transport,
        stateMachine: machine,
        clock,
        logger: this.#loggerOf(run)
      },
      {
        id,
        ...(first.voters.includes(id) ? { bootstrap: first } : {}),
        options: this.#options,
        supportedLevel: this.view.version,
        seed: prng.u32()
      }
    )
    run.raft = raft
    this.#checkpointNowAndThen(run, raft)
    this.#around.onOpened(this.slot)
  }

  #filesOf(run: ProcessRun, prng: Prng): SimulatedFileSystem {
    const { history } = this.#around
    return new SimulatedFileSystem({
      disk: this.disk,
      process: run.process,
      prng,
      profile: () => this.#around.profile.disk,
      slowest: this.slot === 0,
      onDurable: () => this.#diskChanged(),
      onFault: (code) => {
        run.faulted = true
        history.note(TraceCode.alarm, this.slot, code.length, 0, code)
      }
    })
  }

  #transportOf(run: ProcessRun, prng: Prng): SimulatedTransport {
    const { board, bugs, panel, history, judge } = this.#around
    const { id, slot, view } = this
    return new SimulatedTransport({
      id,
      slot,
      process: run.process,
      board,
      prng,
      profile: () => this.#around.profile.node,
      // The smallest limit that the transport accepts.
      maxMessageBytes: this.#maxMessageBytes(),
      limitUnchecked: bugs.has('frame-limit-unchecked'),
      onSend: (to, message) => {
        history.note(TraceCode.send, slot, board.slotOf.get(to) ?? -1, messageDigest(message), message)
        judge(() => panel.sends(view, to, message))
      }
    })
  }

  #maxMessageBytes(): number {
    const { bugs, profile } = this.#around
    return bugs.has('frame-limit-unchecked') ? 256 : largestMessageBytes(profile.core)
  }

  #clockOf(run: ProcessRun): Clock {
    const { world, full } = this.#around
    const rate = this.#clockRate
    return {
      now: () => (world.nowUs * rate) / 1000,
      after: (delayMs, callback) => run.process.after(Math.max(1, Math.ceil((delayMs * 1000) / rate)), callback),
      soon: (callback) => void run.process.after(full.turnUs, callback)
    }
  }

  #loggerOf(run: ProcessRun) {
    const { history } = this.#around
    const note = (message: string): void => history.note(TraceCode.alarm, this.slot, 0, 0, message)
    return {
      debug: note,
      info: note,
      warn: note,
      error: (message: string) => {
        note(message)
        if (message.startsWith('The node halts')) this.#halted(run, message)
      }
    }
  }

  /** Reports the halt after the node has completed what it is doing. */
  #halted(run: ProcessRun, message: string): void {
    if (run !== this.#run) return
    run.process.after(1, () => this.#around.onHalt(this.slot, message, run.faulted))
  }

  #notStarted(run: ProcessRun, error: unknown): void {
    const { history } = this.#around
    if (run !== this.#run) return
    const reason = asError(error)
    history.note(TraceCode.alarm, this.slot, 0, 0, `does not start: ${reason.message}`)
    run.process.after(1, () => this.#around.onNotStarted(this.slot, reason, run.faulted))
  }

  #createCore(run: ProcessRun, machine: RegisterMachine, init: CoreInit): RaftCore {
    const { panel, mutations, world, judge, consequencesOnly } = this.#around
    const { view, slot } = this
    judge(() => {
      this.#diskChanged()
      view.disk.state = { ...machine.state, index: init.appliedIndex }
      if (!consequencesOnly) judgeLoaded(view, init, run.repaired ? undefined : run.before)
      panel.started(view, (world.nowUs * this.#clockRate) / 1000)
      panel.stateStands(view, machine.state)
    })
    const core = loadCore(mutations).createRaftCore(init)
    const alive = (): boolean => run.process.alive
    const stored = (base: LogBase): boolean => consequencesOnly || holdsSnapshot(this.disk.root, base)
    const onRefusedMessage = (detail: string): void => this.#halted(run, `refused a message: ${detail}`)
    return watchCore(core, this.#around, { slot, view, judge, alive, stored, onRefusedMessage })
  }

  #stateStands(run: ProcessRun, state: RegisterMachine['state']): void {
    const { panel, history, judge } = this.#around
    if (!run.process.alive) return
    history.note(TraceCode.applied, this.slot, state.index, state.digest)
    judge(() => panel.stateStands(this.view, state))
  }

  #diskChanged(): void {
    const { panel, judge } = this.#around
    judge(() => {
      if (this.reader.refresh()) panel.diskChanged(this.view)
    })
  }

  #checkpointNowAndThen(run: ProcessRun, raft: Raft<number>): void {
    const { checkpointEveryEntries } = this.#around.full
    let last = run.machine?.appliedIndex() ?? 0
    let busy = false
    raft.on('applied', ({ index }) => {
      if (busy || index - last < checkpointEveryEntries) return
      busy = true
      last = index
      void raft.checkpoint().then(() => {
        busy = false
      })
    })
  }

  async #removeSnapshot(files: ReturnType<typeof withFileBugs>, id: string): Promise<void> {
    const folder = `${FOLDER}/snapshots`
    for (const name of (await files.list(folder)) ?? []) {
      if (!name.endsWith(`-${id}`)) continue
      for (const file of (await files.list(`${folder}/${name}`)) ?? []) await files.remove(`${folder}/${name}/${file}`)
    }
  }

  /** Simulates a power cut, or kills only the process. */
  crash(): void {
    const { history, panel, board, full, judge } = this.#around
    const run = this.#run
    if (run === undefined) return
    const kill = this.#prng.chance(full.kill)
    history.note(TraceCode.crash, this.slot, this.boot, kill ? 1 : 0)
    this.#run = undefined
    this.paused = false
    run.process.die()
    if (board.stations.get(this.id)?.process === run.process) board.stations.delete(this.id)
    if (kill) this.disk.root.writeBack(this.#prng)
    else this.disk.root.lose(this.#prng)
    board.network.processDied(this.slot)
    judge(() => {
      this.reader.refresh()
      panel.crashed(this.view)
    })
    for (const settle of [...run.waiting]) settle({ type: 'unknown' })
  }

  pause(): void {
    this.paused = true
    this.#run?.process.pause()
  }

  resume(): void {
    this.paused = false
    this.#run?.process.resume()
  }

  status(): CoreStatus | undefined {
    return this.#run?.raft?.status()
  }

  // ---- events

  deliver(from: number, connection: number, packet: Packet): void {
    const { history, board, profile } = this.#around
    const station = board.stations.get(packet.to)
    const { message } = packet
    if (station?.slot !== this.slot || !board.network.arrives(from, this.slot, connection)) {
      history.note(TraceCode.lost, this.slot, from, messageDigest(message), message)
      return
    }
    history.note(TraceCode.deliver, this.slot, from, messageDigest(message), message)
    station.process.happens(() => {
      const read = unpack(packet, largestMessageBytes(profile.core), this.#prng)
      if (read !== undefined && station.listens(packet.from)) station.handler.onMessage(packet.from, read)
    })
  }

  peerHint(boot: number, peer: NodeId, up: boolean): void {
    const station = this.#around.board.stations.get(this.id)
    if (boot !== this.boot || station === undefined) return
    station.process.happens(() => {
      if (up) station.handler.onPeerUp(peer, { featureLevel: this.#around.panel.levels.knownBy(peer) })
      else station.handler.onPeerDown(peer)
    })
  }
}
