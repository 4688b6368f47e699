/**
 * What one owner can do to a server with awkward DAGs. `awkward` measures the longest turn of the event loop, and
 * `neighbours` the delay for another owner. `QUORATE_SEED` selects other DAGs.
 *
 * `awkward` generates valid DAGs that are wide, deep, uneven or sparse, or that share branches. It sends each through
 * the routes that an owner may use, and through backup, search and `erase`. A turn is measured in processor time, and
 * the goal is 100 ms.
 *
 * `neighbours` times one owner's write of two bytes on a single server, while another owner keeps 128 heavy requests
 * running. The goal is at most five times the median without that load.
 */

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createClient } from '@quorate/client'
import { type AwkwardDag, awkwardDag, type Shape, shapes } from '../../../packages/ipfs/test/awkward-dags.ts'
import { Daemon, freePort } from '../../e2e/support/daemon.ts'
import { quantile } from '../support/statistics.ts'
import { carOf, get, json, post, type Request, requestsFor } from './requests.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const PROBE = fileURLToPath(new URL('./turn-probe.cjs', import.meta.url))
/** Some downloads are practically endless, so they are read only for this long. */
const READ_MS = 700
const GOAL_MS = 100

async function startServer(env: NodeJS.ProcessEnv = {}) {
  const proxy = await freePort()
  const settings = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`, CLUSTER_KEEPREMOVED: '1h' }
  const daemon = await Daemon.init({ name: 'server', env: settings })
  await daemon.start([], env).ready()
  async function newOwner(name: string) {
    await daemon.client.ownerCreate(name, { quotaBytes: 1e9 })
    const { token } = await daemon.client.tokenCreate({ role: 'pin', owner: name })
    const client = createClient({ baseUrl: daemon.api, token })
    async function send({ method, path, type, body }: Request, signal?: AbortSignal): Promise<number> {
      const headers = { Authorization: `Bearer ${token}`, ...(type && { 'Content-Type': type }) }
      const base = path.startsWith('/api/') ? `http://127.0.0.1:${proxy}` : daemon.api
      const answer = await fetch(base + path, { method, headers, body: body ?? null, signal: signal ?? null })
      const limit = body === undefined ? { signal: AbortSignal.timeout(READ_MS) } : {}
      await answer.body?.pipeTo(new WritableStream(), limit).catch(() => undefined)
      return answer.status
    }
    async function bring(dag: AwkwardDag, path: string): Promise<void> {
      await send(post('/add?format=car', carOf(dag)))
      await client.files.cp(`/ipfs/${dag.root}`, path)
    }
    return { client, send, bring }
  }
  return { daemon, newOwner, [Symbol.asyncDispose]: () => daemon.remove() }
}

export async function runAwkwardBench(
  short: boolean,
  chosen: readonly Shape[] = short ? ['uneven file'] : shapes
): Promise<void> {
  console.log(`awkward: the longest turn of a server's event loop, in processor time; goal: ${GOAL_MS} ms`)
  for (const shape of chosen) {
    await using server = await startServer({ NODE_OPTIONS: `--require=${JSON.stringify(PROBE)}` })
    const { daemon } = server
    const { client, send, bring } = await server.newOwner('awkward')
    const dag = awkwardDag(shape, SEED)
    const steps: { name: string; turnMs: number; outcome: unknown }[] = []
    let logged = daemon.log.length
    async function step(name: string, work: () => Promise<unknown>): Promise<void> {
      const outcome = await work()
      // The probe reports a turn only after it has ended.
      await client.version()
      const turns = Array.from(daemon.log.slice(logged).matchAll(/long-turn (\d+)/g), ([, ms]) => Number(ms))
      logged = daemon.log.length
      steps.push({ name: name.replace(/(baf|k51)\w+/g, 'CID').slice(0, 70), turnMs: Math.max(0, ...turns), outcome })
    }
    async function ctl(...words: string[]): Promise<void> {
      const { code, stderr } = await daemon.ctl(...words)
      if (code !== 0) console.log(`    ${words[0]} ends with ${code}: ${stderr.trim()}`)
    }
    await step('upload and measuring', () => bring(dag, '/original'))
    await client.names.create('d')
    const { name: key } = await client.names.publish('d', dag.top)
    for (const request of await requestsFor(dag, key))
      await step(`${request.method} ${request.path}`, async () => {
        await client.files.cp('/original', '/d', { overwrite: 'any' })
        return await send(request)
      })
    await step('backup', () => ctl('backup', 'create', '--omit=names', join(daemon.folder, 'backups')))
    await step('search', () => ctl('pin', 'search', '--contains', dag.chunk))
    await step('variants', () => daemon.client.denials.variants(dag.top, { hashTimeoutMs: 3000 }))
    await step('erase', () => ctl('erase', '--yes', dag.chunk))
    steps.sort((a, b) => b.turnMs - a.turnMs)
    const accepted = steps.filter(({ outcome }) => !(Number(outcome) >= 400)).length
    console.log(`  ${shape}: ${steps.length} steps, ${accepted} accepted`)
    for (const { name, turnMs } of steps.filter((one, at) => at === 0 || one.turnMs > GOAL_MS))
      console.log(`    ${turnMs} ms: ${name}`)
  }
}

