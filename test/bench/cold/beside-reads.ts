/**
 * What reading at full speed at the leader does to pins. The run fails if Quorate holds an election meanwhile.
 *
 * `pins-beside-reads` makes 1,000 pins, one at a time, while the leader serves files, ranges or a whole file. The goal
 * is at most twice the p99 at rest.
 */

import type { Peers } from '../cluster/peers.ts'
import { inlineCids, pinEach } from '../cluster/requests.ts'
import { quantile } from '../support/statistics.ts'
import { addInputs, readNames, readsOf } from './reads.ts'
import { type Options, type Scenario, settle } from './scenario.ts'

const PINS = 1_000

export function pinsBesideReads(options: Options): Scenario {
  const reads = readsOf(readNames, options)
  const count = options.short ? 20 : PINS
  const what = `pins-beside-reads: p99 of ${count.toLocaleString('en')} pins, one at a time`
  return {
    rows: ['at rest', ...readNames.map((name) => `beside ${name}`)].map((when) => ({
      what: `${what}, ${when}`,
      unit: 'ms'
    })),
    measure: async (peers) => {
      const paths = await addInputs(peers, reads, options)
      const term = await termOf(peers)
      // Not counted, because cold code would make the figure at rest too high, and the goal too easy.
      await p99OfPins(peers, count)
      await settle(peers)
      const values = [await p99OfPins(peers, count)]
      for (const read of reads) {
        await settle(peers)
        let isPinning = true
        const keepReading = async (): Promise<void> => {
          while (isPinning) await read.measure(peers.gateways[0]!, paths.get(read.input)!)
        }
        const pinning = p99OfPins(peers, count).finally(() => {
          isPinning = false
        })
        values.push((await Promise.all([pinning, keepReading()]))[0])
      }
      if ((await termOf(peers)) !== term) throw new Error('there was an election during the reads')
      return values
    }
  }
}

async function p99OfPins({ apis }: Peers, count: number): Promise<number> {
  return quantile(await pinEach(apis[0]!, inlineCids(count), 1), 0.99)
}

/** Undefined for IPFS Cluster, which does not tell it. */
async function termOf({ apis }: Peers): Promise<string | undefined> {
  return /"term":(\d+)/.exec(await (await fetch(`${apis[0]}/peers/raft`)).text())?.[1]
}
