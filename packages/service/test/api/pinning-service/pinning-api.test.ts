/** Calls the Pinning Service API as `ipfs pin remote` does, on a small cluster in memory. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { type GlobalPinInfo, type Pin, PinNotFoundError, type TrackerStatus } from '@quorate/client/api'
import { createPinningApi } from '../../../src/api/pinning-service/pinning-api.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { testCid } from '../../state/fixtures.ts'
import { cidV0, examplePeer, examplePin, exampleStatus, fakePeer, peerA, section } from '../rest/api-server.ts'

const CREATED_MS = Date.UTC(2026, 4, 6, 7, 8, 9)
let made = 0
const newCid = (): string => testCid(made++)

const delegate = '/ip4/10.0.0.1/tcp/4001'

interface PinStatus {
  readonly requestid: string
  readonly status: string
  readonly created: string
  readonly pin: { readonly cid: string; readonly name?: string; readonly meta?: Record<string, string> }
  readonly delegates: readonly string[]
  readonly info?: { readonly status_details?: string }
}

describe('the Pinning Service API', () => {
  const pins = new Map<string, Pin>()
  const states = new Map<string, TrackerStatus>()
  const withHolderDown = new Set<string>()
  const statusOf = (pin: Pin): GlobalPinInfo => {
    const status = states.get(pin.cid) ?? 'pinned'
    const error = status === 'pin_error' ? 'no provider was found' : ''
    const copy = { ...exampleStatus.peerMap[peerA]!, status, error, ipfsPeerAddresses: [delegate] }
    const down = withHolderDown.has(pin.cid) && { other: { ...copy, status: 'cluster_error' as const } }
    return { ...exampleStatus, ...pin, createdMs: pin.timestampMs, peerMap: { [peerA]: copy, ...down } }
  }
  const find = (cid: string): Pin => {
    const pin = pins.get(cid)
    if (pin === undefined) throw new PinNotFoundError()
    return pin
  }
  const peer = fakePeer({
    peers: async function* () {
      yield { ...examplePeer, ipfs: { ...examplePeer.ipfs, addresses: [delegate] } }
    },
    pin: async (cid, options, call) => {
      pins.delete(call?.replaces ?? cid)
      const pin = { ...examplePin, ...options, cid, allocations: [], timestampMs: CREATED_MS }
      pins.set(cid, pin)
      // The pinset stores whole seconds.
      return { ...pin, timestampMs: CREATED_MS + 123 }
    },
    unpin: async (cid) => {
      const pin = find(cid)
      pins.delete(cid)
      return pin
    },
    allocation: async (cid) => ({ pin: find(cid), stale: false }),
    allocations: async function* () {
      yield* pins.values()
    },
    status: async (cid) => statusOf(find(cid)),
    statusAll: async function* ({ filter }) {
      yield [...pins.values()].map(statusOf).filter((info) => filter?.has(info.peerMap[peerA]!.status) !== false)
    }
  })
  const api = createPinningApi({ peer, logger: silent, notReady: () => undefined }, section)
  let url: string
  before(async () => {
    await api.start()
    url = `http://127.0.0.1:${api.addresses()[0]!.split('/')[4]}`
  })
  after(() => api.stop())

  async function call(method: string, path: string, body?: unknown) {
    const sent = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }
    const response = await fetch(`${url}${path}`, { method, ...sent })
    const text = await response.text()
    return { status: response.status, body: text === '' ? undefined : JSON.parse(text) }
  }

  it('pins, tells the status, and removes', async () => {
    const meta = { app: 'a' }
    const added = await call('POST', '/pins', { cid: cidV0, name: 'one', meta })
    assert.equal(added.status, 202)
    const status = added.body as PinStatus
    assert.deepEqual(status.pin, { cid: cidV0, name: 'one', meta })
    assert.deepEqual([status.status, status.delegates], ['pinned', [delegate]])
    assert.deepEqual(await call('GET', `/pins/${status.requestid}`), { status: 200, body: status })
    assert.deepEqual(await call('DELETE', `/pins/${status.requestid}`), { status: 202, body: undefined })
    assert.equal((await call('GET', `/pins/${status.requestid}`)).status, 404)
    assert.equal((await call('DELETE', `/pins/${status.requestid}`)).status, 404)
  })

  it('keeps the name and metadata of the first request for a CID, unless that request is replaced', async () => {
    const [cid, other] = [newCid(), newCid()]
    await call('POST', '/pins', { cid, name: 'first', meta: { app: 'a' } })
    const second = await call('POST', '/pins', { cid, name: 'second', meta: { app: 'b', more: 'c' } })
    assert.deepEqual(second.body.pin, { cid, name: 'first', meta: { app: 'a', more: 'c' } })
    await call('POST', '/pins', { cid: other })
    assert.equal((await call('POST', `/pins/${other}`, { cid, name: 'third' })).body.pin.name, 'first')
    assert.deepEqual((await call('POST', `/pins/${cid}`, { cid, name: 'new' })).body.pin, { cid, name: 'new' })
    pins.clear()
  })

  it('keeps the copies of a pin that is replaced by itself', async () => {
    const cid = newCid()
    pins.set(cid, { ...examplePin, cid, replicationFactorMin: 3, replicationFactorMax: 4 })
    await call('POST', `/pins/${cid}`, { cid, name: 'new' })
    const { name, replicationFactorMin, replicationFactorMax } = find(cid)
    assert.deepEqual([name, replicationFactorMin, replicationFactorMax], ['new', 3, 4])
    pins.clear()
  })

  it('replaces a pin, and removes the old one', async () => {
    const [old, next] = [newCid(), newCid()]
    await call('POST', '/pins', { cid: old })
    const replaced = await call('POST', `/pins/${old}`, { cid: next, name: 'next' })
    assert.deepEqual([replaced.status, replaced.body.requestid], [202, next])
    assert.deepEqual([...pins.keys()], [next])
    assert.equal(pins.get(next)?.pinUpdate, old)
    assert.equal((await call('POST', `/pins/${old}`, { cid: next })).status, 404)
    pins.clear()
  })

  /** Reads all pages as `ipfs pin remote ls` does. @returns the number of pins on each */
  async function readPages(limit: number): Promise<readonly number[]> {
    const found: string[] = []
    const sizes: number[] = []
    for (let before = ''; ; ) {
      const { body } = await call('GET', `/pins?limit=${limit}&before=${encodeURIComponent(before)}`)
      const { count, results } = body as { count: number; results: PinStatus[] }
      assert.equal(count, pins.size - found.length)
      found.push(...results.map(({ requestid }) => requestid))
      sizes.push(results.length)
      if (count === results.length) break
      before = results.at(-1)!.created
    }
    assert.deepEqual(found.sort(), [...pins.keys()].sort())
    return sizes
  }

  it('lists all pins page by page, although all were created in the same millisecond', async () => {
    for (let count = 0; count < 95; count++) await call('POST', '/pins', { cid: newCid(), name: `pin ${count}` })
    assert.deepEqual(await readPages(25), [25, 25, 25, 20])
  })

  it('ends a page early if its pins are large', async () => {
    pins.clear()
    const meta = { filler: 'x'.repeat(60_000) }
    for (let count = 0; count < 40; count++) await call('POST', '/pins', { cid: newCid(), meta })
    assert.deepEqual(await readPages(1000), [18, 18, 4])
  })

  it('finds pins by name, metadata, CID and status', async () => {
    pins.clear()
    const [red, blue] = [newCid(), newCid()]
    await call('POST', '/pins', { cid: red, name: 'Red', meta: { app: 'a', user: 'x' } })
    await call('POST', '/pins', { cid: blue, name: 'blue', meta: { app: 'b' } })
    states.set(blue, 'pin_error')
    const find = async (query: string) => {
      const { body } = await call('GET', `/pins?${query}`)
      return body.results.map(({ requestid }: PinStatus) => requestid)
    }
    const all = 'status=queued,pinning,pinned,failed'
    assert.deepEqual(await find(''), [red])
    assert.deepEqual(await find('status=failed'), [blue])
    assert.equal((await find(all)).length, 2)
    assert.deepEqual(await find(`${all}&name=red`), [])
    assert.deepEqual(await find(`${all}&name=red&match=iexact`), [red])
    assert.deepEqual(await find(`${all}&name=lu&match=partial`), [blue])
    assert.deepEqual(await find(`${all}&meta=${encodeURIComponent('{"app":"a"}')}`), [red])
    assert.deepEqual(await find(`${all}&cid=${blue}`), [blue])
    assert.deepEqual(await find(`${all}&after=2027-01-01T00:00:00Z`), [])
    const { body } = await call('GET', `/pins/${blue}`)
    assert.deepEqual([body.status, body.info.status_details], ['failed', 'alpha: no provider was found'])
  })

  it('does not call a pin pinned while a holder that its minimum needs is down', async () => {
    const cid = newCid()
    await call('POST', '/pins', { cid })
    withHolderDown.add(cid)
    const statusWith = async (replicationFactorMin: number) => {
      pins.set(cid, { ...find(cid), replicationFactorMin })
      return (await call('GET', `/pins/${cid}`)).body.status
    }
    assert.deepEqual([await statusWith(2), await statusWith(1), await statusWith(-1)], ['pinning', 'pinned', 'pinned'])
  })

  it('explains what is wrong with a request', async () => {
    const wrong: [string, string, unknown, RegExp][] = [
      ['GET', '/pins?limit=0', undefined, /limit must be/],
      ['GET', '/pins?status=lost', undefined, /"lost" is none of/],
      ['GET', '/pins?match=fuzzy&name=a', undefined, /"fuzzy" is none of/],
      ['GET', '/pins?before=yesterday', undefined, /before: .* is not an RFC 3339 time/],
      ['GET', '/pins?meta=[]', undefined, /meta must be/],
      ['POST', '/pins', '{', /the body/],
      ['POST', '/pins', {}, /cid is missing/],
      ['POST', '/pins', { cid: 'x' }, /cid: /],
      ['POST', '/pins', { cid: cidV0, origins: ['here'] }, /origins: /],
      ['POST', '/pins', { cid: cidV0, meta: { a: 1 } }, /meta must be/],
      ['POST', '/pins', { cid: cidV0, name: 'x'.repeat(256) }, /at most 255/]
    ]
    for (const [method, path, sent, expected] of wrong) {
      const { status, body } = await call(method, path, sent)
      assert.equal(status, 400, path)
      assert.equal(body.error.reason, 'BAD_REQUEST')
      assert.match(body.error.details, expected)
    }
    assert.equal((await call('GET', '/nothing')).status, 404)
    // `fetch` follows the redirects.
    for (const path of ['/pins/?limit=1', '//pins?limit=1']) assert.equal((await call('GET', path)).status, 200, path)
  })

  it('returns a JSON Web Token for a user, which ipfs pin remote can send', async () => {
    const withUsers = {
      ...section,
      basicAuthCredentials: { ada: 'secret', bob: 'b' },
      basicAuthRoles: { bob: 'read' as const }
    }
    const secured = createPinningApi({ peer, logger: silent, notReady: () => undefined }, withUsers)
    await secured.start()
    const at = `http://127.0.0.1:${secured.addresses()[0]!.split('/')[4]}`
    const ask = (method: string, path: string, authorization: string) =>
      fetch(`${at}${path}`, { method, headers: { Authorization: authorization } })
    try {
      for (const user of ['ada:secret', 'bob:b']) {
        const answer = await ask('POST', '/token', `Basic ${btoa(user)}`)
        assert.equal(answer.status, 200)
        const { token } = (await answer.json()) as { token: string }
        assert.equal((await ask('GET', '/pins', `Bearer ${token}`)).status, 200)
      }
      assert.equal((await ask('POST', '/token', `Basic ${btoa('ada:wrong')}`)).status, 401)
      // A token needs a user.
      assert.equal((await call('POST', '/token')).status, 401)
    } finally {
      await secured.stop()
    }
  })
})
