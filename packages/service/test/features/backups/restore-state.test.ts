/** The state after a restore: the versions of names, the follows, and pins that the cluster has with less content. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import * as fc from 'fast-check'
import { fileOf, HOUR_MS } from '../../pins/single-server.ts'
import { a, b, c, d, openWithSeries, PATH } from '../names/with-series.ts'

type Server = Awaited<ReturnType<typeof openWithSeries>>

/** Makes a backup. The result restores it, as `restoreBackup` does. */
async function backUp(from: Server, { signal }: TestContext) {
  const [pins, names] = [await from.list(), await from.names.saved()]
  const series = await Array.fromAsync(from.backups.series({ signal }))
  return async (to: Server, only?: readonly string[]): Promise<string[]> => {
    await to.backups.restorePins(
      pins.filter(({ cid }) => only?.includes(cid) ?? true),
      { signal }
    )
    for (const name of names) await to.names.restore(name)
    const notes = []
    for (const json of series) notes.push(...(await to.backups.restoreSeries(json, only !== undefined, { signal })))
    return notes
  }
}

async function openEmpty(t: TestContext): Promise<Server> {
  const server = await openWithSeries(t)
  await server.names.remove('blog')
  return server
}

const listed = async ({ versions }: Server) =>
  (await versions.list('blog')).versions.map(({ number, cid }) => [number, cid])

describe('a restore into an empty cluster', () => {
  it('brings back the versions, which leave one after another unless the operators have pinned them', async (t) => {
    const [old, fresh] = [await openWithSeries(t), await openEmpty(t)]
    await old.pins.pin(b, { ...defaultPinOptions, name: 'mine' })
    for (const cid of [a, b, c]) await old.publish(cid, 3)
    await old.versions.switchTo('blog', { cid: b, keep: 0, isRollback: true })
    const restore = await backUp(old, t)
    assert.deepEqual([await restore(fresh), await restore(fresh)], [[], []])
    assert.deepEqual(await fresh.versions.list('blog'), await old.versions.list('blog'))
    for (const cid of [a, b, c]) assert.deepEqual(await fresh.claimants(cid), await old.claimants(cid))
    await fresh.publish(d, 1)
    assert.deepEqual([await listed(fresh), await fresh.pinned()], [[[4, d]], [b, d]])
  })

  it('follows a path again, with its options, and never back to an older record', async (t) => {
    const [old, fresh] = [await openWithSeries(t), await openEmpty(t)]
    old.record.sequence = 5n
    await old.follows.add(PATH, { ...defaultPinOptions, name: 'theirs' })
    assert.deepEqual(await (await backUp(old, t))(fresh), [])
    assert.deepEqual(await fresh.follows.list(), await old.follows.list())
    await assert.rejects(fresh.moveTo(b, 4n), /5 was seen before/)
    await fresh.moveTo(b, 6n)
    await fresh.follows.promote(PATH, b, {})
    assert.deepEqual(
      (await fresh.list()).map(({ cid, name }) => [cid, name]),
      [[b, 'theirs']]
    )
  })
})

describe('a restore into a running cluster', () => {
  it('adds removed versions behind newer ones, and names those without room', async (t) => {
    const server = await openWithSeries(t)
    for (const cid of [a, b, c]) await server.publish(cid, 3)
    const restore = await backUp(server, t)
    for (const cid of [a, b, c]) await server.pins.unpin(cid)
    t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 1000 })
    await server.publish(d, 3)
    assert.deepEqual(await restore(server), [`blog has no room for more versions, so these stay ordinary pins: ${a}`])
    // The name remembers its removed versions, so no number is used twice, and the ordinary pin brings one back.
    assert.deepEqual(await listed(server), [
      [4, d],
      [3, c],
      [2, b],
      [1, a]
    ])
    assert.deepEqual(await server.pinned(), [a, b, c, d])
  })

  it('lists only the chosen pins, and leaves an ended follow alone', async (t) => {
    const server = await openWithSeries(t)
    for (const cid of [b, c]) await server.publish(cid, 2)
    await server.follows.add(PATH, defaultPinOptions)
    const restore = await backUp(server, t)
    await server.follows.end(PATH)
    for (const cid of [b, c]) await server.pins.unpin(cid)
    await restore(server, [c])
    assert.deepEqual([await listed(server), await server.follows.list()], [[[2, c]], []])
  })

  it('keeps a sharded version whole', async (t) => {
    const [old, fresh] = [await openWithSeries(t), await openEmpty(t)]
    const root = await old.addSharded(fileOf(9))
    await old.publish(root)
    for (const [cid, bytes] of old.blocks) fresh.blocks.set(cid, bytes)
    await (await backUp(old, t))(fresh)
    await fresh.sweep(100 * HOUR_MS)
    assert.deepEqual([await listed(fresh), await fresh.pinned()], [[[1, root]], await old.pinned()])
  })

  it('widens a direct pin, also one that a version covers, and keeps its name', async (t) => {
    const server = await openWithSeries(t)
    for (const cid of [a, b]) await server.pins.pin(cid, defaultPinOptions)
    const restore = await backUp(server, t)
    const direct = { ...defaultPinOptions, name: 'mine', mode: 'direct', expireAtMs: Date.now() + HOUR_MS } as const
    for (const cid of [a, b]) {
      await server.pins.unpin(cid)
      await server.pins.pin(cid, direct)
    }
    await server.publish(b)
    assert.deepEqual(await server.backups.pins([a, b], { signal: t.signal }), [undefined, undefined])
    await restore(server)
    await server.publish(c)
    for (const cid of [a, b]) {
      const { name, mode, maxDepth, expireAtMs } = (await server.state.get(cid))!
      assert.deepEqual([name, mode, maxDepth, expireAtMs], ['mine', 'recursive', -1, undefined])
    }
  })

  it('gives a direct pin of a sharded root its shards', async (t) => {
    const [old, fresh] = [await openWithSeries(t), await openEmpty(t)]
    const root = await old.addSharded(fileOf(9))
    for (const [cid, bytes] of old.blocks) fresh.blocks.set(cid, bytes)
    for (const cid of await old.pinned()) await fresh.pins.pin(cid, { ...defaultPinOptions, mode: 'direct' })
    await (await backUp(old, t))(fresh)
    await fresh.sweep(100 * HOUR_MS)
    const shapes = async (server: Server) =>
      (await server.list()).map(({ cid, type, maxDepth }) => [cid, type, maxDepth])
    assert.deepEqual(await shapes(fresh), await shapes(old))
    assert.equal(await fresh.shards.isWhole((await fresh.state.get(root))!, {}), true)
  })

  it('refuses JSON that is no series, and changes nothing', async (t) => {
    const server = await openWithSeries(t)
    await server.follows.add(PATH, defaultPinOptions)
    const [json] = await Array.fromAsync(server.backups.series({ signal: t.signal }))
    const saved = JSON.parse(json!)
    const length = server.log.length
    const refuses = (value: unknown) =>
      assert.rejects(server.backups.restoreSeries(JSON.stringify(value), false, { signal: t.signal }), {
        code: 'bad-request'
      })
    for (const change of [
      { id: '/ipns/other.org' },
      { keep: 2 },
      { versions: [{ number: 1, cid: 'x', atMs: 1, by: '' }] }
    ])
      await refuses({ ...saved, series: { ...saved.series, ...change } })
    const values = fc.oneof(
      fc.jsonValue(),
      fc.jsonValue().map((series) => ({ ...saved, series }))
    )
    await fc.assert(fc.property(values, refuses), { numRuns: 100 })
    assert.equal(server.log.length, length)
  })
})
