/**
 * Handles the uploads, fetches and downloads of one owner. Content is counted against the quota while it arrives
 * (`room.ts`), and is measured exactly before it is claimed (`measure.ts`).
 */

import type { AbortOptions } from '@quorate/base'
import {
  type AddOptions,
  ApiError,
  type CidString,
  defaultPinOptions,
  InvalidPinError,
  type PeerIdString,
  type Pin,
  type PinOptions,
  type Shortfall
} from '@quorate/client/api'
import { type IpfsBlock, IpfsRequestError, type PinRoot } from '@quorate/ipfs'
import { inlineBytes, MultihashSet, mayHaveLinks, packCid, parseCid, unpackCid } from '@quorate/ipfs/dag'
import type {
  AddCall,
  ContentApi,
  Mend,
  OwnedContent,
  OwnerRequest,
  UploadHandler,
  UploadPinOptions
} from '@quorate/ports'
import { clusterClock, holdMemory, reserveMemory } from '@quorate/rules'
import { worse } from '../../../content/upload/copies.ts'
import { mergeOf, optionsOfRoot } from '../../../content/upload/default-name.ts'
import { isEverywhere } from '../../../pins/requests/pin-request.ts'
import { ArrivedBlocks, MAX_LISTED_BLOCKS } from '../arrived-blocks.ts'
import { MAX_BLOCKS, measureDag } from '../measure.ts'
import { refuseCopies } from '../owner-request.ts'
import { resolveCounting } from '../resolve-counting.ts'
import { NoRoomError, type Room } from '../room.ts'
import type { OwnerViewComponents } from './components.ts'

/**
 * How long content that was uploaded without a pin is kept and counted against the quota. This is documented in
 * `docs/reference/owners.md`.
 */
const UNPINNED_MS = 3_600_000
/**
 * The roots of an upload are claimed in groups of this size, and each group waits for the copies of the previous one.
 * Other pins can thus get their turn in the holders' queues.
 */
const ROOTS_AT_ONCE = 32
/**
 * Maximum number of leaf blocks whose length an upload remembers. Further leaves are read again when the DAG is
 * measured.
 */
const MAX_KNOWN_LEAVES = MAX_LISTED_BLOCKS
/**
 * Estimated bytes of memory for each block of an upload. `listed` applies to the first `MAX_LISTED_BLOCKS` blocks, and
 * `further` to the rest.
 */
const BLOCK_MEMORY = { listed: 300, further: 48 } as const
/**
 * Minimum size of a link with a hash. Every block except a root needs a link, so a DAG that fits a quota has at most
 * about `quota / LINK_BYTES` blocks.
 */
const LINK_BYTES = 24
/** Number of blocks that are exempt from the limit above, because roots need no link. */
const MAX_FREE_BLOCKS = 10_000
const MANY_BLOCKS = 512
const SMALL_BLOCK_BYTES = 16 * 1024

