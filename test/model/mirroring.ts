/** What the manual promises for a mirror: it gets the pins of its source, keeps what the source keeps or has lost, and drops what the source has removed. */

import type { Pin } from '@quorate/client'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import { inlineCid } from '../e2e/support/content.ts'
import { until } from '../e2e/support/daemon.ts'
import { hasCopy } from './copies.ts'
import { distinct } from './items.ts'
import { GOLD, type Mirror } from './mirror.ts'
import { ALL, type Entry, merge, NOTHING, ROOT } from './model.ts'
import { demand, demandNow, type World } from './world.ts'

/** A copy is not demanded if it expires sooner than this. */
const MARGIN_MS = 2000
/** A marker that has not arrived after this time is followed by another one. */
const MARKER_MS = 2000
const BURST = 16

/** The mirror learns of a new IPFS node in the source only after a while. */
const LEARNING_MS = 30_000

let markers = 0

export const mirroredPins = ({ peer }: Mirror): Promise<Pin[]> =>
  collect(peer.daemon.client.allocations({ consistency: 'local' }))

const extentOf = (pin: Pin | undefined): number => (pin === undefined ? NOTHING : pin.mode === 'direct' ? ROOT : ALL)

/** Waits until the mirror has applied all earlier changes of the source, by pinning a marker there and waiting for its copy. */
export async function untilFollowed(world: World, mirror: Mirror): Promise<void> {
  await world.eventually(async () => {
    const client = world.cluster.client()
    const marker = inlineCid(++markers)
    await client.pin(marker, { name: GOLD })
    const isCopied = async (): Promise<boolean> => (await mirroredPins(mirror)).some(({ cid }) => cid === marker)
    const hasArrived = await until('the marker is copied', isCopied, MARKER_MS, 10).catch(() => false)
    await world.eventually(async () => {
      if ((await collect(client.allocations())).some(({ cid }) => cid === marker)) await client.unpin(marker)
    })
    demand(hasArrived, 'mirror-behind', 'the mirror does not copy a new pin')
  })
}

/** Pins markers in quick succession, so that some arrive while the mirror commits others. It applies changes in order, so it must have them all before a later one. */
async function checkBurst(world: World, mirror: Mirror): Promise<void> {
  const client = world.cluster.client()
  const cids = Array.from({ length: BURST }, () => inlineCid(++markers))
  for (const cid of cids) await world.request(false, () => client.pin(cid, { name: GOLD }))
  await untilFollowed(world, mirror)
  const copies = new Set((await world.eventually(() => mirroredPins(mirror))).map(({ cid }) => cid))
  const { length } = cids.filter((cid) => !copies.has(cid))
  demandNow(length === 0, 'mirror-missed', `the mirror follows, but lacks ${length} of ${BURST} earlier pins`)
  for (const cid of cids) await world.request(false, () => client.unpin(cid))
}

/** Ends the promises for the copies whose pins the source has removed or changed. */
function releaseCopies({ copies, outdated, removedRule }: Mirror, source: readonly Pin[]): void {
  for (const [entry, copy] of copies) {
    const pin = source.find(({ cid }) => cid === entry.item.cid)
    const needed = Math.max(merge([...entry.claims.values()]).extent, entry.awaiting)
    const isOrphan = copy.isOrphan && pin === undefined && needed === NOTHING
    const extent = isOrphan ? copy.extent : Math.min(copy.extent, needed)
    const expiresAtMs = Math.min(copy.expiresAtMs, entry.expiresAtMs)
    // A pin with another name or mark may be one that no rule selects.
    const isChanged = pin !== undefined && (pin.name !== copy.name || 'mirrored-from' in pin.metadata)
    const successor = entry.claims.size === 0 ? copy.successor : undefined
    if (extent === NOTHING && successor !== undefined && expiresAtMs === Infinity) outdated.set(entry, successor)
    if (extent === NOTHING || isChanged || expiresAtMs < Date.now() + MARGIN_MS) copies.delete(entry)
    else copies.set(entry, { ...copy, extent, expiresAtMs, isOrphan, successor })
  }
  for (const [old, successor] of outdated) {
    // A later request for the successor, or its removal, ends the connection between the two.
    const pin = source.find(({ cid }) => cid === successor.item.cid)
    const isLinked = pin?.pinUpdate === old.item.cid && pin.expireAtMs === undefined && successor.claims.has('operator')
    if (!isLinked || removedRule !== undefined || old.pin.extent > NOTHING) outdated.delete(old)
  }
}

async function checkOutdated(world: World, mirror: Mirror): Promise<void> {
  for (const [old, successor] of mirror.outdated) {
    const { claims } = await world.eventually(() => mirror.peer.daemon.client.claims(old.item.cid))
    const isKept = claims.some(({ holder }) => holder !== 'trash')
    const message = `the mirror has dropped ${old.item.name} before it had its successor ${successor.item.name}`
    demandNow(
      isKept || (await hasBlocks(mirror, successor, successor.claims.get('operator')!.extent)),
      'mirror-dropped',
      message
    )
  }
  mirror.outdated.clear()
}

