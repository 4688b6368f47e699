/**
 * Pins and unpins random DAGs that share blocks on an embedded node, and collects garbage at the same time. As a program, it continues until it is
 * killed.
 *
 *   churn.ts <folder> <seed>
 */

import { setImmediate as turn } from 'node:timers/promises'
import type { IpfsBlock } from '../../../src/connector.ts'
import { parseCid } from '../../../src/dag/cids.ts'
import type { EmbeddedNodeInit } from '../../../src/embedded/init.ts'
import { EmbeddedNode, type NodeEmbedder } from '../../../src/embedded/node.ts'
import type { CountLimits } from '../../../src/embedded/store/count-tables.ts'
import { collect, node, streamOf } from '../../blocks.ts'
import { quiet } from '../embedded-node.ts'

export interface Root {
  readonly cid: string
  /** All blocks of the DAG. */
  readonly blocks: readonly IpfsBlock[]
}

/** The generator mulberry32. Returns numbers in [0, 1) that depend only on the seed. */
export function randomOf(seed: number): () => number {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

/** DAGs of up to four levels. Each node links to some nodes of the lower levels, so that DAGs share blocks. */
export function forest(seed: number): readonly Root[] {
  const random = randomOf(seed)
  const made: { readonly block: IpfsBlock; readonly below: ReadonlySet<IpfsBlock> }[] = []
  for (let i = 0; i < 80; i++) {
    const isLeaf = i < 30
    const leafBytes = i % 15 === 0 ? 1024 * 1024 : 1
    const children = isLeaf ? [] : Array.from({ length: 1 + random() * 4 }, () => made[Math.floor(random() * i)]!)
    const block = node(
      [...new Set(children)].map((child) => child.block),
      Buffer.alloc(isLeaf ? leafBytes + random() * 3000 : 8, `${seed}/${i}`)
    )
    made.push({ block, below: new Set([block, ...children.flatMap(({ below }) => [...below])]) })
  }
  return made.slice(50).map(({ block, below }) => ({ cid: block.cid, blocks: [...below] }))
}

/** Gives every DAG a table of reference counts, and makes many changes take several batches. */
export const SMALL_TABLES: CountLimits = { minBlocks: 1, batchEntries: 16 }

export type ChurnEvent = 'pinned' | 'unpinning' | 'unpinned' | 'collected'

/** Runs four loops that pin and unpin different roots, and one that collects garbage, until the signal aborts. */
export async function churn(
  ipfs: EmbeddedNode,
  roots: readonly Root[],
  seed: number,
  signal: AbortSignal,
  onEvent: (event: ChurnEvent, cid: string) => void
): Promise<void> {
  const never = new AbortController().signal
  let holds = 0
  const change = async (mine: readonly Root[], random: () => number, lineage: string | undefined): Promise<void> => {
    while (!signal.aborted) {
      const { cid, blocks } = mine[Math.floor(random() * mine.length)]!
      if (ipfs.pins.get(parseCid(cid)) !== undefined) {
        onEvent('unpinning', cid)
        await ipfs.pinner.unpin(cid)
        onEvent('unpinned', cid)
      } else {
        const hold = holds++
        await ipfs.uploads.put(streamOf(blocks), hold, never)
        // The hold lasts until the pin is complete, because no other node could provide blocks that are deleted before.
        await ipfs.pinner.pin(cid, { mode: 'recursive', lineage }, never, () => undefined)
        ipfs.uploads.end(hold)
        onEvent('pinned', cid)
      }
    }
  }
  const collectGarbage = async (): Promise<void> => {
    while (!signal.aborted) {
      const removed = await collect(ipfs.collector.collect(never))
      onEvent('collected', String(removed.length))
      await turn()
    }
  }
  const loops = [0, 1, 2, 3].map((loop) =>
    change(
      roots.filter((_root, i) => i % 4 === loop),
      randomOf(seed + loop),
      // Two of the loops pin by difference, if the node keeps tables for DAGs as small as these.
      loop < 2 ? `loop ${loop}` : undefined
    )
  )
  await Promise.all([...loops, collectGarbage()])
}

export async function startNode(
  folder: string,
  storageMaxBytes = 0,
  embedder: Partial<NodeEmbedder> = {},
  init: Partial<EmbeddedNodeInit> = {},
  logger = quiet,
  countLimits: CountLimits = {}
): Promise<EmbeddedNode> {
  const ipfs = new EmbeddedNode(
    { folder, network: 'private', listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'], storageMaxBytes, ...init },
    logger,
    {
      missingPins: async function* () {},
      onPinsLost: () => undefined,
      onStuck: (error) => {
        throw error
      },
      ...embedder
    },
    countLimits
  )
  await ipfs.start()
  return ipfs
}

if (import.meta.main) {
  const [folder, seed] = process.argv.slice(2)
  if (folder === undefined || seed === undefined) throw new Error('usage: churn.ts <folder> <seed>')
  const ipfs = await startNode(folder)
  await churn(ipfs, forest(1), Number(seed), new AbortController().signal, (event, cid) =>
    process.stdout.write(`${event} ${cid}\n`)
  )
}
