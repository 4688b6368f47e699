/** The versions of the name `site`, and a follow of the name `feed`. */

import type { NameVersions } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { afterMending, hasLostShard, isObtainable, readCopies, untilStored } from '../copies.ts'
import { checkContent } from '../judge.ts'
import { ALL, type Claim, type Entry, ONE_COPY } from '../model.ts'
import { demand, demandNow, type World } from '../world.ts'
import { COPIES, FLAG, ITEM, lacksPeers, type Operations, PEER, pinOptions } from './operation.ts'
import { upload } from './pins.ts'

/** The leader looks a followed name up at most so often. */
const LOOKUP_MS = 5000

export async function pathOf(world: World, label: string): Promise<string> {
  if (!world.names.has(label)) {
    const name = await world.request(false, () => world.cluster.client().names.create(label))
    world.names.set(label, `/ipns/${name?.id}`)
  }
  return world.names.get(label)!
}

const holding = ({ entries }: World, holder: 'version' | 'follow'): Entry[] =>
  entries.filter(({ claims }) => claims.has(holder))

/** A name keeps the pins of both the CIDv0 and the CIDv1 of the content to which it points. */
const isSameRoot = ({ item }: Entry, cid: string | undefined): boolean =>
  cid !== undefined && CID.parse(cid).toV1().equals(CID.parse(item.cid).toV1())

/** A pin that a name points to is not removed by `publish`. */
function dropVersions(world: World, list: NameVersions): void {
  const { keep } = list
  const versions = list.versions.filter(({ isPinned }) => !isPinned)
  const isProtected = (cid: string): boolean =>
    world.entries.some(({ item, pin }) => item.cid === cid && pin.isProtected)
  const surplus = versions.slice(keep).filter(({ cid }) => !isProtected(cid))
  demand(surplus.length === 0, 'surplus', `the name has ${versions.length} versions, and keeps ${keep}`)
  for (const entry of holding(world, 'version')) {
    if (versions.some(({ cid }) => cid === entry.item.cid)) continue
    const { cid, name } = entry.item
    demand(versions.length >= keep, 'unpinned', `the version ${name} has left a list that is not full`)
    demand(!isProtected(cid), 'unpinned', `the protected version ${name} has left the list`)
    const isListed = [...list.versions, ...list.dropped].some((version) => version.cid === cid)
    demand(isListed, 'not-in-trash', `the dropped version ${name} is not listed`)
    const named = [world.feed?.item.cid, versions.find(({ isCurrent }) => isCurrent)?.cid]
    entry.mayStay ||= named.some((cid) => isSameRoot(entry, cid))
    entry.dropVersion()
  }
}

/** A claim on sharded content that names no copies has those of the content. */
async function claimOn(world: World, { item }: Entry, claim: Claim): Promise<Claim> {
  const pins = await world.eventually(() => world.cluster.pins())
  const isSharded = pins.some(({ cid, type }) => cid === item.cid && type === 'meta-pin')
  return isSharded && claim.copies === Infinity ? { ...ONE_COPY, privacy: claim.privacy } : claim
}

/** Points the name `feed` to an item, which publishes its pin. */
async function publishFeed(world: World, entry: Entry): Promise<void> {
  await pathOf(world, 'feed')
  entry.expose()
  entry.doubtPrivacy()
  await world.request(false, () => world.cluster.client().names.publish('feed', entry.item.cid, { ttlMs: 1000 }))
  world.feed = entry
}

/** Uploads an item without a pin, and points the name `feed` to it. */
async function pointFeed(world: World, entry: Entry): Promise<boolean> {
  await world.request(true, () => upload(world.cluster.client(), entry, { noPin: true }))
  if (!(await isObtainable(world, entry, ALL))) return false
  await publishFeed(world, entry)
  // Another peer may resolve the name next.
  await world.cluster.pins()
  return true
}

