import assert from 'node:assert/strict'
import { it } from 'node:test'
import { InvariantWatch, invariant } from '@quorate/base'
import { createFailedChecksInformer } from '../../../src/cluster/monitor/informers/failed-checks.ts'

it('a failed check throws, is logged, and is reported together with those of the IPFS node', async () => {
  const logged: unknown[] = []
  using watch = new InvariantWatch({ error: (fields: unknown) => void logged.push(fields) })
  const rows: object[] = []
  const connector = { embedded: { workers: async () => rows } }
  const informer = createFailedChecksInformer(() => watch.failureCount, connector as never, 1000)
  const values = async () => (await informer.measure({})).map(({ value }) => value)
  invariant(true, () => assert.fail())
  assert.deepEqual(await values(), [])
  assert.throws(() => invariant(false, () => 'a copy is missing'), /an internal check has failed: a copy is missing/)
  assert.deepEqual(logged, [{ invariant: 'a copy is missing' }])
  rows.push({ name: 'checks', progress: { done: 2 } })
  assert.deepEqual(await values(), ['3'])
})
