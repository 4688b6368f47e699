/** What the manual promises one owner for one CID, and what that counts for its limits. */

import type { Claim } from './model.ts'

export interface Removed {
  readonly extent: number
  readonly bytes: number
}

export class Holding {
  pin: Claim | undefined
  /** Of blocks without a pin. */
  upload: Claim | undefined
  /** The entry of its trash. */
  removed: Removed | undefined
  /** It has asked for content that no peer has. */
  isWaiting = false
  #bytes = 0
  readonly #keepsRemoved: boolean

  constructor(keepsRemoved: boolean) {
    this.#keepsRemoved = keepsRemoved
  }

  get claims(): Claim[] {
    const extent = this.#keepsRemoved ? this.removed?.extent : undefined
    const kept = extent === undefined ? undefined : { extent, copies: 1, expiresAtMs: Infinity, isProtected: false }
    return [this.pin, this.upload, kept].filter((claim) => claim !== undefined)
  }

  /** A CID counts once, with the largest size since the owner had nothing of it. */
  get bytes(): number {
    return this.#bytes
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
    this.#bytes = Math.max(this.#bytes, bytes)
    if (!this.#keepsRemoved && this.listed === undefined) this.removed = undefined
  }

  /** Ends the pin, into the trash. `pin rm` also ends an upload of the same root. */
  release(how: 'rm' | 'expiry'): void {
    if (this.pin !== undefined) {
      const kept = this.#keepsRemoved ? (this.removed?.extent ?? 0) : 0
      this.removed = { extent: Math.max(this.pin.extent, kept), bytes: this.#bytes }
      if (how === 'rm') this.upload = undefined
    }
    this.pin = undefined
    this.isWaiting = false
    this.#changed()
  }

  purge(): void {
    if (this.listed !== undefined) this.removed = undefined
    this.#changed()
  }

  #changed(): void {
    if (this.claims.length === 0) this.#bytes = 0
  }
}