/** Points the followed name to content that arrives only after a collection. The older content must survive that. */
async function followLate(world: World, old: Entry, entry: Entry): Promise<void> {
  const client = world.cluster.client()
  const { cid, name } = entry.item
  await publishFeed(world, entry)
  await world.eventually(async () => {
    const isClaimed = (await client.claims(cid)).claims.some(({ holder }) => holder === 'follow')
    demand(isClaimed, 'not-followed', `the follow has no claim on ${name}`)
  }, 2 * LOOKUP_MS)
  await client.repoGc()
  const copiesOf = await readCopies(world, [...old.item.blocks, ...entry.item.blocks])
  if (entry.item.blocks.some((block) => copiesOf(block).length === 0)) checkContent(world, old, copiesOf)
  await world.request(false, () => upload(client, entry, { noPin: true }))
}

/** Rolls back to a version that was dropped. That must succeed while the cluster owes its content. */
async function restoreVersion(world: World, entry: Entry, to: number, at: string | undefined): Promise<boolean> {
  const { cid, name } = entry.item
  // The manual asks for `pin restore` first if the content is sharded.
  const [removed] = await collect(world.cluster.client(at).removedPins({ cids: [cid] }))
  const claim = { ...ONE_COPY, copies: Math.max(1, removed?.pin.replicationFactorMin ?? 1), privacy: 'public' } as const
  if (entry.owed < ALL || removed?.pin.type === 'meta-pin' || lacksPeers(world, entry, claim)) return false
  if (!(await isObtainable(world, entry, ALL))) return false
  entry.expose()
  entry.doubtPrivacy()
  const list = await world.request(false, () => world.cluster.client(at).versions.rollBack('site', { to }))
  const current = list?.versions.find(({ isCurrent }) => isCurrent)
  demand(current?.cid === cid && current.number === to, 'unpinned', `${name} is not the current version ${to}`)
  entry.claim('version', claim)
  await afterMending(world, entry)
  return true
}

