/** The routes by which the operators swap one CID for another. `replacements.ts` follows those that have to wait. */

import { isDeepStrictEqual } from 'node:util'
import type { Pin } from '@quorate/client'
import { archive } from '../../../packages/ipfs/test/blocks.ts'
import { isObtainable, untilStored } from '../copies.ts'
import { VERSIONS } from '../items.ts'
import { ALL, type Claim, type Entry, NOTHING, ROOT } from '../model.ts'
import { claimOf } from '../owners.ts'
import type { Answer } from '../peer.ts'
import { isNamed, settleReplacements, watchSuperseded } from '../replacements.ts'
import type { Args } from '../script.ts'
import { privacyOfPin } from '../strangers.ts'
import { demandNow, Undecided, type World } from '../world.ts'
import { FLAG, ITEM, lacksPeers, type Operation, type Operations, PEER, UNDER_GC } from './operation.ts'
import { upload } from './pins.ts'

const isPlain = ({ claims, mayStay }: Entry): boolean => !mayStay && claims.size === +claims.has('operator')
/** A second update can start from a pin that an earlier one has replaced. */
const waitsWhole = ({ awaiting, owed, isInTrash }: Entry): boolean => awaiting === ALL && owed === ALL && isInTrash

/** The claims of a CID, without what the cluster changes by itself. */
async function claimsOn({ cluster }: World, { item }: Entry): Promise<{ holder: string; pin: Pin }[]> {
  await cluster.pins()
  const { claims } = await cluster.client().claims(item.cid)
  return claims
    .filter(({ holder }) => holder === 'operators' || holder === 'owner')
    .map(({ holder, pin }) => ({ holder, pin: { ...pin, allocations: [] } }))
}

/** Stores only the first block of an item, without a pin. The peers then know its links, and find those that it shares with other items. */
async function sendRoot({ cluster }: World, entry: Entry): Promise<void> {
  const { item } = entry
  entry.expose(ROOT)
  const body = new FormData()
  body.append('file', new Blob([archive([item.cid], item.blocks.slice(0, 1))]))
  await cluster.running[0]!.proxy('dag/import?pin-roots=false', undefined, body)
}

/** Options that come from the older pin never weaken the claim that the target has. @returns the claim that it has now */
function checkInherited(entry: Entry, inherited: Claim | undefined, pin: Pin | undefined): Claim {
  const { name } = entry.item
  demandNow(pin !== undefined, 'unpinned', `the operators have no claim on the new version ${name}`)
  const claim = { ...claimOf(pin), expiresAtMs: pin.expireAtMs ?? Infinity, isProtected: pin.protected === true }
  const least = entry.claims.get('operator') ?? inherited
  for (const field of ['extent', 'copies', 'expiresAtMs'] as const)
    demandNow(
      claim[field] >= (least?.[field] ?? 0),
      'weakened',
      `${name} has ${field} ${claim[field]}, and not ${least?.[field]}`
    )
  return claim
}

type Send = (world: World, old: string, cid: string, args: Args, query: string) => Promise<Answer>

/**
 * With `partly`, the peers get the first block of the new version beforehand. With `chain`, the new version is replaced at once by yet another.
 *
 * @param endsOld - false if the older pin stays as it is
 */
