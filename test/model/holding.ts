/** What the manual promises one owner for one CID, and what that counts for its limits. */

import { type Claim, commonPrivacy, type Privacy } from './model.ts'

export interface Removed {
  readonly extent: number
  readonly bytes: number
  /** The privacy of the pin that a restore brings back. */
  readonly privacy: Privacy | undefined
}

/** A newer version that has replaced the pin. */
interface Successor {
  readonly holding: Holding
  /** Its pin after the replacement. */
  readonly pin: Claim | undefined
  /** The size of the blocks that it lacks. */
  readonly lackedBytes: number
}

export class Holding {
  pin: Claim | undefined
  /** Of blocks without a pin. */
  upload: Claim | undefined
  /** The entry of its trash. */
  removed: Removed | undefined
  /** It has asked for content that no peer has. */
  isWaiting = false
  #successor: Successor | undefined
  #bytes = 0
  readonly #keepsRemoved: boolean

  constructor(keepsRemoved: boolean) {
    this.#keepsRemoved = keepsRemoved
  }

  get claims(): Claim[] {
    const extent = this.#keepsRemoved ? this.removed?.extent : undefined
    // A removed pin publishes nothing.
    const kept: Claim | undefined =
      extent === undefined
        ? undefined
        : { extent, copies: 1, expiresAtMs: Infinity, isProtected: false, privacy: 'private' }
    return [this.pin, this.upload, kept].filter((claim) => claim !== undefined)
  }

  /** A CID counts once, with the largest size since the owner had nothing of it. */
  get bytes(): number {
    return this.#bytes
  }

  /**
   * What it counts for the quota. A replaced version counts only for the blocks that its successor lacks, as long as the owner keeps the successor. That is
   * exact only until one of the two is claimed again.
   */
  get counted(): { least: number; most: number } {
    const successor = this.#successor
    if (successor === undefined || this.pin !== undefined || successor.holding.claims.length === 0)
      return { least: this.#bytes, most: this.#bytes }
    const least = Math.min(this.#bytes, successor.lackedBytes)
    const isExact = this.upload === undefined && successor.pin !== undefined && successor.holding.pin === successor.pin
    return { least, most: isExact ? least : this.#bytes }
  }

  get pins(): number {
    return Number(this.pin !== undefined || this.isWaiting)
  }

  /** The entry of the trash, unless the pin hides it. */
  get listed(): Removed | undefined {
    return (this.removed?.extent ?? 0) > (this.pin?.extent ?? 0) ? this.removed : undefined
  }

  claim(use: 'pin' | 'upload', claim: Claim, bytes: number): void {
    this[use] = claim
    // A private pin also withdraws the owner's upload.
    if (use === 'pin' && claim.privacy !== 'public') this.upload &&= { ...this.upload, privacy: claim.privacy }
    this.#successor &&= { ...this.#successor, pin: undefined }
    this.#bytes = Math.max(this.#bytes, bytes)
    if (!this.#keepsRemoved && this.listed === undefined) this.removed = undefined
  }

  /** Ends the pin, into the trash. `pin rm` also ends an upload of the same root. */
  release(how: 'rm' | 'expiry' | 'replace'): void {
    if (this.pin !== undefined) {
      const kept = this.#keepsRemoved ? (this.removed?.extent ?? 0) : 0
      const privacy = commonPrivacy(this.pin, kept > this.pin.extent ? this.removed : undefined)
      this.removed = { extent: Math.max(this.pin.extent, kept), bytes: this.#bytes, privacy }
      if (how === 'rm') this.upload = undefined
    }
    this.pin = undefined
    this.isWaiting = false
    this.#changed()
  }

  /** Ends the pin, after the owner has got a newer version. */
  replaceBy(holding: Holding, lackedBytes: number): void {
    // If the owner has the new version as an upload or in its trash, the cluster may never learn which blocks they share.
    const isPlain = [this.removed, this.upload, holding.upload, holding.removed, holding.#successor].every(
      (it) => it === undefined
    )
    this.#successor = { holding, pin: isPlain ? holding.pin : undefined, lackedBytes }
    this.release('replace')
  }

  /** Ends every claim, so that a version that this one has replaced counts in full again. */
  erase(): void {
    this.pin = this.upload = this.removed = undefined
    this.#changed()
  }

  purge(): void {
    if (this.listed !== undefined) this.removed = undefined
    this.#changed()
  }

  #changed(): void {
    if (this.claims.length > 0) return
    this.#bytes = 0
    this.#successor = undefined
  }
}
