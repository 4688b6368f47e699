/** Tests clients in the replicated state. Each has a record and a session, which are deleted together. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import type { Pin } from '@quorate/client/api'
import type { SessionStamp } from '@quorate/raft'
import { concerns } from '../../src/pins/tracker/decide.ts'
import { encodeOperation, type Operation } from '../../src/state/log/ops.ts'
import { encodePin, readPinHead } from '../../src/state/pins/pin-codec.ts'
import { openPinsetState } from '../../src/state/pinset-state.ts'
import { temporaryFolder, testPin } from './fixtures.ts'

const record = { peerId: 'client', peername: 'c', addresses: ['/ip4/127.0.0.1/tcp/1'] }
const join: Operation = { kind: 'client-join', record }

async function setUp(t: TestContext) {
  const folder = await temporaryFolder(t)
  let state = await openPinsetState({ folder })
  let index = 0
  return {
    [Symbol.asyncDispose]: () => state.close(),
    stored: () => state.peerRecords.get('client'),
    apply: async (operation: Operation, stamp?: SessionStamp) => {
      index++
      const [result] = await state.apply([{ index, payload: encodeOperation(operation, stamp) }], index)
      return result!.ok ? 'ok' : result!.code
    },
    reopen: async () => {
      await state.close()
      state = await openPinsetState({ folder })
    }
  }
}

const pin: Operation = { kind: 'pin', pin: testPin(1) }
const inSession = (session: number): SessionStamp => ({ session, sequence: 1, answeredThrough: 0 })

describe('a client in the state', () => {
  it('writes in the session that its join has opened, also after a restart of the server', async (t) => {
    await using state = await setUp(t)
    const { apply, stored, reopen } = state
    await apply(join)
    await reopen()
    assert.deepEqual(stored(), { ...record, session: 1 })
    assert.equal(await apply(pin, inSession(1)), 'ok')
  })

  it('has only the session of its last join', async (t) => {
    await using state = await setUp(t)
    const { apply, stored } = state
    await apply(join)
    await apply(join)
    assert.equal(stored()?.session, 2)
    assert.equal(await apply(pin, inSession(1)), 'SESSION_EXPIRED')
    assert.equal(await apply(pin, inSession(2)), 'ok')
  })

  it('loses its session when it is removed', async (t) => {
    await using state = await setUp(t)
    const { apply, stored } = state
    await apply(join)
    await apply({ kind: 'peer-forget', peerId: 'client' })
    assert.equal(stored(), undefined)
    assert.equal(await apply(pin, inSession(1)), 'SESSION_EXPIRED')
  })

  it('stays drained when it rejoins, and is no longer a client when it becomes a server', async (t) => {
    await using state = await setUp(t)
    const { apply, stored } = state
    await apply(join)
    await apply({ kind: 'peer-drain', peerId: 'client', draining: true })
    await apply(join)
    assert.deepEqual(stored(), { ...record, draining: true, session: 3 })
    await apply({ kind: 'peer-record', record })
    assert.deepEqual(stored(), { ...record, draining: true })
  })

  it('can hold no pins', async (t) => {
    await using state = await setUp(t)
    const { apply, stored, reopen } = state
    await apply({ kind: 'client-join', record: { ...record, holdsPins: false } })
    await reopen()
    assert.deepEqual(stored(), { ...record, session: 1, holdsPins: false })
  })

  it('holds the pins that its tracker takes for its own', () => {
    const pins: Pin[] = [
      testPin(1, { allocations: ['client'], name: 'client' }),
      testPin(2, { allocations: ['a', 'client'] }),
      testPin(3, { allocations: ['a', 'client2'], name: 'client' }),
      testPin(4, { allocations: [] }),
      testPin(5, { allocations: [], type: 'meta-pin' })
    ]
    const held = pins.map((pin) => readPinHead(encodePin(pin), Buffer.from('client')).isHeld)
    assert.deepEqual(held, [true, true, false, true, false])
    assert.deepEqual(
      held,
      pins.map((pin) => concerns(pin, 'client'))
    )
  })
})
