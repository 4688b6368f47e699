import assert from 'node:assert/strict'
import { mkdir, readdir, stat, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { defaultPinSearch, type Pin } from '@quorate/client/api'
import type { PinsetChange } from '@quorate/ports'
import { LevelDatastore } from 'datastore-level'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import type { Operation } from '../../src/state/log/ops.ts'
import { decodePin } from '../../src/state/pins/pin-codec.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { collect, commands, stream, temporaryFolder, testCid, testPin } from './fixtures.ts'

async function snapshotChunks(state: PinsetState): Promise<{ index: number; chunks: Uint8Array[] }> {
  const snapshot = await state.snapshot()
  const chunks = await collect(snapshot.chunks(new AbortController().signal))
  await snapshot.close()
  return { index: snapshot.index, chunks }
}

const pinOf = (number: number, name = ''): Operation => ({ kind: 'pin', pin: testPin(number, { name }) })
const unpinOf = (number: number): Operation => ({ kind: 'unpin', cid: testCid(number) })

describe('the state', () => {
  it('returns the stored pins in the order of their CIDs, and counts them', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    await state.apply(commands(1, [pinOf(1), pinOf(2, 'two'), pinOf(3), pinOf(2, 'again')]), 4)
    assert.equal(state.count(), 3)
    assert.deepEqual(await state.get(testCid(2)), testPin(2, { name: 'again' }))
    assert.equal(await state.get(testCid(9)), undefined)
    assert.equal(await state.get('not a cid'), undefined)
    const listed = (await collect(state.list())).map((pin) => pin.cid)
    const byBytes = [1, 2, 3].map(testCid).sort((a, b) => Buffer.compare(CID.parse(a).bytes, CID.parse(b).bytes))
    assert.deepEqual(listed, byBytes)
    await state.close()
  })

  it('restores a snapshot into small tables, because each open table is mapped into memory', async (t) => {
    const source = await openPinsetState({ folder: await temporaryFolder(t) })
    const metadata = { filler: 'x'.repeat(1_500) }
    const pins = Array.from({ length: 4_000 }, (_, at): Operation => ({ kind: 'pin', pin: testPin(at, { metadata }) }))
    await source.apply(commands(1, pins), pins.length)
    const { index, chunks } = await snapshotChunks(source)
    await source.close()
    const folder = await temporaryFolder(t)
    const state = await openPinsetState({ folder })
    await state.restore(index, stream(chunks))
    assert.equal(state.count(), pins.length)
    await state.close()
    const tables = (await readdir(join(folder, 'gen-2'))).filter((name) => name.endsWith('.ldb'))
    const sizes = await Promise.all(tables.map(async (name) => (await stat(join(folder, 'gen-2', name))).size))
    assert.ok(sizes.length > 1 && Math.max(...sizes) < 1.6 * 2 ** 20, `the tables have ${sizes} bytes`)
  })

  it('ends a page of found pins early if they are large, and continues with the next one', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    const pins = Array.from({ length: 10 }, (_, at) => testPin(at, { metadata: { filler: 'x'.repeat(60_000) } }))
    await state.apply(
      commands(
        1,
        pins.map((pin) => ({ kind: 'pin', pin }))
      ),
      10
    )
    const pages: Pin[][] = []
    for (let after: string | undefined; pages.length === 0 || after !== undefined; ) {
      const page = await state.scan({ ...defaultPinSearch, after })
      pages.push([...page.pins])
      after = page.next
    }
    assert.deepEqual(
      pages.map((page) => page.length),
      [5, 5, 0]
    )
    assert.deepEqual(pages.flat(), await collect(state.list()))
    await state.close()
  })

  it('returns the removed pin for an unpin, and an error if there is none', async (t) => {
    const changes: PinsetChange[] = []
    const state = await openPinsetState({
      folder: await temporaryFolder(t),
      onChange: (change) => changes.push(change)
    })
    const results = await state.apply(commands(1, [pinOf(1, 'one'), unpinOf(1), unpinOf(1), unpinOf(2)]), 4)
    assert.deepEqual(results[1], { ok: true, kind: 'unpin', pin: testPin(1, { name: 'one' }) })
    assert.deepEqual(
      results.map((result) => (result.ok ? result.kind : result.code)),
      ['pin', 'unpin', 'PIN_NOT_FOUND', 'PIN_NOT_FOUND']
    )
    assert.deepEqual(
      changes.map((change) => change.type),
      ['pin', 'unpin']
    )
    assert.equal(state.count(), 0)
    await state.close()
  })

  it('keeps a protected pin until it is unprotected, whatever else is pinned or removed', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    const protect = (number: number, isProtected: boolean): Operation => ({
      kind: 'protect',
      cid: testCid(number),
      protected: isProtected
    })
    const isProtectedPin = testPin(2, { protected: true })
    const results = await state.apply(
      commands(1, [
        pinOf(1),
        protect(1, true),
        unpinOf(1),
        { kind: 'batch', pins: [], unpins: [CID.parse(testCid(1)).bytes] },
        pinOf(1, 'again'),
        unpinOf(1),
        { kind: 'pin', pin: isProtectedPin },
        unpinOf(2),
        protect(3, true)
      ]),
      9
    )
    assert.deepEqual(
      results.map((result) => (result.ok ? result.kind : result.code)),
      ['pin', 'pin', 'PIN_PROTECTED', 'batch', 'pin', 'PIN_PROTECTED', 'pin', 'PIN_PROTECTED', 'PIN_NOT_FOUND']
    )
    assert.deepEqual(await state.get(testCid(1)), testPin(1, { name: 'again', protected: true }))
    assert.deepEqual(await state.get(testCid(2)), isProtectedPin)
    const [unprotected, removed] = await state.apply(commands(10, [protect(1, false), unpinOf(1)]), 11)
    assert.equal(unprotected?.ok && removed?.ok, true)
    assert.equal(state.count(), 1)
    await state.close()
  })

  it('keeps a pin that was changed after its removal was decided', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    const expired = testPin(1, { expireAtMs: 1000 })
    const removal: Operation = { kind: 'unpin-unchanged', pin: expired }
    const renewed: Operation = { kind: 'pin', pin: { ...expired, expireAtMs: undefined } }
    const results = await state.apply(
      commands(1, [{ kind: 'pin', pin: expired }, renewed, removal, { kind: 'pin', pin: expired }, removal, removal]),
      6
    )
    assert.deepEqual(
      results.map((result) => (result.ok ? result.kind : result.code)),
      ['pin', 'pin', 'PIN_CHANGED', 'pin', 'unpin', 'PIN_NOT_FOUND']
    )
    await state.close()
  })

  it('does not change at an index without a command, or with an unreadable command', async (t) => {
    const changes: PinsetChange[] = []
    const state = await openPinsetState({
      folder: await temporaryFolder(t),
      onChange: (change) => changes.push(change)
    })
    await state.apply([], 7)
    assert.equal(state.appliedIndex(), 7)
    const results = await state.apply([{ index: 8, payload: Uint8Array.of(9) }], 8)
    assert.equal(results[0]?.ok, false)
    assert.equal(state.appliedIndex(), 8)
    assert.deepEqual(changes, [])
    await assert.rejects(state.apply(commands(8, [pinOf(1)]), 8), /the state is at index 8/)
    await state.close()
  })

  it('reports a change only after it can be read', async (t) => {
    const seen: Promise<Pin | undefined>[] = []
    const state: PinsetState = await openPinsetState({
      folder: await temporaryFolder(t),
      onChange: (change) => {
        if (change.type === 'pin') seen.push(state.get(change.pin.cid))
      }
    })
    await state.apply(commands(1, [pinOf(1), pinOf(2)]), 2)
    assert.deepEqual(await Promise.all(seen), [testPin(1), testPin(2)])
    await state.close()
  })

  it('shows all pins as of one index, while later entries are applied', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    await state.apply(commands(1, [pinOf(1), pinOf(2)]), 2)
    const view = await state.view()
    await state.apply(commands(3, [unpinOf(1), pinOf(3)]), 4)
    const pins = (await collect(view.pages())).flat().map(({ record }) => decodePin(record).pin.cid)
    assert.deepEqual([view.index, new Set(pins)], [2, new Set([1, 2].map(testCid))])
    await view.close()
    await state.close()
  })

  it('is the same after it was closed and opened', async (t) => {
    const folder = await temporaryFolder(t)
    const record = { peerId: 'peerA', peername: 'a', addresses: ['/ip4/127.0.0.1/tcp/1'] }
    const first = await openPinsetState({ folder })
    await first.apply(commands(1, [pinOf(1), pinOf(2), unpinOf(1), { kind: 'peer-record', record }]), 5)
    await first.close()
    const second = await openPinsetState({ folder })
    assert.equal(second.discarded, false)
    assert.equal(second.appliedIndex(), 5)
    assert.equal(second.count(), 1)
    assert.deepEqual(await collect(second.list()), [testPin(2)])
    assert.deepEqual(second.peerRecords.list(), [record])
    await second.apply(commands(6, [{ kind: 'peer-forget', peerId: 'peerA' }]), 6)
    assert.deepEqual(second.peerRecords.list(), [])
    await second.close()
  })

  it('does not write to a full disk, and becomes durable once there is space', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    await state.apply(commands(1, [pinOf(1)]), 1)
    const statfs = t.mock.method(process.getBuiltinModule('node:fs'), 'statfsSync', () => ({
      bsize: 4096,
      bavail: 100,
      blocks: 1_000_000
    }))
    syncBuiltinESMExports()
    await assert.rejects(state.flush(), { code: 'ENOSPC' })
    statfs.mock.restore()
    syncBuiltinESMExports()
    await state.apply(commands(2, [pinOf(2)]), 2)
    assert.equal(await state.flush(), 2)
    await state.close()
  })

  it('is discarded if a batch is missing', async (t) => {
    const folder = await temporaryFolder(t)
    const state = await openPinsetState({ folder })
    await state.apply(commands(1, [pinOf(1)]), 1)
    await state.flush()
    for (let index = 2; index <= 5; index++) await state.apply(commands(index, [pinOf(index)]), index)
    // Simulates a power loss: LevelDB's log lacks the batch of index 3, but has those of 4 and 5.
    const copy = join(folder, 'copy')
    await mkdir(copy)
    await state.close()
    const store = new LevelDatastore(join(folder, 'gen-1'))
    await store.open()
    const entries: [string, Uint8Array][] = []
    for await (const [key, value] of store.db.iterator()) entries.push([key, value])
    await store.close()
    const torn = new LevelDatastore(join(copy, 'gen-1'))
    await torn.open()
    for (const [key, value] of entries) await torn.db.put(key, value)
    await torn.db.put('/m/durable', Uint8Array.of(1))
    for (const index of [2, 4, 5])
      await torn.db.put(`/b/${index.toString(16).padStart(14, '0')}`, Uint8Array.of(index - 1))
    await torn.close()
    await writeFile(join(copy, 'current'), 'gen-1\n')

    const opened = await openPinsetState({ folder: copy })
    assert.equal(opened.discarded, true)
    assert.equal(opened.appliedIndex(), 0)
    assert.equal(opened.count(), 0)
    await opened.close()
    assert.deepEqual((await readdir(copy)).sort(), ['current', 'damaged', 'gen-2'])
  })

  it('matches a map, however the commands are batched, flushed and reopened', async (t) => {
    const step = fc.record({
      operations: fc.array(
        fc.tuple(fc.constantFrom('pin' as const, 'unpin' as const), fc.nat(8), fc.string({ maxLength: 3 })),
        { maxLength: 12 }
      ),
      next: fc.constantFrom('nothing', 'flush', 'reopen', 'snapshot')
    })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 8 }), async (steps) => {
        const folder = await temporaryFolder(t)
        const model = new Map<string, Pin>()
        let index = 0
        let state = await openPinsetState({ folder })
        for (const { operations, next } of steps) {
          const batch = operations.map(([kind, number, name]) =>
            kind === 'pin' ? pinOf(number, name) : unpinOf(number)
          )
          const results = await state.apply(commands(index + 1, batch), index + batch.length + 1)
          index += batch.length + 1
          for (const [position, operation] of batch.entries()) {
            const result = results[position]
            if (operation.kind === 'pin') model.set(operation.pin.cid, operation.pin)
            else if (operation.kind === 'unpin') assert.equal(result?.ok, model.delete(operation.cid))
          }
          if (next === 'flush') assert.equal(await state.flush(), index)
          if (next === 'reopen') {
            await state.close()
            state = await openPinsetState({ folder })
          }
          if (next === 'snapshot') {
            const { index: at, chunks } = await snapshotChunks(state)
            await state.restore(at, stream(chunks))
          }
          assert.equal(state.appliedIndex(), index)
          assert.equal(state.count(), model.size)
          const listed = await collect(state.list())
          assert.deepEqual(new Map(listed.map((pin) => [pin.cid, pin])), model)
          assert.equal(listed.length, model.size)
        }
        await state.close()
      }),
      { numRuns: 12 }
    )
  })
})

