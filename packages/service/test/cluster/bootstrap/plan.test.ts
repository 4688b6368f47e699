/** Every case of what a daemon may find at its start, and what it does of it. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type NamedAnswer, needsNoJoin, planStart, type StartFacts } from '../../../src/cluster/bootstrap/plan.ts'
import { clusterIdOfPeerset, type Group, type MembershipRecord } from '../../../src/node/data-folder/group-file.ts'

const group: Group = { clusterId: 'c', incarnation: '0'.repeat(32) }
const named: Group = { ...group, name: `me#${'0'.repeat(32)}` }
const bootstrapExpect: Group = { ...group, clusterId: clusterIdOfPeerset(['a', 'me']) }
const member: MembershipRecord = { clusterId: 'c', state: 'member' }
const removed: MembershipRecord = { clusterId: 'c', state: 'removed' }

const empty: StartFacts = {
  self: 'me',
  group: undefined,
  lost: undefined,
  logIsEmpty: true,
  members: [],
  membership: undefined,
  bootstrap: [],
  bootstrapSingle: false,
  initPeerset: [],
  waits: false,
  hasPromised: false
}
const restart = { type: 'restart', group, forming: false, voters: undefined, note: undefined }

const rejoin = (why: string) => ({ type: 'rejoin', clusterId: 'c', why })

const rows: [fact: string, found: Partial<StartFacts>, plan: object | RegExp][] = [
  ['an empty folder forms a cluster of one', {}, { type: 'form', voters: ['me'], asks: true }],
  [
    'an empty folder with a peerset forms a cluster of it, itself included, in one order',
    { initPeerset: ['z', 'a', 'z'] },
    { type: 'form', voters: ['a', 'me', 'z'], asks: true }
  ],
  [
    'a peerset that names only this peer forms a cluster of one',
    { initPeerset: ['me'] },
    { type: 'form', voters: ['me'], asks: true }
  ],
  ['data goes on', { group, logIsEmpty: false, membership: member }, restart],
  [
    'data goes on although the record is missing: it is written at the first READY',
    { group, logIsEmpty: false },
    restart
  ],
  [
    'data goes on without the peerset, and says nothing when that is the one that the cluster began with',
    { group: bootstrapExpect, logIsEmpty: false, membership: member, initPeerset: ['a'], members: ['a', 'b', 'me'] },
    { ...restart, group: bootstrapExpect }
  ],
  [
    'nor when it names the members of today',
    {
      group: bootstrapExpect,
      logIsEmpty: false,
      membership: member,
      initPeerset: ['b', 'a'],
      members: ['a', 'b', 'me']
    },
    { ...restart, group: bootstrapExpect }
  ],
  [
    'a peerset that was forgotten is not formed again by --bootstrap-single',
    { initPeerset: ['a'], bootstrapSingle: true },
    /--bootstrap-single starts a cluster of this peer alone, but init_peerset names 2 peers/
  ],
  ['--bootstrap-single asks nobody', { bootstrapSingle: true }, { type: 'form', voters: ['me'], asks: false }],
  [
    '--bootstrap-single does not make a cluster of a member that lost its data',
    { bootstrapSingle: true, membership: member },
    rejoin('its consensus data is missing')
  ],
  ['a server that was told to wait forms no cluster alone', { waits: true }, { type: 'wait', isFormer: false }],
  [
    'one that has lost its data joins any cluster, and forms none',
    { waits: true, membership: member },
    { type: 'wait', isFormer: true }
  ],
  ['and one that was removed', { waits: true, membership: removed }, { type: 'wait', isFormer: true, hasLeft: true }],
  [
    'a promise to form a cluster binds a server that is started without options',
    { hasPromised: true },
    { type: 'wait', isFormer: false }
  ],
  ['and one that is to form a cluster alone', { hasPromised: true, bootstrapSingle: true }, /could start a second one/],
  [
    'servers that have formed a cluster together start it again, whatever the options are',
    { group: { ...group, founders: ['me', 'a'] }, waits: true, initPeerset: ['b'] },
    { ...restart, group: { ...group, founders: ['me', 'a'] }, forming: true, voters: ['a', 'me'] }
  ],
  [
    'a peerset that never had a leader forms again',
    { group: bootstrapExpect, initPeerset: ['a'] },
    { ...restart, group: bootstrapExpect, forming: true, voters: ['a', 'me'] }
  ],
  [
    'a peerset that was corrected before anything was agreed counts',
    { group: bootstrapExpect, initPeerset: ['b'] },
    { type: 'form', voters: ['b', 'me'], asks: true }
  ],
  ['so does one that was taken out', { group: bootstrapExpect }, { type: 'form', voters: ['me'], asks: true }],
  ['and one that was added', { group: named, initPeerset: ['a'] }, { type: 'form', voters: ['a', 'me'], asks: true }],
  [
    'a peer that was about to form a cluster of its own goes on with that',
    { group: named },
    { ...restart, group: named, forming: true, voters: ['me'] }
  ],
  [
    'a joiner that heard nothing yet waits, and makes no configuration of its own',
    { group: named, membership: member, initPeerset: ['a'] },
    {
      ...restart,
      group: named,
      forming: true,
      voters: undefined,
      note: undefined
    }
  ],
  ['a member without its data comes back', { membership: member }, rejoin('its consensus data is missing')],
  [
    'a member without its data comes back, whatever the peerset says',
    { membership: member, initPeerset: ['a'] },
    rejoin('its consensus data is missing')
  ],
  [
    'a first member of a peerset that has lost its log alone comes back',
    { group, membership: member, initPeerset: ['a'] },
    rejoin('its log is missing')
  ],
  [
    'a member whose data is not what it promised comes back, although the data is there',
    { group, logIsEmpty: false, membership: member, lost: 'it is old' },
    rejoin('it is old')
  ],
  [
    'a member whose data was backed up in an earlier run comes back',
    { group: { ...named, quarantined: 'it was old' }, logIsEmpty: false, membership: member },
    rejoin('it was old')
  ],
  [
    '--bootstrap does not vouch for data that is not what it promised',
    { bootstrap: ['x'], group, logIsEmpty: false, membership: member, lost: 'it is old' },
    { type: 'join', addresses: ['x'], current: undefined }
  ],
  [
    'a removed peer stops, whatever is wrong with its data',
    { membership: removed, group, lost: 'it is old' },
    /was removed/
  ],
  [
    'a removed peer stops',
    { membership: removed },
    /was removed from cluster c and starts no cluster of its own.*--bootstrap/
  ],
  ['a removed peer stops although data is there', { membership: removed, group, logIsEmpty: false }, /was removed/],
  ['a removed peer stops, whatever the peerset says', { membership: removed, initPeerset: ['a'] }, /was removed/],
  [
    "a member whose data is nobody's comes back",
    { membership: member, lost: 'its file is damaged' },
    rejoin('its file is damaged')
  ],
  [
    'a peer that cannot tell whether it was a member forms nothing',
    { lost: 'its file is damaged', initPeerset: ['a'] },
    /cannot determine which cluster this peer belongs to: its file is damaged\. .*--bootstrap/
  ],
  ['--bootstrap joins', { bootstrap: ['x'] }, { type: 'join', addresses: ['x'], current: undefined }],
  [
    '--bootstrap keeps the data until the others have said yes',
    { bootstrap: ['x', 'y'], group, logIsEmpty: false, membership: member },
    { type: 'join', addresses: ['x', 'y'], current: group }
  ],
  [
    '--bootstrap lets a removed peer in again',
    { bootstrap: ['x'], membership: removed },
    { type: 'join', addresses: ['x'], current: undefined }
  ],
  [
    '--bootstrap goes before the peerset',
    { bootstrap: ['x'], initPeerset: ['a'] },
    { type: 'join', addresses: ['x'], current: undefined }
  ]
]

describe('the start of a daemon', () => {
  it('says that a peerset has no effect which names others than the members', () => {
    const found = { group: bootstrapExpect, logIsEmpty: false, membership: member, members: ['a', 'me'] }
    const noteOf = (more: Partial<StartFacts>): string | undefined => {
      const plan = planStart({ ...empty, ...found, ...more })
      return plan.type === 'restart' ? plan.note : undefined
    }
    assert.match(noteOf({ initPeerset: ['b'] }) ?? '', /init_peerset has no effect.* members a, me\. To add a peer/)
    assert.match(noteOf({ bootstrapSingle: true }) ?? '', /--bootstrap-single has no effect/)
  })

  for (const [fact, found, expected] of rows) {
    it(fact, () => {
      const plan = planStart({ ...empty, ...found })
      if (expected instanceof RegExp) {
        assert.equal(plan.type, 'refuse')
        assert.match(plan.type === 'refuse' ? plan.reason : '', expected)
      } else assert.deepEqual(plan, expected)
    })
  }
})

describe('a peer that has data and --bootstrap', () => {
  const id = '12D3KooWJb7EpamPJ4kyLNBqfsQTZ4Xy2gAmoiypRJwgykqtoEFs'
  const bootstrap = [`/ip4/127.0.0.1/tcp/1/p2p/${id}`]
  const found: StartFacts = { ...empty, bootstrap, group, logIsEmpty: false, membership: member, members: ['me', id] }
  const own: NamedAnswer = { clusterId: 'c', confirmed: true, names: ['me'] }
  const joined = { index: 1, peers: [id], proof: '' }
  const cases: [fact: string, found: Partial<StartFacts>, answers: NamedAnswer[], restarts: boolean][] = [
    ['restarts if the named peer confirms that it is a member', {}, [own], true],
    ['restarts if the named peer has no leader', {}, [{ ...own, confirmed: false, names: [] }], true],
    ['restarts if the named member is down', {}, [], true],
    [
      'restarts if the peer through which it joined has left',
      { members: ['me'], group: { ...group, joined } },
      [],
      true
    ],
    ['restarts if a new member answers', { members: ['me'] }, [own], true],
    ['waits for any member if it has lost its data and the named one is down', { lost: 'it is old' }, [], true],
    ['joins if it has lost its data and there is a leader', { lost: 'it is old' }, [own], false],
    ['joins if it was removed while it was away', {}, [{ ...own, names: [] }], false],
    ['joins if it knows that it was removed', { membership: removed }, [], false],
    ['joins a member that is in another cluster since a recovery', {}, [{ ...own, clusterId: 'new' }], false],
    ['tries to join a stranger that is down', { members: ['me'] }, [], false]
  ]
  for (const [fact, more, answers, restarts] of cases)
    it(fact, () => assert.equal(needsNoJoin({ ...found, ...more }, answers, []), restarts))
})
