import assert from 'node:assert/strict'
import { it } from 'node:test'
import { linesOfDenials } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { createBackup } from '../../src/create/create-backup.ts'
import type { RestoreDestination } from '../../src/ports.ts'
import { restoreBackup } from '../../src/restore/restore-backup.ts'
import { MemoryDestination } from '../support/memory-destination.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const signal = new AbortController().signal
const erasure = (cid: CID): unknown[] =>
  linesOfDenials([{ cid: String(cid), path: '', reason: 'notice', by: '', deniedAtMs: 1000, erased: true }])

/** A cluster that has erased these CIDs. It records the lines that it gets, and the texts of the blocks. */
function clusterWith(...erased: CID[]) {
  const memory = new MemoryDestination()
  const got: unknown[] = []
  const destination: RestoreDestination = {
    has: memory.has.bind(memory),
    restoreExtra: memory.restoreExtra.bind(memory),
    isEmpty: async () => true,
    countLacking: async () => 0,
    async restore(lines, blocks, signal) {
      const all = await Array.fromAsync(blocks, ({ cid, bytes }) => ({ cid, bytes: Buffer.from(bytes) }))
      got.push(...all.map(({ bytes }) => String(bytes)))
      return await memory.restore(lines, ReadableStream.from(all), signal)
    },
    async restoreDenials(lines) {
      got.push(...lines)
      return { erased: erased.map(String), notes: [] }
    }
  }
  return { destination, got, names: () => [...memory.pins.values()].map((line) => JSON.parse(line).name).sort() }
}

it('sends no block of a pin that contains erased content, under any codec', async () => {
  const [source, target] = [new MemorySource(), new MemoryTarget()]
  const file = source.node(source.leaf('unlawful'), source.leaf('shared'))
  source.pin(file, { name: 'file' })
  source.pin(source.node(source.node(file)), { name: 'site' })
  source.pin(source.node(file), { name: 'direct', max_depth: 0, mode: 'direct' })
  source.pin(source.node(source.leaf('shared')), { name: 'other' })
  await createBackup({ source, target }, {}, signal)
  const erased = CID.createV1(0x55, file.multihash)
  const { destination, got, names } = clusterWith(erased)
  const { failed } = await restoreBackup({ target, destination }, {}, signal)
  assert.deepEqual(failed.map(({ name }) => name).sort(), ['file', 'site'])
  for (const { reason } of failed) assert.equal(reason, `it contains ${erased}, which was erased`)
  assert.deepEqual(names(), ['direct', 'other'])
  assert.deepEqual([got.includes('shared'), got.includes('unlawful')], [true, false])
})

it('leaves out all shards of a root that contains erased content', async () => {
  const [source, target] = [new MemorySource(), new MemoryTarget()]
  const leaves = ['unlawful 1', 'unlawful 2'].map((text) => source.leaf(text))
  const file = source.node(...leaves)
  let reference: string | null = null
  for (const blocks of [[leaves[0]!], [leaves[1]!, file]]) {
    const shard = source.node(...blocks)
    source.pin(shard, { name: 'shard', type: 'shard-pin', max_depth: 1, reference })
    reference = String(shard)
  }
  source.pin(source.node(file), { name: 'root', type: 'meta-pin', reference })
  await createBackup({ source, target }, {}, signal)
  const { destination, got, names } = clusterWith(file)
  const { failed } = await restoreBackup({ target, destination }, {}, signal)
  assert.deepEqual([failed.map(({ name }) => name), names(), got], [['root'], [], []])
})

it('restores the list of the newest backup first, or nothing', async () => {
  const [source, target] = [new MemorySource(), new MemoryTarget()]
  const file = source.pin(source.leaf('unlawful'), { name: 'file' })
  source.pin(source.leaf('lawful'), { name: 'other' })
  const older = await createBackup({ source, target }, {}, signal)
  while (Date.now() === older.backup.timeMs);
  await createBackup({ source: Object.assign(source, { series: async () => erasure(file) }), target }, {}, signal)
  const { destination, got } = clusterWith()
  const { failed, notes } = await restoreBackup({ target, destination }, { backup: older.backup.id }, signal)
  assert.deepEqual(got, [...erasure(file), 'lawful'])
  assert.deepEqual(failed, [{ cid: String(file), name: 'file', reason: 'it was erased' }])
  assert.match(notes.join(), /list of denied content is that of the newer backup/)
  const plain = new MemoryDestination()
  await assert.rejects(restoreBackup({ target, destination: plain }, {}, signal), /has denied content/)
  assert.equal(plain.pins.size, 0)
})
