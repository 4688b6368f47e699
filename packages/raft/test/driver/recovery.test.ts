/** Creates a new group from the log of one that was lost. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import { encodeConfig } from '../../src/core/members.ts'
import { makeEntry } from '../../src/core/record.ts'
import { EntryKind, type LogBase } from '../../src/core/types.ts'
import { openRaft } from '../../src/driver/driver.ts'
import { foundFromLog, logEnd, replayLog } from '../../src/driver/recovery.ts'
import { checksum } from '../../src/storage/checksum.ts'
import { MemoryNetwork } from '../support/memory-network.ts'
import { MemoryDisk, MemoryLog, MemorySnapshots } from '../support/memory-storage.ts'
import { RegisterMachine } from '../support/register-machine.ts'
import { until } from '../support/until.ts'

const config = { voters: ['a', 'b', 'c'], outgoing: [], learners: ['d'] }

/** A disk of the old group: a log with this many commands of term 2 after a base. The last entry but one is a configuration. */
function oldDisk(from = 0, count = 5): MemoryDisk {
  const disk = new MemoryDisk()
  disk.hardState = { term: 7, votedFor: 'b' }
  disk.base = { index: from, term: from === 0 ? 0 : 1, chain: from, config }
  for (let i = 1; i <= count; i++) {
    const chain = disk.entries.at(-1)?.chain ?? disk.base.chain
    const isConfig = i === count - 1
    const payload = isConfig ? encodeConfig({ ...config, learners: [] }) : Buffer.from(`e${from + i}`)
    disk.entries.push(makeEntry(from + i, 2, isConfig ? EntryKind.config : EntryKind.command, payload, chain, checksum))
  }
  return disk
}

async function found(disk: MemoryDisk, machine = new RegisterMachine()) {
  const fresh = new MemoryDisk()
  const log = await new MemoryLog(disk).load()
  const into = new MemoryLog(fresh)
  await into.load()
  const base = await foundFromLog({ log, snapshots: new MemorySnapshots(disk), stateMachine: machine, into }, 'a2')
  return { base, fresh, machine }
}