export function ownerContent(
  parts: OwnerViewComponents,
  owner: string
): Pick<ContentApi, 'add' | 'cat'> & { readonly owned: OwnedContent } {
  const { peer, connector, rooms, refuseIfReadOnly } = parts
  return {
    // Do not fetch missing blocks from the network. The IPFS node would store them, and no quota would count them.
    cat: (path, call) => peer.content.cat(path, { elsewhere: async () => undefined, ...call }),

    async *add(entries, options, { warn, ...call } = {}) {
      if (options.onlyHash === true) return yield* peer.content.add(entries, options, call)
      refuseIfReadOnly()
      refuseOptions(options)
      using room = await rooms.open(owner, call)
      refuseCopies(room.owner, options)
      room.replacedBytes = call.difference?.replacedBytes ?? 0
      const handler = new OwnerUpload(parts, room, options, { ...call, warn })
      // Drop the origins, because the upload itself gives the cluster all blocks.
      yield* peer.content.add(entries, { ...options, origins: [] }, { ...call, handler })
    },

    owned: {
      async putBlock(block, isPinned, { isPublic, ...call }) {
        refuseIfReadOnly()
        using room = await rooms.open(owner, call)
        const upload = new OwnerUpload(parts, room, { noPin: !isPinned, format: 'unixfs' }, call)
        await upload.admit(block)
        const stored = await connector.putBlocks(ReadableStream.from([block]), { ...call, isPublic })
        try {
          await upload.keepBlock(block.cid)
        } finally {
          stored.release()
        }
      },

      async upload(replacedBytes, { isPart = false, ...call } = {}) {
        refuseIfReadOnly()
        const room = await rooms.open(owner, call)
        // Earlier parts may have used up the allowance. A part that only lists other parts always gets in.
        const usedBytes = Math.max(0, room.owner.bytes - room.owner.quotaBytes)
        room.replacedBytes = isPart ? Math.max(replacedBytes - usedBytes, SMALL_BLOCK_BYTES) : replacedBytes
        room.isOfTree = true
        const upload = new OwnerUpload(parts, room, { noPin: true, format: 'unixfs' }, call)
        return {
          admit: (block) => upload.admit(block),
          measure: (cid) => upload.measure(cid),
          commit: (claim, isChange) => upload.commitArrived(claim, isChange),
          [Symbol.dispose]: () => room[Symbol.dispose]()
        }
      },

      resolve: (path, call = {}) => resolveCounting(parts, owner, path, call),

      async awaitCopy(cid, call = {}) {
        const had = await peer.ownerClaims.get(owner, cid, call)
        if (had?.state === 'pinned') await parts.copies.waitWhileKept(withHolders(had.pin), call)
      },

      async measure(root, claim, { origins = [], stallMs, progress = { bytes: 0 }, replaces, base, ...call } = {}) {
        refuseIfReadOnly()
        const had = await peer.ownerClaims.get(owner, root.cid, call)
        if (had?.state === 'pinned' && had.pin.mode === root.mode)
          return { value: await claim(had.bytes, 0), [Symbol.dispose]: () => undefined }
        using room = await rooms.open(owner, call, progress.bytes)
        const older = replaces === undefined ? undefined : await peer.ownerClaims.get(owner, replaces, call)
        room.replacedBytes = older?.bytes ?? 0
        let sharedBytes = 0
        const fetch = await connector.openFetch?.(root, origins, call)
        try {
          const bytes = await measureDag(root, {
            ...call,
            stallMs,
            getBlock: (cid, options) => (fetch ?? connector).getBlock(cid, options),
            older: older?.state === 'pinned' ? older.pin : undefined,
            // Kubo can keep the fetched blocks only by pinning the whole DAG, so it must have read all of it.
            base: connector.embedded && (await parts.baseCountsOf(owner, replaces ?? base, call)),
            count(length, isShared) {
              if (isShared && replaces !== undefined) sharedBytes += length
              return room.take(length)
            }
          })
          await fetch?.keep(call)
          return {
            value: await room.commit(bytes, () => claim(bytes, sharedBytes)),
            [Symbol.dispose]: () => fetch?.release()
          }
        } catch (error) {
          fetch?.release()
          progress.bytes = Math.max(progress.bytes, room.bytes)
          throw error
        }
      }
    }
  }
}

/**
 * Refuses the upload options that only operators may use. It is called before the upload is read.
 *
 * @throws {ApiError} `forbidden`
 */
function refuseOptions({ shard, local, userAllocations, protected: isProtected }: AddOptions): void {
  const asked = { shard, local, 'user-allocations': userAllocations.length > 0, protected: isProtected }
  const [name] = Object.entries(asked).find(([, isSet]) => isSet === true) ?? []
  if (name !== undefined)
    throw new ApiError('forbidden', `the option ${name} is for the operators of the cluster, not for an owner`)
}

interface MeasuredRoot {
  readonly cid: CidString
  readonly bytes: number
}

/** Error codes that prove that a claim was not committed. After any other error, it may have been committed. */
const REFUSALS: ReadonlySet<string> = new Set(['over-quota', 'invalid-pin', 'bad-request'])

class MissingBlockError extends InvalidPinError {}

class OwnerUpload implements UploadHandler {
  readonly #parts: OwnerViewComponents
  readonly #room: Room
  readonly #isUnpinned: boolean
  readonly #pinRoot: AddCall['pinRoot']
  readonly #warn: AddCall['warn']
  readonly #difference: AddCall['difference']
  readonly #call: AbortOptions
  readonly #blocks = new MultihashSet()
  /** The lengths of leaf blocks, keyed by `packCid`. */
  readonly #leaves = new Map<string, number>()
  /** Total size of all roots that have been measured so far. */
  #measuredBytes = 0
  #measuredBlocks = 0
  #committedBytes = 0
  readonly #arrived: ArrivedBlocks
  /**
   * Whether a claim for this upload may have been committed. It becomes true when a claim is sent, and false again if
   * the only claim was definitely refused.
   */
  #mayBeClaimed = false

