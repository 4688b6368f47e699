/**
 * Implements `IpfsConnector` for a Kubo daemon, through Kubo's RPC API. It is used if `ipfs_connector.ipfshttp` is
 * configured, and passes the same conformance tests as the embedded node.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { type AbortOptions, BoundedMap, CallGroups, errorMessage, fallbackOn, type Logger } from '@quorate/base'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type {
  BlockSearch,
  CheckedRoot,
  DagFetch,
  HeldPins,
  IpfsBlock,
  IpfsConnector,
  IpfsPinOptions,
  KuboFeatures,
  PinCheck,
  PinMeasuring,
  RepoStat,
  SearchTarget
} from '../connector.ts'
import { type BlockStream, blocksIn } from '../connector.ts'
import { hashFunctionOf, matchesCid, parseCid, RAW, SHA2_256 } from '../dag/cids.ts'
import { DagChecks } from '../dag/dag-check.ts'
import { isLeafCodec } from '../dag/links.ts'
import { Pace } from '../embedded/store/pace.ts'
import { peerOf } from '../embedded/transport/ip-network.ts'
import { IpfsRequestError } from '../errors.ts'
import { isKuboRefusal } from '../foreign-errors.ts'
import { assertMayUnpin, type ConnectorLimits, DEFAULT_LIMITS } from '../limits.ts'
import { parseName } from '../name-key.ts'
import { DagSearch } from '../search/dag-search.ts'
import type { CidString, IpfsId, MultiaddrString, PeerIdString, PinMode, PinRoot } from '../types.ts'
import { authorizationOf } from './auth-secret.ts'
import { Breaker } from './breaker.ts'
import { archiveOf } from './car-batch.ts'
import { parseEndpoint } from './endpoint.ts'
import { KuboSizes } from './kubo-sizes.ts'
import { publicOrigins } from './public-origins.ts'
import { type KuboCall, KuboRpc, MAX_ARGUMENT_BYTES, MAX_ARGUMENTS } from './rpc.ts'
import { SharedPins } from './shared-pins.ts'
import { updatePin } from './update-pin.ts'
import { UploadPins } from './upload-pins.ts'

/** Maximum number of a pin's origins that Kubo is told to connect to. */
const MAX_ORIGINS = 10
/** Maximum number of lineages whose last version is remembered. */
const MAX_LINEAGES = 10_000
const CONNECT_TIMEOUT_MS = 10_000
/**
 * How long a pin runs before the connector stores the empty block in Kubo, in case the pin is waiting for it. Most pins
 * are complete by then.
 */
const EMPTY_BLOCK_DELAY_MS = 200
/**
 * Minimum interval between two imports of the empty block. The import is repeated because a garbage collection may
 * delete the block.
 */
const EMPTY_BLOCK_INTERVAL_MS = 5_000
/** How often the connections to the nodes given to `connectSwarm` are checked. */
const SWARM_INTERVAL_MS = 30_000
/** How long `stop` waits for Kubo to remove the pins of finished uploads. */
const STOP_TIMEOUT_MS = 1000

const pinModes = ['recursive', 'direct'] as const

export interface KuboConnectorInit extends Partial<ConnectorLimits> {
  /** The address of the RPC API, e.g. `/ip4/127.0.0.1/tcp/5001`. */
  readonly nodeMultiaddress: MultiaddrString
  /** An `AuthSecret` of Kubo's `API.Authorizations`. @default none */
  readonly nodeAuthSecret?: string
  readonly logger: Logger
  /**
   * Confirms that a time, in milliseconds since the Unix epoch, has passed. It is asked before the temporary pin of an
   * interrupted upload is removed.
   *
   * @default the system clock decides alone
   */
  readonly hasPassed?: (timeMs: number) => boolean
}

/**
 * Creates a connector for Kubo. The daemon does not have to be running yet.
 *
 * @throws {IpfsRequestError} if the address is invalid
 */
export function createKuboConnector(init: KuboConnectorInit): IpfsConnector {
  return new KuboConnector(init)
}

