/** Reads pinning services that behave in different ways. `test/e2e/move-in/migrate-sources.e2e.ts` copies their pins into a cluster. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { after, describe, it } from 'node:test'
import * as fc from 'fast-check'
import { pinningServiceSource } from '../../../src/features/move-in/copy-pins/pinning-service.ts'
import { type Listed, readAllPages } from '../../../src/features/move-in/copy-pins/pinning-service-pages.ts'
import { cidV0, peerA } from '../../api/rest/api-server.ts'

describe('readAllPages', () => {
  /** Reads a service that has pins of these times. It returns those of one time in another order for each request. */
  async function read(
    times: readonly number[],
    service: { size: number; names?: boolean; counts?: boolean; pages?: boolean }
  ) {
    const { size, names = false, counts = true, pages = true } = service
    const all: Listed[] = times.map((time, at) => ({
      id: `${at}`,
      name: `file-${at}.txt`,
      created: `${time}`,
      createdNs: BigInt(time)
    }))
    const gaps: string[] = []
    const items = readAllPages(
      async ({ before, name = '', status = 'pinned' }) => {
        const matches = all
          .reverse()
          .filter((item) => status === 'pinned' && (!names || item.name.includes(name)))
          .filter((item) => !pages || before === undefined || item.createdNs < BigInt(before))
          .sort((a, b) => Number(b.createdNs - a.createdNs))
        return { count: counts ? matches.length : Math.min(size, matches.length), items: matches.slice(0, size) }
      },
      (gap) => gaps.push(gap)
    )
    const ids = (await Array.fromAsync(items)).map(({ id }) => id)
    assert.equal(new Set(ids).size, ids.length, 'a pin came twice')
    return { count: ids.length, gaps }
  }

  it('reads every pin once, or says that it has not', async () => {
    const times = fc.array(fc.nat(12), { maxLength: 60, size: 'max' })
    const property = fc.property(times, fc.integer({ min: 2, max: 9 }), fc.boolean(), async (all, size, counts) => {
      const { count, gaps } = await read(all, { size, counts })
      const mostTied = Math.max(0, ...all.map((time) => all.filter((other) => other === time).length))
      if (mostTied <= size) assert.equal(count, all.length)
      if (counts) assert.equal(gaps.length, count < all.length ? 1 : 0)
    })
    await fc.assert(property, { numRuns: 300 })
  })

  it('searches by name if more pins share a time than a page holds', async () => {
    const times = [9, 9, ...Array<number>(1200).fill(5), 1]
    assert.deepEqual(await read(times, { size: 100, names: true }), { count: 1203, gaps: [] })
    assert.match((await read(times, { size: 100 })).gaps.join(), /counts 1203 pins.*created at 5 than its page of 100/)
    assert.match((await read(times, { size: 100, counts: false })).gaps.join(), /may have more/)
  })

  it('ends if the service ignores the time', async () => {
    assert.match((await read([1, 2, 3, 4], { size: 3, pages: false })).gaps.join(), /counts 4 pins, and has listed 3/)
  })
})

describe('pinningServiceSource', () => {
  const token = 'the-secret'
  async function serve(listener: RequestListener): Promise<string> {
    const server = createServer(listener).listen(0, '127.0.0.1')
    after(() => server.close().closeAllConnections())
    await once(server, 'listening')
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const list = async (url: string, said: string[] = []) => {
    const source = pinningServiceSource({ url, token, gateway: undefined, say: (line) => said.push(line) })
    return await Array.fromAsync(source.pins({ onGap: assert.fail }))
  }

  it('waits after status 429, asks for smaller pages, follows a redirect, and reads all fields', async () => {
    const [delegate, origin] = [1, 2].map((port) => `/ip4/127.0.0.1/tcp/${port}/p2p/${peerA}`)
    const pin = { cid: cidV0, name: 'Zoë', origins: [origin, 'nonsense'], meta: { a: 'b', n: 1, 'mirrored-from': 'x' } }
    const results = [{ requestid: '1', created: '2024-05-01T10:00:00+02:00', delegates: [delegate], pin }]
    let requests = 0
    const url = await serve((request, response) => {
      const { pathname, searchParams, search } = new URL(request.url!, 'http://localhost')
      if (request.headers.authorization !== `Bearer ${token}`) response.writeHead(401).end()
      else if (requests++ === 0) response.writeHead(429, { 'Retry-After': '0' }).end()
      else if (pathname !== '/v2/pins') response.writeHead(308, { Location: `/v2${pathname}${search}` }).end()
      else if (Number(searchParams.get('limit')) > 100) response.writeHead(400).end()
      else
        response.end(JSON.stringify(searchParams.has('before') ? { count: 0, results: null } : { count: 1, results }))
    })
    const said: string[] = []
    const expected = {
      cid: cidV0,
      name: 'Zoë',
      mode: 'recursive',
      metadata: { a: 'b', n: '1' },
      origins: [delegate, origin]
    }
    assert.deepEqual(await list(`${url}/pins/`, said), [expected])
    assert.match(said.join(), /status 429\. Trying again in 1 s/)
  })

  it('neither sends the token to another host nor shows it', async () => {
    let requests = 0
    const other = await serve((_request, response) => response.end(String(requests++)))
    const url = await serve((request, response) => {
      if (request.url!.startsWith('/moved')) response.writeHead(302, { Location: `${other}/pins` }).end()
      else response.writeHead(request.url!.startsWith('/page') ? 200 : 401).end(`<p>${request.headers.authorization}`)
    })
    await assert.rejects(list(`${url}/moved`), /redirects to .* the token is not sent there/)
    assert.equal(requests, 0)
    await assert.rejects(list(url), /status 401: <p>Bearer \(token\)\. Check the token/)
    await assert.rejects(list(`${url}/page`), /"<p>Bearer \(token\)" is not JSON/)
    await assert.rejects(list(url.replace('//', `//a:${token}@`)), { message: /^cannot use a URL with a user/ })
  })
})
