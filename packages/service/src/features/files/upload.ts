/**
 * Brings content to the holders of a tree before the edit that links it is queued, so that nothing slow blocks the
 * leader's queue. A small upload is only protected on this peer, and sent to the holders while it arrives. Anything
 * larger first gets a temporary claim, whose copies are awaited here.
 */

import { randomUUID } from 'node:crypto'
import { type AbortOptions, Deadline, fallbackOn, slicesOf } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { type BlockStream, blocksIn, type TreeEdit } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import type { OwnedUpload, SyncResult, TreeUpload, TreeVersion } from '@quorate/ports'
import { blockOf } from '../../content/upload/car-parts.ts'
import { digestOf } from '../../state/trees/last-syncs.ts'
import type { PeerParts } from '../feature.ts'
import { claimNameFor, type Placement, type TemporaryClaim } from './calls.ts'
import type { Change, Changed } from './change.ts'
import { awaitMinimum, sendBlocks } from './copies.ts'
import type { TreeLink } from './link.ts'

/** An upload beyond either limit gets its copies before its edit is queued. */
export const SMALL = { bytes: 4 * 1024 * 1024, blocks: 256 } as const
const DAY_MS = 86_400_000
/**
 * If a peer dies during a request, the request's temporary claim stays until it expires. An owner's claim takes up its
 * quota meanwhile, so it lasts only an hour, plus the time to copy its content at this speed.
 */
const OWNER_CLAIM = { ms: 3_600_000, bytesPerMs: 1000 } as const
const RELEASE_MS = 5000
const RELEASES_AT_ONCE = 8

export interface UploadComponents
  extends Pick<PeerParts, 'id' | 'members' | 'ipfsNodeOf' | 'copies' | 'pins' | 'refusing'> {
  readonly link: TreeLink
}

export interface UploadInit {
  readonly tree: string
  readonly placement: Placement
  /** Counts the blocks of an owner. */
  readonly owned: OwnedUpload | undefined
  readonly send: (change: Change) => Promise<Changed>
  /** By how much the claims of `keep` may exceed an owner's quota. */
  readonly spareBytes: number
  readonly name?: string | undefined
  readonly signal: AbortSignal
}

function recordsOf(sync: SyncResult | undefined): Pick<Change, 'synced' | 'lastSync'> {
  if (sync?.job === undefined) return { synced: sync?.path }
  return {
    synced: sync.path,
    lastSync: { destination: digestOf(sync.path), result: digestOf(sync.cid), job: sync.job }
  }
}

export class Upload implements TreeUpload {
  readonly #parts: UploadComponents
  readonly #init: UploadInit
  /** It releases the blocks before it closes the owner's room, which deletes the blocks that have no claim. */
  readonly #open = new DisposableStack()
  readonly #kept: CidString[] = []
  /** The lists whose claims have ended with a change. */
  readonly #ended = new Set<CidString>()
  readonly #count = { bytes: 0, blocks: 0 }
  #claimedBytes = 0
  #placement: Placement

  constructor(components: UploadComponents, init: UploadInit) {
    this.#parts = components
    this.#init = init
    this.#placement = init.placement
    this.#open.use(init.owned)
  }

  async put(blocks: BlockStream, call: AbortOptions = this.#init): Promise<void> {
    const { owned } = this.#init
    const count = this.#count
    let failure: { readonly error: unknown } | undefined
    async function* counted(): BlockStream {
      try {
        for await (const item of blocks) {
          for (const block of blocksIn(item)) {
            if (owned !== undefined) await owned.admit(block)
            count.bytes += block.bytes.length
            count.blocks++
          }
          yield item
        }
      } catch (error) {
        failure = { error }
        throw error
      }
    }
    // A connector may wrap the error of its input in an error of its own.
    await this.#store(counted(), call).catch((error: unknown) => Promise.reject(failure ? failure.error : error))
  }

