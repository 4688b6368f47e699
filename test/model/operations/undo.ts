/** The trash and backups. */

import { join } from 'node:path'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { isObtainable, readCopies, untilStored } from '../copies.ts'
import { ALL, ROOT } from '../model.ts'
import { demand, Undecided } from '../world.ts'
import { FLAG, ITEM, lacksPeers, type Operations, PEER } from './operation.ts'

/** The exit code of a backup or a restore that lacks content. */
const INCOMPLETE = 4

export const undoOperations: Operations = {
  restore: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const { name, cid } = entry.item
      const client = world.cluster.client(args.at)
      await world.cluster.pins()
      const [removed] = await collect(client.removedPins({ cids: [cid] }))
      demand(removed !== undefined || !entry.isInTrash, 'not-in-trash', `${name} was removed`)
      if (removed === undefined) return false
      const { mode, replicationFactorMin: min, expireAtMs = Infinity } = removed.pin
      const extent = mode === 'direct' ? ROOT : ALL
      demand(extent >= entry.kept || !entry.isInTrash, 'weakened', `the trash has ${name} only as a direct pin`)
      const claim = { extent, copies: min < 0 ? Infinity : min, expiresAtMs: expireAtMs, isProtected: false }
      const isThere = await isObtainable(world, entry, extent)
      const [outcome] = (await world.request(false, () => collect(client.restorePins({ cids: [cid] })))) ?? []
      if (outcome?.error !== '') {
        const mayRefuse = entry.mayBePinned || entry.owed < extent || lacksPeers(world, entry, claim)
        demand(mayRefuse, 'refused', `${name} was not restored: ${outcome?.error}`)
        return true
      }
      entry.claim('operator', outcome.hadExpired ? { ...claim, expiresAtMs: Infinity } : claim)
      if (isThere && outcome.content === 'present' && extent === entry.pin.extent) await untilStored(world, entry)
      return true
    }
  },

  purge: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: { all: FLAG },
    async run(world, args) {
      const entries = args.all ? world.entries : [await world.entry(args.item)]
      const selection = args.all ? { all: true } : { cids: entries.map(({ item }) => item.cid) }
      await world.request(false, () => collect(world.cluster.client(args.at).purgePins(selection)))
      for (const entry of entries) entry.purge()
      return true
    }
  },

  backup: {
    usesClaims: true,
    args: { at: PEER },
    async run(world, args) {
      const { cluster } = world
      const pinned = world.entries.filter(({ claims }) => claims.size > 0)
      if (pinned.length === 0 || !cluster.isWhole || world.entries.some(({ mayStay }) => mayStay)) return false
      const { code, stdout, stderr } = await cluster
        .peer(args.at)
        .daemon.ctl('backup', 'create', join(world.folder, 'backup'))
      const mayLack = world.hadFault || world.mayHaveLeftovers || pinned.some(({ owed, pin }) => owed < pin.extent)
      demand(code === 0 || (code === INCOMPLETE && mayLack), 'backup', `exit code ${code}: ${stdout}${stderr}`)
      // A backup that ends well promises all content of its pins. An earlier backup may supply what the cluster lacks.
      if (code === 0 && world.backup === undefined)
        for (const entry of pinned.filter(({ owed, pin }) => owed < pin.extent)) {
          const blocks = entry.blocks(entry.pin.extent)
          const copiesOf = await readCopies(world, blocks)
          const isWhole = blocks.every((block) => copiesOf(block).length > 0)
          demand(isWhole, 'false-backup', `${entry.item.name} lacks blocks, but the backup ends with exit code 0`)
        }
      world.backup = new Map(pinned.map((entry) => [entry, { pin: entry.pin, isWhole: code === 0 }]))
      return true
    }
  },

  'restore-backup': {
    usesClaims: true,
    args: { at: PEER },
    async run(world, args) {
      const { cluster, backup } = world
      if (backup === undefined || !cluster.isWhole || cluster.takers.length === 0) return false
      if (![...backup.values()].every(({ isWhole }) => isWhole)) return false
      const startMs = Date.now()
      const { code, stdout, stderr } = await cluster
        .peer(args.at)
        .daemon.ctl('backup', 'restore', join(world.folder, 'backup'))
      const expiring = [...backup.values()].filter(({ pin }) => !pin.isProtected && pin.expiresAtMs <= Date.now())
      if (expiring.some(({ pin }) => pin.expiresAtMs > startMs))
        throw new Undecided('a pin of the backup has just expired')
      const mayLack =
        expiring.length > 0 || world.mayHaveLeftovers || world.entries.some(({ owed, pin }) => owed < pin.extent)
      if (code === INCOMPLETE && mayLack) throw new Undecided(`the restore is incomplete: ${stdout}`)
      demand(code === 0, 'backup', `exit code ${code}: ${stdout}${stderr}`)
      for (const [entry, saved] of backup) {
        if (expiring.includes(saved)) continue
        // "A pin that the cluster has keeps its options, and gets the content that it lacks."
        if (!entry.mayBePinned) entry.claim('operator', saved.pin)
        else if (!entry.claims.has('operator')) entry.mayStay = true
        if (
          saved.pin.extent >= entry.pin.extent &&
          !cluster.peers.some((peer) => world.isHarmed(peer, entry.item.blocks))
        )
          entry.store(entry.pin.extent)
      }
      return true
    }
  }
}
