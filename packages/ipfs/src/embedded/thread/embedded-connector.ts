/**
 * `IpfsConnector` on the embedded IPFS node. The node runs in a worker thread, so that hashing, disk access and block exchange do not delay
 * the timers of the main thread. The connector runs on the main thread. It starts the worker, forwards calls to it, and restarts it after a crash.
 */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import type { AbortOptions, Logger, WorkerStatus } from '@quorate/base'
import { errorMessage } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type {
  AnnounceStatus,
  DiskInit,
  DiskStatus,
  EmbeddedFeatures,
  IpfsBlock,
  IpfsConnector,
  IpfsPinOptions,
  PinCheck,
  PinOwner,
  PinProgress,
  PinSizes,
  PublicStatus,
  PutBlocksOptions,
  RepoGcOptions,
  RepoStat,
  SwarmOptions,
  SwarmRoles
} from '../../connector.ts'
import { packCid } from '../../dag/cids.ts'
import { ipfsDeadline } from '../../deadline.ts'
import { IpfsRequestError, IpfsUnavailableError } from '../../errors.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from '../../types.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import type { Place } from '../store/pack-format.ts'
import { Caller, type CallOptions, type Message } from './channel.ts'
import { GatheringPort } from './gathering-port.ts'
import { PackReader } from './pack-reader.ts'
import type { ComparisonLine, WorkerData, WorkerEvent, WorkerFunctions } from './worker.ts'

export interface EmbeddedConnectorInit extends EmbeddedNodeInit {
  readonly logger: Logger
  readonly limits?: Partial<EmbeddedLimits>
}

/** Limits from the configuration. A time limit of 0 means no limit. */
export interface EmbeddedLimits {
  /** A call fails if nothing is received for this time. It does not apply to pins. @default 300000 */
  readonly ipfsRequestTimeoutMs: number
  /** @default 10800000 */
  readonly unpinTimeoutMs: number
  /** @default 86400000 */
  readonly repogcTimeoutMs: number
  /** Reject unpin requests. @default false */
  readonly unpinDisable: boolean
}

const DEFAULT_LIMITS: EmbeddedLimits = {
  ipfsRequestTimeoutMs: 5 * 60_000,
  unpinTimeoutMs: 3 * 3_600_000,
  repogcTimeoutMs: 24 * 3_600_000,
  unpinDisable: false
}

const FIRST_RESTART_PAUSE_MS = 500
const LONGEST_RESTART_PAUSE_MS = 30_000
/** After this running time, a crash no longer increases the pause before the restart. */
const STEADY_AFTER_MS = 60_000
/**
 * Blocks are in short-lived buffers. With V8's default of 16 MB, garbage is collected after about every third block, and a transfer takes 50 %
 * longer.
 */
const YOUNG_GENERATION_MB = 64
/** A worker that has not stopped after this time is terminated. Pinned content is on disk in both cases. */
const STOP_TIMEOUT_MS = 5000

/** The list of background work is wanted most when the node hangs, so it has a short time limit. */
const WORKERS_TIMEOUT_MS = 5000

/** How the worker answers `pinLsMany`. Other letters mean that there is no pin. */
const modeLetters: { readonly [letter: string]: PinMode | undefined } = { r: 'recursive', d: 'direct' }

/** The names under which `worker.ts` is called. The type links each of them to its function there, for editors and for the compiler. */
const functions: { readonly [Name in keyof WorkerFunctions]: Name } = {
  id: 'id',
  pin: 'pin',
  hasLostIndex: 'hasLostIndex',
  unpin: 'unpin',
  pinLs: 'pinLs',
  pinLsCid: 'pinLsCid',
  pinLsMany: 'pinLsMany',
  verifyPin: 'verifyPin',
  sizes: 'sizes',
  largest: 'largest',
  lacks: 'lacks',
  compared: 'compared',
  findNear: 'findNear',
  resolve: 'resolve',
  putBlocks: 'putBlocks',
  release: 'release',
  getBlock: 'getBlock',
  locate: 'locate',
  readFrom: 'readFrom',
  cat: 'cat',
  repoGc: 'repoGc',
  repoStat: 'repoStat',
  disks: 'disks',
  setDisks: 'setDisks',
  workers: 'workers',
  getNameRecords: 'getNameRecords',
  putNameRecord: 'putNameRecord',
  publicStatus: 'publicStatus',
  swarmPeers: 'swarmPeers',
  connectSwarm: 'connectSwarm'
}

