/**
 * Verifies received blocks in the thread pool if the machine has spare processors, so that the node's own thread can
 * keep reading its sockets.
 */

import { subtle } from 'node:crypto'
import { availableParallelism } from 'node:os'
import type { CID } from 'multiformats/cid'
import { matchesCid, SHA2_256 } from '../../dag/cids.ts'

/**
 * Minimum size of a block that is verified in the pool. Hashing a smaller block takes less time than a round trip to
 * the pool.
 */
const LARGE_BYTES = 128 * 1024
/**
 * Maximum number of pool threads used for hashing. It is well below the size of the pool, because writes to the
 * consensus log use the same pool and must not wait.
 */
const MAX_THREADS = 4

/**
 * Creates a function that checks whether a block matches its CID. That function returns a promise only if it uses the
 * pool.
 *
 * @param threads - how many blocks may be verified in the pool at a time. Further blocks are verified on the calling
 *   thread
 */
export function blockVerifier(threads: number): (cid: CID, bytes: Uint8Array) => boolean | Promise<boolean> {
  let running = 0
  return (cid, bytes) => {
    const { code, digest } = cid.multihash
    if (running >= threads || bytes.length < LARGE_BYTES || code !== SHA2_256 || digest.length !== 32)
      return matchesCid(cid, bytes)
    running++
    return subtle
      .digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)
      .then((actual) => Buffer.from(actual).equals(digest))
      .finally(() => running--)
  }
}

/**
 * Checks whether a block matches its CID, like `matchesCid`, but may use the thread pool. Two processors are left free,
 * for the main thread and the node's thread.
 */
export const verifyBlock = blockVerifier(Math.min(availableParallelism() - 2, MAX_THREADS))
