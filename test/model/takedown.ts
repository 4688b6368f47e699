/**
 * A denial or an erasure, which lasts through the following steps. The model reads blocks through the gateway, so it ends before a step that reads or adds
 * content, and is judged then.
 */

import { collect } from '../../packages/ipfs/test/blocks.ts'
import type { Block } from './items.ts'
import type { Entry } from './model.ts'
import { checkOwners } from './owners.ts'
import type { Tree } from './tree.ts'
import { followTree } from './trees.ts'
import { demand, type World } from './world.ts'

export interface Takedown {
  readonly entry: Entry
  /** For an erasure: the blocks that no pack may have afterwards, the entries whose claims end, and the trees that lose files. */
  readonly erased?: {
    readonly blocks: readonly Block[]
    readonly entries: readonly Entry[]
    readonly trees: readonly Tree[]
  }
}

export const DURING_TAKEDOWN: readonly string[] =
  'gc auto-gc rm purge protect unprotect restart stop toggle-disk drain undrain rebalance join await-expiry'.split(' ')

export async function checkRefused(world: World, { item }: Entry): Promise<void> {
  await world.eventually(async () => {
    for (const peer of world.cluster.running)
      demand(await peer.refuses(item.cid), 'served', `${peer.daemon.name} does not refuse ${item.name}`)
  })
}

/** @param peers - those that must have erased it */
export async function checkWiped(blocks: readonly Block[], peers: World['cluster']['peers']): Promise<void> {
  for (const peer of peers)
    for (const block of blocks)
      demand((await peer.placesOf(block)).length === 0, 'not-erased', `${peer.daemon.name} has block ${block.cid}`)
}

/** No command is repeated, so the peers that were down or killed must finish an erasure by themselves. */
export async function endTakedown(world: World): Promise<void> {
  const { cluster, takedown } = world
  if (takedown === undefined) return
  const { entry, erased } = takedown
  if (erased !== undefined) {
    await cluster.mend()
    await world.eventually(async () => {
      await checkWiped(erased.blocks, cluster.peers)
      const left = (await cluster.pins()).find(({ cid }) => erased.entries.some(({ item }) => item.cid === cid))
      demand(left === undefined, 'not-erased', `${left?.cid} is still pinned`)
      for (const { daemon } of cluster.peers) {
        const { state } = (await collect(daemon.client.workers())).find(({ name }) => name === 'erasing') ?? {}
        demand(state === 'idle', 'not-erased', `the worker of ${daemon.name} is ${state}`)
      }
    }, world.abandonedForMs)
    for (const tree of erased.trees) await followTree(world, tree, world.hadFault)
    // No search finds an entry whose content is collected.
    const cids = erased.entries.map(({ item }) => item.cid)
    for (const owner of cluster.setup['keep-removed'] ? [] : world.owners.keys())
      await world.request(false, () => collect(cluster.client(undefined, owner).purgePins({ cids })))
    if (world.owners.size > 0) await world.eventually(() => checkOwners(world))
  }
  await checkRefused(world, entry)
  await world.request(false, () => cluster.client().denials.remove(entry.item.cid))
  world.takedown = undefined
  await world.eventually(async () => {
    await cluster.pins()
    // A client gets the list of denials by a stream of its own, a moment after the pinset.
    for (const peer of cluster.running.filter(({ isClient }) => isClient))
      demand(!(await peer.refuses(entry.item.cid)), 'stuck', `${peer.daemon.name} still refuses ${entry.item.name}`)
  })
}