/**
 * The embedded node. `start` resolves when it listens (within a second), and rejects with `IpfsUnavailableError` if it cannot, for example
 * because the folder or the address is in use. It then tries again until `stop`.
 */
export function createEmbeddedConnector(init: EmbeddedConnectorInit): IpfsConnector {
  return new EmbeddedConnector(init)
}

/** A running worker thread. */
interface Running {
  readonly worker: Worker
  readonly caller: Caller
  readonly sinceMs: number
  /** The result of `run`. It is replaced when pins are lost. */
  run: object
  /** Ends the latest comparison. */
  comparing: AbortController | undefined
  /** Resolves when the thread has ended, normally or not. */
  readonly ended: Promise<void>
}

class EmbeddedConnector implements IpfsConnector, EmbeddedFeatures {
  readonly embedded: EmbeddedFeatures = this
  readonly sizes: PinSizes = {
    get: (pins, options) => this.#ask(functions.sizes, [pins], options) as ReturnType<PinSizes['get']>,
    largest: (query, options) => this.#ask(functions.largest, [query], options) as ReturnType<PinSizes['largest']>
  }
  #init: EmbeddedNodeInit
  readonly #logger: Logger
  readonly #limits: EmbeddedLimits
  readonly #packs: PackReader
  readonly #removals = new Int32Array(new SharedArrayBuffer(4))
  #running: Running | undefined
  #owner: PinOwner | undefined
  #stopping = false
  #restart: NodeJS.Timeout | undefined
  #restartPauseMs = FIRST_RESTART_PAUSE_MS
  #lastFailure = 'it has not been started'
  #swarm: readonly [addresses: readonly MultiaddrString[], roles: SwarmRoles | undefined] | undefined
  #announceStatus: AnnounceStatus | undefined

  constructor({ logger, limits, ...init }: EmbeddedConnectorInit) {
    this.#init = init
    this.#logger = logger
    this.#limits = { ...DEFAULT_LIMITS, ...limits }
    this.#packs = new PackReader(
      join(init.folder, 'packs'),
      async (cids) => (await this.#ask(functions.locate, [cids])) as readonly (Place | undefined)[],
      this.#removals
    )
  }

  // --- start and stop -----------------------------------------------------------------------------------------------------------------

