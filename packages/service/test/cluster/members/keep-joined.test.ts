/** When a daemon tries to join other nodes, and when it gives up. */

import assert from 'node:assert/strict'
import dns from 'node:dns/promises'
import { once } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import { describe, it, type TestContext } from 'node:test'
import type { JoinOutcome } from '@quorate/client/api'
import { JoinErrors } from '../../../src/cluster/members/join-errors.ts'
import { joinGroups } from '../../../src/cluster/members/join-groups.ts'
import { keepJoined, keepMeeting } from '../../../src/cluster/members/keep-joined.ts'
import { silent, until } from '../consensus/fakes.ts'

const none = { startJoin: [], retryJoin: [], retryIntervalMs: 1, retryMax: 0 }

/** A group in which the addresses in `reachable` answer. */
function fakePool(reachable: string[] = []) {
  const asked: string[] = []
  const pool = {
    asked,
    reachable,
    join: async (addresses: readonly string[]): Promise<JoinOutcome> => {
      asked.push(addresses.join())
      const errors = addresses.flatMap((address) =>
        reachable.includes(address) ? [] : [{ address, error: 'refused' }]
      )
      return { joined: addresses.length - errors.length, errors }
    },
    isAlone: () => true,
    clusterId: (): string | undefined => undefined
  }
  return pool
}

async function failureOf(signal: AbortSignal): Promise<string> {
  if (!signal.aborted) await once(signal, 'abort')
  return (signal.reason as Error).message
}

describe('start_join', () => {
  it('ends the daemon when no node answers, and says why', async () => {
    const joining = keepJoined(fakePool(), { ...none, startJoin: ['a', 'b'] }, silent)
    assert.equal(await failureOf(joining.failed), 'cannot join any node: a: refused; b: refused')
    await joining.stop()
  })

  it('needs one answer, and asks once', async () => {
    const pool = fakePool(['b'])
    const joining = keepJoined(pool, { ...none, startJoin: ['a', 'b'] }, silent)
    await until(() => pool.asked.length > 0)
    await joining.stop()
    assert.deepEqual([pool.asked, joining.failed.aborted], [['a,b'], false])
  })
})

describe('retry_join', () => {
  it('ends the daemon after more failures than retry_max', async () => {
    const pool = fakePool()
    const joining = keepJoined(pool, { ...none, retryJoin: ['a'], retryMax: 2 }, silent)
    assert.equal(await failureOf(joining.failed), 'max join retry exhausted, exiting: a: refused')
    assert.equal(pool.asked.length, 3)
    await joining.stop()
  })

  it('goes on until a node answers, and then as long as this one has no cluster', async () => {
    const pool = fakePool()
    const joining = keepJoined(pool, { ...none, retryJoin: ['a'] }, silent)
    await until(() => pool.asked.length > 2)
    pool.reachable.push('a')
    const before = pool.asked.length
    await until(() => pool.asked.length > before + 2)
    await joining.stop()
    assert.equal(joining.failed.aborted, false)
  })

  it('asks the nodes of a configuration that was read again', async () => {
    const pool = fakePool()
    const joining = keepJoined(pool, none, silent)
    joining.setRetryJoin(['b'])
    await until(() => pool.asked.includes('b'))
    await joining.stop()
  })
})

/** Replaces the clock that the pauses are measured with. @returns advances it */
function fakeClock(t: TestContext): (ms: number) => void {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  return (ms) => {
    nowMs += ms
  }
}

