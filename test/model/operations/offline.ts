/** `state import`, which changes a stopped server. */

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { run } from '../../e2e/support/daemon.ts'
import { ONE_COPY } from '../model.ts'
import type { Peer } from '../peer.ts'
import { isNamed } from '../replacements.ts'
import { demandNow, type World } from '../world.ts'
import { faultOperations } from './faults.ts'
import { FLAG, ITEM, type Operations, PEER } from './operation.ts'
import { pinOperations } from './pins.ts'

export async function service({ daemon }: Peer, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(daemon.programs.service, ['--config', daemon.folder, ...words])
  demandNow(code === 0, 'error', `${words[0]} ends with ${code}: ${stdout}${stderr}`)
  return stdout
}

export const isQuiet = ({ cluster, entries }: World): boolean =>
  cluster.isWhole &&
  cluster.mirror === undefined &&
  !cluster.hasSkewedServer &&
  entries.every(({ expiresAtMs }) => expiresAtMs > Date.now() + 600_000)

export const offlineOperations: Operations = {
  /**
   * Imports an export that is older than the pin of an item: it lacks that pin, and has the item `tiny`. With three
   * servers, the operation `meanwhile` runs on the others while the import waits.
   */
  'state-import': {
    usesClaims: true,
    isSlow: true,
    args: { item: ITEM, peer: PEER, meanwhile: ['nothing', 'pin-import', 'pin-import', 'pin', 'add'] },
    options: { kill: FLAG },
    async run(world, args) {
      const { cluster } = world
      const peer = cluster.peer(args.peer, cluster.servers)
      const [entry, older] = [await world.entry(args.item), await world.entry('tiny')]
      const pins = await world.eventually(() => cluster.pins())
      const isPlain = pins.every(({ type }) => type === 'pin') && world.entries.every((it) => !it.superseded)
      if (!isQuiet(world) || !isPlain || entry === older || entry.claims.size === 0) return false
      const file = join(world.folder, 'pins.json')
      await service(peer, 'state', 'export', '--without-owners', '-f', file)
      const lines = (await readFile(file, 'utf8'))
        .split('\n')
        .filter((it) => it && JSON.parse(it).cid !== entry.item.cid)
      const isNew = !lines.some((line) => JSON.parse(line).cid === older.item.cid)
      if (isNew) lines.push(JSON.stringify({ cid: older.item.cid }))
      await writeFile(file, lines.map((line) => `${line}\n`).join(''))
      const claim = entry.claims.get('operator')
      const isSpared = entry.pin.isProtected || entry.claims.size > Number(!!claim) || (await isNamed(world, entry))

      const goesOn = await faultOperations.stop!.run(world, { ...args, peer: String(cluster.peers.indexOf(peer) + 1) })
      if (!goesOn) await peer.daemon.stop(args.kill ? 'SIGKILL' : 'SIGTERM')
      world.hadFault = true
      await service(peer, 'state', 'import', '--force', file)
      if (goesOn) await pinOperations[args.meanwhile ?? '']?.run(world, { item: args.item })
      await peer.start()
      await world.eventually(() => cluster.pins())

      // The format has no claims, so the operators may get one on anything in the file. Nor does it have the pins of owners.
      for (const each of world.entries)
        each.mayStay ||= each.isOwned || each.claims.size > Number(each.claims.has('operator'))
      if (isNew) older.expose()
      if (isNew && !older.mayBePinned && !older.isOwned) older.claim('operator', { ...ONE_COPY, copies: Infinity })
      else if (isNew && !older.pin.isProtected) {
        older.mayStay = true
        older.release('operator')
      }
      if (!isSpared && entry.claims.get('operator') === claim) entry.release('operator')
      return true
    }
  }
}
