import assert from 'node:assert/strict'
import { it } from 'node:test'
import { featureLevel } from '../src/doctor/feature-level.ts'

const check = (...servers: object[]) =>
  featureLevel({ raft: servers.map((peer) => ({ peer: { id: 'id', error: '', ...peer } })) } as never)

it('doctor names the servers that keep the cluster below a feature level', () => {
  const upgraded = { peername: 'alpha', level: 15, supportedLevel: 16 }
  const old = { peername: 'beta', level: 15, supportedLevel: 15 }
  const missing = { peername: 'gamma', error: 'timeout' }
  const [finding] = check(upgraded, old, missing)
  assert.match(finding!.message, /at feature level 15, so the features up to level 16 are off/)
  assert.equal(
    finding!.advice,
    'beta runs an older release, so upgrade it; gamma does not answer, so start it or remove it'
  )
  assert.deepEqual(check(old, missing), [])
  assert.deepEqual(check(upgraded, { ...upgraded, level: 16 }, missing), [])
})
