/** Servers that share a schedule, with metrics that arrive when the test says so. */

import assert from 'node:assert/strict'
import { readdir, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { openTarget } from '@quorate/backup'
import { type BackupRecord, backupScheduleIn } from '@quorate/client'
import { contentsOf } from '@quorate/config'
import type { Member, Metric } from '@quorate/ports'
import { listen } from '../../../../backup/test/support/mock-bucket.ts'
import { until } from '../../../../base/test/until.ts'
import { defaultDocument } from '../../../../config/src/document.ts'
import type { JsonValue } from '../../../../config/src/field.ts'
import { readDocument } from '../../../../config/src/load.ts'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { hideTarget } from '../../../src/features/backups/scheduled/hide-target.ts'
import { BackupRecords } from '../../../src/features/backups/scheduled/records.ts'
import { runInProcess } from '../../../src/features/backups/scheduled/run-in-process.ts'
import { ScheduledBackups } from '../../../src/features/backups/scheduled/scheduled-backups.ts'
import { dueAtMs, orderOf } from '../../../src/features/backups/scheduled/turn.ts'

const HOUR_MS = 3_600_000
const nothing = (): void => undefined
const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing }
const ids = ['a', 'b', 'c']
const members = { ids: () => ids, list: () => ids.map((id) => ({ id, role: 'server' }) as Member) }

const configOf = (backup: JsonValue, env = {}) =>
  readDocument({ ...defaultDocument({ kind: 'embedded' }), backup }, '/peer', env, 'service.json')

function scheduleOf(nowMs: number, ...records: Partial<BackupRecord>[]) {
  const whole = records.map((more, at) => ({ peer: ids[at], version: 1, intervalMs: HOUR_MS, sinceMs: 0, ...more }))
  return backupScheduleIn([{ peer: 'a', value: JSON.stringify(whole) }], nowMs)!
}

describe('the turn for a backup', () => {
  const failure = (atMs: number, count: number) => ({ kind: 'target', message: '', atMs, count }) as const

  it('stays with the server that made the last one, and comes an interval after it', () => {
    const schedule = scheduleOf(9_000, { goodAtMs: 1_000, failure: failure(2_000, 4) }, { goodAtMs: 5_000 })
    assert.deepEqual([orderOf(schedule), dueAtMs(schedule), schedule.failures], [['b', 'a'], HOUR_MS + 5_000, []])
  })

  it('passes on after a failure, with pauses that double up to the interval', () => {
    const after = (count: number) =>
      scheduleOf(9_000, { version: 8_000, goodAtMs: 1, failure: failure(7_000, count) }, {})
    assert.deepEqual(
      [1, 2, 3, 5_000].map((count) => dueAtMs(after(count)) - 7_000),
      [30_000, 60_000, 120_000, HOUR_MS]
    )
    assert.deepEqual(orderOf(after(1)), ['b', 'a'])
    assert.equal(dueAtMs(after(0)), 0, 'a restart tries at once')
    const stoppedAgain = scheduleOf(
      9_000,
      { version: 2_000, failure: failure(1_000, 0) },
      { failure: failure(7_000, 1) }
    )
    assert.equal(dueAtMs(stoppedAgain), 37_000)
  })

  it('comes at once if the section includes more than the last backup', () => {
    const due = (more: Partial<BackupRecord>) =>
      dueAtMs(scheduleOf(9_000, { goodAtMs: 1, includes: ['names'], ...more }))
    assert.deepEqual([due({ saved: [] }), due({}), due({ saved: ['names', 'tokens'] })], [0, 0, HOUR_MS + 1])
  })

  it('goes to a server whose own target is damaged, unless its run fails', () => {
    const verified = { targetId: 'x', atMs: 1, damagedFiles: 1, affectedPins: 0, coldFiles: 0 }
    const order = (more: Partial<BackupRecord>) =>
      orderOf(scheduleOf(9_000, { goodAtMs: 5_000 }, { verified, ...more }))
    assert.deepEqual(order({}), ['b', 'a'])
    assert.deepEqual(order({ failure: failure(7_000, 1) }), ['a', 'b'])
  })

  it('is not held up by a clock that was ahead, or by the claim of a server that is down', () => {
    const schedule = scheduleOf(3 * HOUR_MS, { goodAtMs: 99 * HOUR_MS }, { isRunning: true })
    assert.deepEqual([dueAtMs(schedule), schedule.running, schedule.isOverdue], [0, undefined, true])
  })
})

