/** Denying and erasing the first block of an item. Other items may have that block, or only those below it. */

import { setTimeout as delay } from 'node:timers/promises'
import { ApiError, type ErasureReport } from '@quorate/client'
import { block, collect, multihashOf } from '../../../packages/ipfs/test/blocks.ts'
import { withoutAttributes } from '../../../packages/ipfs/test/plain-unixfs.ts'
import { UNFETCHABLE } from '../items.ts'
import { ALL, type Entry, NOTHING } from '../model.ts'
import type { Peer } from '../peer.ts'
import type { Args } from '../script.ts'
import { checkRefused, checkWiped } from '../takedown.ts'
import { canChange } from '../trees.ts'
import { demand, type World } from '../world.ts'
import { FLAG, ITEM, type Operations, PEER, WRITER } from './operation.ts'
import { upload } from './pins.ts'

/** The milliseconds from the request to the kill. An erasure takes about as long as the last. */
const INTERRUPT = ['5', '20', '50', '100', '200']

const isNeeded = (entry: Entry): boolean =>
  entry.mayStay ||
  entry.superseded !== undefined ||
  entry.pin.extent + entry.kept + entry.dropped + entry.inherited > NOTHING

/** The keys of the files in these entries that differ from a variant only by a mode or a time, as WebDAV stores them. */
function withAttributes(entries: readonly Entry[], variants: ReadonlySet<string>): Set<string> {
  const found = entries
    .flatMap(({ item }) => item.blocks)
    .filter((one) => {
      const plain = withoutAttributes(one)
      return plain !== undefined && variants.has(multihashOf(block(plain, 0x70).cid))
    })
  return new Set(found.map(({ key }) => key))
}

/** The variants are those that can be computed, and the stored files that differ from them only by their attributes. */
function checkVariants({ entries, trees }: World, name: string, found: Set<string>, computed: Set<string>): void {
  const ofTrees = entries.filter(({ isOfTree }) => isOfTree)
  const kept = ofTrees.filter(({ pin, owed }) => trees.size > 0 && pin.extent === ALL && owed === ALL)
  const [least, most] = [kept, ofTrees].map((some) => computed.union(withAttributes(some, computed)))
  const message = `the variants of ${name} lack [${[...least!.difference(found)]}], and include [${[...found.difference(most!)]}]`
  demand(found.isSupersetOf(least!) && found.isSubsetOf(most!), 'not-erased', message)
}

/** Kills the asked peer during a request, and starts it again. @returns the answer, if it came before */
async function interrupted<T>(world: World, peer: Peer, afterMs: string, request: Promise<T>): Promise<T | undefined> {
  const answer = request.catch(() => undefined)
  await delay(Number(afterMs))
  world.hadFault = true
  await peer.daemon.stop('SIGKILL')
  await peer.start()
  await world.eventually(() => world.cluster.pins())
  return await answer
}

async function addAgain(world: World, entry: Entry, { at }: Args): Promise<void> {
  const error = await upload(world.cluster.client(at), entry, {}).catch((error: unknown) => error)
  demand(error instanceof ApiError && error.code === 'content-denied', 'served', `adding it again gives ${error}`)
}

/** Without a fault, the report names each pin and tree that had the block, and every member. */
function checkReport({ cluster, entries }: World, report: ErasureReport, hit: readonly Entry[], trees: number): void {
  const { removed, files = [], erasedAt, done } = report
  const expect = (isTrue: boolean, what: string) => demand(isTrue, 'false-report', `${what}: ${JSON.stringify(report)}`)
  for (const entry of entries.filter(({ claims, expiresAtMs }) => claims.size > 0 && expiresAtMs === Infinity))
    expect(removed.some(({ cid }) => cid === entry.item.cid) === hit.includes(entry), entry.item.name)
  expect(new Set(files.map(({ owner }) => owner)).size === trees, `${trees} trees had it`)
  expect(done && cluster.members.every(({ daemon }) => erasedAt.includes(daemon.id)), 'all members run')
}

