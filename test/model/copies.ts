/** Finds out where content is: by what the peers say, and by reading their own stores. */

import { setTimeout as delay } from 'node:timers/promises'
import type { ShownPin } from './cluster.ts'
import { type Block, distinct } from './items.ts'
import { noteLastVersions } from './last-versions.ts'
import { ALL, type Claim, type Entry, ROOT } from './model.ts'
import type { Peer } from './peer.ts'
import { demand, demandNow, Violation, type World } from './world.ts'

/** The pinset, and the blocks of the model that each pin keeps by itself. */
export type Pinset = readonly (ShownPin & { readonly blocks: readonly Block[] })[]

/** @param shown - the pins, if the caller has just read them */
export async function readPinset({ cluster, entries }: World, shown?: readonly ShownPin[]): Promise<Pinset> {
  async function blocksOf({ cid, type, mode }: ShownPin): Promise<readonly Block[]> {
    const entry = entries.find(({ item }) => item.cid === cid)
    if (type === 'pin') return entry?.blocks(mode === 'direct' ? ROOT : ALL) ?? []
    if (type !== 'shard-pin') return []
    // A shard is a list of links.
    const list = (await Promise.all(cluster.running.map((peer) => peer.read(cid)))).find(Boolean)
    return entries.flatMap(({ item }) => item.blocks).filter(({ key }) => list?.includes(key, 0, 'hex'))
  }
  return await Promise.all(
    (shown ?? (await cluster.pins())).map(async (pin) => ({ ...pin, blocks: await blocksOf(pin) }))
  )
}

export const pinnedAt = ({ statuses }: ShownPin): Peer[] =>
  [...statuses].flatMap(([peer, status]) => (status === 'pinned' ? [peer] : []))

/** The pins that keep a block for an entry: its own, or shards if it is sharded. Those may belong to other roots too. */
export function pinsOf(pinset: Pinset, entry: Entry, { key }: Block): Pinset {
  const root = pinset.find(({ cid }) => cid === entry.item.cid)
  const pins = pinset.filter((pin) => pin === root || (root?.type === 'meta-pin' && pin.type === 'shard-pin'))
  return pins.filter(({ blocks }) => blocks.some((block) => block.key === key))
}

export const holdersOf = (pinset: Pinset, entry: Entry, block: Block): Peer[] => [
  ...new Set(pinsOf(pinset, entry, block).flatMap(pinnedAt))
]

/**
 * Lets all running peers read blocks. Sending their bytes takes most of the time, so only the judge compares those.
 *
 * @returns the peers that have each block
 */
export async function readCopies(
  world: World,
  blocks: readonly Block[],
  comparesBytes = false
): Promise<(block: Block) => Peer[]> {
  const found = new Map(blocks.map(({ key }): [string, Peer[]] => [key, []]))
  await Promise.all(
    world.cluster.running.map(async (peer) => {
      for (const block of distinct(blocks))
        if (await hasCopy(peer, block, comparesBytes)) found.get(block.key)!.push(peer)
    })
  )
  return ({ key }) => found.get(key)!
}

export async function hasCopy(peer: Peer, { cid, bytes }: Block, comparesBytes: boolean): Promise<boolean> {
  if (!comparesBytes) return await peer.has(cid)
  const copy = await peer.read(cid)
  demandNow(copy?.equals(bytes) !== false, 'wrong-bytes', `${peer.daemon.name} for ${cid}`)
  return copy !== undefined
}

/** The claim that an upload without `shard` has made. If it names no copies, sharded content keeps those that it has. */
export async function claimOfUpload(world: World, { item }: Entry, claim: Claim): Promise<Claim> {
  if (claim.copies !== Infinity) return claim
  const pins = await world.eventually(() => world.cluster.pins())
  const min = pins.find(({ cid, type }) => cid === item.cid && type === 'meta-pin')?.replicationFactorMin ?? -1
  return min < 0 ? claim : { ...claim, copies: min }
}

/** An upload that replaces lost shards may give the operators a claim for some seconds, which ends in their trash. */
export async function afterMending(world: World, entry: Entry): Promise<void> {
  if (!world.hadFault || entry.claims.has('operator')) return
  await world.eventually(async () => {
    const { claims } = await world.cluster.client().claims(entry.item.cid)
    const pin = claims.find(({ holder }) => holder === 'operators')?.pin
    const isBrief = pin?.type === 'meta-pin' && (pin.expireAtMs ?? Infinity) < Date.now() + 30_000
    entry.mayStay ||= isBrief
    demand(!isBrief, 'wrong-claims', `the operators keep their claim from the repair of ${entry.item.name}`)
  })
}

/** Whether an entry is sharded, and all copies of a shard's list are lost. Only an upload with a pin replaces shards. */
export async function hasLostShard(world: World, { item, owed }: Entry): Promise<boolean> {
  if (!world.hadLoss || owed === ALL) return false
  const pinset = await world.eventually(() => readPinset(world))
  const byCid = new Map<string | undefined, Pinset[number]>(pinset.map((pin) => [pin.cid, pin]))
  for (let pin = byCid.get(item.cid); pin !== undefined; pin = byCid.get(pin.reference))
    if (pin.type === 'shard-pin' && pin.blocks.length === 0) return true
  return false
}

