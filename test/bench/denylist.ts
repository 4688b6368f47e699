/**
 * What a denylist of double hashes costs the gateway. One peer has the list and another has none. They take turns, so
 * that any other load on the machine hits both alike. Called by `run.ts`.
 *
 * The list has 500,000 rules, or as many as `--rules` says, and there are 15 rounds. Small files, their ranges and a
 * large file may take 1.2 times as long, and `deny add` must hold on three servers and a client within 2 s.
 *
 * While the file changes 15 times, the peer may need 64 MB more. It reads the whole file again after each change. A
 * peer that keeps doing so is never idle, so it does not return the memory of earlier work (decision 0024).
 */

import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { appendFile, writeFile } from 'node:fs/promises'
import { Agent, get, type IncomingMessage } from 'node:http'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { cidText, parseCid } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { bootstrapCluster, cleanUp, Daemon, freePort, secret, until } from '../e2e/support/daemon.ts'
import { inParallel } from './cluster/requests.ts'
import { printMachine } from './support/machine.ts'
import { cpuMsOf } from './support/process.ts'
import { median, withSpread } from './support/statistics.ts'

/** More than the matcher remembers, so that each request for a range needs its hashes. */
const FILES = 6000
const FOLDERS = 60
const AT_ONCE = 16
const WARM_UP_ROUNDS = 3
const GOAL = 1.2
const GOAL_MB = 64

const agent = new Agent({ keepAlive: true })
const pathOf = (at: number): string => `${at % FOLDERS}/${at}.txt`

interface Side {
  readonly daemon: Daemon
  readonly port: number
  readonly root: string
}

async function statusOf({ port, root }: Side, path: string, headers = {}): Promise<number> {
  const sent = get({ host: '127.0.0.1', port, path: `/ipfs/${root}/${path}`, headers, agent })
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  await once(response.resume(), 'end')
  return response.statusCode!
}

const readAll = (side: Side, status: number, headers = {}) =>
  inParallel(FILES, AT_ONCE, async (at) => assert.equal(await statusOf(side, pathOf(at), headers), status))

const MEASURES: Readonly<Record<string, (side: Side) => Promise<unknown>>> = {
  'small files': (side) => readAll(side, 200),
  'ranges of small files, which are not cached': (side) => readAll(side, 206, { range: 'bytes=0-99' }),
  'a large file': (side) => inParallel(8, 1, async () => assert.equal(await statusOf(side, 'large'), 200))
}

/** Half of each kind. */
function randomRules(count: number): string {
  const rule = (_: unknown, at: number): string => {
    const digest = randomBytes(32)
    return `//${at % 2 === 0 ? digest.toString('hex') : cidText(CID.decode(Buffer.from([0x12, 0x20, ...digest])))}\n`
  }
  return Array.from({ length: count }, rule).join('')
}

async function start(name: string, rules: string | undefined, daemons: Daemon[], isSmall = false): Promise<Side> {
  const port = await freePort()
  const env = {
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
    ...(rules !== undefined && { CLUSTER_DENYLISTFILES: 'list.deny' })
  }
  const daemon = await Daemon.init({ name, env })
  daemons.push(daemon)
  await writeFile(join(daemon.folder, 'list.deny'), rules ?? '')
  await daemon.start().ready()
  const files = Array.from({ length: isSmall ? FOLDERS : FILES }, (_, at) => ({
    path: `site/${pathOf(at)}`,
    content: randomBytes(2000)
  }))
  const added = daemon.client.add([...files, { path: 'site/large', content: randomBytes(isSmall ? 2000 : 30_000_000) }])
  return { daemon, port, root: (await Array.fromAsync(added)).at(-1)!.cid! }
}

async function compareSpeed(sides: readonly Side[], rounds: number): Promise<void> {
  for (const [what, measure] of Object.entries(MEASURES)) {
    const [ratios, loads, cpuMs]: [number[], number[], number[]] = [[], [], [0, 0]]
    for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
      const ms = [0, 0]
      for (const at of round % 2 === 0 ? [0, 1] : [1, 0]) {
        const pids = [sides[at]!.daemon.pid!]
        const [beforeMs, startMs] = [await cpuMsOf(pids), performance.now()]
        await measure(sides[at]!)
        ms[at] = performance.now() - startMs
        if (round >= 0) cpuMs[at]! += (await cpuMsOf(pids)) - beforeMs
      }
      if (round >= 0) ratios.push(ms[1]! / ms[0]!)
      loads.push(loadavg()[0]!)
    }
    const verdict = `goal ${GOAL}${median(ratios) > GOAL ? ', missed' : ''}`
    const cpu = `${(cpuMs[1]! / cpuMs[0]!).toFixed(2)} times the processor time`
    console.log(
      `  ${what}: ${withSpread(ratios, 2)} times as long, ${verdict}; ${cpu}; load ${median(loads).toFixed(1)}`
    )
  }
}

