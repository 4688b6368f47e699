/** Implements the API operations that upload content (`add`) and read it (`cat`). */

import { type AbortOptions, errorCode, limitGarbageInSteps, retry, slicesOf, threadTurns } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  type CidString,
  InvalidPinError,
  isPrivate,
  type PeerIdString,
  type Pin,
  parseContentPath,
  type Shortfall
} from '@quorate/client/api'
import type { AddEntry, IpfsBlock, IpfsConnector } from '@quorate/ipfs'
import {
  DeniedBlockError,
  type DenyListSource,
  ReadGuard,
  readableBlocks,
  readFile,
  resolvePath as resolveInBlocks,
  withoutFetching
} from '@quorate/ipfs/dag'
import { type AddedFiles, addFiles, importFiles } from '@quorate/ipfs/import'
import type { AddCall, CatCall, ContentApi, Pins, RefusedUpload, UploadPinOptions } from '@quorate/ports'
import { notInKubo } from '../pins/holders.ts'
import { resolvePath } from '../pins/requests/resolve-path.ts'
import { PARTS_UNTIL } from '../state/pins/marks.ts'
import { awaitingParts, CarBlocks, CarParts } from './upload/car-parts.ts'
import { type Copies, type CopyPlan, worse } from './upload/copies.ts'
import { mergeOf, optionsOfRoot, TopNames } from './upload/default-name.ts'
import type { ShardedUploads } from './upload/sharded-uploads.ts'

/**
 * An upload first checks that the IPFS node responds, and that there is a leader. Each check is skipped for this long
 * after it has succeeded.
 */
const TRUST_MS = 1_000
/** Maximum number of pins of one upload whose copies are awaited concurrently. */
const CONCURRENT_WAITS = 32
/**
 * An upload lets other requests run after this many bytes, through the scheduler `threadTurns`. A smaller value would
 * be costly, because each such interruption causes a write to the caller and a message to the IPFS node.
 */
const TURN_BYTES = 256 * 1024
/** After this many blocks, an upload checks whether its garbage has grown so much that it should be collected. */
const BLOCKS_PER_GARBAGE_CHECK = 4096

export interface ContentOperationsComponents {
  readonly pins: Pins
  readonly connector: IpfsConnector
  readonly denyList?: DenyListSource | undefined
  /**
   * Called when an upload is rejected because it contains a denied block. The blocks before that block may already have
   * been stored.
   */
  readonly onRefused?: ((refusal: RefusedUpload) => unknown) | undefined
  readonly copies: Copies
  readonly sharded: ShardedUploads
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseIfReadOnly: () => void
  /**
   * Returns the given error. If there is known advice on how to fix the problem, the advice is first appended to the
   * error's message.
   */
  readonly advised: (error: unknown) => unknown
}

export interface ContentOperationsInit {
  readonly id: PeerIdString
  /**
   * How long an upload keeps retrying to reach a leader before it fails.
   *
   * @default no retries, so an upload waits only as long as a read does
   */
  readonly waitForLeaderMs?: number
  /**
   * The folder for the temporary files of large uploads.
   *
   * @default none, so their lists of blocks stay in memory
   */
  readonly folder?: string
}

type UploadRoots = Pick<AddedFiles, 'root' | 'others'>

interface PinningOfUpload {
  /** The peers that the request itself prefers. The plan's options name the holders of an unsharded pin instead. */
  readonly preferred: readonly PeerIdString[]
  /** The option `private` as the request has it. */
  readonly statedPrivate: boolean | undefined
  readonly plan: CopyPlan
  readonly car: CarBlocks | undefined
  readonly mayLag: boolean
  readonly pinRoot: AddCall['pinRoot']
  readonly handler: AddCall['handler']
  readonly warn: AddCall['warn']
  readonly defaultName: UploadPinOptions['defaultName']
}

const rootsOf = ({ root, others }: UploadRoots): CidString[] => (root === '' ? [] : [...others, root])

export class ContentOperations implements Pick<ContentApi, 'add' | 'cat'> {
  readonly #parts: ContentOperationsComponents
  readonly #init: ContentOperationsInit
  readonly #carParts: CarParts
  /** Until when this peer's IPFS node is assumed to be available, as a value of `performance.now()`. */
  #ipfsTrustedUntilMs = 0
  #leaderTrustedUntilMs = 0

