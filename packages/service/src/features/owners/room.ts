/**
 * What the running uploads and fetches of each owner may still store at this peer. The log decides about the quota when a claim commits. This stops
 * content earlier, while it arrives.
 *
 * The members delete the blocks of an upload that get no claim, and the owner waits while they have too much to delete. Other blocks without a claim
 * are the owner's *waste*. One quota of it is forgotten in each hour, and with more than two quotas the owner has to wait too.
 */

import { type AbortOptions, Backoff } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, errorCodes, formatDuration, type Owner } from '@quorate/client/api'
import type { OwnersApi } from '@quorate/ports'
import { MAX_DISCARDED_BLOCKS } from '../../cluster/rpc/schemas.ts'
import type { UnclaimedBlocks } from './arrived-blocks.ts'

const HOUR_MS = 3_600_000
/** A smaller quota counts as this one for the waste, because it cannot fill a disk. With Kubo every refused upload is waste. */
const LEAST_WASTE_QUOTA = { embedded: 16e6, kubo: 1e9 } as const
/** An owner waits while the members have more than two quotas to delete, or this much if that is more. */
const LEAST_LEFTOVER_BYTES = 2e6
const LEFTOVER_WAIT_MS = 20_000
/** What a node stores for a block besides its bytes. */
const BLOCK_OVERHEAD_BYTES = 128
/** Of all owners. Further blocks are waste. */
const MAX_DISCARDING_BLOCKS = 200_000

export class NoRoomError extends ApiError {
  /** The content would have fitted so far, without the owner's other uploads and fetches. */
  readonly isShared: boolean

  constructor({ name, bytes, quotaBytes }: Owner, ownBytes: number, otherBytes: number, replacedBytes = 0) {
    const text = (count: number): string => `${formatBytes(count, 'si')} (${count} bytes)`
    const others = otherBytes > 0 ? `, ${text(otherBytes)} more are arriving` : ''
    const replacing = replacedBytes > 0 ? ` in place of ${text(replacedBytes)}` : ''
    super(
      'over-quota',
      `${errorCodes['over-quota'].message}: the owner ${name} uses ${text(bytes)} of its quota of ${text(quotaBytes)}${others}, and this content has at least ${text(ownBytes)}${replacing}`
    )
    this.isShared = bytes + ownBytes - replacedBytes <= quotaBytes
  }
}

/** What the requests of one owner share. */
interface Account {
  owner: Owner
  /** The sum over its open rooms. */
  takenBytes: number
  rooms: number
  /** Claims that are being committed. Their bytes may be in `owner` and in `takenBytes`. */
  readonly commits: Set<Promise<unknown>>
  /** When all of its waste is forgotten, by the clock of `Rooms`. */
  wasteUntilMs: number
  /** What the members are deleting of its uploads at this peer. */
  discardingBytes: number
}

export interface RoomsInit {
  /** Whether the IPFS node can delete single blocks. */
  readonly canDiscard: boolean
  readonly now?: () => number
}

export class Rooms {
  readonly #owners: Pick<OwnersApi, 'get' | 'discard'>
  readonly #canDiscard: boolean
  readonly #now: () => number
  #discardingBlocks = 0
  /** Of the owners that have open rooms or waste. */
  readonly #accounts = new Map<string, Account>()

  constructor(owners: Pick<OwnersApi, 'get' | 'discard'>, { canDiscard, now = () => performance.now() }: RoomsInit) {
    this.#owners = owners
    this.#canDiscard = canDiscard
    this.#now = now
  }

