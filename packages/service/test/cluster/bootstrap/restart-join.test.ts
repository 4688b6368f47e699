/** A member that is restarted with `start_join` or `retry_join`. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { keepJoined } from '../../../src/cluster/members/keep-joined.ts'
import { silent, until } from '../consensus/fakes.ts'

/** Joins as a member, and gets this error each time. @returns whether the daemon has to stop */
async function stopsAfter(error: string, section: { startJoin?: string[]; retryJoin?: string[] }): Promise<boolean> {
  let askedCount = 0
  const pool = {
    join: async () => {
      askedCount++
      return { joined: 0, errors: [{ address: 'a', error }] }
    },
    isAlone: () => true,
    clusterId: () => 'c'
  }
  const settings = { startJoin: [], retryJoin: [], retryIntervalMs: 1, retryMax: 1, ...section }
  const joining = keepJoined(pool, settings, silent, true)
  await until(() => joining.failed.aborted || askedCount >= (section.retryJoin === undefined ? 1 : 3))
  await new Promise(setImmediate)
  await joining.stop()
  return joining.failed.aborted
}

describe('a member that cannot join the named node', () => {
  for (const section of [{ startJoin: ['a'] }, { retryJoin: ['a'] }]) {
    it(`goes on if it is down, and stops if it is in another cluster (${Object.keys(section)})`, async () => {
      assert.equal(await stopsAfter('connect ECONNREFUSED', section), false)
      assert.equal(await stopsAfter('a is in cluster d. Two clusters cannot be merged', section), true)
      assert.equal(await stopsAfter('its cluster.secret differs from ours', section), true)
    })
  }
})
