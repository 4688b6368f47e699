/** Every route of the REST API with two owners and the operators, on a server and on a client: nobody learns about or changes what another has. */

import assert from 'node:assert/strict'
import { createClient, type QuorateClient } from '@quorate/client'
import { ownerHeader } from '@quorate/client/api'
import { after, before, describe, it } from '../../platform/suite.ts'
import { inlineCid, rawCid } from '../support/content.ts'
import { cleanUp, Daemon, run, secret, until } from '../support/daemon.ts'
import { allRoutes, cases, ownerRoutes, type Request, reading, resolving, type Target, upload } from './view-cases.ts'

const all = Array.fromAsync.bind(Array) as <T>(items: AsyncIterable<T>) => Promise<T[]>
const BOB_QUOTA = 987_654_321
const SHARED = 'of everybody'
const shared = rawCid(Buffer.from(SHARED))

let server: Daemon
let peers: readonly Daemon[] = []
/** The operators have none. */
const tokens = { operators: '', alice: '', bob: '', reader: '', site: '', aliceSite: '', monitor: '', pinner: '' }
type Who = keyof typeof tokens
let targets: Record<'bob' | 'operators' | 'nobody', Target>
/** The CIDs and IPNS names of the others. */
const hidden: string[] = []
let stateBefore: unknown

const as = (who: Who, peer = server): QuorateClient =>
  createClient({ baseUrl: peer.api, ...(tokens[who] !== '' && { token: tokens[who] }) })

/** @returns the status and the body; of a stream of events, the part up to the state */
async function send(peer: Daemon, who: Who, method: string, request: string | Request, more = {}): Promise<string> {
  const { path, body = null, type } = typeof request === 'string' ? ({ path: request } as Request) : request
  const headers = {
    ...(tokens[who] && { authorization: `Bearer ${tokens[who]}` }),
    ...(type && { 'content-type': type }),
    ...more
  }
  const response = await fetch(peer.api + path, { method, headers, body, signal: AbortSignal.timeout(60_000) })
  let text = ''
  for await (const part of response.body ?? []) {
    text += Buffer.from(part).toString()
    // A keep-alive comment may arrive in the same piece.
    if (text.includes('event: state')) return `${response.status} ${text.replace(/^:\n\n/gm, '')}`
  }
  return `${response.status} ${text}`
}

async function must(who: Who, method: string, request: string | Request, peer = server): Promise<string> {
  const answer = await send(peer, who, method, request)
  assert.match(answer, /^20/, `${who}: ${method} ${typeof request === 'string' ? request : request.path}`)
  return answer.slice(4)
}

/** Stores a block at each peer, without a pin. */
async function store(text: string): Promise<string> {
  for (const peer of peers) await must('operators', 'POST', upload('/add?no-pin=true', text), peer)
  return rawCid(Buffer.from(text))
}

const createName = async (who: Who, label: string): Promise<string> =>
  /k51\w+/.exec(await must(who, 'POST', `/names/${label}`))![0]

/** Gives a holder a pin, a removed pin, two names with versions, a follow, a tree, and a claim of the shared CID. */
async function furnish(who: 'bob' | 'operators', mark: number): Promise<Target> {
  const [cid, removed, old] = [
    await store(`pinned ${mark}`),
    await store(`removed ${mark}`),
    await store(`old ${mark}`)
  ]
  const label = `secret${mark}`
  const options = `name=secret-pin-${who}&meta-secret=${who}`
  for (const pinned of [cid, removed, shared]) await must(who, 'POST', `/pins/${pinned}?${options}`)
  await settled(who)
  await must(who, 'DELETE', `/pins/${removed}`)
  const [key, www] = [await createName(who, label), await createName(who, 'www')]
  for (const path of [`${label}/${old}`, `${label}/${cid}`, `www/${old}`]) await must(who, 'POST', `/versions/${path}`)
  await must(who, 'POST', `/follows/ipns/${key}?${options}`)
  const { files } = as(who)
  for (const name of ['file', 'removed'])
    await files.write(`/${label}/${name}`, `secret ${name} ${mark}`, { create: true, parents: true })
  hidden.push(cid, removed, old, key, www, (await files.rm(`/${label}/removed`)).root)
  return { cid, removed, label, key }
}