/** The most requests that an owner may have at one peer. */
const MAX_REQUESTS = 128

export async function runNeighboursBench(short: boolean): Promise<void> {
  console.log(
    `neighbours: a write of two bytes beside ${MAX_REQUESTS} heavy requests of another owner; goal: 5 times as long`
  )
  await using server = await startServer()
  const [heavy, quiet] = [await server.newOwner('heavy'), await server.newOwner('quiet')]
  const [wide, uneven] = [awkwardDag('wide folders in a row', SEED), awkwardDag('uneven file', SEED)]
  await heavy.bring(wide, '/wide')
  await heavy.bring(uneven, '/uneven')
  const car = carOf(wide)
  const loads: Record<string, (at: number) => Request[]> = {
    'look-ups of sync': () => [post(`/sync/base?path=/wide${wide.file}`, json({}))],
    'changes of files': (at) => [
      post(`/files/cp?from=/uneven/top&to=/${at}&overwrite=any`),
      post(`/files/touch?path=/${at}`)
    ],
    'changes of folders': () => [post(`/files/mkdir?path=/wide${wide.file}/below`)],
    listings: () => [get('/files/ls?path=/wide/top/0/0')],
    downloads: () => [get('/files/read?path=/wide&format=tar')],
    measuring: (at) => [post(`/files/cp?from=/ipfs/${wide.top}&to=/${at}&overwrite=any`)],
    uploads: () => [post('/add?format=car', car)]
  }
  let count = 0
  async function timeWrites(): Promise<number[]> {
    const times: number[] = []
    for (
      const endMs = performance.now() + 10_000;
      times.length < (short ? 3 : 60) && performance.now() < endMs;
      await delay(20)
    ) {
      const beganMs = performance.now()
      await quiet.client.files.write('/f', Buffer.of(++count, count >> 8), { create: true, truncate: true })
      times.push(performance.now() - beganMs)
    }
    return times
  }
  await timeWrites()
  const aloneMs = quantile(await timeWrites(), 0.5)
  console.log(`  alone: ${aloneMs.toFixed(1)} ms`)
  for (const [name, requestsOf] of Object.entries(loads)) {
    const ended = new AbortController()
    const repeat = async (at: number): Promise<void> => {
      while (!ended.signal.aborted)
        for (const request of requestsOf(at))
          if ((await heavy.send(request, ended.signal).catch(() => 429)) === 429) await delay(1000)
    }
    const sending = Promise.all(Array.from({ length: MAX_REQUESTS }, (_, at) => repeat(at)))
    await delay(1000)
    const times = await timeWrites().finally(() => ended.abort())
    await sending
    const [median, longest] = [quantile(times, 0.5), Math.max(...times)]
    console.log(
      `  ${name}: median ${median.toFixed(1)} ms, ${(median / aloneMs).toFixed(1)} times; longest ${longest.toFixed(0)} ms`
    )
  }
}
