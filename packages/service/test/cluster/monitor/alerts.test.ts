import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { IpfsConnector } from '@quorate/ipfs'
import { Alerts } from '../../../src/cluster/monitor/alerts.ts'
import { createCollectionInformer } from '../../../src/cluster/monitor/informers/collection.ts'
import { MetricStore } from '../../../src/cluster/monitor/metric-store.ts'
import { FakeLogger } from '../../pins/tracker/fakes.ts'
import { staticMembers } from '../members/static-members.ts'

function setUp() {
  const members = staticMembers('a', 'b')
  const clock = { nowMs: 1_000_000, now: () => clock.nowMs, elapsed: () => clock.nowMs }
  const monitor = new MetricStore({ members: () => members.ids(), clock })
  const alive = new Set(['a', 'b'])
  const logger = new FakeLogger()
  const situation = { leader: 'a' as string | undefined }
  const alerts = new Alerts({
    id: 'a',
    members,
    monitor,
    isAlive: (peer) => alive.has(peer),
    leader: () => situation.leader,
    electionProblem: () => ' Perhaps there is a majority of old copies.',
    logger,
    clock
  })
  const measure = (peer: string, name: string, value: number, ttlMs = 60_000): void => {
    monitor.put(peer, { name, value: String(value), weight: 0, partitionable: false, valid: true }, ttlMs)
  }
  /** Runs one check for each second, and returns the raised alerts. */
  const pass = (seconds: number): string[] => {
    for (let second = 0; second < seconds; second++) {
      clock.nowMs += 1_000
      alerts.check()
    }
    return alerts.list().map(({ name, peer }) => `${name} ${peer}`)
  }
  return { alive, logger, situation, measure, monitor, pass, alerts }
}

describe('an alert', () => {
  it('is raised once and cleared once for each failure', () => {
    const { alive, logger, pass } = setUp()
    assert.deepEqual(pass(10), [])
    for (let failure = 0; failure < 2; failure++) {
      alive.delete('b')
      assert.deepEqual(pass(10), ['ping b'])
      alive.add('b')
      assert.deepEqual(pass(10), [])
    }
    const raised = 'warn alert: the peer does not answer'
    const cleared = 'info alert cleared: the peer does not answer'
    assert.deepEqual(logger.lines, [raised, cleared, raised, cleared])
  })

  it('names the reason while the garbage collection of a peer refuses', async () => {
    const { monitor, pass, alerts } = setUp()
    const row = { name: 'collection', state: 'idle', detail: 'it has blocks of unknown origin' }
    const informer = createCollectionInformer(
      { embedded: { workers: async () => [row] } } as unknown as IpfsConnector,
      60_000
    )
    const after = async (state: string): Promise<string[]> => {
      row.state = state
      for (const metric of await informer.measure({})) monitor.put('b', metric, 60_000)
      return pass(5)
    }
    assert.deepEqual(await after('idle'), [])
    assert.deepEqual(await after('failing'), ['collection b'])
    assert.match(alerts.list()[0]!.value, /unknown origin/)
    assert.deepEqual(await after('idle'), [])
    Object.assign(row, { detail: '', lastError: { message: 'a block is missing', atMs: 1 } })
    assert.deepEqual(await after('failing'), ['collection b'])
    assert.match(alerts.list()[0]!.value, /a block is missing/)
  })

  it('is not raised for a short outage', () => {
    const { alive, logger, pass } = setUp()
    pass(1)
    alive.delete('b')
    pass(2)
    alive.add('b')
    pass(5)
    assert.deepEqual(logger.lines, [])
  })

  it('is not raised for a member that is still starting, but for one that never answers', () => {
    const { alive, pass } = setUp()
    alive.delete('b')
    assert.deepEqual(pass(10), [])
    assert.deepEqual(pass(10), ['ping b'])
  })

  it('is raised for a missing leader, an unavailable IPFS node, a full disk, pins with problems, and writes that only one peer has', () => {
    const { measure, situation, pass, alerts } = setUp()
    measure('a', 'freespace', 4)
    measure('a', 'reposize', 96)
    measure('a', 'pin_errors', 3)
    measure('a', 'missing_copies', 0)
    measure('b', 'lost_writes', 2)
    measure('b', 'freespace', 1_000, 1_000)
    situation.leader = undefined
    assert.deepEqual(pass(10).sort(), ['disk a', 'ipfs b', 'leader a', 'lost_writes b', 'pin_errors a'])
    assert.match(alerts.list().find(({ name }) => name === 'leader')?.value ?? '', /old copies/)
    assert.match(alerts.list().find(({ name }) => name === 'disk')?.value ?? '', /only 4 of the 100 bytes/)
  })

  it('is raised for a failed internal check', () => {
    const { measure, pass } = setUp()
    measure('a', 'failed_checks', 1)
    assert.deepEqual(pass(10), ['failed_checks a'])
  })

  it('is raised for a full disk on a peer that stores nothing yet', () => {
    const { measure, pass } = setUp()
    measure('a', 'freespace', 0)
    measure('a', 'reposize', 0)
    assert.deepEqual(pass(10), ['disk a'])
  })
})
