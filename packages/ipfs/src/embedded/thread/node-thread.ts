/**
 * Runs the embedded IPFS node in a worker thread, so that hashing, disk access and block exchange do not delay the
 * timers of the main thread. This file starts the worker for `embedded-connector.ts`, forwards the calls in `calls.ts`
 * to it, and restarts it after a crash.
 */

import { join } from 'node:path'
import type { Worker } from 'node:worker_threads'
import { type AbortOptions, Backoff, errorMessage, type Logger, pause, untilAborted } from '@quorate/base'
import type { AnnounceStatus, DiskInit, Embedder, SwarmOptions } from '../../connector.ts'
import { ipfsDeadline } from '../../deadline.ts'
import type { DenyListData } from '../../deny/deny-list.ts'
import { IpfsUnavailableError } from '../../errors.ts'
import type { MultiaddrString, PinRoot } from '../../types.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { PackReader } from '../store/pack-reader.ts'
import type { Calls, EmbedderCalls } from './calls.ts'
import {
  Answerer,
  type ArgumentsOf,
  Caller,
  type Handler,
  type ItemOf,
  type Message,
  type OptionsOf,
  type ResultOf
} from './channel.ts'
import { GatheringPort } from './gathering-port.ts'
import { newThread } from './new-thread.ts'
import type { WorkerData, WorkerEvent } from './worker.ts'

const FIRST_RESTART_PAUSE_MS = 500
const LONGEST_RESTART_PAUSE_MS = 30_000
/** If the worker ran for at least this long before it crashed, the restart backoff is reset. */
const STEADY_AFTER_MS = 60_000
/** A worker that has not stopped within this time is terminated. Pinned content is already on disk either way. */
const STOP_TIMEOUT_MS = 5000

/** A running worker thread. */
interface Running {
  readonly worker: Worker
  readonly init: EmbeddedNodeInit
  readonly caller: Caller<Calls>
  readonly answerer: Answerer
  readonly sinceMs: number
  /** The token that `NodeThread.run` returns. It is replaced when the node loses pins. */
  run: object
  /** The reason to report when the thread exits. */
  cause: string
  isReady: boolean
  /** Whether the thread was told to stop, so that its end is no crash. */
  isRetired?: true
  readonly started: PromiseWithResolvers<void>
  /** Resolves when the thread has ended, normally or not. */
  readonly ended: PromiseWithResolvers<void>
}

export class NodeThread {
  readonly packs: PackReader
  embedder: Embedder | undefined
  announceStatus: AnnounceStatus | undefined
  /** Set while the thread is being replaced by one in the other network. */
  switching: Promise<void> | undefined
  #init: EmbeddedNodeInit
  readonly #logger: Logger
  readonly #timeoutMs: number
  readonly #removals = new Int32Array(new SharedArrayBuffer(4))
  #running: Running | undefined
  /** Resolves when the latest thread is ready or has failed. */
  #launched: Promise<unknown> = Promise.resolve()
  #stopping = false
  #restart: NodeJS.Timeout | undefined
  readonly #backoff = new Backoff(FIRST_RESTART_PAUSE_MS, LONGEST_RESTART_PAUSE_MS)
  #lastFailure = 'it has not been started'
  #swarm: ArgumentsOf<Calls['connectSwarm']> | undefined
  #denyList: DenyListData | undefined

  /** @param timeoutMs - the default timeout of a call */
  constructor(init: EmbeddedNodeInit, logger: Logger, timeoutMs: number) {
    this.#init = init
    this.#logger = logger
    this.#timeoutMs = timeoutMs
    this.packs = new PackReader(join(init.folder, 'packs'), (cids) => this.ask('locate', [cids]), this.#removals)
  }

  // --- start and stop ------------------------------------------------------------------------------------------------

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
    await this.switching
    await this.#end()
    this.packs.close()
  }

