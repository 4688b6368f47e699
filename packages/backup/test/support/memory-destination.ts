/** A cluster in memory that takes a restore. Like a peer, it refuses a pin unless the same request has all its blocks. */

import assert from 'node:assert/strict'
import { blockKey, linksOf, matchesCid } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { countLacking } from '../../src/format/extras.ts'
import type { ExtraKind, PinOutcome, RestoreDestination } from '../../src/ports.ts'

export class MemoryDestination implements RestoreDestination {
  /** The lines, by CID, in the order of their arrival. */
  readonly pins = new Map<string, string>()
  readonly extras = new Map<ExtraKind, unknown>()
  /** The bytes of the blocks of each request. */
  readonly requests: number[] = []
  /** Later requests fail. */
  maxRequests = Number.POSITIVE_INFINITY
  readonly #whole = new Set<string>()

  async has(lines: readonly string[]): Promise<boolean[]> {
    return lines.map((line) => this.#whole.has(JSON.parse(line).cid))
  }

  readonly restore: RestoreDestination['restore'] = async (lines, blocks, _signal, options) => {
    if (this.requests.length >= this.maxRequests) throw new Error('the peer is gone')
    const request = this.requests.push(0) - 1
    const content = new Map<string, Uint8Array>()
    for await (const { cid, bytes } of blocks) {
      assert.ok(matchesCid(cid, bytes), `${cid} was sent with other bytes`)
      content.set(blockKey(cid), bytes)
      this.requests[request]! += bytes.length
    }
    const isWhole = (cid: CID, isRecursive: boolean): boolean => {
      const bytes = content.get(blockKey(cid))
      return bytes !== undefined && (!isRecursive || linksOf(cid, bytes).every((link) => isWhole(link, true)))
    }
    return lines.map((line): PinOutcome => {
      const { cid, type, max_depth } = JSON.parse(line)
      if (type === 'meta-pin' || isWhole(CID.parse(cid), max_depth !== 0)) this.#whole.add(cid)
      else if (options?.allowIncomplete !== true) return { refused: 'a block is missing' }
      if (this.pins.has(cid)) return 'present'
      this.pins.set(cid, line)
      return 'restored'
    })
  }

  async isEmpty(): Promise<boolean> {
    return this.pins.size === 0
  }

  async countLacking(kind: ExtraKind, value: unknown): Promise<number> {
    return countLacking(kind, value, this.extras.get(kind))
  }

  async restoreExtra(kind: ExtraKind, value: unknown): Promise<string[]> {
    this.extras.set(kind, value)
    return []
  }
}
