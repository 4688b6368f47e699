/**
 * Limits how much the running uploads and fetches of each owner may store on this peer. The state machine enforces the
 * quota when a claim is committed. This file stops content earlier, while it is still arriving. Each upload or fetch
 * gets a *room*, which counts its bytes against the owner's remaining quota.
 *
 * If blocks of an upload end up without a claim, the members delete them. While too much is waiting to be deleted, the
 * owner's new requests have to wait.
 *
 * All other blocks without a claim are the owner's *waste*. The waste counter drains at one quota per hour, and the
 * owner's requests are refused while it exceeds two quotas. With a 10 GB quota, an owner that has wasted 25 GB can
 * upload again after 30 minutes.
 *
 * All that an owner has beside its quota shares one budget of two quotas: old and new versions during replacements,
 * leftovers, waste, arriving blocks, and the default history that has not given way yet. Blocks wait while the budget
 * is used up (decision 0104).
 */

import { type AbortOptions, Backoff, slicesOf } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, errorCodes, formatDuration, type Owner } from '@quorate/client/api'
import type { OwnersApi } from '@quorate/ports'
import { MAX_DISCARDED_BLOCKS } from '../../cluster/rpc/schemas.ts'
import type { UnclaimedBlocks } from './arrived-blocks.ts'

const HOUR_MS = 3_600_000
/**
 * For the waste limit, a smaller quota is raised to this value, because so little data cannot fill a disk. The value is
 * higher with Kubo, where every refused upload becomes waste.
 */
const LEAST_WASTE_QUOTA = { embedded: 16e6, kubo: 1e9 } as const
/**
 * An owner has to wait while the members have more than twice its quota left to delete, but never for less than this
 * many bytes.
 */
const LEAST_LEFTOVER_BYTES = 2e6
export const LEFTOVER_WAIT_MS = 20_000
export const isBehind = (quotaBytes: number, leftBytes: number): boolean =>
  quotaBytes > 0 && leftBytes > Math.max(2 * quotaBytes, LEAST_LEFTOVER_BYTES)
const SPARE_REPLACED_BYTES = 2e6
/** Estimated disk space that an IPFS node needs for each block in addition to its bytes. */
const BLOCK_OVERHEAD_BYTES = 128
/**
 * Maximum number of blocks that are being deleted at a time, for all owners together. Blocks beyond this limit count as
 * waste instead.
 */
const MAX_DISCARDING_BLOCKS = 200_000

/** Returns the end of a message about a full quota. Purging only the default history would make no room. */
export const purgeAdvice = ({ removedBytes, softBytes }: Pick<Owner, 'removedBytes' | 'softBytes'> = {}): string =>
  softBytes && softBytes === removedBytes
    ? ''
    : '. Removed files count too if a retention period keeps them, so `files purge` may make room'

export class NoRoomError extends ApiError {
  /** True if the content received so far would have fitted without the owner's other running uploads and fetches. */
  readonly isShared: boolean

  constructor(
    { name, bytes, quotaBytes, ...past }: Owner,
    ownBytes: number,
    otherBytes: number,
    replacedBytes = 0,
    isOfTree = false
  ) {
    const text = (count: number): string => `${formatBytes(count, 'si')} (${count} bytes)`
    const others = otherBytes > 0 ? `, its other running uploads and fetches use ${text(otherBytes)}` : ''
    const replacing = replacedBytes > 0 && !isOfTree ? ` to replace content of ${text(replacedBytes)}` : ''
    super(
      'over-quota',
      `${errorCodes['over-quota'].message}: the owner ${name} uses ${text(bytes)} of its quota of ${text(quotaBytes)}${others}, and this request needs at least ${text(ownBytes)}${replacing}${isOfTree ? purgeAdvice(past) : ''}`
    )
    this.isShared = bytes + ownBytes - replacedBytes <= quotaBytes
  }
}

/** The accounting that all running requests of one owner share. */
interface Account {
  owner: Owner
  /** Total bytes counted by the owner's open rooms. */
  takenBytes: number
  /** Total bytes that those rooms have let in without counting them (`Room.replacedBytes`). */
  freeBytes: number
  rooms: number
  /**
   * The commits that are in progress. Their bytes may briefly be counted twice, in `owner.bytes` and in `takenBytes`.
   */
  readonly commits: Set<Promise<unknown>>
  /** The time at which the owner's waste counter will have drained to zero, on the clock of `Rooms`. */
  wasteUntilMs: number
  /** Bytes from the owner's uploads to this peer that the members are currently deleting. */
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
  /** The accounts by owner name. An owner has one only if it has open rooms or has had waste. */
  readonly #accounts = new Map<string, Account>()

  constructor(owners: Pick<OwnersApi, 'get' | 'discard'>, { canDiscard, now = () => performance.now() }: RoomsInit) {
    this.#owners = owners
    this.#canDiscard = canDiscard
    this.#now = now
  }

