/** The gateway with DAGs that were made for an attack, and with clients that do not read. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { describe, it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { blockKey } from '@quorate/ipfs/dag'
import { UnixFS } from 'ipfs-unixfs'
import type { CID } from 'multiformats/cid'
import type { GatewaySection } from '../../config/src/sections/api.ts'
import { readBudget } from '../../http/src/read-budget.ts'
import { readCar, serveFiles } from './gateway-server.ts'
import { Dags } from './hostile-dags.ts'

const MIB = 1024 * 1024
const DEFAULT_BYTES = readBudget.maxBytes

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await condition())) {
    assert.ok(performance.now() < endMs, `this is still false: ${condition}`)
    await delay(10)
  }
}

async function serve(
  t: TestContext,
  make: (dags: Dags) => CID,
  maxBytes = DEFAULT_BYTES,
  settings: Partial<GatewaySection> = {}
) {
  const gateway = await serveFiles([{ path: 'site/page', content: 'page' }], {}, settings)
  const dags = new Dags()
  const root = make(dags)
  for (const { cid, bytes } of dags.blocks.values()) gateway.blocks.set(blockKey(cid), bytes)
  gateway.pinned.add(root.toString())
  readBudget.maxBytes = maxBytes
  const sockets: Socket[] = []
  t.after(async () => {
    for (const socket of sockets) socket.destroy()
    await gateway.stop()
    // Each share ends with its answer.
    await until(() => readBudget.usedBytes === 0)
  })
  /** Sends requests, and reads no more than the socket does by itself. */
  const ask = (query: string, count = 1): Socket => {
    const socket = connect(gateway.port, '127.0.0.1').on('error', () => undefined)
    socket.write(`GET /ipfs/${root}${query} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`.repeat(count))
    sockets.push(socket)
    return socket
  }
  return { ...gateway, ask, hostile: (query: string) => gateway.get(`/ipfs/${root}${query}`) }
}

const tiny = (dags: Dags): CID => dags.block(Buffer.from('x'))
const endless = (dags: Dags): CID => dags.repeatedFile(randomBytes(MIB), 100, 2)

describe('the limits of the gateway', { timeout: 120_000 }, () => {
  it('send all answers to a client that pipelines, and keep only one in memory', async (t) => {
    const gateway = await serve(t, (dags) => dags.block(Buffer.alloc(MIB)), 2 * MIB)
    const socket = gateway.ask('?format=raw', 40)
    socket.write('GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n')
    assert.equal((await buffer(socket)).toString('latin1').match(/HTTP\/1\.1 200/g)?.length, 40)
  })

  it('refuse a directory whose shards repeat', async (t) => {
    for (const make of [(dags: Dags) => dags.repeatedShards(3, tiny(dags)), (dags: Dags) => dags.repeatedShards(6)]) {
      await t.test(async (inner) => {
        const gateway = await serve(inner, make)
        for (const query of ['/', '?format=tar']) {
          const { status, headers, body } = await gateway.hostile(query)
          assert.deepEqual([status, headers['retry-after']], [400, undefined])
          assert.match(String(body), /has the shard \w+ more than once/)
        }
      })
    }
  })

  it('refuse a request that reads many blocks and sends nothing', async (t) => {
    const gateway = await serve(t, (dags) => {
      const empty = dags.folder(
        [],
        new UnixFS({ type: 'hamt-sharded-directory', fanout: 256n, data: new Uint8Array(MIB) })
      )
      return dags.shard(Array.from({ length: 200 }, (_, at) => [(16 + at).toString(16).toUpperCase(), empty]))
    })
    const { status, body } = await gateway.hostile('/')
    assert.equal(status, 429)
    assert.match(String(body), /too many blocks that add nothing/)
  })

  it('refuse a request that needs more memory than all may use', async (t) => {
    const gateway = await serve(t, (dags) => dags.repeatedFolder(tiny(dags), 10_000, 1), MIB)
    const { status, headers, body } = await gateway.hostile('/')
    assert.deepEqual([status, headers['retry-after']], [429, '2'])
    assert.match(String(body), /cluster\.read_memory is 1048576 bytes/)
  })

  it('drop stalled readers in favour of an ordinary one', async (t) => {
    const gateway = await serve(t, endless, 16 * MIB)
    await Promise.all(
      Array.from(
        { length: 60 },
        () => new Promise((done) => gateway.ask('').once('readable', done).once('close', done))
      )
    )
    assert.ok(readBudget.usedBytes <= 16 * MIB)
    assert.equal(String((await gateway.get(`/ipfs/${gateway.root}/page`)).body), 'page')
    const large = () => gateway.get(`/ipfs/${[...gateway.pinned].at(-1)}`, { range: `bytes=0-${20 * MIB - 1}` })
    await until(async () => (await large().catch(() => undefined))?.body.length === 20 * MIB)
  })

  it('disconnect the slowest clients if the system keeps too much for them', {
    skip: process.platform !== 'linux'
  }, async (t) => {
    // The system takes each answer whole, so the peer itself holds nothing.
    const gateway = await serve(t, (dags) => dags.block(randomBytes(MIB)), 2 * MIB)
    const sockets: Socket[] = []
    for (let count = 0; count < 12; count++)
      await once(sockets[sockets.push(gateway.ask('?format=raw')) - 1]!, 'readable')
    await until(() => readBudget.usedBytes === 0)
    const openCount = (): number => sockets.filter((socket) => !socket.destroyed).length
    // Only a write shows that a connection was reset.
    await until(() => {
      for (const socket of sockets) socket.write('\r\n')
      return openCount() <= 6
    })
    assert.ok(openCount() > 0)
  })

  it('disconnect a client that reads nothing for idle_timeout', async (t) => {
    const gateway = await serve(t, endless, DEFAULT_BYTES, { idleTimeoutMs: 200 })
    await once(gateway.ask(''), 'readable')
    await until(() => readBudget.usedBytes === 0)
  })

  it('send the blocks of a range once, without reading those that repeat', async (t) => {
    const gateway = await serve(t, (dags) => dags.repeatedFile(Buffer.from('x'), 1000, 4))
    assert.equal(readCar((await gateway.hostile('?format=car&entity-bytes=1:-2')).body).length, 5)
  })

  it('let a large sharded directory be listed and downloaded with little memory', async (t) => {
    const files = Array.from({ length: 3000 }, (_, at) => ({ path: `many/file-${at}`, content: `${at}` }))
    const gateway = await serveFiles(files, { shardSplitThresholdBytes: 1000 })
    t.after(() => gateway.stop())
    readBudget.maxBytes = 2 * MIB
    for (const [query, pattern] of [
      ['/', />file-\d+</g],
      ['?format=tar', /\/file-\d+\0/g]
    ] as const)
      assert.equal(new Set(String((await gateway.get(`/ipfs/${gateway.root}${query}`)).body).match(pattern)).size, 3000)
  })
})