describe('a group that is created from a log', () => {
  it('begins at the end of the log, with all entries applied, and with one voter and no learners', async () => {
    const disk = oldDisk()
    const { base, fresh, machine } = await found(disk)
    const last = disk.entries.at(-1)!
    const alone = { voters: ['a2'], outgoing: [], learners: [] }
    assert.deepEqual(base, { index: 5, term: 2, chain: last.chain, config: alone } satisfies LogBase)
    assert.deepEqual([fresh.base, fresh.entries, fresh.hardState], [base, [], { term: 7, votedFor: undefined }])
    assert.deepEqual(machine.texts, ['e1', 'e2', 'e3', 'e5'])
    assert.equal(await machine.flush(), 5)
  })

  it('has a leader, accepts writes, and can be joined by others', async () => {
    const { fresh, machine } = await found(oldDisk())
    const network = new MemoryNetwork()
    const raft = await openRaft(
      {
        storage: new MemoryLog(fresh),
        snapshots: new MemorySnapshots(fresh),
        transport: network.transport('a2'),
        stateMachine: machine
      },
      { id: 'a2' }
    )
    const otherDisk = new MemoryDisk()
    const otherMachine = new RegisterMachine()
    const other = await openRaft(
      {
        storage: new MemoryLog(otherDisk),
        snapshots: new MemorySnapshots(otherDisk),
        transport: network.transport('b2'),
        stateMachine: otherMachine
      },
      { id: 'b2' }
    )
    try {
      await raft.readBarrier()
      assert.ok(raft.status().term > 7)
      await raft.propose(Buffer.from('new'))
      assert.deepEqual(machine.texts, ['e1', 'e2', 'e3', 'e5', 'new'])
      await raft.changeMembers({ voters: ['a2'], learners: ['b2'] })
      await until('the other has all', () => otherMachine.texts.join() === machine.texts.join())
    } finally {
      await Promise.all([raft.close(), other.close()])
    }
  })

  it('applies nothing twice', async () => {
    const machine = new RegisterMachine()
    await machine.apply([{ index: 2, payload: Buffer.from('e2') }], 2)
    await found(oldDisk(), machine)
    assert.deepEqual(machine.texts, ['e2', 'e3', 'e5'])
  })

  it('uses a snapshot if the state is older than the log, and is not created without one', async () => {
    const disk = oldDisk(100, 3)
    await assert.rejects(found(disk), { name: 'RaftStartError', code: 'state-behind-log' })
    const chunk = Buffer.from(JSON.stringify([{ index: 1, text: 'in the snapshot' }]))
    const base = { index: 100, term: 1, chain: 100, config }
    const chunks = [{ bytes: chunk.length, crc32: crc32(chunk) }]
    const manifest = { version: 1 as const, id: 's100', base, chunks, totalBytes: chunk.length }
    disk.snapshots.push({ manifest, chunks: [chunk] })
    const { machine, base: begun } = await found(disk)
    assert.deepEqual(machine.texts, ['in the snapshot', 'e101', 'e103'])
    assert.equal(begun.index, 103)
  })

  it('is not created if the state is newer than the log, because a part of the log is lost', async () => {
    const machine = new RegisterMachine()
    await machine.apply([], 9)
    const disk = oldDisk()
    await assert.rejects(found(disk, machine), { name: 'RaftStartError', code: 'state-ahead-of-log' })
  })

  it('is not created, and no entry is applied, if a newer version has written the log', async () => {
    const disk = oldDisk()
    disk.base = { ...disk.base, level: 2 }
    const [log, machine] = [await new MemoryLog(disk).load(), new RegisterMachine()]
    const parts = { log, snapshots: new MemorySnapshots(disk), stateMachine: machine, supportedLevel: 1 }
    await assert.rejects(replayLog(parts), { name: 'RaftStartError', code: 'unknown-level' })
    assert.deepEqual(machine.texts, [])
  })

  it('begins at the index of the state if the damage ends the log before it', async () => {
    const disk = oldDisk()
    disk.faults = [{ file: 'x', offset: 0, fromIndex: 3, detail: 'corrupt' }]
    disk.entries = disk.entries.slice(0, 2)
    const machine = new RegisterMachine()
    await machine.apply([{ index: 1, payload: Buffer.from('all of it') }], 4)
    const { base, fresh } = await found(disk, machine)
    assert.deepEqual([base.index, base.term, fresh.hardState.term], [4, 7, 7])
    assert.deepEqual(machine.texts, ['all of it'])
    // The readable part of the log is longer than the state.
    const behind = await found(disk)
    assert.deepEqual([behind.base.index, behind.base.term, behind.machine.texts], [2, 2, ['e1', 'e2']])
  })

  it('begins at the index of the state if the beginning of the log is lost, and is not created without a state', async () => {
    const lost = { hardState: { term: 7, votedFor: undefined }, base: new MemoryDisk().base, entries: [], faults: [] }
    const parts = () => ({
      log: { ...lost, baseLost: true },
      snapshots: new MemorySnapshots(new MemoryDisk()),
      stateMachine: new RegisterMachine(),
      into: new MemoryLog(new MemoryDisk())
    })
    await assert.rejects(foundFromLog(parts(), 'a2'), { name: 'RaftStartError', code: 'log-damaged' })
    const some = parts()
    await some.stateMachine.apply([], 9)
    const { index, term } = await foundFromLog(some, 'a2')
    assert.deepEqual([index, term], [9, 7])
  })

  it('is not created with an invalid name', async () => {
    const disk = oldDisk()
    const log = await new MemoryLog(disk).load()
    const into = new MemoryLog(new MemoryDisk())
    const parts = { log, snapshots: new MemorySnapshots(disk), stateMachine: new RegisterMachine(), into }
    await assert.rejects(foundFromLog(parts, 'é'), RangeError)
  })
})

describe('the end of a log', () => {
  it('is its last entry, or its base if there are none', () => {
    const disk = oldDisk()
    assert.deepEqual(logEnd(disk), { term: 2, index: 5 })
    assert.deepEqual(logEnd({ base: disk.base, entries: [] }), { term: 0, index: 0 })
  })
})
