/** The memory of a collection with millions of pins: with a healthy store, and after its index was lost, when the node lacks all of its pins. */

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isGarbage } from '../../../packages/ipfs/test/bench/numbered-files.ts'
import { until } from '../../e2e/support/daemon.ts'
import { anonymousMib } from '../support/process.ts'
import { type FilledPeer, PATIENCE_MS } from './nodes.ts'
import { secondsSince, untilAtRest, withPeakMib } from './probes.ts'

async function measureCollection(peer: FilledPeer, pid: number, store: string): Promise<object & { deleted: number }> {
  const [beforeMib, startMs] = [await anonymousMib(pid), performance.now()]
  const [deleted, collectMib] = await withPeakMib(pid, () => peer.collect())
  const figures = { store, beforeMib, collectMib, collectSeconds: secondsSince(startMs), deleted }
  console.log(JSON.stringify(figures))
  return figures
}

export async function measureManyPins(peer: FilledPeer, blocks: number): Promise<readonly object[]> {
  const { daemon, roots } = peer
  const garbage = Array.from({ length: blocks }, (_, number) => number).filter(isGarbage).length
  if (roots.length !== blocks - garbage)
    throw new Error(`${roots.length} CIDs were pinned, and not ${blocks - garbage}`)
  let pid = await peer.start()
  await untilAtRest(pid, performance.now())
  const healthy = await measureCollection(peer, pid, 'healthy')
  await daemon.stop()
  await rm(join(daemon.folder, 'ipfs', 'index'), { recursive: true })
  pid = await peer.start()
  const isRebuilt = async (): Promise<boolean> => {
    const workers = await Array.fromAsync(daemon.client.workers())
    return workers.some(({ name, state }) => name === 'index' && state === 'idle')
  }
  await until('the index is rebuilt', isRebuilt, PATIENCE_MS, 500)
  // The rebuild finds the garbage again, because 1 % of a pack is not compacted.
  const lost = await measureCollection(peer, pid, 'lost index')
  for (const { deleted } of [healthy, lost])
    if (deleted !== garbage) throw new Error(`${deleted} blocks were deleted, and not the ${garbage} that were garbage`)
  return [healthy, lost]
}
