/** Lets short expiries pass, in the cluster and in the model. */

import { collect } from '../../packages/ipfs/test/blocks.ts'
import { until } from '../e2e/support/daemon.ts'
import { demand, type World } from './world.ts'

/**
 * Waits for the expiries before `endMs`, until the leader has acted on them. That includes those of protected pins, which must have no effect.
 *
 * @returns false if there is none
 */
export async function untilExpired(world: World, endMs = Date.now() + 60_000): Promise<boolean> {
  const { cluster, entries } = world
  const times = entries.flatMap((entry) => {
    const atMs = entry.claims.get('operator')?.expiresAtMs ?? Infinity
    return atMs <= endMs && (entry.expiresAtMs === atMs || atMs > world.expiredUntilMs) ? [atMs] : []
  })
  if (times.length === 0) return false
  const lastMs = Math.max(...times)
  await until('the time has come', () => Date.now() > lastMs)
  // A leader with nothing to do need not look at the pins, so this may wait in vain.
  const hasLooked = async (): Promise<boolean> =>
    (await Promise.all(cluster.running.map(({ daemon }) => collect(daemon.client.workers()))))
      .flat()
      .some(({ name, finishedAtMs = 0 }) => name === 'expiry' && finishedAtMs >= lastMs)
  await until('the leader has looked for expired pins', hasLooked, 1500).catch(() => undefined)
  world.expiredUntilMs = Math.max(world.expiredUntilMs, lastMs)
  for (const entry of entries.filter(({ expiresAtMs }) => expiresAtMs <= lastMs)) {
    entry.release('operator')
    await world.eventually(async () => {
      const isPinned = (await cluster.pins()).some(({ cid }) => cid === entry.item.cid)
      demand(
        !isPinned || entry.mayBePinned || entry.isOwned,
        'surplus',
        `${entry.item.name} has expired, and is still pinned`
      )
    })
  }
  return true
}
