/**
 * Tracks the blocks that one wipe must delete, and which of them remain afterwards. A wipe deletes blocks and also
 * removes their bytes from the packs. There may be millions of blocks, so the lists spill to temporary files. Created
 * by `garbage.ts`.
 */

import { randomBytes } from 'node:crypto'
import type { CID } from 'multiformats/cid'
import type { WipeResult } from '../../connector.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { Turn } from './pace.ts'
import { cidOfKey } from './pack-scan.ts'
import type { Scratch } from './scratch.ts'
import { fingerprintOf, SpillingSet } from './spilling-set.ts'
import { SpillingStack } from './spilling-stack.ts'

/**
 * The result of a wipe names the blocks that could not be deleted. It names at most this many blocks that a pin needs,
 * and at most this many blocks that were in use.
 */
const NAMED_BLOCKS = 1000

/** The blocks of one wipe. Each `key` is the `blockKey` of a block. */
export class WipeList {
  /** False if the list may omit blocks that must be wiped. See `WipeOptions`. */
  readonly isComplete: boolean
  readonly #salt = randomBytes(8).toString('hex')
  readonly #listed: SpillingSet
  readonly #pinned: SpillingSet
  readonly #keys: SpillingStack
  readonly #vias = new Map<string, CID>()
  readonly #blocks: { has(cid: CID): boolean }

  constructor(blocks: { has(cid: CID): boolean }, scratch: Scratch, memoryBytes: number, isComplete: boolean) {
    this.#blocks = blocks
    this.isComplete = isComplete
    this.#listed = new SpillingSet(scratch, memoryBytes)
    this.#pinned = new SpillingSet(scratch, memoryBytes)
    this.#keys = new SpillingStack(scratch, memoryBytes / 4)
  }

  /**
   * Adds a block to the list.
   *
   * @throws {IpfsRequestError} `bad-request` if the key is not a multihash, or `no-space` if the disk has no room for
   *   the list
   */
  add(key: string): void {
    if (cidOfKey(key) === undefined) {
      const hex = Buffer.from(key.slice(0, 100), 'latin1').toString('hex')
      throw new IpfsRequestError(`cannot wipe the block ${hex}: it is no multihash`, 'bad-request')
    }
    if (this.#addTo(this.#listed, key)) this.#keys.push(key)
  }

  has(key: string): boolean {
    return this.#listed.has(fingerprintOf(this.#salt, key))
  }

  /** Records that the pin with this root needs a block. Does nothing if the block is not in the list. */
  notePinned(key: string, root: CID): void {
    if (!this.has(key) || !this.#addTo(this.#pinned, key)) return
    if (this.#vias.size < NAMED_BLOCKS && this.#blocks.has(cidOfKey(key)!)) this.#vias.set(key, root)
  }

  /** Reports which of the listed blocks are still stored. It consumes the list, so call it only once. */
  async remaining(turn: Turn): Promise<Omit<WipeResult, 'wiped'>> {
    const kept: WipeResult['kept'][number][] = []
    let [pinned, busy] = [0, 0]
    for (let key = this.#keys.pop(); key !== undefined; key = this.#keys.pop()) {
      if (turn.isOver) await turn.pause()
      const cid = cidOfKey(key)!
      if (!this.#blocks.has(cid)) continue
      if (this.#pinned.has(fingerprintOf(this.#salt, key))) pinned++
      else if (++busy <= NAMED_BLOCKS) kept.push({ cid: cid.toString() })
      const via = this.#vias.get(key)
      if (via !== undefined) kept.push({ cid: cid.toString(), via: via.toString() })
    }
    return { pinned, busy, kept }
  }

  #addTo(set: SpillingSet, key: string): boolean {
    const result = set.add(fingerprintOf(this.#salt, key))
    if (result === 'no-room')
      throw new IpfsRequestError('the disk has no room for the list of the blocks to wipe', 'no-space')
    return result === 'added'
  }
}