const settled = (who: Who, peer = server): Promise<boolean> =>
  until(`the pins of ${who} are made`, async () => {
    const { pinned: _, ...others } = (await as(who, peer).statusCount()).copies
    return Object.values(others).every((count) => count === 0)
  })

/** What Bob and the operators have. */
async function stateOfOthers(): Promise<unknown> {
  const states = (['bob', 'operators'] as const).map(async (who) => {
    const { cid, removed, label } = targets[who]
    const claims = await Promise.all([cid, removed, shared].map((one) => as(who).claims(one)))
    const versions = await Promise.all([label, 'www'].map((name) => must(who, 'GET', `/versions/${name}`)))
    return {
      claims: claims.map((found) => found.claims.filter(({ id }) => !id.includes('alice'))),
      versions,
      trash: await all(as(who).removedPins()),
      tree: [await as(who).files.flush(), await all(as(who).files.removed())],
      follows: (await all(as(who).follows.list())).map(({ path }) => path)
    }
  })
  return [await Promise.all(states), await all(as('bob').allocations()), await as('bob').ownOwner()]
}

/** Removes all that Alice has. */
async function clearAlice(): Promise<void> {
  const alice = as('alice')
  for (const { path } of await all(alice.follows.list())) await must('alice', 'DELETE', `/follows${path}`)
  for (const { label } of await alice.names.list()) await must('alice', 'DELETE', `/names/${label}`)
  for (const { cid } of await all(alice.allocations())) await alice.unpin(cid)
  await all(alice.purgePins({ all: true }))
  const { entries } = await alice.files.list()
  for (const { name } of entries) await alice.files.rm(`/${name}`, { recursive: true })
  if (entries.length > 0) await alice.files.purge('/')
}

/** Sends the requests of a route. @returns the answers, without what differs between any two requests and without the target */
async function attempt(peer: Daemon, who: Who, name: string, method: string, target: Target): Promise<string[]> {
  const answers: string[] = []
  const uploadPath = name === 'upload' ? new URL((await as(who, peer).uploadUrl()).url).pathname : ''
  const requests = cases[name]!(target, uploadPath)
  assert.ok(requests.length > 0, `the case of ${name} has no request`)
  for (const request of requests) {
    let answer = await send(peer, who, method, request)
    // The document has all the words of the API, and is the same for a caller without a token.
    if (name === 'openapi') answer = answer.replace(await send(peer, 'operators', method, request), '')
    // A slow machine answers before the pin is measured, which changes the next answer.
    if (method === 'POST' && who === 'alice') await settled(who, peer)
    for (const [field, value] of Object.entries(target)) answer = answer.replaceAll(value, `<${field}>`)
    // A block that has outlasted a collection without a public pin is private.
    if (target === targets.nobody)
      answer = answer.replaceAll(/,"private":true|,"warning":"<cid> is pinned privately[^"]*"/g, '')
    for (const word of ['secret', 'bob', ...hidden])
      assert.ok(!answer.includes(word), `${name} shows ${word}: ${answer}`)
    assert.doesNotMatch(answer, /^5|"protected"/, name)
    answers.push(answer.replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z|k51\w+|(?<="id":")12D3\w+|(?<="revision":)\d+/g, '*'))
  }
  return answers
}

const anyPath = (path: string): string => path.replace(':cid', shared).replace('*', shared).replace(/:\w+/, 'bob')

before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_KEEPREMOVED: '1h' }
  peers = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  server = await peers[0]!.start().ready()
  await peers[1]!.start(['--bootstrap', server.address]).ready()
  const { token } = await server.client.tokenCreate({ role: 'read' })
  // Until the cluster has owners, this role is enough for a backup.
  for (const path of ['/backup/pins', '/backup/owners', '/backup/series'])
    assert.match(await send(server, 'operators', 'GET', path, { authorization: `Bearer ${token}` }), /^200/)
  await server.client.ownerCreate('alice')
  await server.client.ownerCreate('bob', { quotaBytes: BOB_QUOTA })
  const requests = {
    alice: { role: 'pin', owner: 'alice' },
    bob: { role: 'pin', owner: 'bob' },
    reader: { role: 'read', owner: 'alice' },
    monitor: { role: 'read' },
    pinner: { role: 'pin' },
    site: { role: 'pin', names: ['docs'] },
    aliceSite: { role: 'pin', owner: 'alice', names: ['docs'] }
  } as const
  for (const [who, request] of Object.entries(requests))
    tokens[who as Who] = (await server.client.tokenCreate({ name: who, ...request })).token
  await until('the client knows the tokens', async () =>
    /^200/.test(await send(peers[1]!, 'aliceSite', 'GET', '/names'))
  )
  await store(SHARED)
  const key = await createName('operators', 'gone')
  await must('operators', 'DELETE', '/names/gone')
  const nobody = { cid: await store('pinned 3'), removed: await store('removed 3'), label: 'secret3', key }
  targets = { bob: await furnish('bob', 1), operators: await furnish('operators', 2), nobody }
  await server.client.protect(shared)
  await settled('operators')
  stateBefore = await stateOfOthers()
})
after(() => cleanUp(peers))