  /**
   * Opens a room for one upload or fetch.
   *
   * @param wastedBytes - the waste that earlier attempts at the same content have caused. It is not counted a second
   *   time
   * @throws {ApiError} `rate-limited` if the owner has too much waste, or if the members do not delete its unclaimed
   *   content in time
   */
  async open(name: string, call: AbortOptions, wastedBytes = 0): Promise<Room> {
    const owner = await this.#whenSwept(name, call)
    const fresh = {
      owner,
      takenBytes: 0,
      freeBytes: 0,
      rooms: 0,
      commits: new Set<Promise<unknown>>(),
      wasteUntilMs: 0,
      discardingBytes: 0
    }
    const account = this.#accounts.get(name) ?? fresh
    const retryAfterMs = 1000 * Math.ceil((account.wasteUntilMs - this.#now() - 2 * HOUR_MS) / 1000)
    if (retryAfterMs > 0 && owner.quotaBytes > 0) {
      const message = `the owner ${name} has transferred more than twice its quota in uploads and fetches that did not end in a pin. Try again in ${formatDuration(retryAfterMs)}`
      throw new ApiError('rate-limited', message, { retryAfterMs })
    }
    account.owner = owner
    account.rooms++
    this.#accounts.set(name, account)
    const close = (waste: number): void => {
      const nowMs = this.#now()
      const { quotaBytes } = account.owner
      const hourlyBytes = this.#hourlyBytes(account.owner)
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
      },
      (replacedBytes) => this.#whenInBudget(account, replacedBytes, call)
    )
  }

  #hourlyBytes({ quotaBytes }: Pick<Owner, 'quotaBytes'>): number {
    return Math.max(quotaBytes, LEAST_WASTE_QUOTA[this.#canDiscard ? 'embedded' : 'kubo'])
  }

  /** @param replacedBytes - counts as the quota if it is larger, so that a lowered quota allows replacements */
  async #whenInBudget(account: Account, replacedBytes: number, call: AbortOptions): Promise<void> {
    const excess = (): number => {
      const { owner, takenBytes, freeBytes, discardingBytes, wasteUntilMs } = account
      const { bytes, quotaBytes, temporaryBytes = 0, leftoverBytes = 0, softBytes = 0 } = owner
      if (quotaBytes === 0) return 0
      const wasteBytes = (Math.max(0, wasteUntilMs - this.#now()) / HOUR_MS) * this.#hourlyBytes(owner)
      const kept = Math.min(bytes, quotaBytes) + softBytes
      const held = kept + temporaryBytes + leftoverBytes + discardingBytes + wasteBytes
      const budget = 2 * Math.max(quotaBytes, replacedBytes) + 2 * this.#hourlyBytes({ quotaBytes: 0 })
      return held + takenBytes + freeBytes - quotaBytes - budget
    }
    if (excess() <= 0) return
    const endMs = this.#now() + LEFTOVER_WAIT_MS
    for (const backoff = new Backoff(50, 500); ; await backoff.wait(call.signal)) {
      call.signal?.throwIfAborted()
      account.owner = await this.#owners.get(account.owner.name, call)
      if (excess() <= 0) return
      if (this.#now() < endMs) continue
      const message = `the owner ${account.owner.name} has ${formatBytes(Math.ceil(excess()), 'si')} too much content that is being replaced, waits to be deleted or did not end in a pin. Try again later`
      throw new ApiError('rate-limited', message, { retryAfterMs: LEFTOVER_WAIT_MS })
    }
  }

  async #whenSwept(name: string, call: AbortOptions): Promise<Owner> {
    const endMs = performance.now() + LEFTOVER_WAIT_MS
    for (const backoff = new Backoff(50, 500); ; await backoff.wait(call.signal)) {
      call.signal?.throwIfAborted()
      const owner = await this.#owners.get(name, call)
      const bytes = (owner.leftoverBytes ?? 0) + (this.#accounts.get(name)?.discardingBytes ?? 0)
      if (!isBehind(owner.quotaBytes, bytes)) return owner
      if (performance.now() < endMs) continue
      const message = `the peers are still deleting ${formatBytes(bytes, 'si')} that the owner ${name} has removed or could not store. Try again later`
      throw new ApiError('rate-limited', message, { retryAfterMs: LEFTOVER_WAIT_MS })
    }
  }

  /**
   * Asks the members to delete blocks. This continues after the owner's request has ended, and never rejects.
   *
   * @returns whether the blocks were deleted
   */
  async #discard(account: Account, blocks: readonly Uint8Array[], bytes: number): Promise<boolean> {
    if (!this.#canDiscard || this.#discardingBlocks + blocks.length > MAX_DISCARDING_BLOCKS) return false
    this.#discardingBlocks += blocks.length
    account.discardingBytes += bytes
    try {
      for (const batch of slicesOf(blocks, MAX_DISCARDED_BLOCKS)) if (!(await this.#owners.discard(batch))) return false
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

/** Counts the bytes of one upload or fetch against the owner's quota. Whoever opens a room must dispose of it. */
export class Room implements Disposable {
  readonly #account: Account
  readonly #read: () => Promise<Owner>
  readonly #onClosed: OnClosed
  readonly #whenInBudget: (replacedBytes: number) => Promise<void>
  /**
   * Total bytes received. `#takenBytes` is the part that is counted in the account, and `#claimedBytes` is the part
   * that has been claimed.
   */
  #bytes = 0
  #takenBytes = 0
  #claimedBytes = 0
  #failure: NoRoomError | undefined
  /**
   * The size of the older version that this content replaces. This many bytes may arrive without being counted, because
   * the state machine checks the quota against the usage after the replacement.
   */
  replacedBytes = 0
  /** Whether the content is for a tree. `replacedBytes` is then only what it may replace. */
  isOfTree = false
  #freeBytes = 0
  /**
   * Set by an upload. It returns the upload's unclaimed blocks, and the number of further unclaimed blocks that are not
   * in that list.
   */
  unclaimed: (() => UnclaimedBlocks & { readonly unlisted: number }) | undefined

  constructor(
    account: Account,
    read: () => Promise<Owner>,
    onClosed: OnClosed,
    whenInBudget: (replacedBytes: number) => Promise<void>
  ) {
    this.#whenInBudget = whenInBudget
    this.#account = account
    this.#read = read
    this.#onClosed = onClosed
  }

  get owner(): Owner {
    return this.#account.owner
  }

  /** Total bytes received. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * Counts a block against the quota.
   *
   * @param isStored - returns whether the cluster already has the block. Such a block may exceed the quota, because the
   *   owner may be uploading content that it has already been charged for
   * @throws {NoRoomError}
   * @throws {ApiError} `rate-limited` if the owner's budget beside its quota stays used up
   */
  async take(length: number, isStored?: () => Promise<boolean>): Promise<void> {
    await this.#count(length, isStored)
    await this.#whenInBudget(this.replacedBytes)
  }

  async #count(length: number, isStored?: () => Promise<boolean>): Promise<void> {
    const account = this.#account
    // Parallel requests may all claim to replace the same content, so they also have a common limit.
    const common = 2 * Math.max(this.owner.bytes, this.replacedBytes) + SPARE_REPLACED_BYTES - account.freeBytes
    const free = Math.max(0, Math.min(length, this.replacedBytes - this.#bytes, common))
    const bytes = length - free
    this.#bytes += free
    this.#freeBytes += free
    account.freeBytes += free
    if (bytes === 0 && this.replacedBytes > 0) return
    const fits = (): boolean =>
      this.owner.quotaBytes === 0 || this.owner.bytes + account.takenBytes + bytes <= this.owner.quotaBytes
    if (!fits() && account.commits.size > 0) await Promise.allSettled(account.commits)
    const isAgain = !fits() && this.#bytes + bytes <= this.owner.bytes && (await isStored?.()) === true
    // Read the owner again before refusing, because it may have removed content or been given a larger quota.
    if (!isAgain && !fits() && this.#failure === undefined) account.owner = await this.#read()
    if (!isAgain && !fits())
      this.#failure ??= new NoRoomError(
        this.owner,
        this.#bytes + bytes,
        account.takenBytes - this.#takenBytes,
        this.replacedBytes,
        this.isOfTree
      )
    if (this.#failure !== undefined) {
      // Release this room's bytes at once, so that the owner's other requests do not fail too.
      this.#giveBack()
      throw this.#failure
    }
    this.#bytes += bytes
    if (isAgain) return
    this.#takenBytes += bytes
    account.takenBytes += bytes
  }

  /**
   * Counts a block that will never be claimed. It becomes waste, and is not checked against the quota.
   *
   * @throws {ApiError} `too-large`
   */
  waste(length: number): void {
    this.#bytes += length + BLOCK_OVERHEAD_BYTES
    if (this.#bytes > LEAST_WASTE_QUOTA.embedded)
      throw new ApiError(
        'too-large',
        `the folders along a path of an owner may have ${formatBytes(LEAST_WASTE_QUOTA.embedded, 'si')}`
      )
  }

  /**
   * Runs `claim`, which commits claims of `bytes` bytes in total. Afterwards these bytes count in the owner's usage
   * instead of in this room.
   */
  async commit<T>(bytes: number, claim: () => Promise<T>): Promise<T> {
    const account = this.#account
    const committing = (async (): Promise<T> => {
      const result = await claim()
      this.#claimedBytes += bytes
      // A failed read can be ignored, because the state machine still enforces the quota.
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
    this.#account.freeBytes -= this.#freeBytes
    const listed = this.unclaimed?.()
    const count = listed === undefined ? 0 : listed.blocks.length + listed.unlisted
    const bytes = Math.max(this.#bytes - this.#claimedBytes, listed?.bytes ?? 0)
    this.#onClosed(bytes + BLOCK_OVERHEAD_BYTES * count, listed)
  }
}