  constructor(components: ContentOperationsComponents, init: ContentOperationsInit) {
    this.#parts = components
    this.#init = init
    this.#carParts = new CarParts(components)
  }

  /**
   * Imports files into this peer's IPFS node, and then pins the root. The node sends the blocks to other peers during
   * the import.
   *
   * The last item that is yielded is the root. Callers take that item as the sign that the upload has succeeded, so it
   * is delayed until the minimum number of copies is on disk. If the minimum cannot be reached, the item has a
   * `shortfall`, which says why copies are missing.
   *
   * If the IPFS node or the leader has been unavailable for a second, the call fails before it yields the first item.
   */
  async *add(entries: AsyncIterable<AddEntry>, asked: AddOptions, call: AddCall = {}): AsyncIterable<AddedOutput> {
    try {
      yield* this.#add(entries, asked, call)
    } catch (error) {
      if (error instanceof DeniedBlockError)
        await this.#parts.onRefused?.({ cid: error.cid.toString(), bytes: error.bytes })
      throw this.#parts.advised(error)
    }
  }

  async *#add(
    entries: AsyncIterable<AddEntry>,
    asked: AddOptions,
    { onBlock: watch, pinRoot, handler, warn, keepsName, difference, encoded, ...call }: AddCall
  ): AsyncIterable<AddedOutput> {
    if (asked.nocopy) throw new InvalidPinError('nocopy=true: content is always copied into the IPFS node')
    if (asked.onlyHash === true) return yield* hashOnly(inTurns(entries), asked, call)
    this.#parts.refuseIfReadOnly()
    // The option `local` makes this peer the preferred holder.
    const userAllocations = asked.local ? [this.#init.id, ...asked.userAllocations] : asked.userAllocations
    // An upload publishes its content, even if a tree has it too. Only the uploader's own private pin stays private.
    const isPublic = asked.private !== true
    const options = { ...asked, userAllocations, private: !isPublic }
    if (!isPublic && options.shard) throw new InvalidPinError('private=true: a sharded upload cannot be private')
    const { connector, copies, denyList } = this.#parts
    if (!isPublic && connector.kubo !== undefined) throw notInKubo('leave out --private')
    const hasNoName = asked.autoName === true && asked.name === '' && pinRoot === undefined
    const names = hasNoName ? new TopNames(encoded?.name) : undefined
    const files = inTurns(names?.watch(entries) ?? entries)
    /** If this is true, this peer's pinset may lack recent changes, and `#pinUpload` must allow for that. */
    const mayLag = (pinRoot ?? handler ?? difference) === undefined && this.#mayLag(options)
    await Promise.all([this.#askIpfs(call), options.noPin || mayLag ? undefined : this.#awaitLeader(call)])
    if (options.shard && !options.noPin) {
      yield* this.#parts.sharded.add(files, { ...options, private: asked.private }, { ...call, denyList, warn }, names)
      return
    }
    const plan = options.noPin
      ? undefined
      : await copies.plan(await this.#beside(difference?.base, options), call, handler?.maxCopies)
    const isCar = plan !== undefined && handler === undefined && options.format === 'car'
    using car = isCar ? new CarBlocks(this.#init.folder) : undefined
    let blocks = 0
    const onBlock = (block: IpfsBlock): Promise<void> | undefined => {
      if (++blocks % BLOCKS_PER_GARBAGE_CHECK === 0) limitGarbageInSteps()
      car?.add(block)
      watch?.(block.bytes.length)
      return handler?.admit(block)
    }
    let leased: Disposable | undefined
    const built = difference ?? encoded
    const mayLease = plan && isPublic && connector.embedded && options.format !== 'car' && built === undefined
    const allocations = plan?.holders ?? [this.#init.id]
    const isUndecided = asked.private === undefined && plan !== undefined && this.#mayBePrivate(plan)
    const added = addFiles({
      entries: files,
      options,
      encoded: built && { blocks: built.read(allocations), root: () => built.root },
      connector,
      copyTo: plan?.copyTo,
      isPublic: isPublic && !isUndecided,
      copySmall: mayLease
        ? async (root, blocks) => {
            const pin = isUndecided ? await this.#parts.pins.get(root) : undefined
            if (pin !== undefined && isPrivate(pin)) return false
            leased = await copies.lease(root, blocks, plan, call)
            return leased !== undefined
          }
        : undefined,
      onBlock,
      denyList,
      ...call
    })
    let last: AddedOutput | undefined
    try {
      let step = await added.next()
      for (; step.done !== true; step = await added.next()) {
        if (last !== undefined) yield last
        names?.note(step.value)
        last = { ...step.value, allocations: step.value.cid === undefined ? [] : allocations }
      }
      const upload = step.value
      let shortfall: Shortfall | undefined
      try {
        const pinning = {
          preferred: options.userAllocations,
          statedPrivate: asked.private,
          car,
          mayLag,
          pinRoot,
          handler,
          warn,
          defaultName: names?.nameOf ?? (keepsName ? () => asked.name : undefined)
        }
        if (plan !== undefined) shortfall = await this.#pinUpload(upload, { plan, ...pinning }, call)
        else if (handler !== undefined) await handler.keep(rootsOf(upload), options)
        else for (const cid of rootsOf(upload)) connector.embedded?.spare?.({ cid, mode: 'recursive' })
      } finally {
        upload.release()
      }
      if (last !== undefined) yield { ...last, ...(shortfall && { shortfall }) }
    } finally {
      leased?.[Symbol.dispose]()
      await added.return?.(undefined as never)
    }
  }

  /**
   * Whether an upload may begin without catching up with the leader. It may not in a cluster that denies content,
   * because its blocks must be checked against the current list.
   */
  #mayLag({ noPin, shard, format }: AddOptions): boolean {
    const { pins, denyList } = this.#parts
    const isPlain = !noPin && !shard && format !== 'car' && denyList?.get().isEmpty !== false
    return isPlain && pins.pinIfNew !== undefined && performance.now() < this.#leaderTrustedUntilMs
  }

  /**
   * Whether the root may turn out to have a private pin. The upload then stores its blocks privately, and leaves it to
   * the pin to publish them. That is impossible if it involves a member that gets no private content.
   */
  #mayBePrivate({ hasBarred }: CopyPlan): boolean {
    const { pins, connector } = this.#parts
    return !hasBarred && connector.embedded !== undefined && pins.hasPrivateContent?.() !== false
  }

  /** Prefers the holders of a previous version, because any other peer would have to fetch the unchanged content. */
  async #beside(base: CidString | undefined, options: AddOptions): Promise<AddOptions> {
    const holders = base && options.userAllocations.length === 0 && (await this.#parts.pins.get(base))?.allocations
    return holders ? { ...options, userAllocations: holders } : options
  }

  /**
   * Pins the uploaded content and waits for its copies. If the cluster already had the content, the existing copies are
   * also verified and repaired.
   */
  async #pinUpload(
    { root, others }: UploadRoots,
    pinning: PinningOfUpload,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    const { plan, car, mayLag, pinRoot, handler, defaultName } = pinning
    const { copies, sharded } = this.#parts
    const mend = (cid: CidString) => sharded.mend(cid, call)
    const roots = rootsOf({ root, others })
    const options = {
      ...plan.pinOptions,
      private: pinning.statedPrivate,
      ...(defaultName !== undefined && { defaultName })
    }
    if (mayLag) {
      const pin = others.length === 0 ? await this.#pinIfNew(root, options, call) : undefined
      if (pin !== undefined) return await copies.wait(pin, call)
      await this.#awaitLeader(call)
    }
    const repair = root === '' ? undefined : await copies.repairer(roots, call)
    let shortfall: Shortfall | undefined
    if (pinRoot !== undefined && others.length > 0)
      throw new InvalidPinError(
        `the upload has ${others.length + 1} roots. Send one folder, or use wrap-with-directory=true`
      )
    if (handler !== undefined) shortfall = await handler.keep(roots, options, mend)
    else if (pinRoot !== undefined) {
      const pin = await pinRoot(root, plan.pinOptions)
      // If the cluster already stores this content in shards, the root has no copies of its own to wait for.
      if (pin.type === 'meta-pin') await mend(root)
      else shortfall = await copies.wait(pin, call)
    } else if (car !== undefined) shortfall = await this.#pinCar(roots, car, options, pinning, call)
    else shortfall = await this.#pinAdded(root, others, options, pinning, call)
    const damage = await repair?.()
    // `handler` is set if the upload is an owner's. Do not report damaged copies to an owner. Such a report counts all
    // copies in the cluster, and so would reveal that somebody else has pinned the same content.
    return handler === undefined ? worse(shortfall, damage) : shortfall
  }

  /**
   * Pins content that the cluster does not have yet. New content has no name, holders or copies that must be taken into
   * account, so this peer need not catch up with the leader first, which costs as much as the pin itself.
   *
   * @returns undefined if the cluster turns out to have the content
   */
  async #pinIfNew(root: CidString, options: UploadPinOptions, call: AbortOptions): Promise<Pin | undefined> {
    const pin = await this.#parts.pins.pinIfNew?.(root, optionsOfRoot(root, options), call)
    if (pin !== undefined) this.#leaderTrustedUntilMs = performance.now() + TRUST_MS
    return pin
  }

  /**
   * Throws if the IPFS node is unavailable. A success is cached briefly, so that many small uploads do not each ask the
   * node.
   */
  async #askIpfs(call: AbortOptions): Promise<void> {
    if (performance.now() < this.#ipfsTrustedUntilMs) return
    await this.#parts.connector.id(call)
    this.#ipfsTrustedUntilMs = performance.now() + TRUST_MS
  }

  /**
   * Pins the roots of an uploaded CAR file.
   *
   * If blocks below the roots are missing, the file is taken to be one of several parts of a DAG. The blocks of this
   * part then get a pin of their own, so that they are replicated and kept. The roots are pinned too, but their pins
   * cannot complete until the other parts arrive.
   */
  async #pinCar(
    roots: readonly CidString[],
    blocks: CarBlocks,
    options: UploadPinOptions,
    pinning: PinningOfUpload,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    const { plan } = pinning
    const { pins, connector } = this.#parts
    const parts = this.#carParts
    let hasParts = (await parts.findGap(roots, blocks, call)) !== undefined
    // The holders of an incomplete DAG ask strangers for the rest.
    if (hasParts && options.private === true)
      throw new InvalidPinError('private=true: the CAR file lacks blocks, and a private upload cannot come in parts')
    if (hasParts) {
      const ofPart = await parts.keep(roots, blocks, plan, call)
      await this.#pinAll(roots, awaitingParts(options), call)
      // Look for the other parts only after this part is pinned. Otherwise two parts that are uploaded concurrently
      // could each miss the other, and neither upload would notice that the DAG is complete.
      const gap = await parts.findGap(roots, blocks, call, await parts.keptBlocks(roots, call))
      if (gap !== undefined) {
        const causes = [gap, ...(ofPart?.causes ?? [])]
        return { ...ofPart, copies: 0, wanted: plan.holders.length, causes, lacksBlocks: true }
      }
    }
    if (roots.length === 0) return undefined
    for (const root of roots) {
      hasParts ||= PARTS_UNTIL in ((await pins.get(root))?.metadata ?? {})
      connector.wakePin?.(root)
    }
    const shortfall = await this.#pinAdded(roots.at(-1)!, roots.slice(0, -1), options, pinning, call)
    if (hasParts && shortfall === undefined) await parts.drop(roots, call)
    return shortfall
  }

  /** Pins the CIDs, except for the roots of sharded content that refuse an unsharded pin. Returns those roots. */
  async #pinAll(
    cids: readonly CidString[],
    options: UploadPinOptions,
    call: Pick<AddCall, 'signal' | 'warn'>
  ): Promise<Pin[]> {
    if (cids.length === 0) return []
    const { pins } = this.#parts
    const requests = cids.map((cid) => ({ cid, options: optionsOfRoot(cid, options) }))
    const refusals = await pins.pinMany(requests, { ...call, upload: mergeOf(options) })
    const sharded: Pin[] = []
    for (const [at, refusal] of refusals.entries())
      if (refusal !== undefined) sharded.push(await this.#shardedOrThrow(cids[at]!, refusal))
    return sharded
  }

  /** Returns the pin of a CID if its being sharded explains a refusal. Otherwise throws the refusal. */
  async #shardedOrThrow(cid: CidString, refusal: unknown): Promise<Pin> {
    const pin = errorCode(refusal) === 'invalid-pin' ? await this.#parts.pins.get(cid) : undefined
    if (pin?.type !== 'meta-pin') throw refusal
    return pin
  }

  /** Pins every top-level entry of an upload, and waits for their copies. */
  async #pinAdded(
    root: CidString,
    others: readonly CidString[],
    options: UploadPinOptions,
    { preferred, warn }: PinningOfUpload,
    call: AbortOptions
  ): Promise<Shortfall | undefined> {
    const { pins, copies, sharded } = this.#parts
    const waiting = { ...call, mend: (cid: CidString) => sharded.mend(cid, call) }
    const refused = await this.#pinAll(others, options, { ...call, warn })
    const pinning = { ...call, warn, upload: mergeOf(options) }
    const pinned = await pins.pin(root, optionsOfRoot(root, options), pinning).catch(async (refusal: unknown) => {
      refused.push(await this.#shardedOrThrow(root, refusal))
      return undefined
    })
    let shortfall = pinned && (await copies.wait(pinned, waiting))
    for (const pin of refused) {
      const isKeptPrivate = options.private ?? isPrivate(pin)
      const stored = { ...options, userAllocations: preferred, private: isKeptPrivate }
      shortfall = worse(shortfall, await sharded.addStored(pin, stored, { ...call, warn }))
      warn?.(
        `${pin.cid} was stored in shards already, and stays sharded${isKeptPrivate ? ' and private' : ''}`,
        pin.cid
      )
    }
    for (const batch of slicesOf(others, CONCURRENT_WAITS)) {
      const some = batch.map(async (cid) => {
        const pin = await pins.get(cid)
        return pin && (await copies.wait(pin, waiting))
      })
      shortfall = (await Promise.all(some)).reduce(worse, shortfall)
    }
    return shortfall
  }

  async *cat(path: string, { elsewhere, ...call }: CatCall = {}): AsyncIterable<Uint8Array> {
    const { connector } = this.#parts
    const { allowance, signal = new AbortController().signal } = call
    const guard = new ReadGuard(this.#parts.denyList)
    let sentBytes = 0
    // Use the IPFS node's own `cat` only while the deny list is empty. Kubo reads the DAG in its own process and does
    // not know the deny list, so it would also send denied blocks. If the list has entries, the code further down reads
    // and checks the blocks one by one.
    if (
      elsewhere === undefined &&
      (connector.embedded === undefined || allowance === undefined) &&
      guard.list().isEmpty
    ) {
      for await (const piece of connector.cat(await resolvePath(connector, path, call), call)) {
        if (!guard.list().isEmpty) break
        sentBytes += piece.length
        yield piece
      }
      if (guard.list().isEmpty) return
    }
    const source = elsewhere ? withoutFetching(connector, elsewhere, signal) : connector
    const { read } = readableBlocks(source, signal, undefined, allowance, guard)
    const onPath = readableBlocks(source, signal, undefined, allowance, guard.along(parseContentPath(path)))
    yield* readFile(await resolveInBlocks(path, onPath.read, signal), read, signal, allowance, sentBytes)
  }

  /** Waits until a leader is available. An upload is a write, so it waits through an election like other writes. */
  async #awaitLeader(call: AbortOptions): Promise<void> {
    await retry(() => this.#parts.pins.refresh('linearizable', call), {
      ...call,
      firstPauseMs: 100,
      timeoutMs: this.#init.waitForLeaderMs ?? 0,
      isTemporary: (error) => (error as Error).name === 'ConsensusUnavailableError'
    })
    this.#leaderTrustedUntilMs = performance.now() + TRUST_MS
  }
}