class KuboConnector implements IpfsConnector, KuboFeatures {
  readonly kubo: KuboFeatures = this
  readonly sizes: KuboSizes
  readonly #limits: ConnectorLimits
  readonly #logger: Logger
  readonly #rpc: KuboRpc
  readonly #stopped = new AbortController()
  /** For each CID that is being pinned, the controller that aborts its current call to Kubo. */
  readonly #attempts = new Map<CidString, AbortController>()
  /** The root that was last pinned for each lineage. */
  readonly #lastVersions = new BoundedMap<string, CidString>(MAX_LINEAGES)
  readonly #checks = new DagChecks()
  readonly #uploads: UploadPins
  readonly #shared: SharedPins
  /**
   * Checks whether CIDs are pinned recursively, combining concurrent checks into one call. The result is true if all
   * CIDs in the call are pinned. If a call with several CIDs fails, the result is undefined, because it is unknown
   * which of them is not pinned.
   */
  readonly #recursivePins = new CallGroups<CidString, boolean | undefined>(
    async (waiting, signal) => {
      const cids = waiting()
      const arePinned = await this.#arePinned(cids, 'recursive', { signal })
      return arePinned || cids.length === 1 ? arePinned : undefined
    },
    { maxItems: MAX_ARGUMENTS, maxBytes: MAX_ARGUMENT_BYTES, bytesOf: ({ length }) => length }
  )
  /** When the empty block was last stored (`performance.now()`), keyed by the code of its hash function. */
  readonly #emptyStoredMs = new Map<number, number>()
  #swarm: readonly MultiaddrString[] = []
  #swarmTimer: NodeJS.Timeout | undefined

  constructor(init: KuboConnectorInit) {
    this.#limits = { ...DEFAULT_LIMITS, ...init }
    this.#logger = init.logger
    const endpoint = parseEndpoint(init.nodeMultiaddress)
    this.#rpc = new KuboRpc(endpoint, new Breaker(init.nodeMultiaddress, init.logger), {
      authorization: authorizationOf(init.nodeAuthSecret ?? ''),
      setting: 'ipfs_connector.ipfshttp.node_auth_secret'
    })
    this.#shared = new SharedPins(this.#rpc, this.#limits.ipfsRequestTimeoutMs)
    this.sizes = new KuboSizes({ rpc: this.#rpc, pinLsCid: (cid, options) => this.pinLsCid(cid, options) })
    this.#uploads = new UploadPins({
      store: (blocks, root, signal) => this.#import(blocks, root, signal),
      lacks: (cid, signal) => this.#shared.lacks(cid, signal),
      unpin: (roots) => this.#unpin(roots),
      hasPassed: init.hasPassed,
      logger: init.logger
    })
  }

  /**
   * Starts the periodic check of Kubo's connections. It succeeds even if the daemon is not running, so that the peer
   * can start without Kubo.
   */
  async start(): Promise<void> {
    this.#swarmTimer = setInterval(() => {
      this.#connectMissing(this.#stopped.signal).catch(() => undefined)
    }, SWARM_INTERVAL_MS)
  }

  async stop(): Promise<void> {
    clearInterval(this.#swarmTimer)
    this.#stopped.abort()
    // Closing the RPC client also aborts the removal of upload pins. Any pins that remain are cleaned up later, like
    // the pins of interrupted uploads.
    const timer = setTimeout(() => this.#rpc.close(), STOP_TIMEOUT_MS)
    await this.#uploads.flush()
    clearTimeout(timer)
    this.#rpc.close()
  }

  async id(options?: AbortOptions): Promise<IpfsId> {
    const { ID, Addresses } = await this.#rpc.object('id', this.#limited(options))
    return { id: String(ID), addresses: Array.isArray(Addresses) ? Addresses.map(String) : [], error: '' }
  }

  // --- pins ----------------------------------------------------------------------------------------------------------

  async pin(cid: CidString, options: IpfsPinOptions): Promise<void> {
    const { signal, mode, updateFrom } = options
    const root = parseCid(cid)
    const leaf = this.#uploads.leafOf(cid)
    const isNew = leaf?.isNew ?? (await this.#shared.lacks(cid, signal))
    if (isNew || !(await this.#hasPin(cid, options))) {
      const isShared = leaf?.cid === cid && mode === 'recursive' && updateFrom === undefined
      // The pin is checked after a failure, because a shared call may have created some of its pins before it failed.
      const isPinned = isShared && ((await this.#shared.pinLeaf(cid, signal)) || (await this.#hasPin(cid, options)))
      if (!isPinned) await this.#pin(cid, root, options)
    }
    this.sizes.onPinned({ cid, mode }, leaf?.cid === cid ? leaf.size : undefined)
  }

  measurePins(folder: string, pins: HeldPins): PinMeasuring {
    return this.sizes.worker(folder, pins)
  }

  async #pin(cid: CidString, root: CID, options: IpfsPinOptions): Promise<void> {
    const { signal, origins = [] } = options
    for (const origin of origins.slice(0, MAX_ORIGINS)) this.#connect(origin, signal).catch(() => undefined)
    // Kubo cannot fetch an empty block from another node, so a pin of a directory with an empty file would wait
    // forever. The connector stores that block itself.
    const timer = setInterval(() => void this.#storeEmptyBlock(root, options), EMPTY_BLOCK_DELAY_MS)
    try {
      for (;;) {
        const attempt = new AbortController()
        this.#attempts.set(cid, attempt)
        const either = signal === undefined ? attempt.signal : AbortSignal.any([signal, attempt.signal])
        try {
          await this.#fetchAndPin(cid, { ...options, signal: either })
          if (options.lineage !== undefined) this.#lastVersions.set(options.lineage, cid)
          return
        } catch (error) {
          if (!attempt.signal.aborted || signal?.aborted === true) throw error
        } finally {
          if (this.#attempts.get(cid) === attempt) this.#attempts.delete(cid)
        }
        if (await this.#hasPin(cid, options)) return
      }
    } finally {
      clearInterval(timer)
    }
  }

  /**
   * Restarts the running pin of a CID. This is needed because a pin in Kubo that is waiting for a block does not notice
   * when that block is imported.
   */
  wakePin(cid: CidString): void {
    this.#attempts.get(cid)?.abort()
  }

  /**
   * Whether Kubo already has a pin that satisfies the request. An existing pin must not be added again: Kubo would
   * first remove the existing pin, including its name, and would not restore it if the call were interrupted.
   */
  async #hasPin(cid: CidString, options: IpfsPinOptions): Promise<boolean> {
    // A recursive pin also satisfies a request for a direct pin. It must not be replaced, because another user of the
    // daemon may have created it and would lose its blocks.
    if (await this.#arePinned([cid], 'recursive', options)) return true
    return options.mode === 'direct' && (await this.#arePinned([cid], 'direct', options))
  }

  /**
   * Stores the empty block in Kubo, unless it was stored within the last few seconds. Never rejects.
   *
   * @param root - the root of the pin. Its hash function is used for the empty block, because the blocks of a DAG
   *   usually share one hash function
   */
  async #storeEmptyBlock(root: CID, { signal }: AbortOptions): Promise<void> {
    const { code, digest } = hashFunctionOf(root.multihash.code) ?? hashFunctionOf(SHA2_256)!
    const nowMs = performance.now()
    if (nowMs < (this.#emptyStoredMs.get(code) ?? Number.NEGATIVE_INFINITY) + EMPTY_BLOCK_INTERVAL_MS) return
    this.#emptyStoredMs.set(code, nowMs)
    try {
      const bytes = new Uint8Array(0)
      const cid = CID.createV1(RAW, Digest.create(code, digest(bytes))).toString()
      await this.#import([{ cid, bytes }], undefined, signal)
    } catch (error) {
      if (signal?.aborted === true) this.#emptyStoredMs.delete(code)
      this.#logger.debug({ cid: root.toString(), error: errorMessage(error) }, 'cannot store the empty block in Kubo')
    }
  }

  async #fetchAndPin(cid: CidString, options: IpfsPinOptions): Promise<void> {
    const { signal, mode, lineage, onProgress } = options
    const updateFrom = (lineage === undefined ? undefined : this.#lastVersions.get(lineage)) ?? options.updateFrom
    if (
      mode === 'recursive' &&
      updateFrom !== undefined &&
      (await this.pinLsCid(updateFrom, options)) === 'recursive'
    ) {
      try {
        return await updatePin(this.#rpc, updateFrom, cid, options)
      } catch (error) {
        // The previous version may have been unpinned since the check above. The whole DAG is then walked.
        if (signal?.aborted === true || (await this.pinLsCid(updateFrom, options)) === 'recursive') throw error
      }
    }
    let blocks = 0
    let pinned = false
    const params = { recursive: String(mode === 'recursive'), progress: 'true' }
    await this.#rpc.run('pin/add', { args: [cid], params, signal }, (line) => {
      const { Pins, Progress, Bytes } = (line ?? {}) as { Pins?: unknown[]; Progress?: number; Bytes?: number }
      if (Progress !== undefined && Progress > blocks) {
        blocks = Progress
        onProgress?.({ blocks, bytes: Bytes ?? 0 })
      }
      if (Pins !== undefined && Pins !== null && Pins.length > 0) pinned = true
    })
    if (!pinned) throw new IpfsRequestError(`Kubo ended the pin of ${cid} without saying that it is pinned`)
  }

  async unpin(cid: CidString, options?: AbortOptions): Promise<void> {
    assertMayUnpin(this.#limits)
    parseCid(cid)
    await this.#unpin([cid], options?.signal).catch((error: unknown) => {
      if (!isKuboRefusal(error, 'not-pinned')) throw error
    })
    await this.sizes.onUnpinned(cid)
  }

  async #unpin(cids: readonly CidString[], signal?: AbortSignal): Promise<void> {
    const timeoutMs = this.#limits.unpinTimeoutMs
    await this.#rpc.run('pin/rm', { args: cids, signal, timeoutMs })
  }

  /**
   * Lists Kubo's pins. As a side effect, it removes the temporary pins of uploads that were interrupted, for example
   * because this peer was killed.
   */
  async *pinLs(options?: AbortOptions): AsyncIterable<{ cid: CidString; mode: PinMode }> {
    const interrupted: CidString[] = []
    for (const mode of pinModes) {
      const params = { type: mode, stream: 'true' }
      for await (const line of this.#rpc.lines('pin/ls', { ...this.#streamed(options), params })) {
        const { Cid } = line as { Cid?: string }
        if (Cid === undefined || Cid === '') continue
        yield { cid: Cid, mode }
        if (this.#uploads.isInterrupted(Cid)) interrupted.push(Cid)
      }
    }
    this.#uploads.release(interrupted)
  }

  async pinLsCid(cid: CidString, options?: AbortOptions): Promise<PinMode | undefined> {
    parseCid(cid)
    // Most CIDs are expected to be pinned recursively, and one call to Kubo can confirm that for all concurrent
    // callers.
    const isRecursive = await this.#recursivePins.add(cid, options?.signal)
    if (isRecursive ?? (await this.#arePinned([cid], 'recursive', options))) return 'recursive'
    return (await this.#arePinned([cid], 'direct', options)) ? 'direct' : undefined
  }

  /** Reads a block from Kubo's own store. Returns undefined if Kubo lacks the block or refuses to read it. */
  #readStored(block: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    return this.getBlock(block.toString(), { isLocal: true, signal }).catch(fallbackOn(IpfsRequestError))
  }

  openSearch(block: SearchTarget, folder: string): BlockSearch {
    return new DagSearch(
      block,
      { read: this.#readStored.bind(this), isLeaf: isLeafCodec, pace: new Pace() },
      { folder }
    )
  }

  /**
   * Checks that all blocks of a pin are present and intact. The blocks are hashed here, because by default Kubo does
   * not verify a block when it reads it.
   */
  async verifyPin(pin: CheckedRoot, options?: AbortOptions): Promise<PinCheck> {
    const readIntact = async (block: CID, signal: AbortSignal): Promise<Uint8Array | undefined> => {
      const bytes = await this.#readStored(block, signal)
      return bytes && matchesCid(block, bytes) ? bytes : undefined
    }
    const heldMode = () => this.pinLsCid(pin.cid, options)
    return await this.#checks.check(pin, { readIntact, heldMode, signal: options?.signal ?? this.#stopped.signal })
  }

  async hasAllPins(pins: readonly PinRoot[], options?: AbortOptions): Promise<boolean> {
    for (const mode of pinModes) {
      const cids = pins.filter((pin) => pin.mode === mode).map(({ cid }) => cid)
      const longest = Math.max(1, ...cids.map(({ length }) => length))
      const count = Math.min(MAX_ARGUMENTS, Math.ceil(MAX_ARGUMENT_BYTES / longest))
      while (cids.length > 0) if (!(await this.#arePinned(cids.splice(0, count), mode, options))) return false
    }
    return true
  }

  /**
   * Whether all of these CIDs are pinned in this mode. Kubo stops at the first CID that is not, so the result says
   * nothing about single CIDs. `type=all` is avoided, because it would make Kubo scan the DAGs of all pins.
   */
  async #arePinned(cids: readonly CidString[], mode: PinMode, options: AbortOptions | undefined): Promise<boolean> {
    try {
      await this.#rpc.run('pin/ls', { ...this.#limited(options), args: cids, params: { type: mode } })
      return true
    } catch (error) {
      // With several CIDs, any refusal by Kubo returns false instead of throwing. The error may concern only one CID,
      // and must not fail the callers that asked about the others.
      if (isKuboRefusal(error, 'not-pinned') || (cids.length > 1 && error instanceof IpfsRequestError)) return false
      throw error
    }
  }

  // --- blocks --------------------------------------------------------------------------------------------------------

  async getNameRecords(name: string, options?: AbortOptions): Promise<readonly Uint8Array[]> {
    const args = [`/ipns/${parseName(name)}`]
    try {
      const { Extra } = await this.#rpc.object('routing/get', { ...this.#limited(options), args })
      return [Buffer.from(String(Extra), 'base64')]
    } catch (error) {
      if (isKuboRefusal(error, 'no-record')) return []
      throw error
    }
  }

  async putNameRecord(name: string, record: Uint8Array, options?: AbortOptions): Promise<void> {
    await this.#rpc.run('routing/put', { ...this.#limited(options), args: [`/ipns/${parseName(name)}`], file: record })
  }

  async resolve(path: string, options?: AbortOptions): Promise<CidString> {
    const full = path.startsWith('/') ? path : `/ipfs/${path}`
    try {
      const { Path } = await this.#rpc.object('resolve', { ...this.#limited(options), args: [full] })
      return parseCid(String(Path).split('/')[2] ?? '').toString()
    } catch (error) {
      if (isKuboRefusal(error, 'no-link')) throw new IpfsRequestError(error.message, 'not-found', { cause: error })
      throw error
    }
  }

  async putBlocks(blocks: BlockStream, options?: AbortOptions): Promise<{ release(): void }> {
    return await this.#uploads.put(verified(blocks), options?.signal)
  }

  /**
   * Imports blocks into Kubo.
   *
   * @param root - a root to pin as part of the import, before a garbage collection can delete the blocks. Undefined to
   *   pin nothing
   */
  async #import(
    blocks: readonly IpfsBlock[],
    root: CidString | undefined,
    signal: AbortSignal | undefined
  ): Promise<void> {
    const call = {
      signal,
      // An import that pins gets the longer timeout, because it has to wait for any running garbage collection.
      timeoutMs: root === undefined ? this.#limits.ipfsRequestTimeoutMs : this.#limits.repogcTimeoutMs,
      params: { 'pin-roots': String(root !== undefined) },
      file: archiveOf(blocks, root)
    }
    await this.#rpc.run('dag/import', call, (line) => {
      // Kubo reports a failed pin only in this field. The call itself still succeeds.
      const reason = (line as { Root?: { PinErrorMsg?: string } } | null)?.Root?.PinErrorMsg
      if (reason) throw new IpfsRequestError(`Kubo cannot protect the upload from its garbage collection: ${reason}`)
    })
  }

  async getBlock(cid: CidString, options?: AbortOptions & { readonly isLocal?: boolean }): Promise<Uint8Array> {
    parseCid(cid)
    const params = options?.isLocal === true ? { offline: 'true' } : {}
    const request = { ...this.#limited(options), args: [cid], params }
    try {
      return Buffer.concat(await Array.fromAsync(this.#rpc.stream('block/get', request)))
    } catch (error) {
      if (isKuboRefusal(error, 'not-stored')) throw new IpfsRequestError(error.message, 'not-found', { cause: error })
      throw error
    }
  }

  async openFetch(root: PinRoot, origins: readonly MultiaddrString[], options?: AbortOptions): Promise<DagFetch> {
    for (const origin of publicOrigins(origins).slice(0, MAX_ORIGINS))
      this.#connect(origin, options?.signal).catch(() => undefined)
    const pins: CidString[] = []
    const empty = new Uint8Array(0)
    return {
      getBlock: async (cid, call) => {
        if (!matchesCid(parseCid(cid), empty)) return await this.getBlock(cid, call)
        // The empty block is imported instead of fetched, because Kubo cannot fetch it from another node.
        await this.#import([{ cid, bytes: empty }], undefined, call?.signal)
        return empty
      },
      keep: (call) => this.#uploads.keep(root, pins, call?.signal),
      release: () => this.#uploads.release(pins.splice(0))
    }
  }

  async *cat(cid: CidString, options?: AbortOptions): AsyncIterable<Uint8Array> {
    parseCid(cid)
    yield* this.#rpc.stream('cat', { ...this.#streamed(options), args: [cid] })
  }

  async *repoGc(options?: AbortOptions): AsyncIterable<{ cid: CidString }> {
    await this.#uploads.flush()
    for await (const line of this.#rpc.lines('repo/gc', {
      params: { 'stream-errors': 'true' },
      signal: options?.signal,
      idleTimeoutMs: this.#limits.repogcTimeoutMs
    })) {
      const { Key, Error: message } = line as { Key?: { '/'?: string } | null; Error?: string }
      if (message !== undefined && message !== '') throw new IpfsRequestError(message)
      const cid = Key?.['/']
      if (cid !== undefined) yield { cid }
    }
  }

  async repoStat(options?: AbortOptions): Promise<RepoStat> {
    // Only the size is requested, because Kubo would read the whole repository to count the blocks.
    const params = { 'size-only': 'true' }
    const { RepoSize, StorageMax } = await this.#rpc.object('repo/stat', { ...this.#limited(options), params })
    return { repoSizeBytes: Number(RepoSize), storageMaxBytes: Number(StorageMax) }
  }

  // --- peers ---------------------------------------------------------------------------------------------------------

  async swarmPeers(options?: AbortOptions): Promise<readonly PeerIdString[]> {
    const { Peers } = await this.#rpc.object('swarm/peers', this.#limited(options))
    // Kubo returns null instead of an empty list when it has no peers.
    return [...new Set(((Peers ?? []) as { Peer: string }[]).map(({ Peer }) => Peer))]
  }

  async connectSwarm(addresses: readonly MultiaddrString[], options?: AbortOptions): Promise<void> {
    this.#swarm = addresses
    await this.#connectMissing(options?.signal)
  }

  async #connectMissing(signal: AbortSignal | undefined): Promise<void> {
    if (this.#swarm.length === 0) return
    const connected = new Set(await this.swarmPeers(signal === undefined ? {} : { signal }))
    const { id } = await this.id(signal === undefined ? {} : { signal })
    await Promise.all(
      this.#swarm.map(async (address) => {
        try {
          const peer = peerOf(multiaddr(address))
          if (peer === undefined || peer === id || connected.has(peer)) return
          await this.#connect(address, signal)
        } catch (error) {
          signal?.throwIfAborted()
          this.#logger.debug({ address, error: (error as Error).message }, 'Kubo cannot reach a known IPFS node yet')
        }
      })
    )
  }

  async #connect(address: MultiaddrString, signal: AbortSignal | undefined): Promise<void> {
    await this.#rpc.run('swarm/connect', { args: [address], signal, timeoutMs: CONNECT_TIMEOUT_MS })
  }

  /**
   * Returns the options for a call with a single response, whose total duration is limited by `ipfs_request_timeout`.
   */
  #limited(options: AbortOptions | undefined): KuboCall {
    return { signal: options?.signal, timeoutMs: this.#limits.ipfsRequestTimeoutMs }
  }

  /** Returns the options for a call with a streamed response, whose pauses are limited by `ipfs_request_timeout`. */
  #streamed(options: AbortOptions | undefined): KuboCall {
    return { signal: options?.signal, idleTimeoutMs: this.#limits.ipfsRequestTimeoutMs }
  }
}

async function* verified(blocks: BlockStream): AsyncGenerator<IpfsBlock> {
  for await (const item of blocks) {
    for (const block of blocksIn(item)) {
      if (block.isHashed !== true && !matchesCid(parseCid(block.cid), block.bytes))
        throw new IpfsRequestError(`the bytes that were given for block ${block.cid} do not hash to it`, 'corrupt')
      yield block
    }
  }
}