describe('servers with a schedule', () => {
  /** Each sees only the leader, and takes the others for failed. */
  async function start(context: TestContext, id: string, folder: string, leader: Map<string, Metric>, runs: string[]) {
    const section = configOf({ target: '/backups' }).backup
    const records = await BackupRecords.open(
      { members, monitor: { latest: () => [] }, logger },
      { id, clusterId: 'x', folder, section }
    )
    const publish = async (): Promise<void> => {
      for (const metric of await records.informer(1).measure({})) leader.set(id, { ...metric, peer: id } as Metric)
    }
    records.onChange(() => void publish())
    let reads = 0
    const worker = new ScheduledBackups(
      {
        records,
        isAlive: (peer) => peer === id,
        isReady: () => true,
        contents: () => [],
        metricsOfLeader: async () => {
          reads++
          return [...leader.values()]
        },
        run: async () => {
          runs.push(id)
          await delay(20)
          return { isGood: true }
        },
        logger
      },
      { id, ttlMs: 10_000, checkIntervalMs: 50 }
    )
    context.after(() => worker.stop())
    return { worker, reads: () => reads }
  }

  it('make one backup although all want to, and remember it after a restart', async (context) => {
    const [leader, runs] = [new Map<string, Metric>(), [] as string[]]
    const folders = await Promise.all(ids.map(() => temporaryFolder(context)))
    const servers = await Promise.all(ids.map((id, at) => start(context, id, folders[at]!, leader, runs)))
    for (const { worker } of servers) worker.start()
    await until(() => servers.every(({ worker }) => worker.schedule()?.good !== undefined))
    await Promise.all(servers.map(({ worker }) => worker.stop()))
    assert.equal(runs.length, 1)
    assert.ok(servers.every(({ reads }) => reads() > 0))
    for (const [at, id] of ids.entries()) {
      const { worker } = await start(context, id, folders[at]!, new Map(), runs)
      assert.equal(worker.schedule()?.good?.peer, runs[0])
    }
  })
})

describe('the process of a backup', () => {
  it('replaces a lost copy of the key', async (context) => {
    const target = await temporaryFolder(context)
    await using _made = await openTarget(target, { create: true, env: { QUORATE_BACKUP_PASSWORD: 'secret' } })
    const copies = await readdir(join(target, 'keys'))
    await rm(join(target, 'keys', copies[0]!))
    const port = await listen(
      context,
      createServer((_, response) => response.writeHead(400).end())
    )
    const api = { multiaddr: `/ip4/127.0.0.1/tcp/${port}`, basicAuth: 'a:b' }
    const section = configOf({ target, password: 'secret' }).backup!
    const { warnings } = await runInProcess({ section, api, hasBackups: true }, nothing, context.signal)
    assert.match(warnings!.join(), /of the key of <target> is damaged or missing/)
    assert.deepEqual(await readdir(join(target, 'keys')), copies)
  })

  it('is ended when it takes too much memory', async (context) => {
    const folder = await temporaryFolder(context)
    const section = configOf({ target: join(folder, 'missing'), max_memory: '1MB' }).backup!
    const api = { multiaddr: `/unix${folder}/api`, basicAuth: 'a:b' }
    const { isGood, failure } = await runInProcess({ section, api, hasBackups: false }, nothing, context.signal)
    assert.equal(isGood, false)
    assert.match(failure!.message, /^it took \d+ MB of memory, which is more than backup.max_memory$/)
  })
})

describe('the section backup', () => {
  const bucket = { target: 's3://vault/site-7', s3_endpoint: 'https://s3.example.org:9000', s3_access_key_id: 'AKID' }

  it('is added by its variable, and refused without showing a target or secret', () => {
    assert.equal(configOf(null).backup, undefined)
    assert.equal(
      configOf(null, { CLUSTER_BACKUP_TARGET: '/mnt/x', CLUSTER_BACKUP_KEEPDAILY: '7' }).backup?.keepDaily,
      7
    )
    for (const [section, reason] of [
      ['s3://vault', /must be an object/],
      [{ target: 'vault' }, /absolute path/],
      [{ folder: '/vault' }, /backup.target.*required/],
      [bucket, /s3_secret_access_key.*a bucket needs it/],
      [{ target: '/vault', password: 'vault', password_file: 'vault' }, /password is set too/]
    ] as const) {
      assert.throws(
        () => configOf(section),
        (error: Error) => reason.test(error.message) && !error.message.includes('vault')
      )
    }
  })

  it('includes everything if it has a key, unless it turns a kind off', () => {
    const of = (more: object) => contentsOf(configOf({ target: '/vault', ...more }).backup!)
    assert.deepEqual(of({ password: 'a' }), { includes: ['names', 'services', 'tokens'], omits: [] })
    assert.deepEqual(of({ password: 'a', with_names: false }), { includes: ['services', 'tokens'], omits: ['names'] })
    assert.deepEqual(of({ with_tokens: true }), { includes: ['tokens'], omits: [] })
    assert.throws(() => of({ password: 'a', unencrypted: true }), /backup.unencrypted/)
  })

  it('does not appear in the cause of a failure', () => {
    const s3 = configOf({ ...bucket, s3_secret_access_key_file: 'key (1)', password: 'c+d' }).backup!
    for (const [message, hidden] of [
      ['cannot write blocks/1.car in s3://vault/site-7: 503', 'cannot write blocks/1.car in <target>: 503'],
      ['the bucket vault at s3.example.org refuses AKID, c+d, topsecret', 'the bucket … at … refuses …, …, …'],
      ['connect ECONNREFUSED 10.1.2.3:9000; fe80::1:9000', 'connect ECONNREFUSED …; …'],
      ["open '/peer/key (1)', a link to '/real/place'", "open '<s3_secret_access_key_file>', a link to '…'"]
    ] as const) {
      assert.equal(hideTarget(message, s3, ['topsecret']), hidden)
    }
  })
})
