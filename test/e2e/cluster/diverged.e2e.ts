/**
 * A peer whose state differs from the result of the log, as after a memory or disk error. The other peers detect it. The peer then stops with a
 * message, and rebuilds the state at its next start.
 */

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ByteReader, ByteWriter } from '@quorate/base'
import { cidToBytes } from '../../../packages/service/src/state/pins/pin-codec.ts'
import { pinKey } from '../../../packages/service/src/state/pins/pin-writes.ts'
import { openLevelStore, readKey } from '../../../packages/service/src/state/store/level-store.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { allocationsOf } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../support/daemon.ts'
import { PinLoad } from '../support/pin-load.ts'

/** Writes enough entries to reach an index at which states are compared. */
const PINS = 1100

describe('a peer whose state is wrong', () => {
  let daemons: readonly Daemon[] = []
  const load = new PinLoad()
  before(async () => {
    daemons = await bootstrapCluster(3)
  })
  after(() => cleanUp(daemons))

  it('ends, and comes back with the right one', async () => {
    const [, , victim] = daemons as [Daemon, Daemon, Daemon]
    await load.send(daemons, 50)
    await victim.stop()
    const [lost = ''] = load.acknowledged
    await breakState(victim, lost)
    victim.start()
    await victim.ready()
    assert.equal((await allocationsOf(victim)).has(lost), false)

    // The limit includes the time of all the pins below.
    const ended = victim.exited(300_000)
    // One after the other, because concurrent pins share a log entry.
    for (let count = 0; count < PINS; count++) await load.send(daemons.slice(0, 2), 1)
    assert.notEqual(await ended, 0)
    assert.match(victim.log, /the state of this node is not [0-9a-f]{8}.*the state was discarded/)
    assert.ok(daemons[0]!.log.includes('state-diverged') || daemons[1]!.log.includes('state-diverged'))

    victim.start()
    await victim.ready()
    await until('it has every pin, and no other', async () => {
      const [mine, theirs] = await Promise.all([allocationsOf(victim), allocationsOf(daemons[0]!)])
      assert.deepEqual(mine, theirs)
      return true
    })
    assert.equal((await allocationsOf(victim)).size, load.acknowledged.size)
  })
})

/** Removes a pin and changes the digest, as if a command had been applied differently. */
async function breakState(daemon: Daemon, lost: string): Promise<void> {
  const folder = join(daemon.folder, 'state')
  const current = (await readFile(join(folder, 'current'), 'utf8')).trim()
  const store = await openLevelStore(join(folder, current))
  await store.db.del(pinKey(cidToBytes(lost)))
  const books = new ByteReader((await readKey(store, '/m/books'))!)
  const [version, appliedIndex, pinCount, digest] = [books.varint(), books.varint(), books.varint(), books.varint()]
  assert.ok(digest > 0, 'the state has no digest')
  const writer = new ByteWriter()
  for (const number of [version, appliedIndex, pinCount - 1, digest - 1]) writer.varint(number)
  await store.db.put('/m/books', writer.finish())
  await store.close()
}