function swapping(endsOld: boolean, routes: Readonly<Record<string, Send>>): Operation {
  async function run(world: World, args: Args): Promise<boolean> {
    const { cluster } = world
    const [named, entry] = [await world.entry(args.from), await world.entry(args.item)]
    const isOnlyOwned = (it: Entry): boolean => it.isOwned && it.kept === NOTHING && !world.replaced.has(it)
    const canBeOld = (it: Entry): boolean =>
      it !== entry &&
      isPlain(it) &&
      (it.claims.has('operator') || (endsOld && (isOnlyOwned(it) || (it === named && waitsWhole(it)))))
    // Like the number of a peer, `from` wraps around to an item that applies.
    const from = [named, ...world.entries].find(canBeOld)
    // The proxy is not the default, because it changes nothing while nobody has the first block.
    const send = routes[args.via ?? (endsOld ? 'service' : 'rest')]
    if (from === undefined || send === undefined || !isPlain(entry)) return false
    if (endsOld && (await world.eventually(() => isNamed(world, from)))) return false
    const inherited = from.claims.get('operator') ?? from.superseded?.claim
    if (args.partly && entry.item.blocks.length > 1) await sendRoot(world, entry)

    const read = () => world.eventually(() => Promise.all([claimsOn(world, from), claimsOn(world, entry)]))
    const before = await read()
    const isThere = await isObtainable(world, entry, inherited?.extent ?? NOTHING)
    const ofPin = privacyOfPin(world, entry, ALL, entry.claims.get('operator'))
    // The successor of a private pin may be private too.
    const privacy = ofPin === 'private' || inherited?.privacy === 'public' ? ofPin : undefined
    // The proxy waits for the copies. Where they may never come, the caller gives up, before or after the change.
    const isSure =
      isThere && !world.hadFault && args.amid === undefined && entry.pin.extent <= (inherited?.extent ?? NOTHING)
    const mayGiveUp = send === routes.proxy && !isSure
    const request = () => send(world, from.item.cid, entry.item.cid, args, mayGiveUp ? '&timeout=3s' : '')
    const { isOk, text } = await (world.deliver?.(request) ?? request())
    const after = await read()
    const what = `the swap of ${from.item.name} for ${entry.item.name}`
    const mustRefuse = inherited === undefined || (endsOld && from.pin.isProtected)
    const [old, pin] = after.map((claims) => claims.find(({ holder }) => holder === 'operators')?.pin)
    // A request that was sent again after a fault is refused if the first one has succeeded.
    const wasDone =
      (args.amid !== undefined || mayGiveUp) &&
      !mustRefuse &&
      (old === undefined || !endsOld) &&
      pin !== undefined &&
      !isDeepStrictEqual(after, before)
    if (!isOk && !wasDone) {
      const isUnchanged = isDeepStrictEqual(after, before)
      // A request that meets a change of the leader may have been carried out.
      if (!isUnchanged && !mustRefuse && world.hadFault) throw new Undecided(text)
      demandNow(isUnchanged, 'refused-but-changed', `${what} has changed claims, although its answer is ${text}`)
      const isPlainPin = ({ pin }: { pin: Pin }): boolean => pin.type === 'pin' && pin.mode === 'recursive'
      const mayRefuse =
        mustRefuse ||
        mayGiveUp ||
        world.hadFault ||
        !before.flat().every(isPlainPin) ||
        lacksPeers(world, entry, inherited)
      demandNow(mayRefuse || cluster.takers.length < cluster.peers.length, 'refused', `${what}: ${text}`)
      return true
    }
    demandNow(!mustRefuse, 'not-refused', `${what} has succeeded, although the operators may not remove that pin`)
    demandNow((old === undefined) === endsOld, endsOld ? 'surplus' : 'unpinned', `${what} has left the wrong claims`)
    entry.claim('operator', { ...checkInherited(entry, inherited, pin), privacy })
    if (endsOld) {
      if (!from.claims.has('operator')) from.claim('operator', inherited)
      from.supersede(entry)
      world.replaced.add(from)
      cluster.mirror?.noteReplacement(from, entry)
    }
    if (isThere && inherited.extent >= entry.pin.extent) await untilStored(world, entry)
    if (endsOld && args.chain) {
      await settleReplacements(world)
      const next = Object.keys(VERSIONS).find((name) => name !== entry.item.name)
      await run(world, { via: args.via, at: args.at, from: entry.item.name, item: next })
      await watchSuperseded(world)
    }
    return true
  }
  return {
    usesClaims: true,
    args: { from: ITEM, item: ITEM, at: PEER, via: Object.keys(routes) },
    options: { partly: FLAG, ...(endsOld && { chain: FLAG }), ...UNDER_GC },
    run
  }
}

const peerAt = ({ cluster }: World, { at }: Args) => cluster.peer(at, cluster.running)

export const replaceOperations: Operations = {
  replace: swapping(true, {
    proxy: (world, old, cid, args, query) => peerAt(world, args).proxy(`pin/update?arg=${old}&arg=${cid}${query}`),
    service: (world, old, cid, args) => peerAt(world, args).replaceRequest(old, { cid })
  }),

  'pin-update': swapping(false, {
    rest: (world, old, cid, args) =>
      peerAt(world, args)
        .daemon.client.pin(cid, { pinUpdate: old })
        .then(
          () => ({ isOk: true, text: '' }),
          (error: unknown) => ({ isOk: false, text: String(error) })
        ),
    proxy: (world, old, cid, args, query) =>
      peerAt(world, args).proxy(`pin/update?arg=${old}&arg=${cid}&unpin=false${query}`),
    async ctl(world, old, cid, args) {
      const { code, stdout, stderr } = await peerAt(world, args).daemon.ctl('pin', 'update', '--no-status', old, cid)
      return { isOk: code === 0, text: stdout + stderr }
    }
  }),

  /** Uploads the content that a replacement waits for, without a pin. */
  supply: {
    usesClaims: true,
    args: { at: PEER },
    async run(world, args) {
      const successors = world.entries.flatMap(({ superseded }) => superseded?.successor ?? [])
      const entry = successors.find(({ claims }) => claims.has('operator'))
      if (entry === undefined) return false
      await world.request(true, () => upload(world.cluster.client(args.at), entry, { noPin: true }))
      return true
    }
  }
}
