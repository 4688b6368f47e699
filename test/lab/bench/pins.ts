/** How long a peer and a Kubo need to pin the same content from another Kubo, which they find through the DHT. */

import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { median, withSpread } from '../../bench/support/statistics.ts'
import { until } from '../../e2e/support/daemon.ts'
import type { Host } from '../../e2e/support/hosts.ts'
import type { Lab } from '../lab.ts'
import { cpuMsOn, type PartInit, type Row, seconds, writeFiles } from './part.ts'

/** The peer may need this many times as long as Kubo. */
const GOAL = 1.5
/** Each node has this long to join the DHT before its pin. */
const JOIN_MS = 10_000
const LIMIT_SECONDS = 90

type System = 'Quorate' | 'Kubo'

interface Work {
  readonly name: string
  readonly files: number
  readonly fileBytes: number
}

export async function* pinsFromKubo(lab: Lab, { short, runs = short ? 1 : 3 }: PartInit): AsyncIterable<Row> {
  const works: Work[] = [
    short ? { name: '1 MB', files: 1, fileBytes: 1e6 } : { name: '100 MB', files: 1, fileBytes: 100e6 },
    { name: short ? '15 files' : '1,500 files', files: short ? 15 : 1_500, fileBytes: 10_000 }
  ]
  const source = await lab.kubo('source', { Provide: { Strategy: 'roots' } })
  // Each run has its own content, so that no record leads to a node of an earlier run.
  const cids = new Map<Work, string[]>(works.map((work) => [work, []]))
  for (const [work, list] of cids) while (list.length < runs) list.push(await add(source, work))
  for (const cid of [...cids.values()].flat()) {
    await until('Kubo has announced it', async () => (await lab.providerRecords(cid)).length >= 10, 180_000, 250)
  }

  let count = 0
  for (const [work, list] of cids) {
    const times: Record<System, number[]> = { Quorate: [], Kubo: [] }
    for (const cid of list) {
      const order: System[] = count++ % 2 === 0 ? ['Quorate', 'Kubo'] : ['Kubo', 'Quorate']
      for (const system of order) {
        const { ms, text } = await pin(lab, system, `${system.toLowerCase()}${count}`, cid)
        times[system].push(ms / 1000)
        yield { text: `${work.name}, ${system}: ${text}` }
      }
    }
    const ratio = median(times.Quorate) / median(times.Kubo)
    yield {
      text: `${work.name}: Quorate ${withSpread(times.Quorate, 1)} s, Kubo ${withSpread(times.Kubo, 1)} s, ${ratio.toFixed(2)} times as long`,
      isMet: ratio <= GOAL && [...times.Quorate, ...times.Kubo].every(Number.isFinite)
    }
  }
}

async function add(source: Host, { files, fileBytes }: Work): Promise<string> {
  await writeFiles(source.file('content'), files, () => randomBytes(fileBytes))
  return (await source.run(`ipfs add -Q -r content${files === 1 ? '/file-0' : ''} && rm -r content`)).trim()
}

/** Starts a new node, and times its own command for a pin. The time of a pin that fails is infinite. */
async function pin(lab: Lab, system: System, name: string, cid: string): Promise<{ ms: number; text: string }> {
  const peer = system === 'Quorate' ? await lab.peer(name) : undefined
  await peer?.start()
  const host = peer?.host ?? (await lab.kubo(name))
  await delay(JOIN_MS)
  const [before, usedBefore] = [await lab.traffic(peer ?? host), await cpuMsOn(host)]
  const command = peer
    ? `quorate-ctl pin add --wait --wait-timeout ${LIMIT_SECONDS}s ${cid}`
    : `ipfs --timeout ${LIMIT_SECONDS}s pin add ${cid}`
  const startMs = performance.now()
  const { code, stderr } = await host.attempt(command, { timeoutMs: 2000 * LIMIT_SECONDS })
  const ms = performance.now() - startMs
  const [after, usedAfter] = [await lab.traffic(peer ?? host), await cpuMsOn(host)]
  await host.daemon.stop('SIGKILL')
  if (code !== 0) return { ms: Number.POSITIVE_INFINITY, text: `failed after ${seconds(ms)}: ${stderr.trim()}` }
  const asked = (after.requests.GET_PROVIDERS ?? 0) - (before.requests.GET_PROVIDERS ?? 0)
  const work = `${seconds(usedAfter - usedBefore)} of processor time, ${after.dials - before.dials} dials`
  return { ms, text: `${seconds(ms)}, with ${work} and ${asked} requests for providers` }
}