/** Computes the CIDs of an upload without storing anything. It needs neither the IPFS node nor a leader. */
async function* hashOnly(
  entries: AsyncIterable<AddEntry>,
  options: AddOptions,
  call: AbortOptions
): AsyncGenerator<AddedOutput> {
  for await (const event of importFiles(entries, options, call))
    if ('output' in event) yield { ...event.output, allocations: [] }
}

/** Passes the entries through, but lets other requests run after every `TURN_BYTES` of content. */
async function* inTurns(entries: AsyncIterable<AddEntry>): AsyncGenerator<AddEntry> {
  let bytesLeft = 0
  /**
   * Counts the bytes of a chunk. Returns true if `TURN_BYTES` have passed since other requests last had a chance to
   * run.
   */
  const mustWait = ({ length }: Uint8Array): boolean => {
    bytesLeft -= length
    if (bytesLeft >= 0) return false
    bytesLeft = TURN_BYTES - length
    return true
  }
  async function* paced(content: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const piece of content) {
      if (mustWait(piece)) await threadTurns.next()
      yield piece
    }
  }
  for await (const entry of entries) {
    if (entry.bytes !== undefined && mustWait(entry.bytes)) await threadTurns.next()
    yield entry.bytes === undefined ? { ...entry, content: paced(entry.content) } : entry
  }
}
