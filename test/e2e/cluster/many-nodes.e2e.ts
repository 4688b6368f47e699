/** Three servers and a chain of clients. The benchmark `fifty-nodes` sets `QUORATE_NODES`, and runs them as real processes. */

import assert from 'node:assert/strict'
import { availableParallelism } from 'node:os'
import { pause } from '@quorate/base'
import { cpuMsOf } from '../../bench/support/process.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, Daemon, secret, until } from '../support/daemon.ts'

const NODES = Number(process.env.QUORATE_NODES ?? 7)
const KILLED = Math.ceil(NODES / 10)
const SERVERS = 3
const PATIENCE_MS = 180_000
/** The next step begins when the daemons have used at most `CALM_SHARE` of the processors for `CALM_MS`. */
const CALM_SHARE = 0.85
const CALM_MS = 3_000
/** Fewer daemons need no pauses. */
const CROWD = 10

describe(`${NODES} nodes`, () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_MONITORPINGINTERVAL: '15s' }
  const daemons: Daemon[] = []
  before(async () => {
    daemons.push(...(await bootstrapCluster(SERVERS, { env })))
  })
  after(() => cleanUp(daemons))

  const untilListed = (asked: Daemon, status: string, count: number): Promise<unknown> =>
    until(
      `${asked.name} lists ${count} nodes as ${status}`,
      async () => (await asked.ctl('members')).stdout.match(new RegExp(` ${status} `, 'g'))?.length === count,
      PATIENCE_MS
    )

  /**
   * Fifty idle daemons use most of two processors, and each join makes work for all of them. If the next step began
   * before that work is done, the daemons would answer each other late, and false suspicions would add to the load.
   */
  const untilCalm = (): Promise<unknown> =>
    until(
      `${daemons.length} daemons leave some processor time free`,
      async () => {
        if (daemons.length < CROWD) return true
        const pids = daemons.map(({ pid }) => pid!)
        const [startMs, usedMs] = [performance.now(), await cpuMsOf(pids)]
        await pause(CALM_MS)
        const processors = ((await cpuMsOf(pids)) - usedMs) / (performance.now() - startMs)
        // On a system other than Linux, the figure is NaN.
        return Number.isNaN(processors) || processors < CALM_SHARE * availableParallelism()
      },
      PATIENCE_MS
    )

  it('join through any node, and each lists all others', async () => {
    while (daemons.length < NODES) {
      const contact = daemons.at(-1)!
      const client = await Daemon.init({ name: `client${daemons.length}`, env })
      daemons.push(client)
      await client.start(['--client', '--join', contact.address]).ready(PATIENCE_MS)
      await untilCalm()
    }
    for (const daemon of daemons) await untilListed(daemon, 'alive', NODES)
  })

  it('all store a file that one client adds', async () => {
    await untilCalm()
    const content = 'for all nodes'
    const form = new FormData()
    form.append('file', new File([content], 'file.txt'))
    const answer = await fetch(`${daemons.at(-1)!.api}/add`, { method: 'POST', body: form })
    const { cid } = (await answer.json()) as { cid: string }
    await untilStatus(daemons, cid, 'pinned')
    for (const daemon of daemons) assert.equal((await readContent(daemon, cid)).toString(), content, daemon.name)
  })

  it('notice that clients were killed', async () => {
    await untilCalm()
    await Promise.all(daemons.slice(-KILLED).map((daemon) => daemon.stop('SIGKILL')))
    for (const daemon of daemons.slice(0, -KILLED)) await untilListed(daemon, 'failed', KILLED)
  })
})
