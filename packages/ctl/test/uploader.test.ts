import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiError, FrameDecoder, TransportError } from '@quorate/client'
import * as fc from 'fast-check'
import { Requests, type SyncContext } from '../src/sync/requests.ts'
import { Uploader } from '../src/sync/uploader.ts'

const SIZES = { most: 16 * 1024 * 1024 }

async function* itemsOf(sizes: readonly number[]) {
  for (const [at, size] of sizes.entries()) yield { cid: `cid${at}`, bytes: Buffer.alloc(size, at), value: at }
}

it('delivers every item once and in order, whatever a proxy refuses or cuts', async () => {
  const sizes = fc.array(fc.oneof(fc.nat(100), fc.nat(150_000)), { maxLength: 60, size: 'max' })
  const proxy = fc.integer({ min: 200_000, max: 3_000_000 })
  const property = fc.property(sizes, proxy, fc.array(fc.boolean()), async (sizes, proxyBytes, cuts) => {
    const uploader = new Uploader(itemsOf(sizes), SIZES)
    const taken: string[] = []
    while (!uploader.isAllRead || uploader.items.length > 0) {
      try {
        const { answer, values } = await uploader.send(async (part) => {
          const body = Buffer.concat(await Array.fromAsync(uploader.frames(part)))
          if (body.length > proxyBytes) throw new ApiError('too-large', 'refused')
          if (cuts.pop()) throw new TransportError('broken-off', 'cut')
          return new FrameDecoder().push(body)
        })
        for (const [at, { cid, bytes }] of answer.entries()) {
          assert.ok(Buffer.alloc(sizes[values[at]!]!, values[at]).equals(bytes!))
          taken.push(Buffer.from(cid).toString())
        }
      } catch (error) {
        if (!uploader.lower(error) && !(error instanceof TransportError)) throw error
      }
    }
    assert.deepEqual(
      taken,
      Array.from(sizes.keys(), (at) => `cid${at}`)
    )
  })
  await fc.assert(property, { numRuns: 40, seed: 114 })
})

it('stops lowering its limit if a single block is refused', async () => {
  const uploader = new Uploader(itemsOf([500_000, 500_000]), SIZES)
  const refused = new ApiError('too-large', 'refused')
  let attempts = 0
  do
    await uploader
      .send((part) => Array.fromAsync(uploader.frames(part)).then(() => Promise.reject(refused)))
      .catch(() => {})
  while (++attempts < 20 && uploader.lower(refused))
  assert.equal(attempts, 4)
})

it('reports a file that cannot be read, instead of the request that it has cut off', async () => {
  const uploader = new Uploader({ next: () => Promise.reject(new Error('unreadable')) }, SIZES)
  const cutOff = () => Promise.reject(new TransportError('broken-off', 'cut'))
  await assert.rejects(
    uploader.send((part) => Array.fromAsync(uploader.frames(part)).catch(cutOff)),
    /unreadable/
  )
})

it('ends a part when its time is up, whether the link or the source is slow', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const slowLink = new Uploader(itemsOf(Array(20).fill(300_000)), { first: SIZES.most, most: SIZES.most })
  const sent = await slowLink.send(async (part) => {
    for await (const _ of slowLink.frames(part)) nowMs += 4000
  })
  assert.deepEqual(sent.values, [0, 1, 2])

  const [stalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  async function* stalling() {
    yield* itemsOf([300_000, 10])
    stalled.resolve()
    await resumed.promise
    yield* itemsOf([10])
  }
  const slowSource = new Uploader(stalling(), SIZES)
  const send = async () => (await slowSource.send((part) => Array.fromAsync(slowSource.frames(part)))).values
  const first = send()
  await stalled.promise
  t.mock.timers.tick(10_000)
  assert.deepEqual(await first, [0, 1])
  resumed.resolve()
  assert.deepEqual([await send(), slowSource.isAllRead], [[0], true])
})

it('does not count the attempts after which a part is smaller', async (t) => {
  t.mock.method(globalThis, 'setTimeout', (then: () => void) => setImmediate(then))
  const context = { client: {}, signal: new AbortController().signal, warn: async () => {} }
  let attempts = 0
  const fail = () => Promise.reject(new TransportError('broken-off', `cut ${++attempts}`))
  const requests = new Requests(context as unknown as SyncContext)
  await assert.rejects(
    requests.run(fail, undefined, () => attempts <= 3),
    /cut 11/
  )
})
