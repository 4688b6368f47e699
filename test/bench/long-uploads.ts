/**
 * The memory of three peers while files of 60 MB arrive at full speed, and older ones are unpinned and collected.
 *
 * The peers get 40 GB, and the files are unpinned and collected after each 3 GB. The goal is that the memory stays
 * bounded.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { bootstrapCluster, cleanUp } from '../e2e/support/daemon.ts'
import { succeed } from '../e2e/support/sharded.ts'
import { printPeak } from './cold/run.ts'
import { printMachine } from './support/machine.ts'
import { peakResidentMb } from './support/process.ts'

const FILE_BYTES = 60e6
const CHUNK_BYTES = 262_144
const FILES_PER_COLLECTION = 50

export async function runLongUploadsBench(gigabytes: number): Promise<void> {
  console.log(`long-uploads: ${gigabytes} GB in files of 60 MB, with three copies`)
  await printMachine(tmpdir())
  const peers = await bootstrapCluster(3)
  try {
    const first = peers[0]!
    const content = randomBytes(FILE_BYTES)
    const files = Math.ceil((gigabytes * 1e9) / FILE_BYTES)
    const cids: string[] = []
    const startMs = performance.now()
    const peaks = () => Promise.all(peers.map(({ pid }) => peakResidentMb(pid!)))
    for (let count = 1; count <= files; count++) {
      for (let at = 0; at < FILE_BYTES; at += CHUNK_BYTES) content.writeUInt32LE(count, at)
      cids.push((await Array.fromAsync(first.client.add([{ path: 'file', content }])))[0]!.cid!)
      if (count % FILES_PER_COLLECTION !== 0 && count < files) continue
      for (const cid of cids.splice(0, cids.length - 1)) await first.client.unpin(cid)
      await succeed(first, 'ipfs', 'gc')
      const seconds = Math.round((performance.now() - startMs) / 1000)
      console.log(`  ${(count * FILE_BYTES) / 1e9} GB after ${seconds} s: at most ${(await peaks()).join(', ')} MB`)
    }
    printPeak(Math.max(...(await peaks())), gigabytes < 1)
  } finally {
    await cleanUp(peers)
  }
}
