/** The only server of a cluster starts with a clock that is a year ahead. Its client has the right time. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, it } from 'node:test'
import { absentCid, allocationsOf, rawCid, readContent } from '../support/content.ts'
import { cleanUp, type Daemon, initPeers, until } from '../support/daemon.ts'
import { skewedClock } from '../support/skewed-clock.ts'

const DAY_MS = 24 * 3_600_000

const peers = await initPeers(2, { env: { CLUSTER_STATESYNCINTERVAL: '200ms' } })
const [server, client] = peers as [Daemon, Daemon]
const target = await mkdtemp(join(tmpdir(), 'quorate-clock-'))
after(async () => {
  await cleanUp(peers)
  await rm(target, { recursive: true })
})

it('keeps a pin while the clock of a lone server has jumped, and lets pins expire when it is right again', async () => {
  await server.start().ready()
  const content = randomBytes(1000)
  const options = { cidVersion: 1, rawLeaves: true, expireAtMs: Date.now() + 90 * DAY_MS } as const
  await Array.fromAsync(server.client.add([{ path: 'file', content }], options))
  await server.stop('SIGKILL')

  await server
    .start([], { ...skewedClock(365 * DAY_MS), CLUSTER_BACKUP_TARGET: target, CLUSTER_BACKUP_KEEPLAST: '1' })
    .ready()
  await client.start(['--bootstrap', server.address], { CLUSTER_ROLE: 'client' }).ready()
  const { stdout } = await client.ctl('doctor')
  assert.ok((await allocationsOf(server)).has(rawCid(content)))
  assert.match(stdout, /warning +clocks +the clock of peer1 is .* ahead .* waits for another (60|59) min/)
  await until('a backup has skipped its prune', () => server.log.includes('old backups are not removed'))

  process.kill(server.pid!, 'SIGALRM')
  await until(
    'the wait has ended',
    async () => (await Array.fromAsync(server.client.peersRaft()))[0]!.removalWaitMs === 0
  )
  const brief = absentCid()
  await server.client.pin(brief, { expireAtMs: Date.now() + 1500 })
  await until('the pin has expired', async () => !(await allocationsOf(server)).has(brief))
  await server.client.repoGc()
  assert.deepEqual(await readContent(server, rawCid(content)), content)
})
