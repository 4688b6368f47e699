import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isTokenOf } from '@quorate/rules'
import { createToken, MAX_TOKENS } from '../../src/state/access/access-token.ts'
import { openPinsetState } from '../../src/state/pinset-state.ts'
import { collect, commands, stream, temporaryFolder } from './fixtures.ts'

const create = (name: string) => createToken({ name, role: 'pin', expireAtMs: undefined }, 1_000)

it('access tokens survive a restart and are part of snapshots, until they are revoked', async (t) => {
  const [a, b] = [create('a'), create('b')]
  const folder = await temporaryFolder(t)
  const first = await openPinsetState({ folder })
  const created = [a, b].map(({ record }) => ({ kind: 'token-create' as const, record }))
  await first.apply(commands(1, [...created, { kind: 'token-revoke', id: a.record.id }]), 3)
  await first.close()
  const second = await openPinsetState({ folder })
  assert.deepEqual(
    [...second.tokens().values()].map(({ name, role }) => `${name} ${role}`),
    ['b pin']
  )
  const snapshot = await second.snapshot()
  const chunks = await collect(snapshot.chunks(new AbortController().signal))
  await snapshot.close()
  await second.apply(commands(4, [{ kind: 'token-revoke', id: b.record.id }]), 4)
  assert.equal(second.tokens().size, 0)
  await second.close()

  const copy = await openPinsetState({ folder: await temporaryFolder(t) })
  await copy.restore(snapshot.index, stream(chunks))
  const restored = copy.tokens().get(b.record.id)
  assert.ok(restored !== undefined && isTokenOf(b.text, restored) && !isTokenOf(a.text, restored))
  await copy.close()
})

it('a cluster has a limited number of access tokens', async (t) => {
  const state = await openPinsetState({ folder: await temporaryFolder(t) })
  const many = Array.from({ length: MAX_TOKENS + 1 }, () => ({
    kind: 'token-create' as const,
    record: create('').record
  }))
  const results = await state.apply(commands(1, many), many.length)
  assert.deepEqual(results.filter(({ ok }) => !ok).length, 1)
  assert.match(JSON.stringify(results.at(-1)), /TOO_MANY_TOKENS/)
  await state.close()
})
