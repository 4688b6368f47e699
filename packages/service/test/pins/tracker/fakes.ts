/** Fakes for tests of the tracker: a clock that the test advances, an IPFS node that it controls, and a pinset in memory. */

import { once } from 'node:events'
import type { AbortOptions, Logger } from '@quorate/base'
import type { Pin, PinMode } from '@quorate/client/api'
import type { EmbeddedFeatures, IpfsConnector, IpfsPinOptions } from '@quorate/ipfs'
import type { PageOptions, PinRecord, PinRecordReader } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { TrackerClock } from '../../../src/node/clock.ts'
import { idOf } from '../../../src/pins/tracker/operation-store.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'

/** The components of a tracker in a cluster that has no trash and no leases, and that lets it drop every copy. */
export const plainCluster = (pinset: Pick<PinRecordReader, 'get'>) => ({
  ipfsId: () => undefined,
  reasonToKeep: async () => undefined,
  lookUp: async (cid: string) => ({ pin: await pinset.get(cid), kept: undefined }),
  passFence: async () => 0
})

export class FakeClock implements TrackerClock {
  #nowMs = 1_700_000_000_000
  /** Waits until all work that a timer has started is done. */
  settle: () => Promise<void> = async () => {}
  #timers: { atMs: number; callback: () => void }[] = []
  #setBackMs = 0

  now(): number {
    return this.#nowMs - this.#setBackMs
  }