/** Whether a new pin of this entry must succeed. This reads no damaged block, so that the damage stays silent. */
export async function isObtainable(world: World, entry: Entry, extent: number): Promise<boolean> {
  const { cluster } = world
  const blocks = entry.blocks(extent)
  if (!cluster.isWhole || cluster.peers.some((peer) => world.isHarmed(peer, blocks))) return false
  const owed = new Set(world.entries.flatMap((other) => other.blocks(other.owed)).map(({ key }) => key))
  const swept = new Set(
    world.entries.flatMap((other) => (other.mayBeSwept ? other.item.blocks : [])).map(({ key }) => key)
  )
  if (blocks.some(({ key }) => !owed.has(key) && (world.isCollecting || swept.has(key)))) return false
  const copiesOf = await readCopies(world, blocks)
  return blocks.every((block) => copiesOf(block).length > 0) && !(await hasLostShard(world, entry))
}

/** Like `pin add --wait`: the content is owed from the moment when a holder has it. */
export async function untilStored(world: World, entry: Entry): Promise<void> {
  const { extent } = entry.pin
  // A superseded recursive claim makes the whole pin recursive. If its content never arrived, no peer shows a later direct pin as pinned.
  if (entry.owed >= extent || (entry.superseded?.claim.extent ?? 0) > extent) return
  await world.eventually(async () => {
    const pinset = await readPinset(world)
    const copiesOf = await readCopies(world, entry.blocks(extent))
    const isHeld = (block: Block): boolean =>
      holdersOf(pinset, entry, block).some((peer) => copiesOf(block).includes(peer))
    if (entry.blocks(extent).every(isHeld)) return
    const copies = Object.values((await world.cluster.client().status(entry.item.cid)).peerMap)
    const statuses = copies.map(({ peername, status, error }) => `${peername}: ${status} ${error}`).join('; ')
    throw new Violation('not-fetched', `no peer pins ${entry.item.name}, although it was there. ${statuses}`)
  })
  entry.store(extent)
}

/**
 * Sends an upload, and fails as soon as its new pin lacks a block on all peers. An upload that has lost blocks would otherwise look for them for a minute,
 * and then fail like one on a busy machine.
 */
export async function watchUpload<T>(world: World, entry: Entry, send: () => Promise<T>): Promise<T> {
  const { cluster } = world
  const { cid, name, blocks } = entry.item
  const mayBeJudged = cluster.isWhole && !world.hadFault && !entry.mayBePinned && !entry.isOwned
  const answer = send()
  const ended = answer.then(
    () => true,
    () => true
  )
  while (mayBeJudged && !(await Promise.race([ended, delay(1000, false)]))) {
    if (!(await cluster.pins()).some((pin) => pin.cid === cid)) continue
    // A block that moves between two peers may be missed by one reading.
    const readings = [await readCopies(world, blocks), await readCopies(world, blocks)]
    const lost = blocks.filter((block) => readings.every((copiesOf) => copiesOf(block).length === 0))
    demandNow(lost.length === 0, 'lost-upload', `${name} is pinned, but ${lost.length} blocks of its upload are gone`)
  }
  return await answer
}

/** The peers whose copies `keep_removed` keeps if the pin is removed now. */
export async function holdersToKeep(world: World, entry: Entry): Promise<Peer[]> {
  const { cluster } = world
  if (!cluster.setup['keep-removed'] || entry.owed < ALL || entry.isOwned || world.takedown !== undefined) return []
  const pin = (await world.eventually(() => cluster.pins())).find(({ cid }) => cid === entry.item.cid)
  if (pin?.type !== 'pin' || pin.mode !== 'recursive') return []
  const isSound = (peer: Peer): boolean =>
    !peer.isDrained && !peer.missingDisk && !world.isHarmed(peer, entry.item.blocks)
  // The leader may still move a pin with allocations, after a fault or a drain.
  return pin.allocations.length === 0 || !world.hadFault ? pinnedAt(pin).filter(isSound) : []
}

/** Call it before a peer loses blocks. Content stays owed only if another holder has an unharmed copy of each. */
export async function harm(world: World, peer: Peer, lost: readonly Block[]): Promise<void> {
  const pinset = await world.eventually(() => readPinset(world))
  const keys = new Set(lost.map(({ key }) => key))
  world.hadFault = world.hadLoss = true
  world.harmed.set(peer, keys.union(world.harmed.get(peer) ?? new Set()))
  for (const entry of world.entries) {
    if (!entry.item.blocks.some(({ key }) => keys.has(key))) continue
    entry.parts.clear()
    entry.keepers.delete(peer.daemon.id)
    const isSafe = (block: Block): boolean => {
      const pins = pinsOf(pinset, entry, block)
      return pins.length > 0 && pins.every((pin) => pinnedAt(pin).some((it) => !world.isHarmed(it, entry.item.blocks)))
    }
    if (!entry.blocks(entry.owed).every(isSafe) && !(await hasSupersededCopy(world, entry))) entry.destroy()
  }
  noteLastVersions(world, peer)
}

/** A superseded claim has no status, so this reads the copies of its unharmed holders. */
async function hasSupersededCopy(world: World, entry: Entry): Promise<boolean> {
  const { cluster } = world
  if (entry.awaiting < entry.owed || entry.pin.extent > 0 || entry.superseded?.claim.copies !== Infinity) return false
  const blocks = entry.blocks(entry.owed)
  for (const peer of cluster.running.filter((it) => !world.isHarmed(it, blocks) && !it.isDrained))
    if ((await Promise.all(blocks.map(({ cid }) => peer.has(cid)))).every(Boolean)) return true
  return false
}
