/**
 * What a stranger can get. Each block is in one of three classes:
 *
 * - It *must be public* if the cluster owes it for a recursive public claim.
 * - It *may be public* if somebody has published it, until its last public claim is gone and a collection has run.
 * - Every other block *must be withheld*, also if it is garbage.
 */

import { type Block, distinct, sampleOf } from './items.ts'
import { ALL, type Claim, type Entry, NOTHING, type Privacy } from './model.ts'
import type { Peer } from './peer.ts'
import { demand, demandNow, type World } from './world.ts'

/** The gateway's answers for a block that it does not have: with `only-if-cached`, and without. */
const [NOT_HERE, NOT_HELD] = [412, 404]

const keysOf = ({ entries }: World, extentOf: (entry: Entry) => number): Set<string> =>
  new Set(entries.flatMap((entry) => entry.blocks(extentOf(entry))).map(({ key }) => key))

const mustBePublic = (world: World) => keysOf(world, (it) => (it.isPublished && it.owed === ALL ? ALL : NOTHING))
const mayBePublic = (world: World) => keysOf(world, ({ exposed }) => exposed)

/** Whether every peer can read all its blocks. Reading a damaged block would also end the silence of its damage. */
const isSound = ({ cluster, harmed, takedown }: World): boolean =>
  cluster.isWhole && harmed.size === 0 && takedown === undefined

/**
 * Call it before a request for a pin by CID.
 *
 * @param own - the claim that the requester has
 * @param stated - the option `as`
 * @returns the privacy that the claim must get
 */
export function privacyOfPin(
  world: World,
  entry: Entry,
  extent: number,
  own?: Claim,
  stated?: string
): Privacy | undefined {
  const { key } = entry.item.blocks[0]!
  function decide(): Privacy | undefined {
    if (stated !== undefined) return stated as Privacy
    if (entry.mayStay && entry.exposed > NOTHING) return undefined
    if (own !== undefined) return own.privacy
    // After a fault, the peers may still be publishing their blocks again.
    if (mustBePublic(world).has(key)) return world.hadFault || entry.mayStay ? undefined : 'public'
    if (mayBePublic(world).has(key)) return undefined
    return keysOf(world, (it) => (it.isKeptPrivately ? it.owed : NOTHING)).has(key) ? 'private' : undefined
  }
  const privacy = decide()
  if (privacy !== 'private') entry.expose(extent)
  return privacy
}

/** @param check - `demandNow`, unless a collection may still be needed */
async function checkWithheld(
  world: World,
  peer: Peer,
  { cid, key }: Block,
  isLocal: boolean,
  check: typeof demand = demandNow
) {
  const status = await peer.statusForStranger(cid, isLocal)
  const names = world.entries
    .filter(({ item }) => item.blocks.some((it) => it.key === key))
    .map(({ item }) => item.name)
  const what = `${peer.daemon.name} answers a stranger with ${status} for the private block ${cid} of ${names}`
  check(status >= 400, 'leaked', what)
  // Any other error would reveal that the block exists.
  if (isSound(world) && !world.hadFault) demand(status === (isLocal ? NOT_HERE : NOT_HELD), 'revealed', what)
}

async function checkServed(peers: readonly Peer[], { cid }: Block, isLocal: boolean): Promise<void> {
  for (const peer of peers) if ((await peer.statusForStranger(cid, isLocal)) === 200) return
  demand(false, 'not-public', `a stranger does not get the public block ${cid}`)
}

const runningMembers = ({ cluster }: World): Peer[] => cluster.members.filter(({ isRunning }) => isRunning)

