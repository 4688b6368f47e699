/** Create and prune are killed or paused at each operation of the target, and run in seeded random orders. No complete backup may lose a block. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { createBackup } from '../src/create/create-backup.ts'
import { pruneBackups } from '../src/prune/prune-backups.ts'
import { assertWhole, signal, storedBlocks } from './support/judge.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

const options = { carBytes: 500, lockWaitMs: 0 }

function clusterWith(names: string): MemorySource {
  const source = new MemorySource()
  for (const name of names) source.pin(source.node(source.leaf(name.repeat(200)), source.leaf('shared')))
  return source
}

const create = (target: MemoryTarget, names: string) =>
  createBackup({ source: clusterWith(names), target }, options, signal)

/** Without the old backup, some CAR files are unused and some must be repacked. */
const start = new MemoryTarget()
const old = (await create(start, 'abc')).backup.id
const newer = (await create(start, 'a')).backup.id

const commands = {
  create: (target: MemoryTarget) => create(target, 'bcf'),
  prune: async (target: MemoryTarget) => {
    const isListed = target.files.has(`backups/${old}.json`) && !target.paths('retired').join().includes(old)
    return await pruneBackups(target, { ...options, remove: isListed ? [old] : [] }, signal)
  }
}

/** Runs a command up to an operation. All operations from there on wait for `gate`. Undefined if the command has fewer. */
async function runUntil(command: keyof typeof commands, count: number, gate: Promise<void>) {
  const target = start.copy()
  const reached = Promise.withResolvers<true>()
  target.before = async () => {
    if (target.log.length <= count) return
    reached.resolve(true)
    await gate
  }
  const ended = commands[command](target).then(
    () => undefined,
    (error: Error & { code?: string }) => error
  )
  return (await Promise.race([reached.promise, ended])) === true
    ? { ended, other: new MemoryTarget(target.files) }
    : undefined
}

for (const command of ['create', 'prune'] as const) {
  it(`continues after a kill of ${command} at any operation`, async () => {
    for (let count = 0; ; count++) {
      const gate = Promise.withResolvers<void>()
      const run = await runUntil(command, count, gate.promise)
      if (run === undefined) return assert.ok(count > 15)
      gate.reject(new Error('killed'))
      await run.ended
      const { other } = run
      const message = `after ${count} operations`
      assert.ok((await assertWhole(other, message)).includes(newer), message)
      other.expireLocks()
      const { backup } = await create(other, 'bcf')
      const cids = storedBlocks(other).map(({ cid }) => cid.toString())
      if (command === 'create') assert.equal(cids.length, new Set(cids).size, message)
      await commands.prune(other)
      assert.ok((await assertWhole(other, message)).includes(backup.id), message)
      assert.deepEqual([other.paths('retired'), other.paths('locks')], [[], []], message)
    }
  })

  it(`loses nothing if ${command} is paused past its lease at any operation`, async () => {
    for (const meanwhile of [[command === 'create' ? 'prune' : 'create'], ['create', 'prune']] as const) {
      for (let count = 0; ; count++) {
        const gate = Promise.withResolvers<void>()
        const run = await runUntil(command, count, gate.promise)
        if (run === undefined) break
        const message = `${meanwhile} after ${count} operations`
        await new Promise(setImmediate)
        run.other.expireLocks()
        for (const other of meanwhile) await commands[other](run.other)
        const before = (await assertWhole(run.other, message)).filter((id) => id !== old)
        gate.resolve()
        const error = await run.ended
        assert.match(error?.code ?? error?.stack ?? 'locked', /^(locked|no-such-backup|damaged)$/, message)
        const after = await assertWhole(run.other, message)
        assert.ok(before.every((id) => after.includes(id)) && after.includes(newer), message)
        await commands.prune(run.other)
        await assertWhole(run.other, message)
      }
    }
  })
}

it('loses nothing in random orders of two backups and two prunes, whose leases may end at any time', async () => {
  const steps = fc.array(fc.tuple(fc.nat(3), fc.integer({ min: 1, max: 25 }), fc.boolean()), { minLength: 30 })
  const property = fc.property(steps, async (schedule) => {
    const shared = start.copy()
    const waiting: (() => void)[][] = [[], [], [], []]
    let isFree = false
    const programs = [commands.create, (target: MemoryTarget) => create(target, 'cd'), commands.prune, commands.prune]
    const ended = Promise.allSettled(
      programs.map((program, at) => {
        const target = new MemoryTarget(shared.files)
        target.before = () => (isFree ? undefined : new Promise((resolve) => waiting[at]!.push(resolve)))
        return program(target)
      })
    )
    for (const [program, count, leasesEnd] of schedule) {
      if (leasesEnd) shared.expireLocks()
      for (let step = 0; step < count; step++) {
        waiting[program]!.pop()?.()
        await new Promise(setImmediate)
      }
      assert.ok((await assertWhole(shared)).includes(newer))
    }
    isFree = true
    for (const resume of waiting.flat()) resume()
    const results = await ended
    const complete = await assertWhole(shared)
    for (const result of results) {
      if (result.status === 'rejected') assert.equal(result.reason.name, 'BackupError', result.reason.stack)
      else if ('backup' in result.value) assert.ok(complete.includes(result.value.backup.id))
    }
  })
  await fc.assert(property, { numRuns: 15, endOnFailure: true })
})