describe('a snapshot of the state', () => {
  it('has the same bytes on every peer, even if the batches differ', async (t) => {
    const operations: Operation[] = []
    for (let number = 0; number < 200; number++) operations.push(pinOf(number, `n${number}`))
    for (let number = 0; number < 200; number += 3) operations.push(unpinOf(number))
    operations.push({
      kind: 'peer-record',
      record: { peerId: 'peerA', peername: 'a', addresses: ['/ip4/127.0.0.1/tcp/1'] }
    })
    const streams: Buffer[] = []
    for (const size of [1, 7, operations.length]) {
      const state = await openPinsetState({ folder: await temporaryFolder(t) })
      const all = commands(1, operations)
      for (let start = 0; start < all.length; start += size) {
        await state.apply(all.slice(start, start + size), Math.min(start + size, all.length))
      }
      streams.push(Buffer.concat((await snapshotChunks(state)).chunks))
      await state.close()
    }
    assert.deepEqual(streams[1], streams[0])
    assert.deepEqual(streams[2], streams[0])
  })

  it('contains the state at its index while later entries are applied, in chunks of at most 1 MiB', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    const big = 'x'.repeat(700_000)
    await state.apply(commands(1, [pinOf(1, big), pinOf(2, big), pinOf(3, big)]), 3)
    const snapshot = await state.snapshot()
    await state.apply(commands(4, [unpinOf(1), pinOf(4)]), 5)
    const chunks = await collect(snapshot.chunks(new AbortController().signal))
    await snapshot.close()
    assert.equal(snapshot.index, 3)
    for (const chunk of chunks) assert.ok(chunk.length <= 1024 * 1024, `a chunk of ${chunk.length} bytes`)

    const other = await openPinsetState({ folder: await temporaryFolder(t) })
    await other.restore(3, stream(chunks))
    assert.deepEqual(new Set((await collect(other.list())).map((pin) => pin.cid)), new Set([1, 2, 3].map(testCid)))
    assert.equal((await state.get(testCid(1)))?.cid, undefined)
    await other.close()
    await state.close()
  })

  it('replaces the existing state and reports this', async (t) => {
    const source = await openPinsetState({ folder: await temporaryFolder(t) })
    const record = { peerId: 'peerB', peername: 'b', addresses: [] }
    await source.apply(commands(1, [pinOf(1), { kind: 'peer-record', record }]), 9)
    const { index, chunks } = await snapshotChunks(source)
    await source.close()

    const folder = await temporaryFolder(t)
    const changes: PinsetChange[] = []
    const target = await openPinsetState({ folder, onChange: (change) => changes.push(change) })
    await target.apply(commands(1, [pinOf(2), { kind: 'peer-record', record: { ...record, peerId: 'peerC' } }]), 2)
    await target.restore(index, stream(chunks))
    assert.deepEqual(changes.at(-1), { type: 'restored' })
    assert.equal(target.appliedIndex(), 9)
    assert.equal(target.count(), 1)
    assert.equal(await target.get(testCid(2)), undefined)
    assert.deepEqual(target.peerRecords.list(), [record])
    await target.close()
    const again = await openPinsetState({ folder })
    assert.deepEqual(await collect(again.list()), [testPin(1)])
    assert.equal(again.appliedIndex(), 9)
    await again.close()
  })

  it('does not affect a list that began before the restore', async (t) => {
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    const empty = await snapshotChunks(state)
    await state.apply(
      commands(
        1,
        Array.from({ length: 1500 }, (_, number) => pinOf(number))
      ),
      1500
    )
    const list = state.list()[Symbol.asyncIterator]()
    await list.next()
    await state.restore(0, stream(empty.chunks))
    assert.equal(state.count(), 0)
    let count = 1
    while ((await list.next()).done !== true) count++
    assert.equal(count, 1500)
    await state.close()
  })

  it('is refused without a change of the state if it is truncated, modified or has another index', async (t) => {
    const source = await openPinsetState({ folder: await temporaryFolder(t) })
    await source.apply(commands(1, [pinOf(1), pinOf(2)]), 2)
    const whole = Buffer.concat((await snapshotChunks(source)).chunks)
    await source.close()
    const state = await openPinsetState({ folder: await temporaryFolder(t) })
    await state.apply(commands(1, [pinOf(5)]), 1)
    const version = Buffer.from(whole)
    version[4] = 77
    const faults: [number, Uint8Array][] = [
      [2, whole.subarray(0, whole.length - 1)],
      [2, whole.subarray(0, 40)],
      [2, new Uint8Array(0)],
      [2, Buffer.concat([whole, Buffer.of(0)])],
      [3, whole],
      [2, version]
    ]
    for (const [index, bytes] of faults) {
      await assert.rejects(state.restore(index, stream([bytes])), { name: 'SnapshotUnreadableError' })
    }
    assert.deepEqual(await collect(state.list()), [testPin(5)])
    assert.equal(state.appliedIndex(), 1)
    await state.close()
  })
})
