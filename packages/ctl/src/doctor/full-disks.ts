/** The `doctor` check for peers that are almost full. Its advice begins with the step that frees the most. */

import { formatBytes } from '@quorate/base/format-bytes'
import { lowOnSpace, type TreeUse } from './disk-use.ts'
import { type Facts, nameOf } from './facts.ts'
import { type Finding, problem } from './finding.ts'

const MAX_TREES = 3
const OTHERWISE =
  'remove files or pins, move pins to other peers with quorate-ctl peers rebalance, free space on the disk, or raise the storage limit of the peer'

export function fullDisks(facts: Facts): Finding[] {
  const { trees = [], pinnedBytes = {}, hasTrash = false } = facts.diskUse ?? {}
  return lowOnSpace(facts).map(({ peer, freeBytes, usedBytes }) => {
    const largest = trees
      .filter(({ removedBytes, holders }) => removedBytes > 0 && holders?.includes(peer) !== false)
      .sort((a, b) => b.removedBytes - a.removedBytes)
      .slice(0, MAX_TREES)
    // Pins may share blocks, so at least this much belongs to none of them.
    const unpinnedBytes = Math.max(0, usedBytes - (pinnedBytes[peer] ?? usedBytes))
    const steps = [
      { bytes: unpinnedBytes, text: collecting(unpinnedBytes, hasTrash) },
      ...largest.map((tree) => ({ bytes: tree.removedBytes, text: purging(tree) }))
    ].sort((a, b) => b.bytes - a.bytes)
    const free = `${nameOf(facts, peer)} has only ${formatBytes(freeBytes)} of its ${formatBytes(freeBytes + usedBytes)} of storage free`
    const advice = `${steps.map(({ text }) => text).join('; ')}. If that is not enough, ${OTHERWISE}`
    return problem('disk', [free, ...largest.map(sizesOf)].join('. '), advice)
  })
}

function collecting(bytes: number, hasTrash: boolean): string {
  const amount = bytes === 0 ? '' : ` (at least ${formatBytes(bytes)})`
  // The bytes may be plain garbage, and a purge cannot be undone.
  return hasTrash
    ? `delete unpinned blocks with quorate-ctl ipfs gc, and only if that frees too little, permanently empty the trash with quorate-ctl pin purge --all and collect again${amount && ` (together at least ${formatBytes(bytes)})`}`
    : `delete unpinned blocks${amount} with quorate-ctl ipfs gc`
}

const purging = ({ owner, removedBytes }: TreeUse): string =>
  `delete ${formatBytes(removedBytes)} of removed files with quorate-ctl files purge${owner && ` --owner ${owner}`} /`

const sizesOf = ({ owner, presentBytes, removedBytes }: TreeUse): string =>
  `${owner === '' ? "The operators' tree" : `The owner ${owner}`} has ${formatBytes(presentBytes)} present and ${formatBytes(removedBytes)} removed`
