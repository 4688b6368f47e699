/**
 * A cluster with many pins counts them at once, fits into little memory, and takes in a new peer while clients write.
 * The benchmark `ten-million-pins` sets `QUORATE_PINS`.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { anonymousMib } from '../../bench/support/process.ts'
import { absentCid } from '../support/content.ts'
import { cleanUp, type Daemon, initPeers, until } from '../support/daemon.ts'
import { importPins, withoutRepair } from '../support/many-pins.ts'

const PINS = Number(process.env.QUORATE_PINS ?? 20_000)
const PATIENCE_MS = Math.ceil(PINS / 1_000_000) * 240_000

describe(`a cluster with ${PINS.toLocaleString('en')} pins`, () => {
  let daemons: readonly Daemon[] = []
  const untilCount = (daemon: Daemon, pins: number): Promise<unknown> =>
    until(
      `${daemon.name} has ${pins} pins`,
      async () => (await daemon.client.statusCount({ local: true })).pins === pins,
      PATIENCE_MS
    )

  before(async () => {
    daemons = await initPeers(2, { env: withoutRepair })
    const [first] = daemons as [Daemon, Daemon]
    await importPins(first, PINS)
    await first.start().ready(PATIENCE_MS)
  })
  after(() => cleanUp(daemons))

  it('takes in a peer while clients write, and loses nothing', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    const joined = second.start(['--bootstrap', first.address]).ready(PATIENCE_MS)
    let isJoining = true
    joined.finally(() => (isJoining = false)).catch(() => undefined)
    let written = 0
    for (; isJoining; written++) await first.client.pin(absentCid(), { name: 'new' })
    await joined
    assert.ok(written > 0)
    for (const daemon of daemons) await untilCount(daemon, PINS + written)
  })

  it('needs less than 1 GiB for each peer', async () => {
    for (const { name, pid } of daemons) {
      const mib = await anonymousMib(pid!)
      assert.ok(mib < 1024, `${name} uses ${mib} MiB`)
    }
  })

  it('has a peer back with all pins after kill -9', async () => {
    const [first, second] = daemons as [Daemon, Daemon]
    const { pins } = await first.client.statusCount({ local: true })
    await second.stop('SIGKILL')
    await second.start().ready(PATIENCE_MS)
    await untilCount(second, pins)
  })
})