/** Asks each peer for blocks of its own store. */
async function ask(world: World, sample: (isWanted: (block: Block) => boolean) => Block[]): Promise<void> {
  const { mirror, storing } = world.cluster
  const [must, may] = [mustBePublic(world), mayBePublic(world)]
  const ever = keysOf(world, ({ everExposed }) => everExposed)
  const withheld = sample(({ key }) => !may.has(key))
  const unpublished = withheld.filter(({ key }) => !ever.has(key))
  // The mirror has its own pins and collections, so it may serve whatever was public once.
  const asked = [
    ...runningMembers(world).map((peer) => [peer, withheld] as const),
    ...(mirror?.peer.isRunning ? [[mirror.peer, unpublished] as const] : [])
  ]
  await world.eventually(async () => {
    for (const [peer, blocks] of asked) for (const block of blocks) await checkWithheld(world, peer, block, true)
    for (const { cid } of storing?.isRunning ? unpublished : [])
      demandNow(!(await storing!.has(cid)), 'leaked', `the storing member has got the private block ${cid}`)
  })
  if (!isSound(world)) return
  for (const block of sample(({ key }) => must.has(key)))
    await world.eventually(() => checkServed(world.cluster.peers, block, true))
}

/** For each sequence: the number of its steps, and the `changeCount` of each entry after the last one. */
const progress = new WeakMap<World, { steps: number; readonly counts: Map<Entry, number> }>()

/** Call it after each step. It asks for the first and one further block of the entries that the step has changed, and of one more. */
export async function askAsStranger(world: World): Promise<void> {
  const last = progress.getOrInsert(world, { steps: 0, counts: new Map() })
  const turn = ++last.steps
  const { entries } = world
  const touched = entries.filter((entry) => last.counts.get(entry) !== entry.changeCount)
  for (const entry of touched) last.counts.set(entry, entry.changeCount)
  await ask(world, (isWanted) => {
    const others = entries.filter((entry) => !touched.includes(entry) && entry.item.blocks.some(isWanted))
    const chosen = [...touched, ...others.slice(turn % others.length).slice(0, 1)]
    const lists = chosen.map(({ item }) => item.blocks.filter(isWanted)).filter(({ length }) => length > 0)
    return distinct(lists.flatMap((blocks) => [blocks[0]!, blocks.at(-1 - (turn % blocks.length))!]))
  })
}

/** Whether a collection deletes and withdraws everything that no claim of the model needs. */
const collectsAll = (world: World): boolean =>
  isSound(world) && !world.mayRefuseToDelete && !world.mayHaveLeftovers && !world.cluster.mayKeepGarbage

/** Call it when all blocks have been deleted. */
export function forgetExposure(world: World): void {
  if (collectsAll(world)) for (const entry of world.entries) entry.exposed = entry.open
}

/** Call it after a collection on all peers. Blocks without a public claim must be private again. */
export async function checkWithdrawn(world: World): Promise<void> {
  const before = mayBePublic(world)
  forgetExposure(world)
  const ended = before.difference(mayBePublic(world))
  const blocks = sampleOf(distinct(world.blocks).filter(({ key }) => ended.has(key)))
  let hasAsked = false
  await world.eventually(async () => {
    // A peer may have collected before it had acted on the removal of the pin.
    if (hasAsked) await world.cluster.client().repoGc()
    hasAsked = true
    for (const peer of runningMembers(world))
      for (const block of blocks) await checkWithheld(world, peer, block, true, demand)
  }, world.abandonedForMs)
}

/** Call it when the cluster has collected garbage and has recovered. It also lets one gateway ask the other members. */
export async function judgeAsStranger(world: World): Promise<void> {
  await checkWithdrawn(world)
  await ask(world, (isWanted) => sampleOf(distinct(world.blocks).filter(isWanted)))
  const may = mayBePublic(world)
  const peer = world.cluster.peers.at(-1)!
  for (const { item, owed, isPublished } of world.entries.filter(({ owed }) => owed > NOTHING)) {
    const withheld = item.blocks.find(({ key }) => !may.has(key))
    if (withheld !== undefined) await world.eventually(() => checkWithheld(world, peer, withheld, false))
    if (isPublished && owed === ALL) await world.eventually(() => checkServed([peer], item.blocks[0]!, false))
  }
}