it('has a case for each route that does not refuse limited tokens', () => {
  const open = allRoutes.filter((route) => ownerRoutes.includes(route) || route.forNames)
  assert.deepEqual(Object.keys(cases).sort(), open.map(({ name }) => name).sort())
})

for (const [at, kind] of ['server', 'client'].entries()) {
  describe(`on a ${kind}`, () => {
    it('a route without a rule refuses the token, and so does another datacenter or owner', async () => {
      for (const { name, method, path, role, ownerRole, forNames } of allRoutes.filter(({ role }) => role !== 'none')) {
        const refuses = async (who: Who, query = '', headers = {}): Promise<void> =>
          assert.match(
            await send(peers[at]!, who, method, anyPath(path) + query, headers),
            /^403/,
            `${name} (${role}), ${who}`
          )
        if (ownerRole === undefined) await refuses('alice')
        if (ownerRole !== 'read') await refuses('reader')
        if (forNames !== true) for (const who of ['site', 'aliceSite'] as const) await refuses(who)
        for (const who of ['alice', 'site'] as const) await refuses(who, '?dc=other')
        await refuses('alice', '', { [ownerHeader]: 'bob' })
      }
    })

    it('an operator below admin gets no pin name, metadata or quota of an owner, and no partial backup', async () => {
      const ofBob = new RegExp(`secret-pin-bob|"secret":"bob"|${BOB_QUOTA}`)
      for (const { name, method, path } of allRoutes.filter(({ role }) => role === 'read')) {
        // The stream of statistics has no end.
        const requests = name === 'events' ? ['/events'] : (cases[name]?.(targets.bob, '') ?? [anyPath(path)])
        for (const request of requests)
          assert.doesNotMatch(await send(peers[at]!, 'monitor', method, request), ofBob, name)
      }
      for (const path of ['/backup/pins', '/backup/owners', '/backup/series'])
        for (const who of ['monitor', 'pinner'] as const)
          assert.match(await send(peers[at]!, who, 'GET', path), /^403 .*has owners.*needs the role admin/, path)
      for (const path of ['/backup/pins', '/backup/owners'])
        assert.match(await must('operators', 'GET', path, peers[at]), ofBob)

      const events = as('monitor', peers[at]).events({ signal: AbortSignal.timeout(60_000) })
      await events.next()
      const { cid } = await as('bob').pin(inlineCid(10 + at), { name: 'secret-pin-bob' })
      await settled('bob')
      await as('bob').unpin(cid)
      await all(as('bob').purgePins({ cids: [cid] }))
      for await (const { event } of events) {
        assert.doesNotMatch(JSON.stringify(event), ofBob)
        if (event.type === 'unpin' && JSON.stringify(event).includes(cid)) break
      }
    })

    it('what others have looks like what nobody has', async () => {
      for (const { name, method } of ownerRoutes) {
        const answers: string[][] = []
        for (const target of [targets.bob, targets.operators, ...(resolving.has(name) ? [] : [targets.nobody])]) {
          answers.push(await attempt(peers[at]!, 'alice', name, method, target))
          if (method !== 'GET') await clearAlice()
        }
        if (!reading.has(name)) for (const other of answers.slice(1)) assert.deepEqual(answers[0], other, name)
      }
      assert.deepEqual(await stateOfOthers(), stateBefore)
    })

    it('a token for one name reaches no other', async () => {
      for (const who of ['site', 'aliceSite'] as const) {
        for (const { name, method } of allRoutes.filter(({ forNames }) => forNames === true)) {
          const unknown = await attempt(peers[at]!, who, name, method, targets.nobody)
          const takesName = name !== 'names' && name !== 'syncStatus'
          if (takesName) for (const answer of unknown) assert.match(answer, /^40[34]/, name)
          for (const target of [targets.bob, targets.operators])
            assert.deepEqual(await attempt(peers[at]!, who, name, method, target), unknown, `${name}, ${who}`)
        }
      }
      assert.deepEqual(await stateOfOthers(), stateBefore)
    })

    it('an owner with the same CID and the same label changes only its own', async () => {
      const removed = targets.nobody.removed
      for (const { name, method } of ownerRoutes) {
        await must('alice', 'POST', `/pins/${shared}?name=mine`)
        await settled('alice')
        await send(server, 'alice', 'POST', '/names/www')
        const key = /k51\w+/.exec(await must('alice', 'POST', `/names/www/publish?value=${shared}`))![0]
        await attempt(peers[at]!, 'alice', name, method, { cid: shared, removed, label: 'www', key })
        if (method !== 'GET') await clearAlice()
      }
      await clearAlice()
      assert.deepEqual(await stateOfOthers(), stateBefore)
    })

    it('an owner that asks for past events gets only its own', async () => {
      await server.client.ownerCreate(kind)
      const { token } = await peers[at]!.client.tokenCreate({ role: 'pin', owner: kind })
      const owner = createClient({ baseUrl: peers[at]!.api, token })
      await owner.pin(inlineCid(at), { name: 'mine' })
      for await (const { event } of owner.events({ after: 0, signal: AbortSignal.timeout(60_000) })) {
        if (event.type === 'state') continue
        assert.equal(event.type === 'pin' && event.pin.cid, inlineCid(at))
        break
      }
    })

    it('an owner sees no more copies than it has asked for, and its own events', async () => {
      const alice = as('alice', peers[at])
      const events = alice.events({ signal: AbortSignal.timeout(60_000) })
      assert.deepEqual((await events.next()).value?.event, {
        type: 'state',
        pins: 0,
        leader: undefined,
        members: [],
        alerts: []
      })
      await as('bob').pin(targets.nobody.cid, { name: 'secret' })
      await as('bob').unpin(targets.nobody.cid)
      await all(as('bob').purgePins({ cids: [targets.nobody.cid] }))
      await until('the leftover is deleted', async () => !(await as('bob').ownOwner()).leftoverBytes)
      await alice.pin(shared, { name: 'mine' })
      for await (const { event } of events) {
        assert.match(JSON.stringify(event), new RegExp(`^(?=.*"mine")(?=.*${shared})`))
        if (event.type === 'copy' && event.status === 'pinned') break
      }
      await alice.pin(shared, { name: 'mine', replicationFactorMin: 1, replicationFactorMax: 1 })
      // The holder may get the change later, and then confirms its copy again. So a second status could differ.
      const { allocations, peerMap, metadata } = await until('the copy is made', async () => {
        const info = await alice.status(shared)
        return Object.values(info.peerMap).every(({ status }) => status === 'pinned' || status === 'remote') && info
      })
      const statuses = Object.values(peerMap).map(({ status }) => status)
      assert.deepEqual([allocations.length, statuses.sort(), metadata], [1, ['pinned', 'remote'], {}])
      assert.deepEqual((await alice.allocation(shared)).pin.allocations, allocations)
      for (const option of ['protected=true', `user-allocations=${server.id}`])
        assert.match(await send(peers[at]!, 'alice', 'POST', `/pins/${shared}?${option}`), /^403/)
      await clearAlice()
    })
  })
}