  async start(): Promise<void> {
    if (this.#running !== undefined) return
    this.#stopping = false
    try {
      await this.#launch()
    } catch (error) {
      if (!this.#stopping) this.#scheduleRestart()
      throw error
    }
  }

  async stop(): Promise<void> {
    this.#stopping = true
    clearTimeout(this.#restart)
    const running = this.#running
    this.#running = undefined
    this.#lastFailure = 'it has been stopped'
    if (running === undefined) return
    running.worker.postMessage({ type: 'stop' })
    const timeout = setTimeout(() => {
      void running.worker.terminate()
    }, STOP_TIMEOUT_MS)
    const hasEnded = await Promise.race([
      running.ended.then(() => true),
      delay(2 * STOP_TIMEOUT_MS, false, { ref: false })
    ])
    clearTimeout(timeout)
    if (!hasEnded)
      this.#logger.error(
        'the IPFS node waits for a disk that hangs. The process ends when the disk answers, or by SIGKILL'
      )
    this.#packs.close()
  }

  async #launch(): Promise<void> {
    // The worker has the same extension as this file: .ts in the source, .js in the build.
    const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
    const init = this.#init
    const worker = new Worker(new URL(`./worker.${extension}`, import.meta.url), {
      name: 'quorate-ipfs',
      workerData: { init, removals: this.#removals } satisfies WorkerData,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      stdout: false,
      stderr: false
    })
    const caller = new Caller(new GatheringPort(worker))
    await new Promise<void>((resolve, reject) => {
      let ready = false
      let cause = 'its thread has ended'
      let markEnded = (): void => undefined
      const running: Running = {
        worker,
        caller,
        sinceMs: performance.now(),
        run: {},
        comparing: undefined,
        ended: new Promise((ended) => {
          markEnded = ended
        })
      }
      worker.on('message', (message: Message[] | WorkerEvent) => {
        if (Array.isArray(message)) for (const each of message) caller.receive(each)
        else if (message.type === 'log') this.#logger[message.level](message.fields, message.message)
        else if (message.type === 'announced') this.#announceStatus = message.status
        else if (message.type === 'compare') void this.#compare(running, message.id)
        else if (message.type === 'pins-lost') {
          running.run = {}
          if (ready) this.#owner?.onPinsLost()
        } else if (message.type === 'ready') {
          ready = true
          if (this.#stopping) worker.postMessage({ type: 'stop' })
          this.#running = running
          if (init !== this.#init) this.#sendDisks(this.#init.disks ?? [])
          resolve()
        } else if (message.type === 'failed') cause = message.error.message
        // The node has stopped, but timers of its libraries would keep the thread running for another second.
        else if (message.type === 'stopped') void worker.terminate()
      })
      worker.on('error', (error) => {
        cause = error.message
      })
      worker.on('exit', () => {
        markEnded()
        // The next thread may find another store.
        Atomics.add(this.#removals, 0, 1)
        running.comparing?.abort()
        this.#lastFailure = cause
        const failure = new IpfsUnavailableError(`the embedded IPFS node is not running: ${cause}`)
        caller.failAll(failure)
        if (this.#running === running) this.#running = undefined
        if (!ready)
          reject(new IpfsUnavailableError(`cannot start the embedded IPFS node in ${this.#init.folder}: ${cause}`))
        else if (!this.#stopping) this.#onCrash(running, cause)
      })
    })
  }

  setOwner(owner: PinOwner): void {
    this.#owner = owner
  }

  /** Answers the question of a garbage collection, as fast as it reads the answer. Never rejects. */
  async #compare(running: Running, id: number): Promise<void> {
    running.comparing?.abort()
    const comparing = new AbortController()
    running.comparing = comparing
    const { signal } = comparing
    const owner = this.#owner
    const lacking = async (pins: readonly PinRoot[]): Promise<readonly boolean[]> =>
      (await running.caller.call(functions.lacks, [pins], { signal }).result) as readonly boolean[]
    async function* lines(): AsyncGenerator<ComparisonLine> {
      try {
        if (owner === undefined) throw new Error('this peer is still starting')
        for await (const page of owner.missingPins(lacking, signal)) yield* page
      } catch (error) {
        yield { error: errorMessage(error) }
      }
    }
    // The collection gets the error of a broken stream.
    await running.caller.call(functions.compared, [id], { signal, upload: lines() }).result.catch(() => undefined)
    comparing.abort()
  }

  #onCrash(running: Running, cause: string): void {
    if (performance.now() - running.sinceMs >= STEADY_AFTER_MS) this.#restartPauseMs = FIRST_RESTART_PAUSE_MS
    this.#logger.error(
      { error: cause, restartInMs: this.#restartPauseMs },
      'the embedded IPFS node has crashed and is being restarted'
    )
    this.#scheduleRestart()
  }

  #scheduleRestart(): void {
    const pauseMs = this.#restartPauseMs
    this.#restartPauseMs = Math.min(pauseMs * 2, LONGEST_RESTART_PAUSE_MS)
    this.#restart = setTimeout(() => {
      this.#launch().then(
        () => {
          this.#logger.info('the embedded IPFS node is running again')
          this.#owner?.onPinsLost()
          if (this.#swarm !== undefined) this.#call(functions.connectSwarm, this.#swarm).catch(() => undefined)
        },
        (error: Error) => {
          if (this.#stopping) return
          this.#logger.error(
            { error: error.message, restartInMs: this.#restartPauseMs },
            'cannot restart the embedded IPFS node, will try again'
          )
          this.#scheduleRestart()
        }
      )
    }, pauseMs)
  }

  get #caller(): Caller {
    if (this.#running === undefined)
      throw new IpfsUnavailableError(`the embedded IPFS node is not running: ${this.#lastFailure}`)
    return this.#running.caller
  }

  /** Makes a call with a single result, within a time limit. */
  async #ask(
    method: keyof WorkerFunctions,
    args: readonly unknown[],
    options?: AbortOptions,
    timeoutMs = this.#limits.ipfsRequestTimeoutMs
  ): Promise<unknown> {
    using deadline = ipfsDeadline(method, timeoutMs, options?.signal)
    return await this.#call(method, args, { signal: deadline.signal })
  }

  /** Makes a call that returns a stream. It fails if the node sends nothing for too long. */
  async *#read(
    method: keyof WorkerFunctions,
    args: readonly unknown[],
    options?: AbortOptions,
    timeoutMs = this.#limits.ipfsRequestTimeoutMs
  ): AsyncGenerator<unknown> {
    using deadline = ipfsDeadline(method, timeoutMs, options?.signal)
    for await (const item of this.#caller.stream(method, args, { signal: deadline.signal })) {
      deadline.pause()
      yield item
      deadline.resume()
    }
  }

  run(): object | undefined {
    return this.#running?.run
  }

  announceStatus(): AnnounceStatus | undefined {
    return this.#announceStatus
  }

  async #call(method: keyof WorkerFunctions, args: readonly unknown[], options?: CallOptions): Promise<unknown> {
    return this.#caller.call(method, args, options).result
  }