  async #store(blocks: BlockStream, { signal = this.#init.signal }: AbortOptions): Promise<void> {
    const held = await sendBlocks(this.#parts, this.#parts.refusing, blocks, this.#placement, { signal })
    if (this.#open.disposed) held.release()
    else this.#open.defer(() => held.release())
  }

  async keep(root: CidString, merged: readonly CidString[] = []): Promise<void> {
    const { owned, spareBytes, name, signal } = this.#init
    const bytes = merged.length > 0 ? this.#count.bytes : ((await owned?.measure(root)) ?? 0)
    await this.#asClaimed(() => this.#claim(root, bytes, DAY_MS, { spareBytes, merged, name }))
    this.#kept.push(root)
    await awaitMinimum(this.#parts, root, this.#placement, { signal })
    await this.release(merged.filter((cid) => cid !== root))
  }

  async #claim(
    cid: CidString,
    bytes: number,
    durationMs: number,
    part?: TemporaryClaim['part'],
    isForeign?: boolean
  ): Promise<void> {
    const { tree, signal } = this.#init
    const claim = { tree, cid, bytes, durationMs, placed: this.#placement.holders, part, isForeign }
    this.#placement = await this.#parts.link.claim(claim, { signal })
  }

  #asClaimed<T>(claim: () => Promise<T>, isChange = false): Promise<T> {
    this.#claimedBytes = this.#count.bytes
    return this.#init.owned?.commit(claim, isChange) ?? claim()
  }

  async isKept(root: CidString): Promise<boolean> {
    const { tree, name, signal } = this.#init
    const { claims } = await this.#parts.pins
      .claims(root, { signal })
      .catch(fallbackOn('pin-not-found', { claims: [] }))
    const holder = tree === '' ? 'upload' : 'owner-upload'
    const own = claims.filter((claim) => claim.holder === holder && claim.id === tree && claim.pin.mode === 'recursive')
    // The cluster's pin does not have the names of owners' claims.
    return own.some(({ pin }) => name === undefined || tree !== '' || pin.name === claimNameFor(name))
  }

  async commit(
    edits: readonly TreeEdit[],
    releases: readonly CidString[] = [],
    sync?: SyncResult
  ): Promise<TreeVersion> {
    const all = [...new Set([...releases, ...this.#kept])]
    // A small sync replaces a whole folder with one that shares nearly all its blocks.
    const isSync = all.length === 0 && edits.some((edit) => edit.op === 'put' && edit.overwrite === 'any')
    const maxFreedBytes = isSync ? this.#count.bytes : undefined
    const arrivedBytes = this.#count.bytes - this.#claimedBytes
    const change = {
      edits,
      releases: all,
      placed: this.#placement.holders,
      maxFreedBytes,
      arrivedBytes,
      ...recordsOf(sync)
    }
    const { root, revision, isCommitted } = await this.#asClaimed(() => this.#init.send(change), true)
    if (!isCommitted) await this.release(all)
    return { root, revision }
  }

  /** Commits edits that bring in the DAGs of `roots`, whose blocks have all been passed to `put`. */
  async commitImport(roots: readonly CidString[], edits: readonly TreeEdit[]): Promise<TreeVersion> {
    const { bytes, blocks } = this.#count
    if (bytes <= SMALL.bytes && blocks <= SMALL.blocks) return await this.commit(edits)
    const list = await this.#listOf(roots)
    const measured = (await this.#init.owned?.measure(list)) ?? 0
    await using _claim = await this.#asClaimed(() => this.#claimList(list, measured))
    return await this.commitKept(list, edits)
  }

  /**
   * Gives DAGs a temporary claim that ends when the result is disposed of, unless a change has ended it already.
   *
   * @param bytes - what the claim counts for the quota of an owner
   * @param isForeign - whether the holders may ask strangers for the content
   */
  async claim(
    roots: readonly CidString[],
    bytes: number,
    isForeign = false
  ): Promise<AsyncDisposable & { readonly list: CidString }> {
    return await this.#claimList(await this.#listOf(roots), bytes, isForeign)
  }

  /** Waits for the copies of a list that `claim` has returned, and then commits the edits. */
  async commitKept(
    list: CidString,
    edits: readonly TreeEdit[],
    releases: readonly CidString[] = []
  ): Promise<TreeVersion> {
    await awaitMinimum(this.#parts, list, this.#placement, { signal: this.#init.signal })
    const version = await this.commit(edits, [list, ...releases])
    this.#ended.add(list)
    return version
  }

  /**
   * Stores a block that links to the roots, and that no other request has. The temporary claim is on this block. A
   * claim on the content itself would be shared with concurrent requests for the same content, which could end it too
   * early.
   */
  async #listOf(roots: readonly CidString[]): Promise<CidString> {
    const block = blockOf([randomUUID(), ...roots.map(parseCid)])
    await this.#store(ReadableStream.from([block]), {})
    return block.cid
  }

  async #claimList(
    list: CidString,
    bytes: number,
    isForeign = false
  ): Promise<AsyncDisposable & { readonly list: CidString }> {
    const { ms, bytesPerMs } = OWNER_CLAIM
    const release = (): Promise<void> => this.release(this.#ended.has(list) ? [] : [list])
    const { tree, spareBytes } = this.#init
    const part = spareBytes > 0 ? { spareBytes, merged: [] } : undefined
    try {
      await this.#claim(list, bytes, tree === '' ? DAY_MS : ms + Math.ceil(bytes / bytesPerMs), part, isForeign)
    } catch (error) {
      if (this.#init.signal.aborted) await release()
      throw error
    }
    return { list, [Symbol.asyncDispose]: release }
  }

  async release(cids: readonly CidString[]): Promise<void> {
    for (const some of slicesOf(cids, RELEASES_AT_ONCE)) {
      using deadline = new Deadline(RELEASE_MS, undefined)
      const { signal } = deadline
      await Promise.allSettled(
        some.map(async (cid) => await this.#parts.link.release(this.#init.tree, cid, { signal }))
      )
      if (signal.aborted) return
    }
  }

  [Symbol.dispose](): void {
    this.#open.dispose()
  }
}
