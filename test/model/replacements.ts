/** Follows the replacements of the operators that still wait for their new content. `operations/replace.ts` begins them. */

import { until } from '../e2e/support/daemon.ts'
import { isObtainable, readCopies, untilStored } from './copies.ts'
import type { Block } from './items.ts'
import { type Entry, NOTHING } from './model.ts'
import type { Peer } from './peer.ts'
import { demand, Violation, type World } from './world.ts'

/** Whether `pin why` shows the superseded claim. */
async function isWaiting({ cluster }: World, { item, superseded }: Entry): Promise<boolean> {
  await cluster.pins()
  const { claims } = await cluster.client().claims(item.cid)
  return claims.some(({ holder, id }) => holder === 'superseded' && id === superseded!.successor.item.cid)
}

/** Whether a name points to it. No replacement ends such a pin. */
export async function isNamed({ cluster, names }: World, { item }: Entry): Promise<boolean> {
  return names.size > 0 && (await cluster.client().claims(item.cid)).names.length > 0
}

/** Call it after a replacement. The leader looks at once, so a claim that it wrongly releases is gone within this time, before a later step can hide that. */
export async function watchSuperseded(world: World): Promise<void> {
  const waiting = world.entries.filter(({ awaiting }) => awaiting > NOTHING)
  const hasEnded = async (): Promise<boolean> =>
    (await Promise.all(waiting.map((entry) => isWaiting(world, entry)))).includes(false)
  if (waiting.length > 0) await until('a superseded claim has ended', hasEnded, 300, 100).catch(() => undefined)
}

/** The version that an entry waits for. If a successor is replaced too, and is not pinned again or published, it is the newer one. Undefined if there are several. */
function awaitedBy(entry: Entry): Entry | undefined {
  const seen = new Set([entry])
  let awaited = entry.superseded!.successor
  while (awaited.superseded !== undefined && !awaited.mayBePinned && !seen.has(awaited)) {
    if (awaited.isForked) return undefined
    seen.add(awaited)
    awaited = awaited.superseded.successor
  }
  return awaited
}

/** Whether the peers may have, or may get without a further step, the minimum of copies. This reads no damaged block, so that the damage stays silent. */
async function mayComplete(world: World, entry: Entry): Promise<boolean> {
  const { extent, copies } = entry.claims.get('operator')!
  const blocks = entry.blocks(extent)
  async function has(peer: Peer, block: Block): Promise<boolean> {
    if (peer.missingDisk !== undefined || world.isHarmed(peer, [block]) || world.takedown !== undefined) return true
    return peer.isRunning ? await peer.has(block.cid) : (await peer.placesOf(block)).length > 0
  }
  const { peers } = world.cluster
  const found = await Promise.all(peers.map((peer) => Promise.all(blocks.map((block) => has(peer, block)))))
  const holders = peers.filter(({ isRunning }, at) => isRunning || found[at]!.every(Boolean))
  const isThere = blocks.every((_, at) => found.some((ofPeer) => ofPeer[at]))
  return isThere && (copies === Infinity || holders.length >= copies)
}

/** Call it after each step. An older version must stay while the newer one cannot be complete, and must go once that has its copies or was removed. */
export async function settleReplacements(world: World): Promise<void> {
  const { cluster } = world
  const waiting = world.entries.flatMap((entry) =>
    entry.superseded ? [[entry, awaitedBy(entry), entry.superseded] as const] : []
  )
  for (const [entry, awaited] of waiting) {
    if (awaited === undefined || (await isNamed(world, entry))) {
      entry.doubtSuperseded()
      if (!(await world.eventually(() => isWaiting(world, entry)))) entry.endSuperseded()
      continue
    }
    const { name } = entry.item
    const claim = awaited.claims.get('operator')
    const isRemoved = !awaited.mayBePinned && !awaited.isOwned && awaited.superseded === undefined
    const isCompleting =
      claim !== undefined &&
      world.takedown === undefined &&
      cluster.takers.length === cluster.peers.length &&
      (awaited.pin.copies === Infinity || awaited.pin.copies <= cluster.peers.length) &&
      // A peer has one copy for all claims, so a direct pin is complete only together with a superseded recursive one.
      (await isObtainable(world, awaited, Math.max(awaited.pin.extent, awaited.superseded?.claim.extent ?? NOTHING)))
    if (isCompleting) await untilStored(world, awaited)
    // An older version of a chain follows the newest one only while the versions between them are incomplete.
    const isDirect = entry.superseded!.successor === awaited
    if (isRemoved || isCompleting) {
      await world.eventually(async () => {
        const why = `${awaited.item.name} ${isRemoved ? 'was removed' : 'has its copies'}`
        demand(!(await isWaiting(world, entry)), 'surplus', `${name} is still superseded, although ${why}`)
      })
      if (isRemoved) entry.cancelSuperseded()
      else entry.endSuperseded()
      continue
    }
    // In this order, because the claim ends only after the new content has arrived.
    const isShown = await world.eventually(() => isWaiting(world, entry))
    // It may expire in the middle of a later step.
    const isDue = (claim?.expiresAtMs ?? Infinity) < Date.now() + 600_000
    if (claim === undefined || isDue || (await mayComplete(world, awaited))) entry.doubtSuperseded()
    if (isShown) continue
    if (entry.superseded!.isCertain) await reportRelease(world, entry, awaited, isDirect)
    entry.endSuperseded()
  }
  if (waiting.some(([entry, , claim]) => entry.superseded && entry.superseded.successor !== claim.successor))
    await settleReplacements(world)
}

/** Shows what an early release costs, by collecting garbage. */
async function reportRelease(world: World, entry: Entry, awaited: Entry, isDirect: boolean): Promise<never> {
  await world.cluster.client().repoGc()
  const blocks = entry.blocks(entry.owed)
  const copiesOf = await readCopies(world, blocks)
  const lost = blocks.filter((block) => copiesOf(block).length === 0)
  const successor = `its ${isDirect ? '' : 'latest '}successor ${awaited.item.name}`
  const message = `${entry.item.name} was released before ${successor} had its copies. ${lost.length} of its ${blocks.length} blocks are gone`
  throw new Violation('released-early', message, true)
}

/** A superseded claim has its copies repaired. Call it when all peers run. */
export function checkSuperseded(world: World, entry: Entry, copiesOf: (block: Block) => Peer[]): void {
  if (entry.awaiting === NOTHING || entry.owed < entry.awaiting) return
  const wanted = Math.min(entry.superseded!.claim.copies, world.cluster.peers.length)
  for (const block of entry.blocks(entry.awaiting)) {
    const { length } = copiesOf(block)
    demand(
      length >= wanted,
      'few-copies',
      `block ${block.cid} of the superseded ${entry.item.name} has ${length} of ${wanted} copies`
    )
  }
}
