/** Reads every block of a pin and verifies it against its hash. Both connectors use this for `verifyPin`. */

import type { CID } from 'multiformats/cid'
import type { PinCheck } from '../connector.ts'
import type { PinMode } from '../types.ts'
import { inlineBytes } from './cids.ts'
import { walkDag } from './dag-walk.ts'
import { NodeSet } from './multihash-set.ts'

/** Maximum number of concurrent reads. With blocks of the largest size, they take 16 MB. */
const CONCURRENT_READS = 8

export interface CheckInit {
  readonly root: CID
  readonly mode: PinMode
  /** Reads a local block. Resolves to undefined if the block is missing or does not match its hash. */
  readonly readIntact: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>
  readonly signal: AbortSignal
}

/**
 * Checks all blocks of a pin, and reports the first one that is missing or damaged. The check continues after a bad
 * block, so that it finds all bad blocks that it can reach and a single repair can replace them.
 */
export async function checkDag({ root, mode, readIntact, signal }: CheckInit): Promise<PinCheck> {
  let first: CID | undefined
  const visit = async (cid: CID, visitSignal: AbortSignal): Promise<Uint8Array | undefined> => {
    const bytes = inlineBytes(cid) ?? (await readIntact(cid, visitSignal))
    if (bytes === undefined) first ??= cid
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
  return { isWhole: first === undefined, detail: first === undefined ? '' : `block ${first} is missing or damaged` }
}

/**
 * Extends the result of `checkDag` with the check that the node has actually pinned the root in a sufficient mode.
 *
 * @param held - the mode in which the node has pinned the root, or undefined if it has no such pin
 */
export function requirePin(check: PinCheck, mode: PinMode, held: PinMode | undefined): PinCheck {
  if (!check.isWhole || held === 'recursive' || held === mode) return check
  return { isWhole: false, detail: `the IPFS node has no ${mode} pin of it` }
}
