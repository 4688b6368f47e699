/**
 * The option `writer`: small writes to the operators' tree go on for as long as a step of maintenance runs. Each write
 * must succeed and last, and the step must end although the tree never stands still.
 */

import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import type { Peer } from '../peer.ts'
import type { Args, Step } from '../script.ts'
import { endTakedown } from '../takedown.ts'
import type { Tree } from '../tree.ts'
import { canChange, followTree, minimumOf } from '../trees.ts'
import { demandNow, Violation, type World } from '../world.ts'
import { treeOperations } from './trees.ts'

/** The first writes follow each other at once, so that they also meet a short step. Each pause is 10 ms longer, up to this. */
const MAX_PAUSE_MS = 250
/** A check of a file with so many blocks outlasts several writes on a slow disk. */
const BALLAST_BLOCKS = 400
/** The share of the patience within which the step must end. Its command is killed when all of it has passed. */
const PATIENCE_SHARE = 0.75

/** The steps that take a peer's copies away, and those that let peers check their copies. */
const MOVES = ['drain', 'peers-rm']
const CHECKS = [...MOVES, 'tree-repair']

/** Whether nothing but the writer could keep a step from ending. */
const isSound = ({ cluster, harmed, takedown, isComplete, mayHaveLeftovers, entries }: World): boolean =>
  cluster.isWhole &&
  cluster.takers.length === cluster.peers.length &&
  harmed.size === 0 &&
  takedown === undefined &&
  isComplete &&
  !mayHaveLeftovers &&
  entries.every(({ kept, owed }) => kept <= owed)

/** Writes a new file, or with every fourth write replaces one. */
async function write(world: World, tree: Tree, { daemon }: Peer): Promise<void> {
  const number = ++world.treeChanges
  const [path, data] = [`/log/${number % 4 === 0 ? 'last' : number}`, Buffer.from(`change ${number}`)]
  await daemon.client.files.write(path, data, { create: true, parents: true, truncate: true }).catch((error) => {
    throw new Violation('error', `a write beside the step has failed: ${error}`, true)
  })
  tree.put(path, new Map([['', data]]))
  tree.copies ??= Infinity
}

/** The model does not follow this file, because it would read all those blocks in each of its checks. */
async function addBallast({ daemon: { client } }: Peer): Promise<() => Promise<void>> {
  const source = { path: 'ballast', content: randomBytes(32 * BALLAST_BLOCKS) }
  const added = await collect(client.add([source], { noPin: true, chunker: 'size-32', rawLeaves: true }))
  await client.files.cp(`/ipfs/${added.at(-1)!.cid}`, '/ballast')
  return async () => {
    await client.files.keep(0)
    await client.files.rm('/ballast')
    await client.files.keep('default')
  }
}

/** Runs a step beside the writer. If the writes may rightly fail, or the step may rightly wait, it runs without one. */
export async function whileWriting(
  world: World,
  { name, args }: Step,
  run: (args: Args) => Promise<boolean>
): Promise<boolean> {
  const { cluster } = world
  const staying = cluster.peers.filter((peer) => !MOVES.includes(name) || peer !== cluster.peer(args.peer))
  const mayWrite = isSound(world) && staying.length > 0 && args.interrupt === undefined
  if (!mayWrite || !canChange(world, world.tree(undefined))) return await run({ ...args, writer: undefined })
  const tree = world.tree(undefined)
  if (minimumOf(world, tree.copies) > staying.length) await treeOperations['tree-copies']!.run(world, { copies: '1' })
  const peer = cluster.peer(args.at, staying)
  await write(world, tree, peer)
  await followTree(world, tree)
  const removeBallast = CHECKS.includes(name) ? await addBallast(peer) : undefined

  const [versions, backups] = [[tree.saved()], world.backups.length]
  const endMs = performance.now() + PATIENCE_SHARE * world.patienceMs
  let hasEnded = false
  async function keepWriting(): Promise<void> {
    for (let count = 0; !hasEnded; count++) {
      demandNow(performance.now() < endMs, 'endless', `${name} has not ended during ${count} writes`)
      await write(world, tree, peer)
      if (name === 'backup') {
        await followTree(world, tree)
        versions.push(tree.saved())
      }
      await delay(Math.min(MAX_PAUSE_MS, 10 * count))
    }
  }
  const step = run(args).finally(() => {
    hasEnded = true
  })
  for (const outcome of await Promise.allSettled([keepWriting(), step]))
    if (outcome.status === 'rejected') throw outcome.reason

  const saved = world.backups[backups]?.trees.find(({ owner }) => owner === undefined)
  if (saved !== undefined) saved.candidates = versions
  await removeBallast?.()
  await endTakedown(world)
  await followTree(world, tree)
  return true
}
