/** Reads every block of a pin and verifies it against its hash. Both connectors use this for `verifyPin`. */

import { BoundedMap } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { CheckedRoot, PinCheck } from '../connector.ts'
import type { CidString, PinMode } from '../types.ts'
import { inlineBytes, parseCid } from './cids.ts'
import { walkDag } from './dag-walk.ts'
import { isLeafCodec, linksOf } from './links.ts'
import { NodeSet } from './multihash-set.ts'

/** Maximum number of concurrent reads. With blocks of the largest size, they take 16 MB. */
const CONCURRENT_READS = 8
/** A caller continues a check at once, so only as many are remembered as can run at a time. */
const MAX_UNFINISHED = 5

export interface CheckInit {
  /** Reads a local block. Resolves to undefined if the block is missing or does not match its hash. */
  readonly readIntact: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>
  /** Returns the mode in which the node has pinned the root, or undefined if it has no such pin. */
  readonly heldMode: () => Promise<PinMode | undefined> | PinMode | undefined
  /** Called if a root that the node has pinned lacks blocks. */
  readonly onDamaged?: () => Promise<void>
  readonly signal: AbortSignal
}

export class DagChecks {
  /** The intact leaves of the versions that were replaced during their check. */
  readonly #unfinished = new BoundedMap<CidString, NodeSet>(MAX_UNFINISHED)

  async check(root: CheckedRoot, init: CheckInit): Promise<PinCheck> {
    const { cid, mode, isVersion = false, continues = '' } = root
    const intact = isVersion ? (this.#unfinished.get(continues) ?? new NodeSet()) : undefined
    this.#unfinished.delete(continues)
    const bad = await firstBadBlock(root, init, intact)
    const isHeld = [mode, 'recursive'].includes((await init.heldMode()) ?? '')
    if (bad === undefined)
      return isHeld || isVersion
        ? { isWhole: true, detail: '' }
        : { isWhole: false, detail: `the IPFS node has no ${mode} pin of it` }
    const failure = { isWhole: false, detail: `block ${bad} is missing or damaged` }
    if (isHeld) await init.onDamaged?.()
    if (isHeld || intact === undefined) return failure
    this.#unfinished.set(cid, intact)
    return { ...failure, isReplaced: true }
  }
}

/**
 * Checks all blocks of a pin, and returns the first one that is missing or damaged. The check continues after a bad
 * block, so that it finds all bad blocks that it can reach and a single repair can replace them.
 *
 * @param intact - leaves that need not be read. The leaves that this call finds intact are added
 */
async function firstBadBlock(
  { cid: text, mode }: CheckedRoot,
  { readIntact, signal }: CheckInit,
  intact: NodeSet | undefined
): Promise<CID | undefined> {
  const root = parseCid(text)
  let first: CID | undefined
  const visit = async (cid: CID, visitSignal: AbortSignal): Promise<Uint8Array | undefined> => {
    if (intact?.has(cid)) return undefined
    const bytes = inlineBytes(cid) ?? (await readIntact(cid, visitSignal))
    if (bytes === undefined) first ??= cid
    else if (intact !== undefined && (isLeafCodec(cid) || linksOf(cid, bytes).length === 0)) intact.add(cid)
    return bytes
  }
  const lost = new Error('a block was lost during the check')
  const reread = async (cid: CID, rereadSignal: AbortSignal): Promise<Uint8Array> =>
    (await visit(cid, rereadSignal)) ?? Promise.reject(lost)
  signal.throwIfAborted()
  try {
    if (mode === 'direct') await visit(root, signal)
    else await walkDag({ root, seen: new NodeSet(), visit, reread, concurrency: () => CONCURRENT_READS, signal })
  } catch (error) {
    if (error !== lost) throw error
  }
  return first
}
