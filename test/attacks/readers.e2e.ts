/**
 * A leader of three keeps its role and its memory, and answers an ordinary reader, while many connections ask for hostile DAGs or do not read. The
 * benchmark `hostile-readers` has 1,000 connections, and also tries each kind alone.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { after, before, describe, it, type TestContext } from 'node:test'
import { Dags, hostileDags } from '../../packages/gateway/test/hostile-dags.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../e2e/support/daemon.ts'
import { leaderOf, statusOf } from '../e2e/support/leader.ts'
import { isFullSize } from '../e2e/support/tier.ts'
import { HostileReaders, type Reader } from './support/hostile-readers.ts'

const MIB = 1024 * 1024
const MAX_MEMORY_BYTES = 768 * MIB
const [CONNECTIONS, ATTACK_MS] = isFullSize ? [1000, 8000] : [150, 3000]

describe('a leader with hostile readers', () => {
  const daemons: Daemon[] = []
  const ports = new Map<Daemon, { gateway: number; proxy: number }>()
  let leader: Daemon
  let term: number
  let roots: ReturnType<typeof hostileDags>
  /** A file whose blocks only a follower has. */
  let elsewhere: string
  const ordinary = new Map<string, Buffer>()

  async function store(daemon: Daemon, car: Buffer<ArrayBuffer>): Promise<void> {
    const body = new FormData()
    body.append('file', new Blob([car]), 'dag.car')
    const url = `http://127.0.0.1:${ports.get(daemon)!.proxy}/api/v0/dag/import?pin-roots=false`
    const response = await fetch(url, { method: 'POST', body })
    assert.equal(response.status, 200, await response.text())
  }

  before(async () => {
    const CLUSTER_SECRET = secret()
    for (const name of ['one', 'two', 'three']) {
      const [gateway, proxy] = [await freePort(), await freePort()]
      const env = {
        CLUSTER_SECRET,
        CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
        CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`
      }
      const daemon = await Daemon.init({ name, env })
      ports.set(daemon, { gateway, proxy })
      await daemon.start(daemons.push(daemon) === 1 ? [] : ['--bootstrap', daemons[0]!.address]).ready()
    }
    leader = await leaderOf(daemons)
    const [dags, far] = [new Dags(), new Dags()]
    roots = hostileDags(dags)
    const [page, ...leaves] = [randomBytes(20_000), randomBytes(MIB), randomBytes(MIB), randomBytes(MIB)]
    const large = dags.file(
      leaves.map((leaf) => dags.block(leaf)),
      MIB
    )
    const site = dags.folder([
      ['page', dags.block(page)],
      ['large', large]
    ])
    ordinary.set(`${site}/page`, page).set(`${site}/large`, Buffer.concat(leaves))
    await store(leader, dags.car(site))
    const file = far.file(
      Array.from({ length: 16 }, () => far.block(randomBytes(MIB))),
      MIB
    )
    await store(daemons.find((daemon) => daemon !== leader)!, far.car(file))
    elsewhere = file.toString()
    term = await termOf(leader)
  })
  after(() => cleanUp(daemons))

  const termOf = async (daemon: Daemon): Promise<number> =>
    (await statusOf(daemon)).find(({ id }) => id === daemon.id)!.term
  const request = (path: string, more = '', method = 'GET'): string =>
    `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${more}\r\n`
  const send = (text: string, manner: Reader['manner'] = 'stalled'): Reader => ({
    port: ports.get(leader)!.gateway,
    text,
    manner
  })
  const get = (path: unknown, manner?: Reader['manner'], more?: string): Reader =>
    send(request(`/ipfs/${path}`, more), manner)
  const command = (query: string): Reader => ({
    ...send(request(`/api/v0/${query}`, '', 'POST')),
    port: ports.get(leader)!.proxy
  })

  const kinds: Record<string, () => Reader[]> = {
    'pipelined blocks': () => [send(request(`/ipfs/${roots.block}?format=raw`).repeat(500))],
    'pipelined short requests': () => [
      send(request('/').repeat(5000), 'slow'),
      send(request('/', 'Expect: x\r\n').repeat(5000), 'slow')
    ],
    'stalled downloads': () => [get(roots.largeFile), get(`${roots.largeFile}?format=car&car-dups=y`)],
    'slow downloads': () => [get(roots.usualFile, 'slow'), get(`${roots.largeFile}?format=tar`, 'slow')],
    'sharded folders': () =>
      [roots.repeatedShards, roots.emptyShards, roots.deepShards].flatMap((root) => [
        get(`${root}/`),
        get(`${root}?format=tar`),
        get(`${root}?format=car&dag-scope=entity&car-dups=y`)
      ]),
    'folders without end': () => [
      get(`${roots.repeatedFolder}?format=tar`, 'fast'),
      get(`${roots.deepFolder}?format=tar`),
      get(`${roots.deepFolder}${'/0'.repeat(1500)}`)
    ],
    'wide folders': () => [
      get(`${roots.wideFolder}/`, undefined, 'Accept: text/html\r\n'),
      get(`${roots.wideFolder}?format=tar`),
      get(`${roots.wideFolder}?format=car&car-dups=y`),
      get(`${roots.longNames}/`, undefined, 'Accept: text/html\r\n')
    ],
    'tiny leaves': () =>
      [roots.tinyLeaves, roots.emptyLeaves, roots.deepFile].flatMap((root) => [
        get(root, 'fast'),
        get(`${root}?format=car&entity-bytes=0:*`),
        send(request(`/ipfs/${root}`, '', 'HEAD').repeat(100))
      ]),
    'wide files': () => [
      get(roots.wideFile, 'fast'),
      get(`${roots.wideChain}?format=car`),
      get(`${roots.wideFile}?format=car&entity-bytes=1:-2&car-dups=y`),
      get(roots.wideFile, 'slow', `Range: bytes=${'5-99999999,'.repeat(300)}0-1\r\n`)
    ],
    documents: () =>
      [roots.cbor, roots.json, roots.nestedInline].flatMap((root) => [
        get(root),
        get(`${root}/0/0`),
        get(`${root}?format=car`),
        get(`${root}?format=tar`)
      ]),
    'content of another member': () => [get(elsewhere), get(`${elsewhere}?format=car`, 'slow')],
    'headers and bodies': () => [
      send(request('/'), 'trickle'),
      get(roots.block, 'slow', `Cookie: ${'c'.repeat(60_000)}\r\n`),
      send(request(`/ipfs/${roots.block}`, 'Transfer-Encoding: chunked\r\n') + '1\r\nx\r\n'.repeat(30_000), 'slow')
    ],
    'the other APIs': () => [
      ...[roots.largeFile, roots.wideFile, roots.tinyLeaves].flatMap((root) => [
        { ...get(root), port: leader.apiPort },
        command(`cat?arg=${root}`)
      ]),
      ...[roots.repeatedShards, roots.wideFolder].flatMap((root) =>
        ['get?', 'ls?', 'refs?r=true&', 'dag/export?'].map((name) => command(`${name}arg=${root}`))
      )
    ]
  }

  async function attack(t: TestContext, readers: readonly Reader[]): Promise<void> {
    // Resets the peak of the resident memory.
    await writeFile(`/proc/${leader.pid}/clear_refs`, '5')
    using hostile = new HostileReaders(readers, CONNECTIONS)
    const endMs = performance.now() + ATTACK_MS
    const timesMs: number[] = []
    let repeatCount = 0
    while (performance.now() < endMs)
      for (const [path, content] of ordinary) {
        const beganMs = performance.now()
        const url = `http://127.0.0.1:${ports.get(leader)!.gateway}/ipfs/${path}`
        const read = async (): Promise<Buffer> => {
          const response = await fetch(url, { headers: { connection: 'close' }, signal: AbortSignal.timeout(60_000) })
          const bytes = Buffer.from(await response.arrayBuffer())
          assert.equal(response.status, 200, String(bytes.subarray(0, 200)))
          return bytes
        }
        // A large file may be refused while the others have not shown that they are slow. A page never is.
        const bytes = await read().catch((error: unknown) => {
          if (content.length < MIB) throw error
          repeatCount++
          return until('the large file is sent', read, 20_000, 500)
        })
        assert.ok(bytes.equals(content))
        timesMs.push(Math.round(performance.now() - beganMs))
      }
    const peakBytes = Number(/VmHWM:\s+(\d+)/.exec(await readFile(`/proc/${leader.pid}/status`, 'utf8'))![1]) * 1024
    timesMs.sort((a, b) => a - b)
    t.diagnostic(
      `peak ${Math.round(peakBytes / MIB)} MiB; ${timesMs.length} ordinary reads, ${repeatCount} repeated, median ${timesMs[timesMs.length >> 1]} ms, longest ${timesMs.at(-1)} ms; term ${await termOf(leader)} of ${term}; hostile ${JSON.stringify(Object.fromEntries(hostile.statuses))}`
    )
    await until('a hostile request is answered', () => hostile.statuses.size > 0)
    assert.ok(peakBytes < MAX_MEMORY_BYTES, `the leader has used ${peakBytes} bytes`)
    assert.equal((await leaderOf(daemons)).name, leader.name)
    assert.equal(await termOf(leader), term)
  }

  if (isFullSize)
    for (const [name, readers] of Object.entries(kinds)) it(`withstands ${name}`, (t) => attack(t, readers()))

  it('withstands all kinds at once', (t) =>
    attack(
      t,
      Object.values(kinds).flatMap((readers) => readers())
    ))
})