describe('one name for all servers, this one included', () => {
  /** This node is 10.0.0.1. Nothing is dialled. */
  function setUp(t: TestContext, hosts: string[], reachable: string[] = []) {
    const lookup = t.mock.method(dns, 'lookup', async () => hosts.map((address) => ({ address, family: 4 })))
    syncBuiltinESMExports()
    t.after(() => {
      lookup.mock.restore()
      syncBuiltinESMExports()
    })
    const isOwnAddress = (address: string): boolean => address.includes('/10.0.0.1/')
    const join = async (addresses: readonly string[]) => {
      const failing = addresses.filter((one) => !isOwnAddress(one) && !reachable.includes(one.split('/')[2]!))
      return {
        joined: addresses.length - failing.length,
        failures: failing.map((address) => ({ address, reason: 'no answer' }))
      }
    }
    const advance = fakeClock(t)
    const errors = new JoinErrors(['servers'])
    const pool = {
      ...fakePool(),
      join: async (entries: readonly string[]) =>
        errors.note(entries, await joinGroups({ join, isOwnAddress }, entries, {}))
    }
    const warnings: unknown[] = []
    const logger = { ...silent, warn: (text: unknown) => void warnings.push(text) }
    const attempts = async (): Promise<void> => {
      const before = lookup.mock.callCount()
      await until(() => lookup.mock.callCount() > before + 4)
    }
    return { pool, errors, logger, warnings, advance, attempts }
  }

  it('names the addresses that fail, again only when they change or after minutes, and goes on', async (t) => {
    const reachable: string[] = []
    const { pool, errors, logger, warnings, advance, attempts } = setUp(
      t,
      ['10.0.0.3', '10.0.0.1', '10.0.0.2'],
      reachable
    )
    const joining = keepJoined(pool, { ...none, retryJoin: ['servers'], retryMax: 1 }, logger)
    t.after(() => joining.stop())
    await attempts()
    advance(60_000)
    await attempts()
    const error = '10.0.0.2:9096: no answer; 10.0.0.3:9096: no answer'
    assert.deepEqual(warnings, [`join failed, retrying in 0s: servers: ${error}`])
    assert.deepEqual(errors.list(), [{ address: 'servers', error }])
    assert.equal((await pool.join(['servers'])).joined, 0)

    reachable.push('10.0.0.2')
    await attempts()
    assert.deepEqual(warnings.slice(1), [
      'some nodes cannot be joined, retrying in 0s: servers: 10.0.0.3:9096: no answer'
    ])
    assert.deepEqual([errors.list(), errors.list(true).length], [[], 1])
    advance(300_000)
    await attempts()
    assert.deepEqual([warnings.length, joining.failed.aborted], [3, false])
  })

  it('says that the name leads only to this node, unless this node is a cluster by itself', async (t) => {
    const { pool, logger, warnings, attempts } = setUp(t, ['10.0.0.1'])
    let clusterId: string | undefined = 'one'
    const options = { ...none, startJoin: ['servers'], retryJoin: ['servers'] }
    const joining = keepJoined({ ...pool, clusterId: () => clusterId }, options, logger)
    t.after(() => joining.stop())
    await attempts()
    assert.equal(warnings.length, 0)
    clusterId = undefined
    await attempts()
    assert.deepEqual(warnings, ['join failed, retrying in 0s: servers: it leads only to this node itself'])
    assert.deepEqual((await pool.join(['10.0.0.1'])).warnings, [])
    assert.equal(joining.failed.aborted, false)
  })
})

describe('members that are connected, but failed by gossip', () => {
  it('are joined again within seconds of an overload, although another one hangs', async (t) => {
    const advance = fakeClock(t)
    const asked: string[] = []
    const alive = new Set(['hangs', 'slow'])
    const hanging = Promise.withResolvers<void>()
    let looks = 0
    const stop = keepMeeting({
      pool: {
        isAlive: (peer) => alive.has(peer),
        join: async ([address = '']) => {
          asked.push(address)
          if (address === 'hangs') await hanging.promise
          return { joined: 0, errors: [] }
        }
      },
      members: () => ['hangs', 'slow', 'never-seen'],
      connected: () => {
        looks++
        return new Set(['hangs', 'slow', 'never-seen'])
      },
      addressesOf: async (peer) => [peer],
      logger: silent,
      intervalMs: 1
    })
    t.after(() => {
      hanging.resolve()
      return stop()
    })
    const settle = (from = looks) => until(() => looks > from + 2)
    await settle()
    alive.clear()
    await settle()
    advance(5_000)
    await settle()
    assert.deepEqual(asked, ['never-seen', 'hangs', 'slow', 'slow'])
  })
})
