/** The processor time of a public peer that has announced its content and has nothing to do. */

import { setTimeout as delay } from 'node:timers/promises'
import type { Lab } from '../lab.ts'
import { addSample, FETCH_LIMIT_MS, SAMPLE_KINDS, untilAnnounced } from '../strangers.ts'
import { cpuMsOn, type PartInit, type Row, seconds } from './part.ts'

const GOAL_PERCENT = 5
/** Long enough to include the work that a node repeats every five minutes. */
const WINDOW_MS = 300_000

export async function* idlePeer(lab: Lab, { short }: PartInit): AsyncIterable<Row> {
  const peer = await lab.peer('peer')
  await peer.start()
  const samples = await Promise.all(SAMPLE_KINDS.map((kind) => addSample(lab, peer, kind)))
  for (const sample of samples) {
    // A peer that takes no part in the network would be idle for the wrong reason.
    if (!(await untilAnnounced(sample, sample.addedAtMs + FETCH_LIMIT_MS)))
      throw new Error(`${sample.path} is not announced`)
  }
  await delay(short ? 0 : 15_000)

  const [usedBefore, before, startMs] = [await cpuMsOn(peer.host), await lab.traffic(peer), performance.now()]
  await delay(short ? 2_000 : WINDOW_MS)
  const [usedAfter, after, ms] = [await cpuMsOn(peer.host), await lab.traffic(peer), performance.now() - startMs]
  const percent = (100 * (usedAfter - usedBefore)) / ms
  yield {
    text: `${percent.toFixed(1)} % of a core for ${seconds(ms)}, with ${after.dials - before.dials} dials. ${after.openConnections} connections are open`,
    isMet: percent < GOAL_PERCENT
  }
}
