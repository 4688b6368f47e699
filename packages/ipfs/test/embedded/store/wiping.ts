/**
 * What the tests of wiping share. As a program, it wipes blocks and kills itself at a given moment (`kill-points.ts`).
 *
 *   wiping.ts <folder> <moment> <count> <CID>...
 */

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { IpfsBlock, WipeResult } from '../../../src/connector.ts'
import { blockKey, parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNode } from '../../../src/embedded/node.ts'
import { streamOf } from '../../blocks.ts'
import { startNode } from './churn.ts'
import { type Call, killAt } from './kill-points.ts'

export const never: AbortSignal = new AbortController().signal

export const wipe = (ipfs: EmbeddedNode, blocks: readonly { cid: string }[], isComplete = true): Promise<WipeResult> =>
  ipfs.garbage.wipe(streamOf(blocks.map(({ cid }) => blockKey(parseCid(cid)))), isComplete, never)

export async function store(ipfs: EmbeddedNode, blocks: readonly IpfsBlock[]): Promise<void> {
  await ipfs.uploads.put(streamOf(blocks), 1, never)
  ipfs.uploads.end(1)
}

/** For each block, whether any file below the folder has its first bytes. */
export async function onDisk(folder: string, blocks: readonly IpfsBlock[]): Promise<boolean[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true })
  // LevelDB may delete a file meanwhile.
  const files = await Promise.all(
    entries.map(({ parentPath, name }) => readFile(join(parentPath, name)).catch(() => Buffer.alloc(0)))
  )
  return blocks.map(({ bytes }) => files.some((file) => file.includes(Buffer.from(bytes.subarray(0, 32)))))
}

if (import.meta.main) {
  const [folder = '', moment = '', count, ...cids] = process.argv.slice(2)
  const ipfs = await startNode(folder)
  const isOfWork = ({ name, stack }: Call): boolean => name === 'write' || stack.includes('/store/compaction.ts:')
  killAt({ isOfWork, isFirst: isOfWork, moment, count: Number(count), onFirst() {}, onKill() {} })
  await wipe(
    ipfs,
    cids.map((cid) => ({ cid }))
  )
  await ipfs.stop()
}