  /** See `EmbeddedFeatures.setNetwork`. */
  setNetwork(network: EmbeddedNodeInit['network']): Promise<void> {
    if (network !== this.#init.network) {
      this.#init = { ...this.#init, network }
      this.switching ??= this.#switch().finally(() => {
        this.switching = undefined
      })
    }
    return this.switching ?? Promise.resolve()
  }

  async switched(signal: AbortSignal | undefined): Promise<void> {
    if (this.switching !== undefined) await untilAborted(this.switching, signal)
  }

  async #switch(): Promise<void> {
    await this.#launched
    while (this.#running !== undefined && this.#running.init.network !== this.#init.network && !this.#stopping) {
      this.#logger.info({ network: this.#init.network }, 'restarting the embedded IPFS node in another network')
      await this.#end()
      this.announceStatus = undefined
      if (!this.#stopping) await this.#relaunch()
    }
  }

  async #end(): Promise<void> {
    const running = this.#running
    this.#running = undefined
    this.#lastFailure = 'it has been stopped'
    if (running === undefined) return
    running.isRetired = true
    running.worker.postMessage({ type: 'stop' })
    const timeout = setTimeout(() => {
      void running.worker.terminate()
    }, STOP_TIMEOUT_MS)
    const hasEnded = await Promise.race([
      running.ended.promise.then(() => true),
      pause(2 * STOP_TIMEOUT_MS, undefined, { ref: false }).then(() => false)
    ])
    clearTimeout(timeout)
    if (!hasEnded)
      this.#logger.error(
        'the IPFS node waits for a disk that hangs. The process ends when the disk answers, or by SIGKILL'
      )
  }

  async #launch(): Promise<void> {
    const init = this.#init
    const worker = newThread()
    const awaitsDenyList = init.awaitsDenyList === true || this.#denyList !== undefined
    worker.postMessage({ init: { ...init, awaitsDenyList }, removals: this.#removals } satisfies WorkerData)
    const port = new GatheringPort(worker)
    const handlers: Record<keyof EmbedderCalls, Handler> = {
      missingPins: (_args, { signal }) => this.#missingPins(running, signal),
      onLease: async () => await this.embedder?.onLease?.().catch(() => undefined),
      makeRoom: async ([isRepeat], { signal }) => (await this.embedder?.makeRoom?.(signal, isRepeat === true)) ?? false,
      mayReveal: async ([cid], { signal }) => (await this.embedder?.mayReveal?.(cid as string, signal)) ?? true
    }
    const running: Running = {
      worker,
      init,
      caller: new Caller(port),
      answerer: new Answerer(port, handlers),
      sinceMs: performance.now(),
      run: {},
      cause: 'its thread has ended',
      isReady: false,
      started: Promise.withResolvers(),
      ended: Promise.withResolvers()
    }
    worker.on('message', (message: Message[] | WorkerEvent) => {
      if (!Array.isArray(message)) return this.#onEvent(running, message)
      for (const each of message) {
        running.caller.receive(each)
        running.answerer.receive(each)
      }
    })
    worker.on('error', (error: Error) => {
      running.cause = error.message
    })
    worker.on('exit', () => this.#onExit(running))
    this.#launched = running.started.promise.catch(() => undefined)
    await running.started.promise
  }

  #onEvent(running: Running, event: WorkerEvent): void {
    if (event.type === 'log') this.#logger[event.level](event.fields, event.message)
    else if (event.type === 'announced') this.announceStatus = event.status
    else if (event.type === 'pins-lost') {
      running.run = {}
      if (running.isReady) this.embedder?.onPinsLost()
    } else if (event.type === 'ready') this.#onReady(running)
    else if (event.type === 'failed') running.cause = event.error.message
    // The node has stopped. Terminate the thread, because timers in its libraries would keep it running for another
    // second.
    else void running.worker.terminate()
  }

  #onReady(running: Running): void {
    running.isReady = true
    if (this.#stopping) running.worker.postMessage({ type: 'stop' })
    this.#running = running
    if (this.#denyList !== undefined) this.setDenyList(this.#denyList)
    // The list of disks may have changed while the thread was starting.
    if (running.init.disks !== this.#init.disks) {
      this.setDisks(this.#init.disks ?? []).catch((error: unknown) =>
        this.#logger.error({ error: errorMessage(error) }, 'cannot change the disks')
      )
    }
    running.started.resolve()
  }

  #onExit(running: Running): void {
    const { cause } = running
    running.ended.resolve()
    // Invalidate the cached block locations, because the store may be different after a restart.
    Atomics.add(this.#removals, 0, 1)
    running.answerer.abortAll()
    this.#lastFailure = cause
    running.caller.failAll(notRunning(cause))
    if (this.#running === running) this.#running = undefined
    if (!running.isReady) {
      const message = `cannot start the embedded IPFS node in ${this.#init.folder}: ${cause}`
      running.started.reject(new IpfsUnavailableError(message))
    } else if (!this.#stopping && !running.isRetired) this.#onCrash(running)
  }

  /** Yields the pins that the node should have but lacks, as fast as a garbage collection reads them. */
  async *#missingPins({ caller }: Running, signal: AbortSignal): AsyncGenerator<PinRoot> {
    if (this.embedder === undefined) throw new Error('this peer is still starting')
    const lacking = (pins: readonly PinRoot[]) => caller.call('lacks', [pins], { signal }).result
    try {
      for await (const page of this.embedder.missingPins(lacking, signal)) yield* page
    } catch (error) {
      // Only the message reaches the other thread, so it must include any nested errors.
      throw new Error(errorMessage(error))
    }
  }

  #onCrash({ sinceMs, cause }: Running): void {
    if (performance.now() - sinceMs >= STEADY_AFTER_MS) this.#backoff.reset()
    this.#logger.error(
      { error: cause, restartInMs: this.#backoff.ms },
      'the embedded IPFS node has crashed and is being restarted'
    )
    this.#scheduleRestart()
  }

  #scheduleRestart(): void {
    this.#restart = setTimeout(() => void this.#relaunch(), this.#backoff.next())
  }

  async #relaunch(): Promise<void> {
    try {
      await this.#launch()
    } catch (error) {
      if (this.#stopping) return
      this.#logger.error(
        { error: (error as Error).message, restartInMs: this.#backoff.ms },
        'cannot restart the embedded IPFS node, will try again'
      )
      return this.#scheduleRestart()
    }
    this.#logger.info('the embedded IPFS node is running again')
    this.embedder?.onPinsLost()
    if (this.#swarm !== undefined) this.call('connectSwarm', this.#swarm).catch(() => undefined)
  }

  // --- calls ---------------------------------------------------------------------------------------------------------

  get caller(): Caller<Calls> {
    if (this.#running === undefined) throw notRunning(this.#lastFailure)
    return this.#running.caller
  }

  /** Makes a call that has a single result, without a timeout. */
  async call<Name extends keyof Calls>(
    method: Name,
    args: ArgumentsOf<Calls[Name]>,
    options?: OptionsOf<Calls[Name]>
  ): Promise<ResultOf<Calls[Name]>> {
    if (this.switching !== undefined) await this.switched(options?.signal)
    return this.caller.call(method, args, options).result
  }

  /** Makes a call that has a single result, with a timeout. */
  async ask<Name extends keyof Calls>(
    method: Name,
    args: ArgumentsOf<Calls[Name]>,
    options?: AbortOptions,
    timeoutMs = this.#timeoutMs
  ): Promise<ResultOf<Calls[Name]>> {
    using deadline = ipfsDeadline(method, timeoutMs, options?.signal)
    if (this.switching !== undefined) await this.switched(deadline.signal)
    return await this.caller.call(method, args, { signal: deadline.signal }).result
  }

  /** Makes a call that returns a stream. The call fails if the node sends nothing for `timeoutMs`. */
  async *read<Name extends keyof Calls>(
    method: Name,
    args: ArgumentsOf<Calls[Name]>,
    options?: AbortOptions,
    timeoutMs = this.#timeoutMs
  ): AsyncGenerator<ItemOf<Calls[Name]>> {
    using deadline = ipfsDeadline(method, timeoutMs, options?.signal)
    if (this.switching !== undefined) await this.switched(deadline.signal)
    for await (const item of this.caller.stream(method, args, { signal: deadline.signal })) {
      deadline.pause()
      yield item
      deadline.resume()
    }
  }

  run(): object | undefined {
    return this.#running?.run
  }

  async setDisks(disks: readonly DiskInit[], options?: AbortOptions): Promise<void> {
    options?.signal?.throwIfAborted()
    // This call cannot be aborted. Otherwise the running thread could apply a list that is not saved below for the next
    // thread.
    if (this.#running !== undefined) await this.ask('setDisks', [disks])
    this.#init = { ...this.#init, disks }
  }

  /** Sets the list of denied content. A thread that is still starting receives the list before any other call. */
  setDenyList(list: DenyListData): void {
    this.#denyList = list
    this.#running?.caller.tell('setDenyList', [list])
  }

  /** Tells the node which other nodes to stay connected to. The call is repeated if the thread restarts. */
  connectSwarm(addresses: readonly MultiaddrString[], options?: SwarmOptions): Promise<void> {
    this.#swarm = [addresses, options?.roles]
    return this.call('connectSwarm', this.#swarm, { signal: options?.signal })
  }
}

const notRunning = (cause: string): Error => new IpfsUnavailableError(`the embedded IPFS node is not running: ${cause}`)