it('refuses a pin beyond the quota without a trace, and recovers a failed one', async () => {
  const alice = as('alice')
  await server.client.ownerSet('alice', { quotaBytes: 5 })
  // If the measurement takes longer than the wait, the pin stays as a failed one, and the next try is not new.
  await until('the pin is refused', async () => {
    await clearAlice()
    return /^413/.test(await send(server, 'alice', 'POST', `/pins/${shared}`))
  })
  assert.deepEqual([await all(alice.allocations()), await all(alice.removedPins())], [[], []])
  await all(alice.pinMany([{ cid: shared }]))
  const [failed] = await until('the pin has failed', async () => {
    const found = await all(alice.statusAll({ filter: ['pin_error'] }))
    return found.length > 0 && found
  })
  assert.match(failed!.peerMap[server.id]!.error, /quota/)
  await server.client.ownerSet('alice', { quotaBytes: 0 })
  assert.equal((await all(alice.recoverAll())).length, 1)
  await settled('alice')
  assert.match(await must('alice', 'GET', '/sizes'), new RegExp(`"size":${SHARED.length}\\b`))
})

it('quorate-ctl works with the token of an owner', async () => {
  const ctl = (...words: string[]) => peers[1]!.ctl('--token', tokens.alice, ...words)
  const added = await ctl('pin', 'add', '--wait', '--public', '--name', 'mine', targets.nobody.cid)
  assert.deepEqual([added.code, added.stderr], [0, ''])
  assert.match(added.stdout, /mine.*PINNED/s)
  const removed = await ctl('pin', 'rm', '--wait', targets.nobody.cid)
  assert.deepEqual([removed.code, removed.stderr], [0, ''])
})

