/**
 * Decides which pins a restore makes private. A backup says so itself, unless it is from a cluster that had no private
 * pins yet. All pins of such an *older* backup may be secret, so they are private unless the user says otherwise.
 */

import { parseTime, type SavedStamp, withPrivacyPrefix } from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import type { Manifest } from '../format/manifest.ts'
import type { RestoreDestination } from '../ports.ts'
import type { ListedPin } from './listed-pin.ts'

export class RestoredPrivacy {
  readonly #destination: RestoreDestination
  readonly #id: string
  readonly #isOlder: boolean
  readonly #isPublic: boolean
  #publishedCount = 0

  /** @param isPublic - whether the user has asked to publish the pins of an older backup */
  constructor(destination: RestoreDestination, { id, pinsetVersion }: Manifest, isPublic = false) {
    this.#destination = destination
    this.#id = id
    this.#isOlder = !pinsetVersion.startsWith(withPrivacyPrefix)
    this.#isPublic = isPublic
  }

  get #withholdsAll(): boolean {
    return this.#isOlder && !this.#isPublic
  }

  /**
   * @param chosen - the kinds of `privacy` among the pins to restore
   * @throws {BackupError} if a pin would be private, and the cluster cannot keep it so
   */
  async check(chosen: ReadonlySet<ListedPin['privacy']>, signal: AbortSignal): Promise<void> {
    if (!chosen.has('stated') && !(this.#withholdsAll && chosen.has(undefined))) return
    const reason = await this.#destination.preparePrivacy?.(signal)
    if (reason === undefined) return
    const why = this.#isOlder ? 'does not say which pins are public' : 'has private pins'
    const remedy = `Upgrade all peers first${this.#isOlder ? ', or restore it with --public' : ''}`
    throw new BackupError(`backup ${this.#id} ${why}, and ${reason}. ${remedy}`, 'bad-request')
  }

  /** Returns the pin with a line that says whether it is private. A tree has a mark of its own. */
  readonly of = (pin: ListedPin): ListedPin => {
    if (pin.privacy === 'stated' || (pin.privacy === undefined && !this.#withholdsAll)) return pin
    const line = JSON.stringify({ ...JSON.parse(pin.line), private: true })
    return { ...pin, line, privacy: pin.privacy ?? 'stated' }
  }

  /** Like `of`, for the pending pin of an owner. */
  readonly ofRow = <Row extends { readonly pending?: unknown }>(row: Row): Row =>
    this.#withholdsAll ? { ...row, pending: { ...(row.pending as object), private: true } } : row

  /** Makes `--public` work after a restore without it. */
  async publishAgain(pins: readonly ListedPin[], signal: AbortSignal): Promise<void> {
    if (!this.#isOlder || !this.#isPublic) return
    const stamps = pins.flatMap(({ cid, owner, line, privacy }): SavedStamp[] => {
      const { timestamp } = JSON.parse(line) as Record<string, unknown>
      const timestampMs = privacy === undefined && typeof timestamp === 'string' ? parseTime(timestamp) : undefined
      return timestampMs === undefined ? [] : [{ cid, timestampMs, owner: owner ?? '' }]
    })
    if (stamps.length > 0) this.#publishedCount += (await this.#destination.publish?.(stamps, signal)) ?? 0
  }

  *notes(): Generator<string> {
    const older = 'the backup does not say which pins are public'
    if (this.#withholdsAll)
      yield `${older}, so all are restored as private, including the versions of names. To publish them, restore it again with --public`
    else if (this.#isOlder) yield `${older}. With --public all are, except for trees and shares`
    else if (this.#isPublic) yield '--public changes nothing, because the backup says which pins are public'
    if (this.#publishedCount > 0)
      yield `published pins that an earlier restore had made private: ${this.#publishedCount}`
  }
}
