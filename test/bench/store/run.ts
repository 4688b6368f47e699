/**
 * The benchmarks of the block store. All stores are filled first and at once. The measurements then run one after the
 * other. Called by `../run.ts`.
 *
 * They measure one peer from outside, through its API, its gateway and `/proc`, so they need Linux.
 *
 *   npm run bench -- --only=store-sizes --blocks=100000,1000000 --kubo-blocks=100000
 *   npm run bench -- --only=store-background,store-index --part-blocks=1000000
 *   npm run bench -- --only=store-packs --packs=100000
 *   npm run bench -- --only=store-pins --pins=100000
 *
 * The content is files of 1,000 blocks with CID version 0, and every hundredth has no pin. A leaf has 128 bytes and not
 * 256 KiB, so the results show the cost per block rather than the cost per byte. The benchmark writes packs and a
 * sorted index directly. Kubo gets the same blocks by `dag import`, and an empty `--kubo-blocks=` leaves it out. Both
 * have their files in the page cache. A hard disk, or an index that does not fit into memory, is slower.
 *
 * - `store-sizes`: the time until READY and until the peer uses less than 4 % of a processor, its anonymous memory,
 *   2,000 random reads one at a time, and a collection of 1 %.
 * - `store-background`: 100 reads and 33 uploads of 10 KB a second at a peer with 200,000 small blocks and 2 GiB of
 *   large ones, in phases of 15 s, without waiting for answers. The goal is at most twice the p99 during a scrub, a
 *   collection or a compaction.
 * - `store-packs`: a start with a million packs of one block. The goal is READY within 5 s.
 * - `store-pins`: a collection of two million blocks, of which 99 % have a pin of their own, also after a lost index.
 *   The goal is that the memory rises by at most 128 MB.
 * - `store-index`: a start after the index of 200,000 blocks was deleted.
 */

import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { printMachine } from '../support/machine.ts'
import { measureBackground } from './background.ts'
import { FILE_BLOCKS, type FilledNode, fillKubo, fillPeer } from './nodes.ts'
import { measureManyPins } from './pins.ts'
import { secondsSince } from './probes.ts'
import { drawSizes, measureLostIndex, measureManyPacks, measureSize, type SizeFigures } from './sizes.ts'

export const storeNames = ['store-sizes', 'store-background', 'store-packs', 'store-index', 'store-pins']

export interface StoreInit {
  readonly short: boolean
  /** The sizes of `store-sizes`. The other parts use `partBlocks`. */
  readonly blocks: readonly number[] | undefined
  readonly kuboBlocks: readonly number[] | undefined
  readonly partBlocks: number | undefined
  readonly packs: number | undefined
  readonly pins: number | undefined
}

/** Resolves to its measurement when its store is filled. */
type Part = Promise<() => Promise<void>>

const filesOf = (blocks: number): number => Math.max(2, Math.round(blocks / FILE_BLOCKS))

export async function runStoreBench(names: readonly string[], init: StoreInit): Promise<void> {
  if (!storeNames.some((name) => names.includes(name))) return
  const { short } = init
  const {
    blocks = short ? [60_000] : [100_000, 1_000_000, 10_000_000],
    kuboBlocks = short ? [2_000] : [100_000, 1_000_000],
    partBlocks = short ? 20_000 : 200_000,
    packs = short ? 1_000 : 1_000_000,
    pins = short ? 2_000 : 2_000_000
  } = init
  console.log('store: one peer, with leaves of 128 bytes')
  await printMachine(tmpdir())
  const startMs = performance.now()
  await using nodes = new AsyncDisposableStack()
  const parts: Part[] = []
  const plan = <Node extends FilledNode>(
    filling: Promise<Node | undefined>,
    measure: (node: Node) => Promise<void>
  ): void => {
    const part = async (): Part => {
      const own = nodes.use(new AsyncDisposableStack())
      const node = own.use(await filling)
      return async () => {
        if (node !== undefined) await measure(node)
        await own.disposeAsync()
        // No measurement waits for the writes of the one before.
        execFileSync('sync')
      }
    }
    parts.push(part())
  }
  const sizes: SizeFigures[] = []
  const addSize = async (node: FilledNode): Promise<void> => {
    sizes.push(await measureSize(node))
  }
  const files = filesOf(partBlocks)
  if (names.includes('store-background')) {
    plan(fillPeer({ files, largeFiles: short ? 64 : 512 }), async (peer) =>
      console.table(await measureBackground(peer, short ? 2_000 : 15_000))
    )
  }
  if (names.includes('store-index'))
    plan(fillPeer({ files }), async (peer) => console.table([await measureLostIndex(peer)]))
  if (names.includes('store-packs'))
    plan(fillPeer({ packs }), async (peer) => console.table([await measureManyPacks(peer, packs)]))
  if (names.includes('store-pins'))
    plan(fillPeer({ pins }), async (peer) => console.table(await measureManyPins(peer, pins)))
  if (names.includes('store-sizes')) {
    for (const count of kuboBlocks) plan(fillKubo(filesOf(count)), addSize)
    for (const count of blocks) plan(fillPeer({ files: filesOf(count) }), addSize)
  }
  // If one fails, the others must still be removed.
  await Promise.allSettled(parts)
  const measurements = await Promise.all(parts)
  execFileSync('sync')
  console.log(`  filled in ${secondsSince(startMs)} s`)
  for (const measure of measurements) await measure()
  if (sizes.length > 0) drawSizes(sizes)
  console.log(`  ${secondsSince(startMs)} s in all`)
}