it('an admin changes the tree of an owner with quorate-ctl, and each change names the new root', async () => {
  const { files } = as('alice')
  const ctl = async (line: string, input = ''): Promise<string> => {
    const words = ['--host', peers[1]!.api, '--owner', 'alice', ...line.split(' ')]
    const { code, stdout, stderr } = await run(server.programs.ctl, words, { input })
    assert.deepEqual([code, stderr], [0, ''], `${line}: ${stdout}`)
    return stdout.trim()
  }
  assert.equal(await ctl('files write -ep /ipfs/a', 'first'), await files.flush())
  const first = await files.flush('/ipfs/a')
  await must('alice', 'POST', { path: '/files/write?path=/ipfs/a&offset=1', body: 'IRS', type: 'application/json' })
  assert.equal(await ctl('cat //ipfs/a'), 'fIRSt')
  await assert.rejects(files.rm('/ipfs/a', { ifCid: first }), { code: 'file-changed' })
  await assert.rejects(files.mkdir('/ipfs'), { code: 'file-exists' })
  await assert.rejects(files.stat('/ipfs/b'), { code: 'content-not-found' })
  assert.equal((await files.restore('/ipfs/a', { to: '/old' })).root, await files.flush())
  await assert.rejects(files.mv('/old', '/ipfs/a', { noClobber: true }), {
    code: 'file-changed',
    message: /already exists/
  })
  assert.equal(Buffer.concat(await all(files.read('/old', { offset: 1, length: 3 }))).toString(), 'irs')

  await assert.rejects(all(files.add('/x', [{ path: 'x', content: 'x' }], { name: 'a pin' })), { code: 'bad-request' })
  const added = await all(
    files.add(
      '/',
      ['b', 'c/d'].map((path) => ({ path, content: path }))
    )
  )
  assert.equal(added.at(-1)!.tree?.root, await files.flush())
  await files.cp(`/ipfs/${shared}`, '/c/')
  assert.deepEqual(
    (await files.list('/c')).entries.map(({ name }) => name),
    [shared, 'd']
  )
  assert.match(await send(server, 'pinner', 'DELETE', '/files/removed?path=/'), /^403/)
  assert.deepEqual(await stateOfOthers(), stateBefore)
})
