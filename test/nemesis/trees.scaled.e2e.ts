/**
 * Writers and readers use one tree through three peers, while peers are killed and collect garbage. The history must be
 * linearizable, and the two peers that are left at the end must have every acknowledged change.
 */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { ApiError, type QuorateClient, TransportError } from '@quorate/client'
import { readContent } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../e2e/support/daemon.ts'
import { leaderOf } from '../e2e/support/leader.ts'
import { tier } from '../e2e/support/tier.ts'
import { Random } from './random.ts'
import { judgeTreeHistory, type TreeCall, takenBy, writtenBy } from './tree-history.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const KILLS = tier === 'release' ? 40 : 3
const WRITERS_PER_PEER = 3
/** Each writer at a running peer must get this many changes acknowledged before the next kill or restart. */
const PROGRESS = 4
const SHARED_PATHS = ['/one', '/shared/two', '/shared/three']
/** Only after these errors may a change have happened. */
const UNKNOWN = ['no-leader', 'consensus-unavailable']

interface Writer {
  readonly daemon: Daemon
  acknowledged: number
}

function outcomeOf(error: unknown): TreeCall['outcome'] {
  if (error instanceof TransportError) return error.isUnsent ? 'refused' : 'unknown'
  if (!(error instanceof ApiError)) throw error
  return error.code === 'content-not-found' ? 'missing' : UNKNOWN.includes(error.code) ? 'unknown' : 'refused'
}

/** Sends requests, and records them. */
class Recorder {
  readonly calls: TreeCall[] = []
  /** How often each error has occurred. */
  readonly errors = new Map<string, number>()
  #position = 0

  async send({ files }: QuorateClient, kind: TreeCall['kind'], shared?: string): Promise<TreeCall['outcome']> {
    const id = this.#position++
    // A new file must not exist yet, so a write that is applied twice is refused although it has happened.
    const [path, ifCid] = shared === undefined ? [`/new/${id % 16}/${id}`, 'none'] : [shared, undefined]
    let outcome: TreeCall['outcome'] = 'ok'
    let value: string | undefined
    try {
      if (kind === 'read') value = String(Buffer.concat(await Array.fromAsync(files.read(path))))
      else if (kind === 'move') await files.mv(path, takenBy(id))
      else await files.write(path, writtenBy(id), { create: true, truncate: true, parents: true, ifCid })
    } catch (error) {
      outcome = outcomeOf(error)
      const key = `${kind} ${outcome} (${(error as ApiError).code})`
      this.errors.set(key, (this.errors.get(key) ?? 0) + 1)
    }
    this.calls.push({ id, kind, path, outcome, value, invokedAt: id, returnedAt: this.#position++ })
    if (outcome === 'refused' || outcome === 'unknown') await delay(100)
    return outcome
  }
}

/** Reads every file of the tree, from one version of it. */
async function readTree(daemon: Daemon): Promise<Map<string, string>> {
  const { root } = await daemon.client.files.status()
  const files = new Map<string, string>()
  async function visit(path: string): Promise<void> {
    let after: string | undefined
    do {
      const { entries, next } = await daemon.client.content.list(`/ipfs/${root}${path}`, { after })
      for (const { name, type, cid } of entries)
        if (type === 'directory') await visit(`${path}/${name}`)
        else files.set(`${path}/${name}`, String(await readContent(daemon, cid)))
      after = next
    } while (after !== undefined)
  }
  await visit('')
  return files
}

it('keeps a tree linearizable and loses no acknowledged change while peers are killed', async (t) => {
  const daemons = await bootstrapCluster(3)
  t.after(() => cleanUp(daemons))
  await leaderOf(daemons)
  await daemons[0]!.client.files.mkdir('/taken')
  const random = new Random(SEED)
  const recorder = new Recorder()
  const running = new Set(daemons)
  const writers = daemons.flatMap((daemon) =>
    Array.from({ length: WRITERS_PER_PEER }, (): Writer => ({ daemon, acknowledged: 0 }))
  )
  let isOver = false
  let collections = 0

  async function repeat(daemon: Daemon, step: () => Promise<unknown>): Promise<void> {
    while (!isOver) await (running.has(daemon) ? step() : delay(20))
  }
  async function change(writer: Writer): Promise<void> {
    const { client } = writer.daemon
    const kind = random.pick(['write', 'write', 'move'] as const)
    const path = kind === 'write' && random.next() < 0.4 ? undefined : random.pick(SHARED_PATHS)
    if ((await recorder.send(client, kind, path)) === 'ok') writer.acknowledged++
  }
  async function read({ client }: Daemon): Promise<void> {
    await recorder.send(client, 'read', random.pick(SHARED_PATHS))
    await delay(random.exponential(20))
  }
  async function collect({ client, id }: Daemon): Promise<void> {
    const report = await client.repoGc({ local: true }).catch(() => undefined)
    if (report?.peerMap[id]?.error === '') collections++
    await delay(random.exponential(300))
  }
  async function untilProgress(when: string): Promise<void> {
    const goals = writers.map(({ daemon, acknowledged }) => (running.has(daemon) ? acknowledged + PROGRESS : 0))
    const isMade = (): boolean => writers.every(({ acknowledged }, at) => acknowledged >= goals[at]!)
    await until(`every writer has made progress ${when}`, isMade, 120_000)
  }

  const working = Promise.allSettled([
    ...writers.map((writer) => repeat(writer.daemon, () => change(writer))),
    ...daemons.flatMap((daemon) => [repeat(daemon, () => read(daemon)), repeat(daemon, () => collect(daemon))])
  ])
  try {
    for (let kill = 1; kill <= KILLS; kill++) {
      await untilProgress('with three peers')
      const leader = await leaderOf(daemons)
      const victim = kill % 3 === 2 ? random.pick(daemons.filter((daemon) => daemon !== leader)) : leader
      running.delete(victim)
      await victim.stop('SIGKILL')
      await untilProgress(`without ${victim.name}`)
      // The last victim never comes back, so the others must have whatever it has acknowledged.
      if (kill < KILLS) running.add(await victim.start().ready())
    }
  } finally {
    isOver = true
    const failure = (await working).find((result) => result.status === 'rejected')
    t.diagnostic(`seed ${SEED}: ${recorder.calls.length} requests, ${collections} collections`)
    t.diagnostic([...recorder.errors].map(([what, count]) => `${count} × ${what}`).join(', '))
    assert.ifError(failure?.reason)
  }

  assert.ok(collections > 0, 'no collection has run')
  const [one, other] = running
  // The queue is in order, so a change with an unknown outcome has happened before this one, or never will.
  await one!.client.files.mkdir('/end')
  await one!.client.repoGc({ local: true })
  await other!.client.repoGc({ local: true })
  const files = await readTree(one!)
  assert.deepEqual(await readTree(other!), files)
  assert.deepEqual(judgeTreeHistory(recorder.calls, files), [])

  const created = recorder.calls.find(({ path, outcome }) => path.startsWith('/new/') && outcome === 'ok')!
  files.delete(created.path)
  assert.equal(judgeTreeHistory(recorder.calls, files).length, 1, 'the judge does not notice a lost file')
})