export const nameOperations: Operations = {
  publish: {
    usesClaims: true,
    args: { item: ITEM, at: PEER, keep: ['1', '1', '2'] },
    options: { ...COPIES, 'by-cid': FLAG },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const { name, cid, sources, encoding } = entry.item
      const { options, claim } = pinOptions(world, args)
      if (lacksPeers(world, entry, claim) || (args['by-cid'] && !(await isObtainable(world, entry, ALL)))) return false
      await pathOf(world, 'site')
      const { versions } = world.cluster.client(args.at)
      entry.doubtPrivacy()
      if (!args['by-cid'])
        await world.request(false, () => collect(versions.upload('site', sources, { ...encoding, ...options })))
      const list = (await world.request(false, () =>
        versions.publish('site', cid, { keep: Number(args.keep ?? 0), pin: options })
      ))!
      demand(
        list.versions.find(({ isCurrent }) => isCurrent)?.cid === cid,
        'unpinned',
        `${name} is not the current version`
      )
      entry.claimByUpload('version', await claimOn(world, entry, claim))
      entry.store(ALL)
      dropVersions(world, list)
      await afterMending(world, entry)
      return true
    }
  },

  /** Publishes two versions at the same time. Whichever comes first, the list has room for both. */
  'publish-both': {
    usesClaims: true,
    args: { item: ITEM, other: ITEM, at: PEER },
    async run(world, args) {
      const { cluster } = world
      const both = [await world.entry(args.item), await world.entry(args.other)]
      if (both[0] === both[1] || both.some((entry) => lacksPeers(world, entry, ONE_COPY))) return false
      await pathOf(world, 'site')
      for (const entry of both) entry.doubtPrivacy()
      for (const { item } of both)
        await world.request(false, () => collect(cluster.client().versions.upload('site', item.sources, item.encoding)))
      await Promise.all(
        both.map(({ item }, at) =>
          world.request(false, () =>
            cluster.client(at === 0 ? args.at : '1').versions.publish('site', item.cid, { keep: 2 })
          )
        )
      )
      for (const entry of both) await afterMending(world, entry)
      await cluster.pins()
      const list = await cluster.client().versions.list('site')
      for (const entry of both) {
        const { cid, name } = entry.item
        demandNow(
          list.versions.some((it) => it.cid === cid),
          'unpinned',
          `${name} was published, and is no version`
        )
        entry.claim('version', { ...ONE_COPY, privacy: 'public' })
        entry.store(ALL)
      }
      dropVersions(world, list)
      return true
    }
  },

  rollback: {
    usesClaims: true,
    args: { at: PEER },
    options: { dropped: FLAG },
    async run(world, args) {
      if (holding(world, 'version').length < (args.dropped ? 1 : 2)) return false
      const { versions } = world.cluster.client(args.at)
      const before = await world.eventually(() => world.cluster.pins().then(() => versions.list('site')))
      const previous = before.versions[before.versions.findIndex(({ isCurrent }) => isCurrent) + 1]
      const target = args.dropped ? before.dropped[0] : previous
      const entry = world.entries.find(({ item }) => item.cid === target?.cid)
      if (entry !== undefined && !entry.claims.has('version'))
        return await restoreVersion(world, entry, target!.number, args.at)
      if (args.dropped) return false
      const list = await world.request(true, () => versions.rollBack('site'))
      for (const { item } of holding(world, 'version')) {
        const isListed = list?.versions.some(({ cid }) => cid === item.cid) ?? true
        demand(isListed, 'unpinned', `a rollback has dropped the version ${item.name}`)
      }
      for (const held of holding(world, 'version')) held.doubtPrivacy()
      return true
    }
  },

  'name-rm': {
    usesClaims: true,
    args: { at: PEER },
    async run(world, args) {
      if (!world.names.delete('site')) return false
      await world.request(false, () => world.cluster.client(args.at).names.remove('site'))
      for (const entry of world.entries) entry.handOver('version')
      for (const entry of world.entries) entry.endDropped()
      return true
    }
  },

  /** Points a name that nobody follows to a private pin of the operators. */
  'name-point': {
    usesClaims: true,
    args: { item: ITEM },
    async run(world, args) {
      const isPrivatePin = ({ claims, owed, pin }: Entry): boolean =>
        claims.get('operator')?.privacy === 'private' && claims.get('operator')!.extent === ALL && owed >= pin.extent
      const candidates = [await world.entry(args.item), ...world.entries]
      const entry = candidates.find((it) => isPrivatePin(it) && it.item.cid === it.item.blocks[0]!.cid)
      if (entry === undefined || holding(world, 'follow').length > 0 || !world.cluster.isWhole) return false
      await publishFeed(world, entry)
      entry.claim('operator', { ...entry.claims.get('operator')!, privacy: 'public' })
      return true
    }
  },

  /** Begins to follow the name, or points the followed name to other content. */
  follow: {
    isSlow: true,
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: { ...COPIES, late: FLAG },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const [old] = holding(world, 'follow')
      const { options, claim } = pinOptions(world, args)
      const wanted = old === undefined ? claim : world.followOptions
      if (old === entry || lacksPeers(world, entry, wanted)) return false
      if (await hasLostShard(world, entry)) return false
      const isLate = args.late !== undefined && old !== undefined && world.harmed.size === 0
      if (isLate) await followLate(world, old, entry)
      else if (!(await pointFeed(world, entry))) return false
      const { follows } = world.cluster.client(args.at)
      const path = await pathOf(world, 'feed')
      if (old === undefined) await world.request(false, () => follows.add(path, options))
      await world.eventually(async () => {
        const [follow] = await collect(follows.list())
        demand(follow?.cid === entry.item.cid, 'not-followed', `${entry.item.name}: ${JSON.stringify(follow)}`)
      }, 2 * LOOKUP_MS)
      world.followOptions = wanted
      entry.claim('follow', await claimOn(world, entry, wanted))
      await untilStored(world, entry)
      const named = [entry, ...holding(world, 'version')].filter((other) => other !== old)
      if (old !== undefined) old.mayStay ||= named.some(({ item }) => isSameRoot(old, item.cid))
      old?.release('follow')
      return true
    }
  },

  unfollow: {
    usesClaims: true,
    args: { at: PEER },
    async run(world, args) {
      const [entry] = holding(world, 'follow')
      if (entry === undefined) return false
      const path = await pathOf(world, 'feed')
      await world.request(false, () => world.cluster.client(args.at).follows.end(path))
      entry.handOver('follow')
      return true
    }
  }
}
