/** Verifies received blocks in the thread pool if the machine has spare processors, so that the thread of the node keeps reading its sockets. */

import { subtle } from 'node:crypto'
import { availableParallelism } from 'node:os'
import type { CID } from 'multiformats/cid'
import { matchesCid, SHA2_256 } from '../../dag/cids.ts'

/** A smaller block is hashed in less time than a round trip to the pool takes. */
const LARGE_BYTES = 128 * 1024
/** Well below the size of the pool, in which the log of consensus must not wait. */
const MAX_THREADS = 4

/** @param threads - how many blocks the pool gets at a time. The calling thread verifies the others */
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

/** Like `matchesCid`. The main thread and that of the node need a processor each. */
export const verifyBlock = blockVerifier(Math.min(availableParallelism() - 2, MAX_THREADS))