  elapsed(): number {
    return this.#nowMs
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.#nowMs + delayMs, callback }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer)
    }
  }

  /** Sets the clock back, as a time server may do. Timers are not affected. */
  setBack(durationMs: number): void {
    this.#setBackMs += durationMs
  }

  /** Advances the clock from timer to timer until the condition holds. */
  async advanceUntil(condition: () => boolean): Promise<void> {
    while (!condition()) {
      const nextMs = Math.min(...this.#timers.map((timer) => timer.atMs))
      if (!Number.isFinite(nextMs)) throw new Error('no timer is left that could bring the condition about')
      await this.advance(Math.max(0, nextMs - this.#nowMs))
    }
  }

  /** Advances the clock and runs the timers that are due, in order. Waits after each until its work is done. */
  async advance(durationMs: number): Promise<void> {
    const endMs = this.#nowMs + durationMs
    for (;;) {
      const [next] = this.#timers.filter((timer) => timer.atMs <= endMs).sort((a, b) => a.atMs - b.atMs)
      if (next === undefined) break
      this.#timers = this.#timers.filter((timer) => timer !== next)
      this.#nowMs = Math.max(this.#nowMs, next.atMs)
      next.callback()
      await this.settle()
    }
    this.#nowMs = endMs
    await this.settle()
  }
}

export class Unavailable extends Error {
  override readonly name = 'IpfsUnavailableError'
}

export interface PinCall {
  readonly cid: string
  readonly options: IpfsPinOptions
  resolve(): void
  reject(error: Error): void
}

/** Pins immediately. Calls for content in `hangs` wait for the test, and `down` makes every call fail. */
export class FakeIpfs implements IpfsConnector {
  readonly pins = new Map<string, PinMode>()
  readonly hangs = new Set<string>()
  embedded: EmbeddedFeatures | undefined
  readonly failsToPin = new Map<string, string>()
  readonly failsToUnpin = new Map<string, string>()
  readonly calls: PinCall[] = []
  /** In the order of their start. */
  readonly begun: string[] = []
  down = false
  /** If set, the node hangs. Called when it is asked. */
  onSilence: (() => void) | undefined
  /** Only the calls that read pins hang. */
  isSlow = false
  /** The result of `run`. See `embed`. */
  currentRun: object | undefined
  mostAtOnce = 0
  #active = 0

  #check(): void {
    if (this.down) throw new Unavailable('connection refused')
  }

  pending(cid: string): PinCall | undefined {
    return this.calls.find((call) => call.cid === cid)
  }

  async pin(cid: string, options: IpfsPinOptions): Promise<void> {
    this.#check()
    this.begun.push(`pin ${cid}`)
    const failure = this.failsToPin.get(cid)
    if (failure !== undefined) throw new Error(failure)
    this.#active++
    this.mostAtOnce = Math.max(this.mostAtOnce, this.#active)
    try {
      if (this.hangs.has(cid)) await this.#hang(cid, options)
      this.pins.set(cid, options.mode)
    } finally {
      this.#active--
    }
  }

  #hang(cid: string, options: IpfsPinOptions): Promise<void> {
    return new Promise((resolve, reject) => {
      const call: PinCall = { cid, options, resolve, reject }
      this.calls.push(call)
      const remove = (): void => {
        const at = this.calls.indexOf(call)
        if (at >= 0) this.calls.splice(at, 1)
      }
      call.resolve = () => {
        remove()
        resolve()
      }
      call.reject = (error) => {
        remove()
        reject(error)
      }
      options.signal?.addEventListener('abort', () => call.reject(options.signal?.reason as Error))
    })
  }

  async unpin(cid: string): Promise<void> {
    this.#check()
    this.begun.push(`unpin ${cid}`)
    const failure = this.failsToUnpin.get(cid)
    if (failure !== undefined) throw new Error(failure)
    this.pins.delete(cid)
  }

  async #answer(options?: AbortOptions): Promise<void> {
    this.#check()
    if (this.onSilence === undefined) return
    const aborted = once(options!.signal!, 'abort')
    this.onSilence()
    await aborted
    options!.signal!.throwIfAborted()
  }

  async *pinLs(options?: AbortOptions): AsyncGenerator<{ cid: string; mode: PinMode }> {
    await this.#answer(options)
    for (const [cid, mode] of [...this.pins]) yield { cid, mode }
  }

  async pinLsCid(cid: string, options?: AbortOptions): Promise<PinMode | undefined> {
    await this.#answer(options)
    return this.pins.get(cid)
  }

  /** Makes this an embedded node. */
  embed(features: Partial<EmbeddedFeatures> = {}): void {
    this.embedded = {
      pinLsMany: async (cids, options) => {
        await this.#answer(options)
        return cids.map((cid) => this.pins.get(cid))
      },
      findNear: async () => [],
      readStored: async () => [],
      run: () => this.currentRun,
      setEmbedder: () => undefined,
      announceStatus: () => undefined,
      workers: async () => [],
      ...features
    }
  }

  async id(options?: AbortOptions) {
    if (!this.isSlow) await this.#answer(options)
    return { id: undefined, addresses: [], error: '' }
  }

  async start(): Promise<void> {}
  async stop(): Promise<void> {}
  resolve(): Promise<never> {
    return notUsed('resolve')
  }
  putBlocks(): Promise<never> {
    return notUsed('putBlocks')
  }
  getBlock(): Promise<never> {
    return notUsed('getBlock')
  }
  cat(): AsyncIterable<never> {
    throw new Error('the tracker does not call cat')
  }
  repoGc(): AsyncIterable<never> {
    throw new Error('the tracker does not call repoGc')
  }
  repoStat(): Promise<never> {
    return notUsed('repoStat')
  }
  async swarmPeers() {
    return []
  }
  async connectSwarm(): Promise<void> {}
}

async function notUsed(name: string): Promise<never> {
  throw new Error(`the tracker does not call ${name}`)
}

export class FakePinset implements PinRecordReader {
  readonly pins = new Map<string, Pin>()

  async get(cid: string): Promise<Pin | undefined> {
    return this.pins.get(cid)
  }

  async *list(_options?: AbortOptions): AsyncGenerator<Pin> {
    const bytes = (pin: Pin): Uint8Array => CID.parse(pin.cid).bytes
    yield* [...this.pins.values()].sort((a, b) => Buffer.compare(bytes(a), bytes(b)))
  }

  async *pages(options?: PageOptions): AsyncGenerator<readonly PinRecord[]> {
    for await (const pin of this.list(options))
      if (idOf(pin.cid) > (options?.after ?? '')) yield [{ id: idOf(pin.cid), record: encodePin(pin) }]
  }

  count(): number {
    return this.pins.size
  }
}

export class FakeLogger implements Logger {
  readonly lines: string[] = []
  debug(): void {}
  info(...args: [object | string, string?]): void {
    this.lines.push(`info ${args.at(-1)}`)
  }
  warn(...args: [object | string, string?]): void {
    this.lines.push(`warn ${args.at(-1)}`)
  }
  error(...args: [object | string, string?]): void {
    this.lines.push(`error ${args.at(-1)} ${JSON.stringify(args[0])}`)
  }
}
