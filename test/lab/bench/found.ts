/** Whether strangers fetch a pin, a file inside a pinned folder and a name: from a new peer, during a sweep, and after the network has returned. */

import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../e2e/support/daemon.ts'
import type { Host } from '../../e2e/support/hosts.ts'
import type { Lab, LabPeer } from '../lab.ts'
import { addSample, fetchSample, SAMPLE_KINDS, type Sample, untilAnnounced } from '../strangers.ts'
import { type PartInit, type Row, seconds, writeFiles } from './part.ts'

/** The time from the return of the network until strangers must find the peer. */
const RETURN_LIMIT_MS = 300_000

const startStrangers = (lab: Lab): Promise<Host[]> => Promise.all(SAMPLE_KINDS.map((kind) => lab.kubo(kind)))

const addSamples = (lab: Lab, peer: LabPeer): Promise<Sample[]> =>
  Promise.all(SAMPLE_KINDS.map((kind) => addSample(lab, peer, kind)))

const fetchRow = (stranger: Host, sample: Sample, startMs?: number): Promise<Row> =>
  fetchSample(stranger, sample, startMs).then(
    ({ announcedMs, fetchedMs }) => ({
      text: `${sample.kind}: fetched after ${seconds(fetchedMs)}, of which ${seconds(announcedMs)} until it was announced`,
      isMet: true
    }),
    (error: Error) => ({ text: `${sample.kind}: ${error.message}`, isMet: false })
  )

const trafficRow = async (lab: Lab, peer: LabPeer): Promise<Row> => ({
  text: `the peer has caused ${JSON.stringify(await lab.traffic(peer))}`
})

/** The content is added as soon as the peer serves, so the time includes that of learning its address. */
export async function* fromNewPeer(lab: Lab): AsyncIterable<Row> {
  const [peer, strangers] = await Promise.all([lab.peer('peer'), startStrangers(lab)])
  await peer.start()
  const samples = await addSamples(lab, peer)
  yield* await Promise.all(samples.map((sample, at) => fetchRow(strangers[at]!, sample)))
  yield await trafficRow(lab, peer)
}

/** The servers count the keys of the sweep, so "during" does not rest on what the peer says. */
export async function* duringSweep(lab: Lab, { short }: PartInit): AsyncIterable<Row> {
  const pins = short ? 1_000 : 10_000
  const peer = await lab.peer('peer')
  await lab.cut(peer)
  const first = await peer.start()
  await writeFiles(peer.host.file('many'), pins, randomUUID)
  const importing = `quorate-ctl add -r many | grep many/ | cut -d ' ' -f 2 > cids && quorate-ctl pin import cids`
  await peer.host.run(importing, { timeoutMs: 300_000 })
  const countPinned = async (): Promise<number> =>
    Number(await peer.host.run('quorate-ctl status --local --filter pinned | grep -c PINNED'))
  await until('all are pinned', async () => (await countPinned()) > pins, 300_000, 2000)
  await first.stop()

  const strangers = await startStrangers(lab)
  await lab.restore(peer)
  await peer.start()
  const startMs = performance.now()
  const swept = async (): Promise<number> => (await lab.traffic(peer)).announcedKeys
  await until('the sweep has begun', async () => (await swept()) >= pins / 100, 120_000)
  const samples = await addSamples(lab, peer)
  const sweptAtAdd = await swept()
  yield {
    text: `${sweptAtAdd} of ${pins} pins were announced when the new ones had been added`,
    isMet: sweptAtAdd < pins
  }
  const isOver = async (): Promise<number | false> => (await swept()) >= pins && performance.now()
  const ending = until('the sweep is over', isOver, 120_000, 250).catch(() => undefined)
  yield* await Promise.all(samples.map((sample, at) => fetchRow(strangers[at]!, sample)))
  const endMs = (await ending) ?? performance.now()
  yield { text: `${await swept()} keys were announced ${seconds(endMs - startMs)} after the start of the peer` }
  yield await trafficRow(lab, peer)
}

export async function* afterReturn(lab: Lab, { short }: PartInit): AsyncIterable<Row> {
  const peer = await lab.peer('peer')
  await lab.cut(peer)
  await peer.start()
  const samples = await addSamples(lab, peer)
  const [strangers] = await Promise.all([startStrangers(lab), delay(short ? 1_000 : 90_000)])
  await lab.restore(peer)
  const returnMs = performance.now()
  yield* await Promise.all(
    samples.map(async (sample, at) => {
      await untilAnnounced(sample, returnMs + RETURN_LIMIT_MS)
      const startMs = performance.now()
      const row = await fetchRow(strangers[at]!, sample, startMs)
      return { ...row, text: `${seconds(startMs - returnMs)} after the return, ${row.text}` }
    })
  )
  yield await trafficRow(lab, peer)
}
