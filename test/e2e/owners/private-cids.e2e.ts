/** A CID is a key to its content. No API of a server or a client shows those of an owner's private content to anybody but admins. */

import assert from 'node:assert/strict'
import { createClient, createShare, type QuorateClient } from '@quorate/client'
import { type AddOptions, isPrivate } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { commandsOf } from '../../../packages/kubo-api/src/ipfs-proxy.ts'
import { after, before, it } from '../../platform/suite.ts'
import { inlineCid, rawCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { allRoutes, cases, type Request, type Target, upload } from './view-cases.ts'

const APIS = {
  proxy: 'CLUSTER_IPFSPROXY_LISTENMULTIADDRESS',
  pinning: 'CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS',
  consul: 'CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS',
  gateway: 'CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS',
  metrics: 'CLUSTER_METRICS_PROMETHEUSENDPOINT'
}
type Site = Record<keyof typeof APIS | 'rest', string>

const daemons: Daemon[] = []
const sites: Site[] = []
/** The anonymous caller is an admin. */
const tokens = { admin: '', bob: '', alice: '', reader: '', pinner: '', site: '' }
type Who = keyof typeof tokens
const OTHERS = ['reader', 'pinner', 'site', 'alice'] as const

/** Bob's private CIDs. */
const hidden = new Set<string>()
/** What callers below admin must still see: the operators' private pin and tree, and a public pin of Bob. */
let shown: string[] = []
/** The events that each caller has received at each peer, since before Bob had any content. */
const followed: { readonly who: Who; readonly text: Promise<string> }[] = []
const following = new AbortController()

const as = (who: Who, { rest } = sites[0]!): QuorateClient =>
  createClient({ baseUrl: rest, ...(tokens[who] !== '' && { token: tokens[who] }) })

/** Returns the status, the headers and the body, or as much of the body as has arrived when the signal aborts. */
async function send(
  base: string,
  who: Who,
  method: string,
  request: string | Request,
  signal = AbortSignal.timeout(500)
) {
  const { path, body = null, type } = typeof request === 'string' ? ({ path: request } as Request) : request
  const headers = {
    ...(tokens[who] && { authorization: `Bearer ${tokens[who]}` }),
    ...(type && { 'content-type': type })
  }
  let text = ''
  try {
    const response = await fetch(base + path, { method, headers, body, signal })
    text = `${response.status} ${JSON.stringify([...response.headers])} `
    for await (const part of response.body ?? []) text += Buffer.from(part).toString('latin1')
  } catch (error) {
    if (!signal.aborted) throw error
  }
  return text
}

/** Returns the hidden CIDs that a text contains: in either version, in another base, or as bytes. */
const leaksIn = (text: string): string[] =>
  [...hidden].filter((one) => {
    const cid = CID.parse(one)
    const digest = Buffer.from(cid.multihash.digest)
    const inBase64 = [0, 1, 2].map((skipped) => digest.subarray(skipped, skipped + 18).toString('base64'))
    const v1 = [0x55, 0x70].map((codec) => String(CID.createV1(codec, cid.multihash)))
    const v0 = digest.length === 32 ? [String(CID.createV0(cid.multihash as never))] : []
    return [one, ...v0, ...v1, ...inBase64, digest.toString('hex'), digest.toString('latin1')].some((form) =>
      text.includes(form)
    )
  })

async function add(who: Who, text: string, options: Partial<AddOptions> = {}): Promise<string> {
  const files = [{ path: 'file', content: Buffer.from(text) }]
  return (await Array.fromAsync(as(who).add(files, { cidVersion: 1, rawLeaves: true, ...options }))).at(-1)!.cid!
}

async function init(name: string, more: NodeJS.ProcessEnv): Promise<Daemon> {
  const env: NodeJS.ProcessEnv = { CLUSTER_KEEPREMOVED: '1h', CLUSTER_METRICS_ENABLESTATS: 'true', ...more }
  const urls: Record<string, string> = {}
  for (const [api, variable] of Object.entries(APIS)) {
    const port = await freePort()
    env[variable] = `/ip4/127.0.0.1/tcp/${port}`
    urls[api] = `http://127.0.0.1:${port}`
  }
  const daemon = await Daemon.init({ name, env })
  daemons.push(daemon)
  sites.push({ ...urls, rest: daemon.api } as Site)
  return daemon
}

async function plant(): Promise<void> {
  const bob = as('bob')
  const noteRoots = async (): Promise<void> => {
    for await (const { cid, name } of as('admin').allocations())
      if (name.startsWith('files of an owner')) hidden.add(cid)
  }
  for (const text of ['an earlier version', 'the present version']) {
    await bob.files.write('/folder/file', text, { create: true, parents: true, truncate: true })
    for (const path of ['/folder', '/folder/file']) hidden.add((await bob.files.stat(path)).cid)
    await noteRoots()
  }
  const { cid } = await bob.files.stat('/folder')
  hidden.add((await createShare(bob, { cid, path: '/folder' })).pin)
  await bob.pin(cid)
  for (const text of ['first', 'second', 'third']) hidden.add(await add('bob', text.repeat(1000), { private: true }))
  hidden.add(await add('bob', 'not pinned', { private: true, noPin: true }))
  const removed = await add('bob', 'removed', { private: true })
  await bob.unpin(removed)
  // A private pin replaces a public one, whose removal the others see.
  const [old, successor] = [await add('bob', 'replaced'), await add('bob', 'successor', { private: true })]
  const replace = { path: `/pins/${old}`, body: JSON.stringify({ cid: successor }), type: 'application/json' }
  assert.match(await send(sites[0]!.pinning, 'bob', 'POST', replace, AbortSignal.timeout(30_000)), /^202/)
  hidden.add(removed).add(successor)
  assert.deepEqual(leaksIn(await send(sites[0]!.rest, 'reader', 'GET', '/replacements')), [])
  await until(
    'the replacement is complete',
    async () => (await Array.fromAsync(as('admin').replacements())).length === 0
  )
  await Array.fromAsync(bob.purgePins({ cids: [old] }))
}

before(async () => {
  const env = { CLUSTER_SECRET: secret() }
  const [server, client] = [await init('server', env), await init('client', { ...env, CLUSTER_ROLE: 'client' })]
  await server.start().ready()
  await client.start(['--bootstrap', server.address]).ready()
  for (const owner of ['alice', 'bob']) await server.client.ownerCreate(owner)
  const requests = {
    bob: { role: 'pin', owner: 'bob' },
    alice: { role: 'pin', owner: 'alice' },
    reader: { role: 'read' },
    pinner: { role: 'pin' },
    site: { role: 'pin', names: ['docs'] }
  } as const
  for (const [who, request] of Object.entries(requests))
    tokens[who as Who] = (await server.client.tokenCreate({ name: who, ...request })).token
  await until('the client knows the tokens', () =>
    as('site', sites[1])
      .names.list()
      .catch(() => false)
  )
  for (const { rest } of sites)
    for (const who of ['admin', 'reader', 'alice'] as const)
      followed.push({ who, text: send(rest, who, 'GET', '/events', following.signal) })
  await plant()
  const { root } = await as('admin').files.write('/ours', 'of the operators', { create: true })
  shown = [root, await add('admin', 'ours', { private: true }), await add('bob', 'public')]
  await until('all copies are made', async () => {
    const { pinned: _, ...others } = (await as('admin').statusCount()).copies
    return Object.values(others).every((count) => count === 0)
  })
})

after(async () => {
  following.abort()
  await cleanUp(daemons)
})

it('lists the rest, also in pages whose ends do not depend on hidden pins', async () => {
  for (const site of sites) {
    const reader = as('reader', site)
    const listed = (await Array.fromAsync(reader.allocations())).map(({ cid }) => cid)
    assert.deepEqual(listed.toSorted(), shown.toSorted())
    assert.deepEqual(
      (await Array.fromAsync(reader.statusAll())).map(({ cid }) => cid),
      listed
    )
    for (const statuses of [undefined, new Set(['pinned'] as const)]) {
      const first = await reader.searchPins({ limit: 2, statuses })
      const second = await reader.searchPins({ limit: 2, statuses, after: first.next })
      assert.deepEqual(
        [first, second].map(({ pins }) => pins.map(({ cid }) => cid)),
        [listed.slice(0, 2), listed.slice(2)]
      )
      assert.deepEqual([first.next, second.next], [listed[1], undefined])
    }
    const patient = AbortSignal.timeout(30_000)
    assert.match(await send(site.rest, 'reader', 'GET', '/sizes/largest?limit=1', patient), new RegExp(shown[0]!))
    assert.ok(leaksIn(await send(site.rest, 'admin', 'GET', '/allocations', patient)).length >= 10)
  }
})

it('shows no hidden CID in any answer or event', async () => {
  const { name: key } = await as('admin').names.create('docs')
  await as('admin').names.publish('docs', `/ipfs/${shown[2]}`)
  const target: Target = { cid: shown[2]!, removed: inlineCid(1), label: 'docs', key }
  const { commands } = commandsOf({ peer: {}, connector: {}, names: {}, ownNames: {} } as never, '1', undefined)
  const requestsAt = (site: Site): [string, string, string | Request][] => {
    const each = (base: string, method: string, requests: readonly (string | Request)[]) =>
      requests.map((request): [string, string, string | Request] => [base, method, request])
    const anyPath = (path: string) => path.replace(/:cid|\*/, target.cid).replace(/:\w+/, 'bob')
    const pinLists = ['all', 'direct', 'recursive', 'indirect'].map((type) => `pin/ls?type=${type}`)
    return [
      ...allRoutes.flatMap(({ name, method, path }) =>
        each(site.rest, method, cases[name]?.(target, '/upload/wrong') ?? [anyPath(path)])
      ),
      ...each(site.rest, 'GET', [
        '/ui/pins?order=newest&limit=1',
        '/ui/activity',
        '/events?after=1',
        '/pins/search?limit=1'
      ]),
      ...each(
        site.proxy,
        'POST',
        [...Object.keys(commands), ...pinLists].map((command) => `/api/v0/${command}`)
      ),
      ...each(site.pinning, 'GET', ['/pins?limit=100&status=queued,pinning,pinned,failed']),
      ...each(site.consul, 'GET', [
        '/v1/agent/self',
        '/v1/agent/checks',
        '/v1/health/state/any',
        '/v1/catalog/snapshot'
      ]),
      ...each(site.metrics, 'GET', ['/metrics'])
    ]
  }
  // The client has the same routes, so the role that may call most of them is enough there.
  for (const site of sites) {
    const metrics = (await as('admin').metricNames()).map(
      (name) => [site.rest, 'GET', `/monitor/metrics/${name}`] as const
    )
    for (const [base, method, request] of [...requestsAt(site), ...metrics])
      await Promise.all(
        (site === sites[0] ? OTHERS : OTHERS.slice(1, 2)).map(async (who) => {
          const answer = await send(base, who, method, request)
          const what = `${who}: ${method} ${typeof request === 'string' ? request : request.path}`
          assert.deepEqual(leaksIn(answer), [], what)
          if (who === 'alice') assert.ok(!shown.slice(0, 2).some((cid) => answer.includes(cid)), what)
        })
      )
  }
  following.abort()
  for (const { who, text } of followed) {
    assert.equal(leaksIn(await text).length > 0, who === 'admin', who)
    assert.equal((await text).includes(shown[1]!), who !== 'alice', who)
  }
})

/** Waits until the gateway gives a CID to a caller without a token, or withholds it. */
async function expectPublic(cid: string, isPublic: boolean): Promise<void> {
  assert.equal(isPrivate((await as('admin').allocation(cid)).pin), !isPublic)
  const status = isPublic ? /^200/ : /^404/
  await until(`${cid} is ${isPublic ? 'served' : 'withheld'}`, async () =>
    status.test(await send(sites[0]!.gateway, 'admin', 'GET', `/ipfs/${cid}?format=raw`))
  )
}

it("keeps an owner's content private until the owner publishes it", async () => {
  const bob = as('bob')
  await expectPublic(rawCid(Buffer.from('not pinned')), false)
  const { cid } = await bob.files.stat('/folder/file')
  await bob.pin(cid)
  await until('the pin is measured', () =>
    as('admin')
      .allocation(cid)
      .catch(() => false)
  )
  await bob.unpin(cid)
  await Array.fromAsync(bob.restorePins({ cids: [cid] }))
  assert.equal((await bob.allocation(cid)).pin.private, true)
  await expectPublic(cid, false)
  await bob.pin(cid, { private: false })
  await expectPublic(cid, true)
  // The trash keeps the public pin, and the trackers may see these changes together with the previous one.
  await bob.unpin(cid)
  await bob.pin(cid, { private: true })
  await expectPublic(cid, false)

  await expectPublic(await add('bob', 'first'.repeat(1000)), false)
  await expectPublic(await add('bob', 'first'.repeat(1000), { private: false }), true)
  const put = upload('/api/v0/block/put?pin=true', 'second'.repeat(1000))
  assert.match(await send(sites[0]!.proxy, 'bob', 'POST', { ...put, path: '/api/v0/block/put?pin=true' }), /^200/)
  await expectPublic(rawCid(Buffer.from('second'.repeat(1000))), false)
})

it('lets an upload URL publish only the bytes that it gets', async () => {
  const { cid } = await as('bob').files.stat('/folder')
  const block = await fetch(`${sites[0]!.rest}/ipfs/${cid}?format=car`).then((answer) => answer.arrayBuffer())
  const post = async (query: string): Promise<Response> =>
    await fetch((await as('bob').uploadUrl()).url + query, {
      method: 'POST',
      headers: { 'content-type': 'application/vnd.ipld.car' },
      body: block
    })
  for (const query of ['format=car', 'private=false', `pin-update=${cid}`, 'no-pin=true'])
    assert.equal((await post(`?${query}`)).status, 400, query)
  assert.equal((await post('')).status, 200)
  await expectPublic(cid, false)
})
