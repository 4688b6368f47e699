/** Tests the metrics server: its responses, the counts of pins, and its shutdown. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { describe, it } from 'node:test'
import type { TrackerStatus } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { ListedCopy } from '@quorate/ports'
import { MetricsServer, type MetricsServerComponents } from '../../../src/api/metrics/metrics-server.ts'
import { meterConnector } from '../../../src/node/telemetry/metrics/metered-connector.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { observed, raftMetrics } from '../../node/telemetry/metrics/observed.ts'

const section = { prometheusEndpoint: '/ip4/127.0.0.1/tcp/0', reportingIntervalMs: 5 }

async function* states(...list: TrackerStatus[]): AsyncGenerator<ListedCopy[]> {
  yield list.map((status) => ({ copy: { status } }) as ListedCopy)
}

function serverOf(
  more: Partial<MetricsServerComponents> = {},
  endpoint = section.prometheusEndpoint,
  allowedHosts: string[] = []
): MetricsServer {
  return new MetricsServer(
    {
      raft: { metrics: () => raftMetrics },
      pinset: { count: () => 31 },
      tracker: { statusPages: () => states('pinning', 'pin_error', 'pin_error') },
      monitor: {
        lastOf: (name, peer) => ({ weight: name === 'freespace' && peer === 'a' ? 9 : 0 }) as never
      },
      ipfsCounts: () => observed.ipfs,
      members: () => ['a', 'b', 'c'],
      connected: () => new Set(['a', 'b', 'x']),
      logger: silent,
      ...more
    },
    {
      id: 'a',
      section: { ...section, prometheusEndpoint: endpoint, allowedHosts },
      ownHosts: ['*.quorate'],
      diskMetric: 'freespace',
      process: false
    }
  )
}

async function textOf(server: MetricsServer): Promise<string> {
  const response = await fetch(server.url)
  assert.equal(response.status, 200)
  assert.match(response.headers.get('content-type')!, /^text\/plain; version=0\.0\.4/)
  return await response.text()
}

describe('the metrics server', () => {
  it('refuses unknown host names on loopback, and elsewhere only with allowed_hosts', async (context) => {
    const hosts = ['localhost:8888', 'a.node.quorate', 'peer.example.org', 'other.example']
    for (const [ip, allowed, expected] of [
      ['127.0.0.1', [], [200, 200, 403, 403]],
      ['127.0.0.1', ['*.example.org'], [200, 200, 200, 403]],
      ['0.0.0.0', [], [200, 200, 200, 200]],
      ['0.0.0.0', ['*.example.org'], [200, 200, 200, 403]]
    ] as const) {
      const server = serverOf({}, `/ip4/${ip}/tcp/0`, [...allowed])
      await server.start()
      context.after(() => server.stop())
      const statuses: number[] = []
      for (const host of hosts) {
        const [response] = await once(get(server.url.replace(ip, '127.0.0.1'), { headers: { host } }), 'response')
        statuses.push(response.resume().statusCode)
      }
      assert.deepEqual(statuses, expected, `${ip} ${allowed.join()}`)
    }
  })

  it('serves the values of all components, and counts the pins regularly', async () => {
    let counts = 0
    const server = serverOf({
      tracker: {
        statusPages: (filter) => {
          assert.deepEqual([...filter!].sort(), ['pin_error', 'pin_queued', 'pinning'])
          counts++
          return counts === 1 ? states('pinning') : states('pin_queued', 'pin_queued', 'pin_error')
        }
      }
    })
    await server.start()
    try {
      await until(() => counts >= 3)
      const text = await textOf(server)
      for (const line of [
        'ipfscluster_pins 31',
        'ipfscluster_pins_pin_queued 2',
        'ipfscluster_pins_pinning 0',
        'ipfscluster_pins_pin_error 1',
        'ipfscluster_informer_disk 9',
        'quorate_peers 3',
        'quorate_peers_connected 2',
        'quorate_raft_term 7'
      ]) {
        assert.ok(text.split('\n').includes(line), `${line} is missing`)
      }
    } finally {
      await server.stop()
    }
  })

  it('answers 404 for other paths, 405 for other methods, and HEAD without a body', async () => {
    const server = serverOf()
    await server.start()
    try {
      assert.equal((await fetch(new URL('/debug/vars', server.url))).status, 404)
      assert.equal((await fetch(server.url, { method: 'POST', body: 'x' })).status, 405)
      assert.equal(await (await fetch(server.url, { method: 'HEAD' })).text(), '')
      assert.equal((await fetch(`${server.url}?name=x`)).status, 200)
    } finally {
      await server.stop()
    }
  })

  it('answers 500 if the values cannot be read, and continues', async () => {
    let broken = true
    const server = serverOf({
      raft: {
        metrics: () => {
          if (broken) throw new Error('not now')
          return raftMetrics
        }
      },
      tracker: {
        statusPages: () => {
          throw new Error('not started')
        }
      }
    })
    await server.start()
    try {
      assert.equal((await fetch(server.url)).status, 500)
      broken = false
      assert.match(await textOf(server), /^quorate_raft_term 7$/m)
    } finally {
      await server.stop()
    }
  })

  it('names the address if it is in use, and releases its own address on stop', async () => {
    const first = serverOf()
    await first.start()
    const { port } = new URL(first.url)
    const second = serverOf({}, `/ip4/127.0.0.1/tcp/${port}`)
    await assert.rejects(second.start(), (error: Error) => {
      assert.equal(error.name, 'StartError')
      assert.match(
        error.message,
        new RegExp(`^Cannot serve metrics on /ip4/127.0.0.1/tcp/${port}: .*EADDRINUSE.*prometheus_endpoint`)
      )
      return true
    })
    await second.stop()
    await first.stop()
    await second.start()
    await second.stop()
  })

  it('can stop during a count', async () => {
    const begun = Promise.withResolvers<void>()
    const server = serverOf({
      tracker: {
        async *statusPages(_filter, options) {
          begun.resolve()
          await new Promise((resolve) => options!.signal!.addEventListener('abort', resolve))
          options!.signal!.throwIfAborted()
          yield* states()
        }
      }
    })
    await server.start()
    await begun.promise
    await server.stop()
  })
})

describe('the counts of an IPFS node', () => {
  it('include all requests and all failures', async () => {
    let fails = false
    const bare = {
      pin: async () => {
        if (fails) throw new Error('no')
      },
      putBlocks: async (blocks: AsyncIterable<unknown>) => {
        for await (const _ of blocks);
        if (fails) throw new Error('no')
        return { release: () => undefined }
      }
    } as unknown as IpfsConnector
    const { connector, counts } = meterConnector(bare)
    async function* blocks() {
      yield { cid: 'x', bytes: new Uint8Array(10) }
      yield { cid: 'y', bytes: new Uint8Array(5) }
    }
    await connector.pin('x', { mode: 'recursive' })
    await connector.putBlocks(blocks())
    fails = true
    await assert.rejects(connector.pin('x', { mode: 'recursive' }), /no/)
    await assert.rejects(connector.putBlocks(blocks()), /no/)
    assert.deepEqual(counts(), {
      pins: 2,
      pinErrors: 1,
      puts: 2,
      putErrors: 1,
      blocks: 4,
      blockBytes: 30,
      announced: undefined
    })
  })
})
