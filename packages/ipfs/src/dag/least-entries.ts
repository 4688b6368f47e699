/**
 * Tells from a few blocks whether a folder is huge because it links to the same folders many times. Thirty copies of a
 * folder into itself take 26 kB, and unpack into billions of entries. Used before a TAR file or a `get` begins.
 */

import { Deadline, untilAborted } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import { DAG_PB, packCid, unpackCid } from './cids.ts'
import { UnixFsBlock } from './unixfs-block.ts'

/** The limits of one count. It follows only the `links` largest links of each block. */
const LIMITS = { blocks: 256, bytes: 2 * 1024 * 1024, links: 3, ms: 2000 } as const

/** Returns a lower bound on the number of paths below a folder. A block that cannot be read counts as empty. */
export async function leastEntries(
  root: CID,
  read: (cid: CID) => Promise<Uint8Array>,
  signal: AbortSignal
): Promise<number> {
  using deadline = new Deadline(LIMITS.ms, signal)
  const counts = new Map<string, number>()
  let readBytes = 0
  async function count(packed: string): Promise<void> {
    const cid = unpackCid(packed)
    if (counts.has(packed) || cid.code !== DAG_PB || deadline.signal.aborted) return
    if (counts.size >= LIMITS.blocks || readBytes >= LIMITS.bytes) return
    counts.set(packed, 0)
    const bytes = await untilAborted(read(cid), deadline.signal)
    readBytes += bytes.length
    const { type, kind, links: node } = new UnixFsBlock(cid, bytes)
    if (type !== 'directory') return
    const links = node.links()
    const sizes = new Map<string, number>()
    for (const [at, link] of links.entries()) sizes.set(link, (sizes.get(link) ?? 0) + node.size(at) + 1)
    const largest = [...sizes].sort((a, b) => b[1] - a[1]).slice(0, LIMITS.links)
    // A link of a shard may lead to another shard, which is no entry itself.
    const own = kind === 'shard' ? 0 : 1
    for (const [link] of largest) await count(link).catch(() => undefined)
    counts.set(
      packed,
      links.reduce((sum, link) => sum + Math.max(1, own + (counts.get(link) ?? 0)), 0)
    )
  }
  await count(packCid(root)).catch(() => undefined)
  signal.throwIfAborted()
  return Math.min(counts.get(packCid(root)) ?? 0, Number.MAX_SAFE_INTEGER)
}
