import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { EntryKind, type NodeId } from '../../src/core/types.ts'
import { Group } from '../support/group.ts'
import { MemoryLog } from '../support/memory-storage.ts'
import { until } from '../support/until.ts'

const IDS = ['a', 'b', 'c']

/** Starts a node again, as the version that knows this level. */
async function upgrade(group: Group, id: NodeId, level: number): Promise<void> {
  await group.get(id).raft.close()
  group.network.levels.set(id, level)
  await group.open(id)
  await group.leader()
}

describe('feature levels', () => {
  it('rise once the last member knows a higher one, while nodes restart one by one and writes continue', async () => {
    await using group = new Group()
    for (const id of IDS) group.network.levels.set(id, 1)
    for (const id of IDS) await group.open(id, IDS)
    for (const id of IDS) {
      const leader = await group.leader()
      assert.equal(leader.raft.status().level, 1)
      await leader.raft.propose(Buffer.from(id))
      await upgrade(group, id, 2)
    }
    await until('all are at level 2', () => IDS.every((id) => group.get(id).raft.status().level === 2))
    const leader = await group.leader()
    assert.deepEqual(
      leader.raft.status().peers.map(({ supportedLevel }) => supportedLevel),
      [2, 2]
    )
    await leader.raft.propose(Buffer.from('after'))
    for (const id of IDS) await until(`${id} has all`, () => group.get(id).machine.texts.length === 4)
  })

  it('stay the same while a member does not report what it knows', async () => {
    await using group = new Group()
    group.network.levels.set('a', 2).set('b', 2)
    for (const id of IDS) await group.open(id, IDS)
    const leader = await group.leader()
    for (let i = 0; i < 5; i++) await leader.raft.propose(Buffer.from(`${i}`))
    assert.equal(leader.raft.status().level, 1)
  })

  it('prevent the start of an older version on data of a newer one, with a message that names both levels', async () => {
    await using group = new Group()
    group.network.levels.set('a', 2)
    await group.open('a', ['a'])
    await until('the level is raised', () => group.get('a').raft.status().level === 2)
    await group.get('a').raft.close()
    group.network.levels.set('a', 1)
    await assert.rejects(group.open('a'), {
      name: 'RaftStartError',
      code: 'unknown-level',
      message: /at feature level 2 since entry 2, and 1 is the highest/
    })
  })

  it('prevent an older version from accepting entries that it does not know, while the others continue', async () => {
    await using group = new Group()
    for (const id of IDS) group.network.levels.set(id, 2)
    for (const id of IDS) await group.open(id, IDS)
    await until('all are at level 2', () => IDS.every((id) => group.get(id).raft.status().level === 2))
    const leader = await group.leader()
    group.network.levels.set('d', 1)
    await group.open('d')
    const change = leader.raft.changeMembers({ voters: IDS, learners: ['d'] })
    await assert.rejects(change, { name: 'ProposalRefusedError', code: 'illegal-change' })
    // A node that does not report its level is accepted, but stops at the first entry that it cannot read.
    const { raft } = await group.open('e')
    const reasons: string[] = []
    raft.on('alarm', ({ detail }) => reasons.push(detail))
    await leader.raft.changeMembers({ voters: IDS, learners: ['e'] })
    await until('e says why', () => reasons.length > 0)
    assert.match(reasons[0]!, /at feature level 2 since entry 2, and 1 is the highest/)
    await leader.raft.propose(Buffer.from('x'))
    assert.equal(raft.status().level, 1)
  })
})

describe('the least feature level', () => {
  /** The kinds of the entries in the leader's log, after one more command. */
  async function kindsOf(group: Group): Promise<string[]> {
    const { raft, disk } = await group.leader()
    const { index } = await raft.propose(Buffer.from('x'))
    await until('the entry is stored', () => raft.status().durableIndex >= index)
    const names = new Map(Object.entries(EntryKind).map(([name, kind]) => [kind, name]))
    return (await new MemoryLog(disk).load()).entries.map(({ kind }) => names.get(kind)!)
  }
  const levelOf = async (group: Group) => (await group.leader()).raft.status().level

  it('is appended once, before any command, although a member is absent', async () => {
    await using group = new Group()
    group.minLevel = 3
    group.network.levels.set('a', 3).set('b', 3)
    for (const id of ['a', 'b']) await group.open(id, IDS)
    assert.deepEqual(await kindsOf(group), ['noop', 'level', 'command'])
    await upgrade(group, (await group.leader()).id, 3)
    assert.deepEqual(await kindsOf(group), ['noop', 'level', 'command', 'noop', 'command'])
    assert.equal(await levelOf(group), 3)
  })

  for (const [a, b, level] of [
    [5, 5, 5],
    [5, 4, 4],
    [4, 5, 4],
    [5, undefined, 3]
  ] as const)
    it(`is ${level} in a new group whose connected members announce ${a} and ${b}`, async () => {
      await using group = new Group()
      group.minLevel = 3
      group.network.levels.set('a', a).set('b', b ?? 3)
      await group.open('b', IDS, { electionTimeoutMs: 5000 })
      if (b === undefined) group.network.levels.delete('b')
      await group.open('a', IDS)
      await kindsOf(group)
      assert.equal(await levelOf(group), level)
    })

  it('is all that an existing group gets until its last member has announced a higher one', async () => {
    await using group = new Group()
    for (const id of ['a', 'b']) await group.open(id, IDS)
    await kindsOf(group)
    for (const id of ['a', 'b']) await group.get(id).raft.close()
    group.minLevel = 3
    for (const id of IDS) group.network.levels.set(id, 5)
    for (const id of ['a', 'b']) await group.open(id)
    assert.deepEqual(await kindsOf(group), ['noop', 'command', 'noop', 'level', 'command'])
    assert.equal(await levelOf(group), 3)
    await group.open('c', IDS)
    await until('all are at level 5', () => IDS.every((id) => group.get(id).raft.status().level === 5))
  })

  it('cannot be above the supported one', async () => {
    await using group = new Group()
    group.minLevel = 2
    await assert.rejects(group.open('a', ['a']), { name: 'RangeError', message: /minLevel is 2.* level 1$/ })
  })
})
