/** Checks that the copies that an answer claims are in synced parts of the packs, at the moment when it is given. */

import { join } from 'node:path'
import type { AddedOutput } from '@quorate/client'
import { real } from '../../platform/disk.ts'
import { cacheOf } from '../../platform/page-cache.ts'
import { machineOf } from '../../platform/simulate.ts'
import { SMALL } from '../items.ts'
import type { Entry } from '../model.ts'
import type { Peer } from '../peer.ts'
import type { Step } from '../script.ts'
import { minimumOf } from '../trees.ts'
import { demandNow, type World } from '../world.ts'

export interface Acknowledgement {
  readonly answer: unknown
  /** For each peer, what a power failure at that moment would have left of its packs. */
  readonly packs: readonly Buffer[][]
}

/** It takes no simulated time, so nothing is synced meanwhile. */
function syncedPacks(peer: Peer): Buffer[] {
  const cache = cacheOf(machineOf(peer.daemon))
  return [join(peer.daemon.folder, 'ipfs/packs'), ...peer.disks]
    .flatMap((folder) => (real.existsSync(folder) ? real.readdirSync(folder).map((name) => join(folder, name)) : []))
    .filter((path) => path.endsWith('.pack'))
    .map((path) => real.readFileSync(path).subarray(0, cache.firstUnsyncedByte(real.statSync(path).ino)))
}

export const acknowledgement = ({ cluster }: World, answer: unknown): Acknowledgement => ({
  answer,
  packs: cluster.peers.map(syncedPacks)
})

function checkCopies({ item }: Entry, copies: number, { packs }: Acknowledgement): void {
  for (const { cid, key, bytes } of item.blocks) {
    const record = Buffer.concat([Buffer.from(key, 'hex'), bytes])
    const { length } = packs.filter((ofPeer) => ofPeer.some((pack) => pack.includes(record)))
    const message = `the answer for ${item.name} has claimed ${copies} copies, but ${length} of its block ${cid} were on disk`
    demandNow(length >= copies, 'false-acknowledgement', message)
  }
}

/**
 * Call it before a step, because the claims of an answer depend on the pins that exist.
 *
 * @returns the check of the step's last answer, or undefined if the step claims no copies
 */
export async function claimsOf(
  world: World,
  { name, args }: Step
): Promise<((it: Acknowledgement) => void) | undefined> {
  if (world.harmed.size > 0) return undefined
  if (name === 'share')
    return (given) => checkCopies(world.tree(undefined).root!, Number.parseInt(args.copies ?? '1', 10), given)
  if (/^(?:sync|tree-(?:write|write-together|cp|mv|rm|restore|purge|history|keep|copies))$/.test(name)) {
    const tree = world.trees.get(args['tree-of'])
    const isRaised = name === 'tree-copies' && Number.parseInt(args.copies ?? '1', 10) > minimumOf(world, tree?.copies)
    const before = isRaised ? [] : (tree?.roots ?? [])
    return (given) => {
      const { roots, copies } = world.tree(args['tree-of'])
      for (const root of roots) if (!before.includes(root)) checkCopies(root, minimumOf(world, copies), given)
    }
  }
  if (!['add', 'add-slowly', 'add-together', 'owner-add', 'publish'].includes(name)) return undefined
  const isGroup = name === 'add-together'
  const entries = await Array.fromAsync(isGroup ? Object.keys(SMALL) : [args.item], (item) => world.entry(item))
  // Without `copies`, a new pin is for all peers. A pin that exists keeps its own minimum, and an owner may have a limit.
  const isUsual = !entries.some((entry) => entry.mayBePinned || entry.isOwned) && name !== 'owner-add'
  const usual = isUsual ? Math.floor(world.cluster.takers.length / 2) + 1 : 1
  const asked = args.local ? 1 : args.copies && !args['no-pin'] ? Number.parseInt(args.copies, 10) : usual
  return (given) => {
    // An owner's upload that exceeds its quota is answered with false.
    if (given.answer === false) return
    const lines = [given.answer].flat() as AddedOutput[]
    for (const [at, entry] of entries.entries())
      checkCopies(entry, lines.at(isGroup ? at : -1)?.shortfall?.copies ?? asked, given)
  }
}
