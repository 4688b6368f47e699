/**
 * Describes `without-tables.tar.gz`: the folder of a node whose packs have no tables, and whose index has no notes about leaves. `kills.sim.ts` migrates it.
 * As a program, it makes the archive. For that, copy this file into a checkout of commit fbe9e785 and run it there.
 */

import { execFileSync } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { collect, node, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'
import { forest, type Root, startNode } from './churn.ts'

export const OLD_FOLDER = join(import.meta.dirname, 'without-tables.tar.gz')

/** It makes a pack large enough to get a table, and keeps it from being compacted. */
function largeRoot(number: number): Root {
  const leaves = [0, 1, 2, 3, 4].map((at) => node([], Buffer.alloc(1024 * 1024, `large ${number}/${at}`)))
  const root = node(leaves, Buffer.of(number))
  return { cid: root.cid, blocks: [...leaves, root] }
}

const [first, second] = [forest(1), forest(2)]
/** The DAGs of each pack. */
const packs: readonly (readonly Root[])[] = [
  ...first.map((root) => [root]),
  ...[0, 1, 2, 3, 4].map((pack) => [...second.slice(6 * pack, 6 * pack + 6), largeRoot(pack)])
]
const unpinned = new Set([...first, ...second].filter((_root, at) => at % 3 === 2))

export const oldRoots = packs.flat()
export const oldPins = oldRoots.filter((root) => !unpinned.has(root)).map(({ cid }) => cid)

if (import.meta.main) {
  const never = new AbortController().signal
  const folder = await temporaryFolder()
  for (const roots of packs) {
    // Each start begins a pack.
    const ipfs = await startNode(folder)
    for (const root of roots) {
      await ipfs.uploads.put(streamOf(root.blocks), 1, never)
      await ipfs.pinner.pin(root.cid, { mode: 'recursive' }, never, () => undefined)
      ipfs.uploads.end(1)
      if (unpinned.has(root)) await ipfs.pinner.unpin(root.cid)
    }
    if (roots[0] === first.at(-1)) await collect(ipfs.collector.collect(never))
    await ipfs.stop()
  }
  execFileSync('tar', ['-czf', OLD_FOLDER, '--owner=0', '--group=0', '--exclude=LOG*', '-C', folder, 'index', 'packs'])
  await rm(folder, { recursive: true })
}