export const takedownOperations: Operations = {
  /** It changes nothing in the model, because members keep denied blocks. */
  deny: {
    args: { item: ITEM, at: PEER },
    options: { interrupt: INTERRUPT.slice(0, 2), again: FLAG },
    async run(world, args) {
      const { cluster } = world
      const entry = await world.entry(args.item)
      if (!isNeeded(entry) || !cluster.isWhole) return false
      const deny = () => cluster.client(args.at).denials.add(entry.item.cid, 'a notice')
      const denial = args.interrupt && (await interrupted(world, cluster.peer(args.at), args.interrupt, deny()))
      if (!denial) await world.request(false, deny)
      world.takedown = { entry }
      await checkRefused(world, entry)
      if (args.again) await addAgain(world, entry, args)
      return true
    }
  },

  erase: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: { interrupt: INTERRUPT, again: FLAG, ...WRITER },
    async run(world, args) {
      const { cluster } = world
      const entry = await world.entry(args.item)
      const { cid, name, blocks } = entry.item
      const root = blocks[0]!
      const asked = () => cluster.client(args.at).denials.variants(cid)
      // As `quorate-ctl erase` does, it asks first. The peer cannot compute them if content is missing.
      const { cids: variants, error } =
        name === UNFETCHABLE ? { cids: [], error: 'none' } : (await world.request(false, asked))!
      const keys = new Set([root.key, ...variants.map(multihashOf)])
      const expected = new Set([root.key, ...(error === undefined ? await world.items.variantKeys(entry.item) : [])])
      checkVariants(world, name, keys, expected)
      const hit = world.entries.filter(({ item }) => item.blocks.some(({ key }) => keys.has(key)))
      // The manual does not say whether a search finds a pin that lacks content.
      const isInDoubt = hit.some((it) => isNeeded(it) && it.owed < ALL && !keys.has(it.item.blocks[0]!.key))
      const isProtected = hit.some(({ pin }) => pin.isProtected)
      if (name === UNFETCHABLE || isInDoubt || world.mayRefuseToDelete) return false
      if (isProtected && (!cluster.isWhole || world.hadFault)) return false
      const trees = [...world.trees.values()].filter(({ roots }) => roots.some((it) => hit.includes(it)))
      if (!trees.every((tree) => canChange(world, tree))) return false
      const peer = cluster.peer(args.at, cluster.running)
      const erase = async (): Promise<ErasureReport> => {
        const reports = await collect(cluster.client(args.at).denials.erase(cid, { variants }))
        const [removed, files] = [reports.flatMap((it) => it.removed), reports.flatMap((it) => it.files ?? [])]
        return { ...reports.at(-1)!, removed, files }
      }
      if (isProtected) {
        demand((await world.request(true, erase)) === undefined, 'weakened', `${name} was erased from a protected pin`)
        demand((await collect(cluster.client().denials.list())).length === 0, 'refused', `${name} is denied`)
        return true
      }

      for (const tree of trees) tree.erase(keys)
      const mayStay = new Set(world.entries.filter((it) => !hit.includes(it) && isNeeded(it)))
      // The trash keeps a replaced version whose successor was removed too early. The model may not know which came first.
      for (const old of world.replaced.difference(new Set(hit))) {
        const { claims } = await world.eventually(() => cluster.client().claims(old.item.cid))
        if (claims.some(({ holder }) => holder === 'trash')) mayStay.add(old)
      }
      const isUnneeded = ({ key }: typeof root): boolean =>
        !mayStay.values().some(({ item }) => item.blocks.some((block) => block.key === key)) &&
        !trees.some(({ stored }) => stored.values().some((file) => file.keys.has(key)))
      const isClear =
        entry.owed === ALL && !world.mayHaveLeftovers && !cluster.mayKeepGarbage && world.harmed.size === 0
      const wiped = isClear ? blocks.filter(isUnneeded) : [root]
      let report = args.interrupt && cluster.isWhole && (await interrupted(world, peer, args.interrupt, erase()))
      // The peers finish by themselves what is committed. Otherwise the operator repeats the command.
      const listed = report ? [] : await collect(cluster.client().denials.list({ eachCid: true }))
      if (!report && listed.filter(({ erased }) => erased).length < keys.size)
        report = await world.request(false, erase)
      if (report && !world.hadFault) checkReport(world, report, hit, trees.length)
      for (const other of hit) other.erase()
      world.takedown = { entry, erased: { blocks: wiped, entries: hit, trees } }
      if (report) {
        const { erasedAt, outstanding } = report
        await checkWiped(
          // A pin that only a peer which is down knows of may need the blocks below.
          cluster.isWhole && !world.hadFault ? wiped : [root],
          cluster.peers.filter(({ daemon }) => erasedAt.includes(daemon.id))
        )
        // The cluster still lists a client that `rebuild` has killed.
        const late = outstanding.filter(({ peer }) => cluster.members.some(({ daemon }) => daemon.id === peer))
        demand(world.hadFault || late.length === 0, 'not-erased', JSON.stringify(outstanding))
      }
      await checkRefused(world, entry)
      if (args.again && cluster.isWhole) await addAgain(world, entry, args)
      return true
    }
  }
}