  /**
   * @param wastedBytes - what earlier attempts have left of the same content. It is not waste a second time
   * @throws {ApiError} `rate-limited` if the owner has too much waste, or if the members do not delete its leftovers in time
   */
  async open(name: string, call: AbortOptions, wastedBytes = 0): Promise<Room> {
    const owner = await this.#whenSwept(name, call)
    const fresh = {
      owner,
      takenBytes: 0,
      rooms: 0,
      commits: new Set<Promise<unknown>>(),
      wasteUntilMs: 0,
      discardingBytes: 0
    }
    const account = this.#accounts.get(name) ?? fresh
    const retryAfterMs = 1000 * Math.ceil((account.wasteUntilMs - this.#now() - 2 * HOUR_MS) / 1000)
    if (retryAfterMs > 0 && owner.quotaBytes > 0) {
      const message = `the owner ${name} has sent more than twice its quota in uploads and fetches that it has not pinned. Try again in ${formatDuration(retryAfterMs)}`
      throw new ApiError('rate-limited', message, { retryAfterMs })
    }
    account.owner = owner
    account.rooms++
    this.#accounts.set(name, account)
    const close = (waste: number): void => {
      const nowMs = this.#now()
      const { quotaBytes } = account.owner
      const hourlyBytes = Math.max(quotaBytes, LEAST_WASTE_QUOTA[this.#canDiscard ? 'embedded' : 'kubo'])
      const wasteMs = quotaBytes === 0 ? 0 : (HOUR_MS * Math.max(0, waste - wastedBytes)) / hourlyBytes
      account.wasteUntilMs = Math.max(account.wasteUntilMs, nowMs) + wasteMs
      if (--account.rooms === 0 && account.wasteUntilMs <= nowMs) this.#accounts.delete(name)
    }
    return new Room(
      account,
      () => this.#owners.get(name, call),
      (unclaimedBytes, listed) => {
        if (listed === undefined || listed.blocks.length === 0) close(unclaimedBytes)
        else {
          const bytes = listed.bytes + BLOCK_OVERHEAD_BYTES * listed.blocks.length
          void this.#discard(account, listed.blocks, bytes).then((isGone) =>
            close(isGone ? unclaimedBytes - bytes : Math.max(unclaimedBytes, bytes))
          )
        }
      }
    )
  }

  async #whenSwept(name: string, call: AbortOptions): Promise<Owner> {
    const endMs = performance.now() + LEFTOVER_WAIT_MS
    for (const backoff = new Backoff(50, 500); ; await backoff.wait(call.signal)) {
      call.signal?.throwIfAborted()
      const owner = await this.#owners.get(name, call)
      const bytes = (owner.leftoverBytes ?? 0) + (this.#accounts.get(name)?.discardingBytes ?? 0)
      if (owner.quotaBytes === 0 || bytes <= Math.max(2 * owner.quotaBytes, LEAST_LEFTOVER_BYTES)) return owner
      if (performance.now() < endMs) continue
      const message = `the peers are still deleting ${formatBytes(bytes, 'si')} that the owner ${name} has removed or could not store. Try again later`
      throw new ApiError('rate-limited', message, { retryAfterMs: LEFTOVER_WAIT_MS })
    }
  }

  /** Goes on after the request has ended. Never rejects. @returns whether the blocks were deleted */
  async #discard(account: Account, blocks: readonly Uint8Array[], bytes: number): Promise<boolean> {
    if (!this.#canDiscard || this.#discardingBlocks + blocks.length > MAX_DISCARDING_BLOCKS) return false
    this.#discardingBlocks += blocks.length
    account.discardingBytes += bytes
    try {
      for (let at = 0; at < blocks.length; at += MAX_DISCARDED_BLOCKS)
        if (!(await this.#owners.discard(blocks.slice(at, at + MAX_DISCARDED_BLOCKS)))) return false
      return true
    } catch {
      return false
    } finally {
      this.#discardingBlocks -= blocks.length
      account.discardingBytes -= bytes
    }
  }
}

type OnClosed = (unclaimedBytes: number, listed: UnclaimedBlocks | undefined) => void

/** The share of one upload or fetch. The caller must dispose of it. */
export class Room implements Disposable {
  readonly #account: Account
  readonly #read: () => Promise<Owner>
  readonly #onClosed: OnClosed
  /** All that has arrived, and the parts of it that are in the account and that were claimed. */
  #bytes = 0
  #takenBytes = 0
  #claimedBytes = 0
  #failure: NoRoomError | undefined
  /** The size of the version that the content replaces. This much may arrive without room, because the log judges the usage after the replacement. */
  replacedBytes = 0
  /** Set by an upload: its blocks without a claim, and how many there are besides those that are listed. */
  unclaimed: (() => UnclaimedBlocks & { readonly unlisted: number }) | undefined

  constructor(account: Account, read: () => Promise<Owner>, onClosed: OnClosed) {
    this.#account = account
    this.#read = read
    this.#onClosed = onClosed
  }

  get owner(): Owner {
    return this.#account.owner
  }

  /** What has arrived. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Counts a block.
   *
   * @param isStored - whether the cluster has the block already. If so, it may pass the limit, because the owner may be sending content again
   * @throws {NoRoomError}
   */
  async take(length: number, isStored?: () => Promise<boolean>): Promise<void> {
    const bytes = Math.min(length, Math.max(0, this.#bytes + length - this.replacedBytes))
    this.#bytes += length - bytes
    if (bytes === 0 && this.replacedBytes > 0) return
    const account = this.#account
    const fits = (): boolean =>
      this.owner.quotaBytes === 0 || this.owner.bytes + account.takenBytes + bytes <= this.owner.quotaBytes
    if (!fits() && account.commits.size > 0) await Promise.allSettled(account.commits)
    const isAgain = !fits() && this.#bytes + bytes <= this.owner.bytes && (await isStored?.()) === true
    // The owner may have removed something, or got a larger quota.
    if (!isAgain && !fits() && this.#failure === undefined) account.owner = await this.#read()
    if (!isAgain && !fits())
      this.#failure ??= new NoRoomError(
        this.owner,
        this.#bytes + bytes,
        account.takenBytes - this.#takenBytes,
        this.replacedBytes
      )
    if (this.#failure !== undefined) {
      // At once, so that the others do not fail too.
      this.#giveBack()
      throw this.#failure
    }
    this.#bytes += bytes
    if (isAgain) return
    this.#takenBytes += bytes
    account.takenBytes += bytes
  }

  /** Counts a block that will get no claim, and that needs no room. @throws {ApiError} `too-large` */
  waste(length: number): void {
    this.#bytes += length + BLOCK_OVERHEAD_BYTES
    if (this.#bytes > LEAST_WASTE_QUOTA.embedded)
      throw new ApiError(
        'too-large',
        `the folders along a path of an owner may have ${formatBytes(LEAST_WASTE_QUOTA.embedded, 'si')}`
      )
  }

  /** Runs the commit of claims with this many bytes. They then count in the usage, and not in this room. */
  async commit<T>(bytes: number, claim: () => Promise<T>): Promise<T> {
    const account = this.#account
    const committing = (async (): Promise<T> => {
      const result = await claim()
      this.#claimedBytes += bytes
      // If the usage is not known, the log still checks it.
      if (this.owner.quotaBytes > 0) account.owner = await this.#read().catch(() => account.owner)
      this.#giveBack(bytes)
      return result
    })()
    account.commits.add(committing)
    return await committing.finally(() => account.commits.delete(committing))
  }

  #giveBack(most = this.#takenBytes): void {
    const bytes = Math.min(most, this.#takenBytes)
    this.#takenBytes -= bytes
    this.#account.takenBytes -= bytes
  }

  [Symbol.dispose](): void {
    this.#giveBack()
    const listed = this.unclaimed?.()
    const count = listed === undefined ? 0 : listed.blocks.length + listed.unlisted
    const bytes = Math.max(this.#bytes - this.#claimedBytes, listed?.bytes ?? 0)
    this.#onClosed(bytes + BLOCK_OVERHEAD_BYTES * count, listed)
  }
}