/** Call it after each step. If the mirror runs, this waits for the copies of the new pins, and checks that the other copies are still pinned. */
export async function followSource(world: World): Promise<void> {
  const { cluster, entries } = world
  const { mirror } = cluster
  if (mirror === undefined) return
  const source = await world.eventually(() => cluster.pins())
  releaseCopies(mirror, source)
  if (mirror.mayKeepAll || mirror.removedRule) for (const entry of entries) mirror.mayStay.add(entry)
  if (!mirror.peer.isRunning) return
  await untilFollowed(world, mirror)
  mirror.mayKeepAll = false
  releaseCopies(mirror, source)
  await checkOutdated(world, mirror)
  await checkCopies(world, mirror)
  for (const entry of entries) {
    const pin = source.find(({ cid }) => cid === entry.item.cid)
    const { extent } = merge([...entry.claims.values()])
    if (pin === undefined || extent === NOTHING || 'mirrored-from' in pin.metadata) continue
    if (mirror.removedRule === 'all' && pin.name !== GOLD) continue
    const isDue = (): boolean => entry.expiresAtMs < Date.now() + MARGIN_MS
    const canSupply = cluster.isWhole && world.takedown === undefined && world.harmed.size === 0
    const isOwed = canSupply && entry.owed >= entry.pin.extent
    await world.eventually(async () => {
      const copy = (await mirroredPins(mirror)).find(({ cid }) => cid === pin.cid)
      demand(isDue() || extentOf(copy) >= extent, 'mirror-missed', `the mirror follows, but lacks ${entry.item.name}`)
      if (isDue() || !isOwed) return
      demand(await isWhole(mirror, entry, extent), 'not-fetched', `the mirror does not fetch ${entry.item.name}`)
      mirror.copies.set(entry, { extent, expiresAtMs: entry.expiresAtMs, name: pin.name, isOrphan: false })
    }, LEARNING_MS)
  }
}

/** Whether the mirror shows a pin as complete, and has its blocks. */
async function isWhole(mirror: Mirror, entry: Entry, extent: number): Promise<boolean> {
  const { client, id } = mirror.peer.daemon
  const { peerMap } = await client.status(entry.item.cid, { local: true })
  return peerMap[id]?.status === 'pinned' && (await hasBlocks(mirror, entry, extent))
}

async function hasBlocks({ peer }: Mirror, entry: Entry, extent: number, comparesBytes = false): Promise<boolean> {
  return (await Promise.all(entry.blocks(extent).map((block) => hasCopy(peer, block, comparesBytes)))).every(Boolean)
}

/** Checks that each promised copy has a claim and its blocks. */
export async function checkCopies(world: World, mirror: Mirror, comparesBytes = false): Promise<void> {
  const own = [...mirror.own].map((entry) => [entry, { extent: ALL, expiresAtMs: Infinity }] as const)
  for (const [entry, { extent, expiresAtMs }] of [...mirror.copies, ...own]) {
    const { cid, name } = entry.item
    const { claims } = await world.eventually(() => mirror.peer.daemon.client.claims(cid))
    const hasContent = await hasBlocks(mirror, entry, extent, comparesBytes)
    if (expiresAtMs < Date.now() + MARGIN_MS) continue
    const isClaimed = claims.some(({ holder, pin }) => holder !== 'trash' && extentOf(pin) >= extent)
    demandNow(isClaimed, 'mirror-dropped', `the mirror has dropped its copy of ${name}`)
    demandNow(hasContent, 'mirror-lost', `the mirror has lost blocks of ${name}`)
  }
}

/** Starts the mirror, collects its garbage, and checks that it has exactly the copies that it should. */
export async function judgeMirror(world: World): Promise<void> {
  const { cluster, entries } = world
  const { mirror } = cluster
  if (mirror === undefined) return
  if (!mirror.peer.isRunning) await mirror.restart()
  await checkBurst(world, mirror)
  await followSource(world)
  await mirror.peer.daemon.client.repoGc()
  await checkCopies(world, mirror, true)
  await world.eventually(async () => {
    const [source, copies] = [await cluster.pins(), await mirroredPins(mirror)]
    // The mirror keeps an older version until it has its own copies of the newer one.
    const isFetching = (await collect(mirror.peer.daemon.client.statusAll())).some(({ peerMap }) =>
      Object.values(peerMap).some(({ status }) => status !== 'pinned')
    )
    for (const entry of entries) {
      const isIn = (pins: readonly Pin[]): boolean => pins.some(({ cid }) => cid === entry.item.cid)
      const mayBeThere = isIn(source) || entry.superseded || mirror.mayStay.has(entry) || mirror.own.has(entry)
      const isSurplus = isIn(copies) && !mayBeThere && !(isFetching && world.replaced.has(entry))
      demand(!isSurplus, 'mirror-surplus', `the mirror keeps ${entry.item.name}, which the source has removed`)
    }
  })
}

/** Call it when the source has no pins any more. It checks that the copies go, and leaves the mirror empty and with both rules. */
export async function emptyMirror(world: World): Promise<void> {
  const { cluster, entries } = world
  const { mirror } = cluster
  // The source has removed their pins, so the mirror no longer owes these copies.
  mirror?.copies.clear()
  if (mirror === undefined || cluster.isUsedUp) return
  const { client } = mirror.peer.daemon
  if (mirror.removedRule !== undefined) {
    mirror.removedRule = undefined
    await mirror.restart()
  }
  await untilFollowed(world, mirror)
  await world.eventually(async () => {
    for (const { cid } of await mirroredPins(mirror)) {
      const entry = entries.find(({ item }) => item.cid === cid)
      const mayStay = entry === undefined || mirror.mayStay.has(entry) || mirror.own.has(entry)
      demand(mayStay, 'mirror-surplus', `after all removals, the mirror keeps ${entry?.item.name}`)
      await client.unpin(cid)
    }
    // A comparison takes a removal beside a new pin for a replacement. If that pin goes too, the trash keeps the older one.
    await collect(client.purgePins({ all: true }))
    await client.repoGc()
    for (const { cid } of distinct(world.blocks))
      demand(!(await mirror.peer.has(cid)), 'garbage', `after all removals, the mirror keeps ${cid}`)
  })
  for (const promises of [mirror.own, mirror.mayStay]) promises.clear()
}
