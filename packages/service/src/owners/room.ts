/**
 * What the running uploads and fetches of each owner may still store at this peer. The log decides about the quota when a claim commits. This stops
 * content earlier, while it arrives.
 *
 * Blocks that get no claim stay on the disk until a collection. They are the owner's *waste*. One quota of it is forgotten in each hour, and with more
 * than two quotas the owner has to wait.
 */

import type { AbortOptions } from '@quorate/base'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, errorCodes, formatDuration, type Owner } from '@quorate/client/api'
import type { OwnersApi } from '../ports.ts'

const HOUR_MS = 3_600_000
/** A smaller quota counts as this one for the waste, because it cannot fill a disk. */
const LEAST_WASTE_QUOTA = 1e9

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
}

export class Rooms {
  readonly #owners: Pick<OwnersApi, 'get'>
  readonly #now: () => number
  /** Of the owners that have open rooms or waste. */
  readonly #accounts = new Map<string, Account>()

  constructor(owners: Pick<OwnersApi, 'get'>, now = (): number => performance.now()) {
    this.#owners = owners
    this.#now = now
  }

  /**
   * @param wastedBytes - what earlier attempts have left of the same content. It is not waste a second time
   * @throws {ApiError} `rate-limited` if the owner has too much waste
   */
  async open(name: string, call: AbortOptions, wastedBytes = 0): Promise<Room> {
    const owner = await this.#owners.get(name, call)
    const account = this.#accounts.get(name) ?? { owner, takenBytes: 0, rooms: 0, commits: new Set(), wasteUntilMs: 0 }
    const retryAfterMs = 1000 * Math.ceil((account.wasteUntilMs - this.#now() - 2 * HOUR_MS) / 1000)
    if (retryAfterMs > 0 && owner.quotaBytes > 0) {
      const message = `the owner ${name} has sent more than twice its quota in uploads and fetches that failed. Try again in ${formatDuration(retryAfterMs)}`
      throw new ApiError('rate-limited', message, { retryAfterMs })
    }
    account.owner = owner
    account.rooms++
    this.#accounts.set(name, account)
    const onClosed = (unclaimedBytes: number): void => {
      const nowMs = this.#now()
      const { quotaBytes } = account.owner
      const waste = quotaBytes === 0 ? 0 : Math.max(0, unclaimedBytes - wastedBytes)
      account.wasteUntilMs =
        Math.max(account.wasteUntilMs, nowMs) + (HOUR_MS * waste) / Math.max(quotaBytes, LEAST_WASTE_QUOTA)
      if (--account.rooms === 0 && account.wasteUntilMs <= nowMs) this.#accounts.delete(name)
    }
    return new Room(account, () => this.#owners.get(name, call), onClosed)
  }
}

/** The share of one upload or fetch. The caller must dispose of it. */
export class Room implements Disposable {
  readonly #account: Account
  readonly #read: () => Promise<Owner>
  readonly #onClosed: (unclaimedBytes: number) => void
  /** All that has arrived, and the parts of it that are in the account and that were claimed. */
  #bytes = 0
  #takenBytes = 0
  #claimedBytes = 0
  #failure: NoRoomError | undefined
  /** The size of the version that the content replaces. This much may arrive without room, because the log judges the usage after the replacement. */
  replacedBytes = 0

  constructor(account: Account, read: () => Promise<Owner>, onClosed: (unclaimedBytes: number) => void) {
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
    this.#onClosed(this.#bytes - this.#claimedBytes)
  }
}
