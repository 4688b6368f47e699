import assert from 'node:assert/strict'
import { it } from 'node:test'
import { DIGEST_RESET } from '../../src/state/log/ops.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { collect, commands, stream, temporaryFolder, testPin } from './fixtures.ts'

async function snapshotOf(state: PinsetState): Promise<Buffer> {
  const snapshot = await state.snapshot()
  const bytes = Buffer.concat(await collect(snapshot.chunks(new AbortController().signal)))
  await snapshot.close()
  return bytes
}

it('restores a snapshot of format 2 without a digest, and agrees with other peers from the reset on', async (t) => {
  const replayed = await openPinsetState({ folder: await temporaryFolder(t) })
  await replayed.apply(commands(1, [{ kind: 'pin', pin: testPin(1) }]), 1)
  const folder = await temporaryFolder(t)
  const restored = await openPinsetState({ folder })
  await restored.restore(1, stream([(await snapshotOf(replayed)).with(4, 2)]))
  await restored.close()

  const migrated = await openPinsetState({ folder })
  for (const state of [migrated, replayed]) await state.apply(commands(2, [{ kind: 'pin', pin: testPin(2) }]), 2)
  assert.deepEqual([migrated.count(), migrated.digest?.(), (await snapshotOf(migrated))[4]], [2, undefined, 2])
  for (const state of [migrated, replayed]) await state.apply(commands(3, [DIGEST_RESET]), 3)
  assert.deepEqual(await snapshotOf(migrated), await snapshotOf(replayed))
  assert.equal((await snapshotOf(migrated))[4], 1)
  await Promise.all([migrated.close(), replayed.close()])
})