/** Both peers answer the same requests while the list is changed again and again. */
async function compareMemory(sides: readonly Side[], changes: number, files = FILES): Promise<void> {
  const listed = sides[1]!
  const peaks = [0, 0]
  const delaysMs: number[] = []
  let isChanging = true
  async function watch(side: Side, at: number): Promise<void> {
    for (let count = 0; isChanging; count++) {
      await statusOf(side, pathOf(count % files), { range: 'bytes=0-99' })
      peaks[at] = Math.max(peaks[at]!, await side.daemon.memoryBytes())
      await delay(5)
    }
  }
  const watching = Promise.all(sides.map(watch))
  try {
    for (let at = 0; at < changes; at++) {
      const rule = hash('sha256', `${parseCid(listed.root).toV1()}/${pathOf(at)}`)
      const startMs = performance.now()
      await appendFile(join(listed.daemon.folder, 'list.deny'), `//${rule}\n`)
      await until('the new rule holds', async () => (await statusOf(listed, pathOf(at))) === 410)
      delaysMs.push(performance.now() - startMs)
    }
  } finally {
    isChanging = false
    await watching
  }
  const [without, withList] = peaks.map((bytes) => Math.round(bytes / 1e6)) as [number, number]
  const verdict = `goal ${GOAL_MB} MB more${withList - without > GOAL_MB ? ', missed' : ''}`
  console.log(`  most memory during ${changes} changes: ${withList} MB, and ${without} MB without the list; ${verdict}`)
  console.log(`  an appended rule holds after ${withSpread(delaysMs)} ms`)
}

/** From the call of `deny add` at a client until the last of three servers and the client answers 410. */
async function measureDenials(rounds: number, daemons: Daemon[]): Promise<void> {
  const env = { CLUSTER_SECRET: secret() }
  const servers = await bootstrapCluster(3, { env })
  const client = await Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  daemons.push(...servers, client)
  await client.start(['--bootstrap', servers[0]!.address]).ready()
  const delaysMs: number[] = []
  for (let round = 0; round < rounds; round++) {
    const cid = (await Array.fromAsync(client.client.add([{ path: 'file', content: randomBytes(2000) }])))[0]!.cid!
    const untilAll = (status: number) =>
      Promise.all(
        [...servers, client].map(({ api }) =>
          until(`${api} answers ${status}`, async () => {
            const response = await fetch(`${api}/ipfs/${cid}`)
            await response.arrayBuffer()
            return response.status === status
          })
        )
      )
    await untilAll(200)
    const startMs = performance.now()
    await client.client.denials.add(cid, 'benchmark')
    await untilAll(410)
    delaysMs.push(performance.now() - startMs)
  }
  console.log(`  a denial holds on three servers and a client after ${withSpread(delaysMs)} ms, goal 2,000`)
}

export async function runDenylistBench(entries = 500_000, rounds = 15): Promise<void> {
  console.log(`denylist: a gateway with ${entries} double hashes, and one without; ${rounds} rounds`)
  await printMachine(tmpdir())
  const daemons: Daemon[] = []
  try {
    const sides = [await start('without', undefined, daemons), await start('listed', randomRules(entries), daemons)]
    assert.match(sides[1]!.daemon.log, new RegExp(`rules\\W+${entries}\\b`))
    await compareSpeed(sides, rounds)
    await compareMemory(sides, rounds)
    await cleanUp(daemons.splice(0))
    // The first of those peers has been idle, and has returned the memory of its upload.
    console.log('two new peers that start together, with a small site')
    const rules = [undefined, randomRules(entries)]
    await compareMemory(await Promise.all(rules.map((list) => start('new', list, daemons, true))), rounds, FOLDERS)
    await measureDenials(rounds, daemons)
  } finally {
    agent.destroy()
    await cleanUp(daemons)
  }
}