  // --- calls: the results are of the types that `worker.ts` answers with ----------------------------------------------------

  async id(options?: AbortOptions): Promise<IpfsId> {
    return (await this.#ask(functions.id, [], options)) as IpfsId
  }

  async pin(cid: CidString, options: IpfsPinOptions): Promise<void> {
    const { mode, origins, isAtRemote, pinnedAtMs, onProgress } = options
    await this.#call(functions.pin, [cid, { mode, origins, isAtRemote, pinnedAtMs }], {
      signal: options.signal,
      onProgress: onProgress === undefined ? undefined : (value) => onProgress(value as PinProgress)
    })
  }

  async unpin(cid: CidString, options?: AbortOptions): Promise<void> {
    if (this.#limits.unpinDisable) {
      throw new IpfsRequestError('ipfs unpinning is disallowed by configuration on this peer', 'bad-request')
    }
    await this.#ask(functions.unpin, [cid], options, this.#limits.unpinTimeoutMs)
  }

  async *pinLs(options?: AbortOptions): AsyncIterable<{ cid: CidString; mode: PinMode }> {
    yield* this.#read(functions.pinLs, [], options) as AsyncIterable<{ cid: CidString; mode: PinMode }>
  }

  async pinLsCid(cid: CidString, options?: AbortOptions): Promise<PinMode | undefined> {
    return (await this.#ask(functions.pinLsCid, [cid], options)) as PinMode | undefined
  }

  async pinLsMany(cids: readonly CidString[], options?: AbortOptions): Promise<readonly (PinMode | undefined)[]> {
    if (cids.length === 0) return []
    // As one text each way, because `postMessage` copies a long list in several times as long.
    const modes = (await this.#ask(functions.pinLsMany, [cids.join(' ')], options)) as string
    return Array.from(modes, (letter) => modeLetters[letter])
  }

  async verifyPin({ cid, mode }: PinRoot, options?: AbortOptions): Promise<PinCheck> {
    return (await this.#call(functions.verifyPin, [{ cid, mode }], { signal: options?.signal })) as PinCheck
  }

  async findNear(cids: readonly CidString[], options?: AbortOptions): Promise<readonly CidString[]> {
    if (cids.length === 0) return []
    const near = (await this.#ask(functions.findNear, [cids.join(' ')], options)) as string
    return near === '' ? [] : near.split(' ')
  }

  async resolve(path: string, options?: AbortOptions): Promise<CidString> {
    return (await this.#ask(functions.resolve, [path], options)) as CidString
  }

  async putBlocks(blocks: AsyncIterable<IpfsBlock>, options?: PutBlocksOptions): Promise<{ release(): void }> {
    const caller = this.#caller
    const { id, result } = caller.call(functions.putBlocks, [options?.copyTo], {
      signal: options?.signal,
      upload: blocks
    })
    const release = () => caller.tell(functions.release, [id])
    try {
      await result
    } catch (error) {
      // The worker may have finished before it received the abort.
      release()
      throw error
    }
    return { release }
  }

  async getBlock(cid: CidString, options?: AbortOptions & { readonly isLocal?: boolean }): Promise<Uint8Array> {
    return (await this.#ask(functions.getBlock, [cid, options?.isLocal], options)) as Uint8Array
  }

  hasStored(cid: CID, options?: AbortOptions): Promise<boolean> {
    return this.#packs.has(packCid(cid), options?.signal)
  }

  readStored(cid: CID, options?: AbortOptions): Promise<Uint8Array | undefined> {
    return this.#packs.read(packCid(cid), options?.signal)
  }

  readFrom(node: PeerIdString, cids: readonly CID[], options?: AbortOptions) {
    const blocks = this.#read(functions.readFrom, [node, cids.map(packCid)], options)
    return blocks as AsyncIterable<{ at: number; bytes: Uint8Array }>
  }

  async *cat(cid: CidString, options?: AbortOptions): AsyncIterable<Uint8Array> {
    yield* this.#read(functions.cat, [cid], options) as AsyncIterable<Uint8Array>
  }

  async *repoGc(options?: RepoGcOptions): AsyncIterable<{ cid: CidString }> {
    yield* this.#read(
      functions.repoGc,
      [options?.collectUnknown],
      options,
      this.#limits.repogcTimeoutMs
    ) as AsyncIterable<{ cid: CidString }>
  }

  async repoStat(options?: AbortOptions): Promise<RepoStat> {
    return (await this.#ask(functions.repoStat, [], options)) as RepoStat
  }

  async disks(options?: AbortOptions): Promise<readonly DiskStatus[]> {
    return (await this.#ask(functions.disks, [], options)) as readonly DiskStatus[]
  }

  async setDisks(disks: readonly DiskInit[], options?: AbortOptions): Promise<void> {
    options?.signal?.throwIfAborted()
    // Without the signal, because the next thread must get the list that this one has.
    if (this.#running !== undefined) await this.#ask(functions.setDisks, [disks])
    this.#init = { ...this.#init, disks }
  }

  /** For a list that has changed while the thread was starting. */
  #sendDisks(disks: readonly DiskInit[]): void {
    this.setDisks(disks).catch((error: unknown) =>
      this.#logger.error({ error: errorMessage(error) }, 'cannot change the disks')
    )
  }

  async hasLostIndex(options?: AbortOptions): Promise<boolean> {
    return (await this.#ask(functions.hasLostIndex, [], options)) as boolean
  }

  async workers(options?: AbortOptions): Promise<readonly WorkerStatus[]> {
    try {
      return (await this.#ask(functions.workers, [], options, WORKERS_TIMEOUT_MS)) as readonly WorkerStatus[]
    } catch (error) {
      options?.signal?.throwIfAborted()
      return ['scrub', 'collection', 'index', 'tables', 'sizes', 'announcing'].map((name) => ({
        name,
        state: 'unknown',
        detail: errorMessage(error)
      }))
    }
  }

  async getNameRecords(name: string, options?: AbortOptions): Promise<readonly Uint8Array[]> {
    return (await this.#ask(functions.getNameRecords, [name], options)) as readonly Uint8Array[]
  }

  async putNameRecord(name: string, record: Uint8Array, options?: AbortOptions): Promise<void> {
    await this.#ask(functions.putNameRecord, [name, record], options)
  }

  async publicStatus(options?: AbortOptions): Promise<PublicStatus | undefined> {
    return (await this.#ask(functions.publicStatus, [], options)) as PublicStatus | undefined
  }

  async swarmPeers(options?: AbortOptions): Promise<readonly PeerIdString[]> {
    return (await this.#ask(functions.swarmPeers, [], options)) as readonly PeerIdString[]
  }

  async connectSwarm(addresses: readonly MultiaddrString[], options?: SwarmOptions): Promise<void> {
    this.#swarm = [addresses, options?.roles]
    await this.#call(functions.connectSwarm, this.#swarm, { signal: options?.signal })
  }
}
