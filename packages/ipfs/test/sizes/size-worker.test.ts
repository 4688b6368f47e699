import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { IpfsRequestError } from '../../src/errors.ts'
import { SizeWorker } from '../../src/sizes/size-worker.ts'

it('measures each pin once, also beyond its queue, and gets past a pin that fails', {
  timeout: 60_000
}, async (test) => {
  const ids = Array.from({ length: 12_000 }, (_, at) => `r${String(at).padStart(5, '0')}`)
  const saved = new Set<string>()
  let measured = 0
  const worker = new SizeWorker({
    table: { get: async (asked) => asked.map((id) => (saved.has(`/size/${id}`) ? 1 : undefined)) },
    async *pins(after = '') {
      const rest = ids.filter((id) => id > after)
      while (rest.length > 0) yield rest.splice(0, 500)
    },
    async measure(id) {
      if (id === ids[7]) throw new IpfsRequestError('a block is malformed')
      return ++measured
    },
    async save(changes) {
      for (const { key } of changes) saved.add(key)
    },
    pause: async () => undefined
  })
  test.after(() => worker.stop())
  for (const id of ids.toReversed()) worker.add(id)
  worker.start()
  while (worker.status().finishedAtMs === undefined) await delay(5, undefined, { signal: test.signal })

  assert.deepEqual([measured, saved.size], [ids.length - 1, ids.length - 1])
  assert.equal(worker.status().detail, 'pins that could not be measured: 1')
  assert.equal(worker.isComplete, false)
})
