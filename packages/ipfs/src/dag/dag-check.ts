/** Reads every block of a pin, and compares each with its hash. Both connectors use it for `verifyPin`. */

import type { CID } from 'multiformats/cid'
import type { PinCheck } from '../connector.ts'
import type { PinMode } from '../types.ts'
import { inlineBytes } from './cids.ts'
import { walkDag } from './dag-walk.ts'
import { NodeSet } from './multihash-set.ts'

/** With blocks of the largest size, this is 16 MB. */
const CONCURRENT_READS = 8

export interface CheckInit {
  readonly root: CID
  readonly mode: PinMode
  /** Resolves to the bytes of a local block if they match its hash, and otherwise to undefined. */
  readonly readIntact: (cid: CID, signal: AbortSignal) => Promise<Uint8Array | undefined>
  readonly signal: AbortSignal
}

/** It continues after a bad block, so that one repair can replace all that it reaches. */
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

/** Adds to the result of `checkDag` that the blocks must be pinned. @param held - how the node has pinned the root */
export function requirePin(check: PinCheck, mode: PinMode, held: PinMode | undefined): PinCheck {
  if (!check.isWhole || held === 'recursive' || held === mode) return check
  return { isWhole: false, detail: `the IPFS node has no ${mode} pin of it` }
}
