/**
 * Copies over a long link: a peer fetches a pin from the only holder, and `tar` sends the same files through one TCP
 * connection. Each repetition has two new hosts, whose packets `wirefilter` delays. `far-host.ts` holds the clock.
 * Called by `run.ts`.
 *
 * `far-file` fetches 200 MB, and `far-tree` the source tree, over a round trip of 80 ms. The clock runs from the pin at
 * the far peer until it holds the content. `tar` uses one open connection, and syncs. The goal is half the speed of
 * `tar`.
 */

import { statSync } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { defaultPrograms, secret, until } from '../../e2e/support/daemon.ts'
import { Bed, type Host, skipWithoutSlowLinks } from '../../e2e/support/hosts.ts'
import { quote } from '../../e2e/support/running.ts'
import { printCell, printRow, textOf } from '../cluster/rows.ts'
import { filesIn, makeFile, makeTree, scattered } from './inputs.ts'
import { syncDisk } from './limits.ts'
import { megabytes, type Options, PATIENCE_MS } from './scenario.ts'

const ROUND_TRIP_MS = 80
/** Of the speed of `tar`. */
const GOAL = 0.5
const CHECKED_FILES = 20
const PATIENT = { timeoutMs: PATIENCE_MS }
const STEP = `node ${quote(fileURLToPath(new URL('far-host.ts', import.meta.url)))}`

export const farInputs = {
  'far-file': ({ file, short, scratch }: Options) => file ?? makeFile(join(scratch, 'file'), short ? 2e6 : 200e6),
  'far-tree': ({ tree, short, scratch }: Options) =>
    tree ?? makeTree(join(scratch, 'tree'), short ? 40 : 4_355, short ? 500e3 : 52e6)
}

interface FarOptions extends Options {
  readonly runs: number
  readonly profileFolder: string | undefined
}

/** @returns the peak memory of the largest peer in MB, or undefined if this machine cannot make the link */
export async function measureFar(name: string, input: string, options: FarOptions): Promise<number | undefined> {
  const missing = await skipWithoutSlowLinks()
  if (missing !== false) return void console.log(`  not measured: ${missing}`)
  const files = statSync(input).isDirectory() ? filesIn(input) : ['']
  if (files.length === 0) throw new Error(`${input} has no files`)
  const runs: (Awaited<ReturnType<typeof copyWithTar>> & { fetchSeconds: number; peakMb: number })[] = []
  while (runs.length < options.runs) {
    const bed = await Bed.create()
    try {
      const [near, far] = await hostsOf(bed, options)
      const run = { ...(await fetchPin(near, far, input, files, options)), ...(await copyWithTar(near, far, input)) }
      runs.push(run)
      const times = `Quorate ${textOf([run.fetchSeconds], 's')}, tar ${textOf([run.seconds], 's')}`
      console.log(`  run ${runs.length} of ${options.runs}: ${times}`)
    } finally {
      await bed.close()
    }
  }
  const all = (key: keyof (typeof runs)[number]) => runs.map((run) => run[key])
  const bytes = files.reduce((sum, file) => sum + statSync(join(input, file)).size, 0)
  const content = `${files.length === 1 ? 'a file' : `${files.length.toLocaleString('en')} files`}, ${megabytes(bytes)}`
  const columns = [
    { name: 'Quorate', values: all('fetchSeconds') },
    { name: 'tar', values: all('seconds') }
  ]
  const what = `${name}: ${content}, from the pin at the far peer until it holds the content`
  printRow(what, 's', columns, options.short ? undefined : { ratio: GOAL })
  printCell('round trip', textOf(all('roundTripMs'), 'ms'))
  return Math.max(...all('peakMb'))
}

async function hostsOf(bed: Bed, { profileFolder }: FarOptions): Promise<[Host, Host]> {
  const [program, ...words] = defaultPrograms.service
  const profiling = profileFolder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(profileFolder)}`]
  const programs = { ...defaultPrograms, service: [program!, ...profiling, ...words] }
  const near = await bed.host('near', { here: '10.0.0.1/24' }, { programs })
  const far = await bed.host('far', { there: '10.0.0.2/24' }, { programs })
  await bed.slowLink('here', 'there', ROUND_TRIP_MS / 2)
  const env = { CLUSTER_SECRET: secret(), CLUSTER_MDNSINTERVAL: '0s' }
  await Promise.all([near, far].map((host) => host.run('quorate-service init', { env })))
  return [near, far]
}

async function fetchPin(near: Host, far: Host, input: string, files: readonly string[], { cidVersion = 0 }: Options) {
  const first = await near.start('quorate-service daemon').ready()
  // The content is added before the far peer joins, so none of it is sent there.
  const add = `quorate-ctl add -r -Q --hidden --cid-version ${cidVersion} --replication-min 1 --replication-max 1`
  const cid = (await near.run(`${add} ${quote(input)}`, PATIENT)).trim()
  const { id } = await near.json<{ id: string }>('http://127.0.0.1:9094/id')
  const second = await far.start(`quorate-service daemon --bootstrap /ip4/${near.address}/tcp/9096/p2p/${id}`).ready()
  await until('the IPFS nodes are connected', async () => {
    const graph = await far.json<{ ipfs_links: Record<string, unknown[]> }>('http://127.0.0.1:9094/health/graph')
    return Object.values(graph.ipfs_links).filter((links) => links.length > 0).length === 2
  })
  await syncDisk(far.home)
  const { seconds } = JSON.parse(await far.run(`${STEP} pin ${cid}`, PATIENT)) as { seconds: number }
  const peaks = await Promise.all(
    [first, second].map(async ({ pid }) => far.run(`grep VmHWM /proc/${await pid}/status`))
  )
  await first.stop()
  for (let count = 0; count < Math.min(CHECKED_FILES, files.length); count++) {
    const file = files[scattered(count, files.length)]!
    const path = [cid, ...file.split(sep).filter(Boolean).map(encodeURIComponent)].join('/')
    await far.run(
      `curl -sS ${quote(`http://127.0.0.1:8080/ipfs/${path}`)} | cmp - ${quote(join(input, file))}`,
      PATIENT
    )
  }
  await second.stop()
  const peakMb = Math.max(...peaks.map((line) => Math.round((Number(/\d+/.exec(line)![0]) * 1024) / 1e6)))
  return { fetchSeconds: seconds, peakMb }
}

async function copyWithTar(near: Host, far: Host, input: string): Promise<{ seconds: number; roundTripMs: number }> {
  const sender = await near.start(`${STEP} send ${quote(input)}`).logged('listening')
  await syncDisk(far.home)
  const result = await far.run(`${STEP} receive ${near.address}`, PATIENT)
  await sender.succeeded()
  return JSON.parse(result)
}