  constructor(
    parts: OwnerViewComponents,
    room: Room,
    { noPin, format }: Pick<AddOptions, 'noPin' | 'format'>,
    { pinRoot, signal, warn, difference, encoded }: AddCall
  ) {
    this.#parts = parts
    this.#room = room
    this.#isUnpinned = noPin
    this.#arrived = new ArrivedBlocks(format === 'car' || encoded !== undefined)
    this.#pinRoot = pinRoot
    this.#warn = warn
    this.#difference = difference
    this.#call = signal === undefined ? {} : { signal }
    room.unclaimed = () => {
      const listed = this.#arrived.unclaimed(this.#mayBeClaimed)
      const count = this.#blocks.size - (this.#mayBeClaimed ? this.#measuredBlocks : 0)
      return { ...listed, unlisted: Math.max(0, count - listed.blocks.length) }
    }
  }

  get maxCopies(): number {
    return this.#room.owner.maxCopies
  }

  async admit({ cid: text, packedCid, bytes }: IpfsBlock): Promise<void> {
    const cid = packedCid === undefined ? parseCid(text) : unpackCid(packedCid)
    if (inlineBytes(cid) !== undefined || !this.#blocks.add(cid)) return
    if (this.#blocks.size > MAX_BLOCKS)
      throw new ApiError('too-large', `an upload of an owner may have ${MAX_BLOCKS} blocks. Send it in parts`)
    const { owner } = this.#room
    const linkBytes = LINK_BYTES * (this.#blocks.size - MAX_FREE_BLOCKS)
    if (owner.quotaBytes > 0 && linkBytes > Math.max(owner.quotaBytes, owner.bytes))
      throw new NoRoomError(owner, linkBytes, 0)
    // Reserve extra memory for an upload of many small blocks. Few bytes can produce many blocks, and each block costs
    // time and memory.
    if (this.#blocks.size === MANY_BLOCKS && this.#room.bytes < MANY_BLOCKS * SMALL_BLOCK_BYTES)
      await reserveMemory('smallBlocks', this.#call.signal)
    const waiting = holdMemory(
      BLOCK_MEMORY[this.#blocks.size > MAX_LISTED_BLOCKS ? 'further' : 'listed'],
      this.#call.signal
    )
    if (waiting !== undefined) await waiting
    if (this.#leaves.size < MAX_KNOWN_LEAVES && !mayHaveLinks(cid, bytes)) this.#leaves.set(packCid(cid), bytes.length)
    await this.#room.take(bytes.length, () => this.#isStored(text))
    this.#arrived.add(cid, bytes.length)
  }

  async keep(roots: readonly CidString[], options: UploadPinOptions, mend?: Mend): Promise<Shortfall | undefined> {
    if (roots.every((root) => inlineBytes(parseCid(root))?.length === 0) && this.#blocks.size > 0)
      throw new InvalidPinError('the CAR file has no root. An owner must send each DAG whole, with its root')
    const measured: MeasuredRoot[] = []
    for (const cid of roots) measured.push(await this.#measure({ cid, mode: 'recursive' }))
    let shortfall: Shortfall | undefined
    for (let at = 0; at < measured.length; at += ROOTS_AT_ONCE)
      shortfall = worse(shortfall, await this.#claim(measured.slice(at, at + ROOTS_AT_ONCE), options, mend))
    return shortfall
  }

  /**
   * Keeps a single uploaded block. If the block should be pinned but links to content that is not on this peer, its pin
   * becomes pending, like a pin by CID.
   */
  async keepBlock(cid: CidString): Promise<void> {
    if (!this.#isUnpinned) {
      try {
        return void (await this.keep([cid], defaultPinOptions))
      } catch (error) {
        if (!(error instanceof MissingBlockError)) throw error
      }
    }
    const { bytes } = await this.#measure({ cid, mode: 'direct' })
    await this.#commit(bytes, true, () => this.#request([this.#unpinned({ cid, bytes }, 'direct')]))
    if (!this.#isUnpinned) await this.#request([{ cid, options: defaultPinOptions, upload: 'keep-name' }])
  }

  async measure(cid: CidString): Promise<number> {
    return (await this.#measure({ cid, mode: 'recursive' })).bytes
  }

  /** Runs `claim`, which commits a claim on all the blocks that have arrived since the last call. */
  async commitArrived<T>(claim: () => Promise<T>, isChange: boolean): Promise<T> {
    const [bytes, blocks] = [this.#room.bytes, this.#blocks.size]
    const before = this.#mayBeClaimed
    const result = await this.#commit(bytes - this.#committedBytes, true, claim).catch((error: unknown) => {
      if (isChange) this.#mayBeClaimed = before
      throw error
    })
    this.#committedBytes = bytes
    this.#measuredBlocks = blocks
    return result
  }

  async #isStored(cid: CidString): Promise<boolean> {
    const { connector } = this.#parts
    if (connector.embedded !== undefined) return (await connector.embedded.findNear([cid], this.#call)).length > 0
    return await connector.getBlock(cid, { ...this.#call, isLocal: true }).then(
      () => true,
      () => false
    )
  }

  /**
   * Measures one root. The owner may already have pinned it, so only the state machine can tell whether it fits the
   * remaining quota. It is refused here only if the upload is larger than both the whole quota and the owner's current
   * usage.
   */
  async #measure(root: PinRoot): Promise<MeasuredRoot> {
    const bytes = await measureDag(root, {
      ...this.#call,
      base: await this.#parts.baseCountsOf(this.#room.owner.name, this.#difference?.base, this.#call),
      leafBytes: (cid) => {
        this.#arrived.reach(cid)
        return this.#leaves.get(packCid(cid))
      },
      getBlock: (cid, call) =>
        this.#parts.connector.getBlock(cid, { ...call, isLocal: true }).catch(async (cause: unknown) => {
          if (!(cause instanceof IpfsRequestError) || cause.code === 'denied') throw cause
          // The unchanged blocks of a new version may be only on the holders of the previous one.
          const unchanged = call.signal && (await this.#difference?.elsewhere(cid, call.signal))
          if (unchanged !== undefined) return unchanged
          const message = `the DAG of ${root.cid} lacks block ${cid}. An owner must send each DAG whole, in one upload`
          throw new MissingBlockError(message, { cause })
        }),
      count: (length) => {
        const { owner } = this.#room
        this.#measuredBytes += length
        this.#measuredBlocks++
        if (owner.quotaBytes > 0 && this.#measuredBytes > Math.max(owner.quotaBytes, owner.bytes))
          throw new NoRoomError(owner, this.#measuredBytes, 0)
      }
    })
    return { cid: root.cid, bytes }
  }

  async #claim(
    roots: readonly MeasuredRoot[],
    options: UploadPinOptions,
    mend: Mend | undefined
  ): Promise<Shortfall | undefined> {
    const { userAllocations: placed } = options
    const sum = roots.reduce((total, { bytes }) => total + bytes, 0)
    const pins = await this.#commit(sum, roots.length === 1, async () => {
      if (this.#isUnpinned)
        return void (await this.#request(roots.map((root) => this.#unpinned(root, 'recursive', options.private))))
      if (this.#pinRoot !== undefined) return [await this.#pinRoot(roots[0]!.cid, options, sum)]
      return await this.#request(
        roots.map((root) => ({
          ...root,
          placed,
          options: { ...optionsOfRoot(root.cid, options), userAllocations: [] },
          upload: mergeOf(options)
        }))
      )
    })
    const waits = (pins ?? []).map((pin) => this.#parts.copies.wait(withHolders(pin, placed), { ...this.#call, mend }))
    return (await Promise.all(waits)).reduce(worse, undefined)
  }

  /**
   * Runs a commit, and tracks whether the upload may have a claim afterwards.
   *
   * @param isSingle - whether the commit has only one claim, so that a refusal proves that nothing was claimed
   */
  async #commit<T>(bytes: number, isSingle: boolean, claim: () => Promise<T>): Promise<T> {
    const before = this.#mayBeClaimed
    this.#mayBeClaimed = true
    return await this.#room.commit(bytes, claim).catch((error: unknown) => {
      const isRefusal = error instanceof ApiError && REFUSALS.has(error.code)
      if (isSingle && isRefusal) this.#mayBeClaimed = before
      throw error
    })
  }

  #unpinned(root: MeasuredRoot, mode: PinOptions['mode'], isPrivate = false): OwnerRequest {
    const oneCopy = { replicationFactorMin: 1, replicationFactorMax: 1 }
    const expireAtMs = clusterClock.after(UNPINNED_MS)
    const options = { ...defaultPinOptions, ...oneCopy, mode, expireAtMs, ...(isPrivate && { private: true }) }
    return { ...root, options, isUnpinned: true, placed: [this.#parts.peer.id] }
  }

  async #request(requests: readonly OwnerRequest[]): Promise<Pin[]> {
    const results = await this.#parts.peer.ownerClaims.claim(this.#room.owner.name, requests, {
      ...this.#call,
      warn: this.#warn
    })
    return results.map((result) => {
      if (result instanceof Error) throw result
      return result.pin
    })
  }
}

/**
 * Decides which peers to wait for when an owner's pin has no allocations. That happens if another claimant wants the
 * content on every peer.
 *
 * @param placed - the peers to wait for in that case. If it is empty, the pin is treated as a pin on every peer
 */
function withHolders(pin: Pin, placed: readonly PeerIdString[] = []): Pin {
  if (pin.allocations.length > 0 || isEverywhere(pin)) return pin
  if (placed.length > 0) return { ...pin, allocations: placed }
  return { ...pin, replicationFactorMin: -1, replicationFactorMax: -1 }
}
