import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { relieveOlderLeader } from '../../../src/cluster/consensus/older-leader.ts'
import { silent } from './fakes.ts'

/** Returns the seconds at which the second server asks the first, which goes on leading. A failed server has no version. */
async function requests(t: TestContext, builds: (string | undefined)[], isRefused = false) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const voters = builds.map((_, at) => `peer${at}`)
  const asked: number[] = []
  let seconds = 0
  const stop = relieveOlderLeader({
    status: () => ({ id: 'peer1', leader: 'peer0', config: { voters } }) as never,
    members: () =>
      builds.map((build, at) => ({ id: voters[at]!, build: build ?? '', status: build ? 'alive' : 'failed' })),
    async askToHandOver(leader) {
      if (leader === 'peer0') asked.push(seconds)
      if (isRefused) throw new Error('refused')
    },
    logger: silent
  })
  for (seconds = 10; seconds <= 300; seconds += 10) {
    t.mock.timers.tick(10_000)
    await new Promise(setImmediate)
  }
  await stop()
  return asked
}

describe('a leader', () => {
  it('with fixed timeouts is asked to hand over once, after a minute', async (t) =>
    assert.deepEqual(await requests(t, ['0.17.1', '0.18.2', '0.18.0']), [60]))

  it('that refuses is asked five times', async (t) =>
    assert.deepEqual(await requests(t, ['0.9.0', '1.0.0', '0.20.0'], true), [60, 70, 80, 90, 100]))

  for (const [reason, builds] of Object.entries({
    'its timeouts adapt': ['0.18.0', '0.18.2', '0.16.1'],
    'the older servers are the majority': ['0.16.1', '0.18.2', '0.16.1'],
    'the other newer server is down': ['0.16.1', '0.18.2', undefined]
  }))
    it(`stays if ${reason}`, async (t) => assert.deepEqual(await requests(t, builds), []))
})
