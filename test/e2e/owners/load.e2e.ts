/** What a stranger can cause with the token of an owner or an upload URL: memory, disk space, and content that is served without a pin. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { pause } from '@quorate/base'
import { createClient, type QuorateClient } from '@quorate/client'
import type { AddOptions } from '@quorate/client/api'
import { archive, randomBlock } from '../../../packages/ipfs/test/blocks.ts'
import { folderBytes, inlineCid, rawCid } from '../support/content.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { isFullSize } from '../support/tier.ts'
import { form, type Load, loadsFor, longNames, metadata, nestedFolders, sendUnread, UPLOAD } from './heavy-requests.ts'

const all = Array.fromAsync.bind(Array) as <T>(items: AsyncIterable<T>) => Promise<T[]>
const MB = 1_000_000

interface Site {
  readonly daemon: Daemon
  readonly ports: Readonly<Record<Load['api'] | 'gateway', number>>
}

let sites: readonly Site[] = []
let [leader, follower, client] = [] as unknown as readonly [Site, Site, Site]
let admin: QuorateClient
/** The sum over all owners of the bound in `docs/reference/owners.md`, for content in blocks of a usual size. */
let boundBytes = 200 * MB

async function initSite(name: string, more: NodeJS.ProcessEnv): Promise<Site> {
  const [proxy, pinning, gateway] = await Promise.all([freePort(), freePort(), freePort()])
  const env = {
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`,
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinning}`,
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
    ...more
  }
  const daemon = await Daemon.init({ name, env })
  return { daemon, ports: { rest: Number(new URL(daemon.api).port), proxy, pinning, gateway } }
}

before(async () => {
  const env = { CLUSTER_SECRET: secret() }
  const roles = { leader: 'server', follower: 'server', client: 'client' }
  sites = await Promise.all(Object.entries(roles).map(([name, role]) => initSite(name, { ...env, CLUSTER_ROLE: role })))
  ;[leader, follower, client] = sites as [Site, Site, Site]
  await leader.daemon.start().ready()
  // The client comes first, so that the leader also answers its calls.
  for (const { daemon } of [client, follower]) await daemon.start(['--bootstrap', leader.daemon.address]).ready()
  admin = leader.daemon.client
  await until('all peers take pins', () =>
    admin.pin(inlineCid(0), { replicationFactorMin: 3, replicationFactorMax: 3 })
  )
})
after(() => cleanUp(sites.map(({ daemon }) => daemon)))

async function newOwner(name: string, quotaBytes: number, site = client) {
  await admin.ownerCreate(name, { quotaBytes })
  boundBytes += 6 * quotaBytes + 59 * MB + Math.max(quotaBytes, 8 * MB)
  const { token } = await client.daemon.client.tokenCreate({ role: 'pin', owner: name })
  return { token, owner: createClient({ baseUrl: site.daemon.api, token }) }
}

/** Each file is one block. */
async function add(who: QuorateClient, content: Uint8Array, options: Partial<AddOptions> = {}): Promise<string> {
  const settings = { cidVersion: 1 as const, rawLeaves: true, chunker: 'size-1000000', ...options }
  return (await all(who.add([{ path: 'file', content }], settings))).at(-1)!.cid!
}

/** Those of the CIDs that a gateway serves. */
async function served(cids: readonly string[], at = sites): Promise<string[]> {
  const isServed = async (cid: string, { ports }: Site): Promise<boolean> => {
    const headers = { 'Cache-Control': 'only-if-cached' }
    return (await fetch(`http://127.0.0.1:${ports.gateway}/ipfs/${cid}`, { method: 'HEAD', headers })).ok
  }
  const found = await Promise.all(cids.map((cid) => Promise.all(at.map((site) => isServed(cid, site)))))
  return cids.filter((_cid, position) => found[position]!.includes(true))
}
const untilGone = (cids: readonly string[], at = sites) =>
  until('no gateway serves the content', async () => (await served(cids, at)).length === 0)

const post = async (url: string, token: string, { type, body }: ReturnType<typeof form>) => {
  const headers = { 'Content-Type': type!, Authorization: `Bearer ${token}` }
  const answer = await fetch(url, { method: 'POST', headers, body })
  return { status: answer.status, text: await answer.text() }
}

describe('heavy requests on each route', () => {
  it('leave the peers below 768 MiB, the leader in its role, another owner served, and the folders within their bound', async (t) => {
    const sizesBefore = await Promise.all(sites.map(({ daemon }) => folderBytes(daemon.folder)))
    const termOf = async () => Math.max(...(await all(admin.peersRaft())).map(({ term }) => term))
    const term = await termOf()
    const { token, owner } = await newOwner('heavy', 16 * MB, leader)
    const other = await newOwner('other', 10 * MB)
    const cids = Array.from({ length: 200 }, (_, at) => inlineCid(1000 + at))
    const answers = await all(
      owner.pinMany(cids.map((cid, at) => ({ cid, metadata: at % 10 === 0 ? metadata : { note: 'n'.repeat(64_000) } })))
    )
    assert.deepEqual(new Set(answers.map(({ error }) => error)), new Set(['']))
    const [cid, removed] = [await add(owner, randomBytes(MB), { metadata: { note: 'n'.repeat(9000) } }), cids.pop()!]
    await owner.unpin(removed)
    await owner.names.create('www')
    const { name: key } = await owner.names.publish('www', cid)
    await until('all pins are measured', async () => (await owner.statusCount()).copies.pinned === 600)

    const statuses = new Map<number, number>()
    for (const { name, api, requests, count } of loadsFor({ cid, removed, label: 'www', key }, cids)) {
      const sent = []
      // To save time in CI, only the lists of pins get all their requests there.
      const isFull = isFullSize || ['allocations', 'pin/ls', 'list'].includes(name)
      for (let at = 0; at < (isFull ? count : Math.max(requests.length, count / 5)); at++) {
        for (const { ports } of [leader, client]) {
          const request = requests[at % requests.length]!
          const url =
            request.path.startsWith(UPLOAD) && (await admin.uploadUrl({ owner: 'heavy', maxBytes: 10 * MB })).url
          const path = url ? request.path.replace(UPLOAD, new URL(url).pathname) : request.path
          sent.push(sendUnread(ports[api], token, { ...request, path }))
        }
      }
      try {
        // Some requests wait for memory, or for content. They are ended after a while.
        const ended = new AbortController()
        await Promise.race([Promise.all(sent.map(({ status }) => status)), pause(isFull ? 1500 : 500, ended.signal)])
        ended.abort()
        for (const { daemon } of count < 30 ? [] : [leader, client]) {
          const second = createClient({ baseUrl: daemon.api, token: other.token })
          const added = await add(second, randomBytes(1000))
          assert.ok(
            (await all(second.allocations())).some(({ cid }) => cid === added),
            name
          )
        }
      } finally {
        for (const { socket } of sent) socket.destroy()
      }
      for (const { status } of sent) statuses.set(await status, (statuses.get(await status) ?? 0) + 1)
    }
    assert.ok(
      statuses.get(200)! > (isFullSize ? 2000 : 400),
      `few requests have reached their routes: ${[...statuses]}`
    )
    assert.equal(await termOf(), term)
    for (const [at, { daemon }] of sites.entries()) {
      const [peak, growth] = [await peakBytesOf(daemon), (await folderBytes(daemon.folder)) - sizesBefore[at]!]
      t.diagnostic(
        `${daemon.name}: at most ${Math.round(peak / 2 ** 20)} MiB, ${Math.round(growth / MB)} MB more on disk`
      )
      assert.ok(peak < 768 * 2 ** 20, `${daemon.name} has used ${peak} bytes of memory`)
      assert.ok(growth < boundBytes, `the folder of ${daemon.name} has grown by ${growth} bytes`)
    }
  })
})

async function peakBytesOf({ pid }: Daemon): Promise<number> {
  return 1024 * Number(/VmHWM:\s+(\d+)/.exec(await readFile(`/proc/${pid}/status`, 'utf8'))![1])
}

describe('an owner with a small quota', () => {
  it('cannot fill the memory with nested empty folders', async () => {
    const { token } = await newOwner('nested', MB)
    const [url, body] = [`${client.daemon.api}/add?stream-channels=false`, form(nestedFolders())]
    for (const { status, text } of await Promise.all(Array.from({ length: 6 }, () => post(url, token, body))))
      assert.match(`${status} ${text}`, /^(429 .*no more memory for the owner nested|413 .*cluster\.request_memory)/)
  })

  it('cannot fill the state with metadata, and can always remove a pin', async () => {
    const { owner } = await newOwner('wordy', 1000)
    for (let at = 0; at < 40; at++) {
      await all(owner.pinMany([{ cid: inlineCid(2000 + at), metadata }]))
      await until('it is measured', async () => (await owner.statusCount()).copies.pinned === 3, 60_000, 5)
      await owner.unpin(inlineCid(2000 + at))
    }
    const { recordBytes = 0 } = await admin.owner('wordy')
    const trashed = await all(owner.removedPins())
    assert.ok(trashed.length < 20 && recordBytes >= 64_000 * trashed.length, `${trashed.length}, ${recordBytes}`)
    const answers = await all(
      owner.pinMany(Array.from({ length: 20 }, (_, at) => ({ cid: inlineCid(3000 + at), metadata })))
    )
    assert.equal(answers[0]!.error, '')
    assert.match(answers.at(-1)!.error, /has .+ of names, metadata and origins, its limit for these is 2.0 MB/)
    await owner.unpin(inlineCid(3000))
  })

  it('cannot host content by unpinning it, also at a peer that was down', async () => {
    const { token, owner } = await newOwner('host', MB)
    const cids: string[] = []
    for (let count = 0; count < 8; count++) {
      cids.push(await add(owner, randomBytes(900_000)))
      await owner.unpin(cids.at(-1)!)
    }
    await untilGone(cids.slice(0, -1))
    // The last one fits into the quota, so its removal can be undone.
    assert.deepEqual(
      (await all(owner.restorePins({ cids: cids.slice(-1) }))).map(({ content }) => content),
      ['present']
    )
    await owner.unpin(cids.at(-1)!)
    assert.match((await leader.daemon.ctl('pin', 'search', '--contains', cids.at(-1)!)).stdout, /the owner host/)

    await client.daemon.stop()
    await all(createClient({ baseUrl: leader.daemon.api, token }).purgePins({ cids }))
    await untilGone(cids, [leader, follower])
    await until('the leftover no longer counts', async () => (await admin.owner('host')).leftoverBytes === undefined)
    await client.daemon.start().ready()
    await untilGone(cids)
  })

  it('cannot host blocks that get no claim, or delete what others have', async () => {
    const { token, owner } = await newOwner('sly', 2 * MB)
    const neighbour = (await newOwner('neighbour', MB)).owner
    const [pinned, trashed, theirs, loose, hourly, refused] = Array.from({ length: 6 }, () => randomBytes(100_000))
    await add(admin, pinned!)
    await add(admin, loose!, { noPin: true })
    await admin.unpin(await add(admin, trashed!))
    await neighbour.unpin(await add(neighbour, theirs!))
    await add(owner, hourly!, { noPin: true })
    const kept = [pinned!, trashed!, theirs!, loose!, hourly!]
    const files = [...kept, refused!, randomBytes(3 * MB)].map((content, at) => [`top/${at}`, content] as const)
    const url = `${client.daemon.api}/add?stream-channels=false&cid-version=1`
    assert.match((await post(url, token, form(files))).text, /quota/)

    const [root, stowaway] = [randomBlock(), randomBlock(100_000)]
    await add(owner, archive([root.cid], [root, stowaway]), { format: 'car' })
    await untilGone([rawCid(refused!), stowaway.cid])
    for (const content of kept.slice(0, -1)) await owner.unpin(await add(owner, content))
    await all(owner.purgePins({ cids: kept.map(rawCid) }))
    await until('the leftovers are deleted', async () => (await admin.owner('sly')).leftoverBytes === undefined)
    assert.deepEqual(await served([...kept.map(rawCid), root.cid]), [...kept.map(rawCid), root.cid])
  })

  it('leaves no content behind when it is removed', async () => {
    const { owner } = await newOwner('gone', MB)
    const cid = await add(owner, randomBytes(1000))
    await owner.unpin(cid)
    await admin.ownerRemove('gone')
    await untilGone([cid])
  })
})

it('counts names and folders for the size of an upload URL', async () => {
  const { token, owner } = await newOwner('form', 10 * MB)
  const send = async (count: number) =>
    post((await owner.uploadUrl({ maxBytes: 1000 })).url, token, form(longNames(count)))
  const { status, text } = await send(999)
  assert.match(`${status} ${text}`, /^413 .*takes 1000 bytes of files, and 18384 with their names/)
  assert.equal((await admin.owner('form')).bytes, 0)
  assert.equal((await send(2)).status, 200)
})

it('does not use up an upload URL while its owner has too many requests', async (t) => {
  const { token, owner } = await newOwner('busy', MB, leader)
  const { url } = await owner.uploadUrl()
  const head = `POST /add HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\nContent-Length: 9\r\nContent-Type: ${form([]).type}\r\n\r\n`
  const sockets = Array.from({ length: 128 }, () =>
    connect(leader.ports.rest, '127.0.0.1').on('error', () => undefined)
  )
  const close = (): void => {
    for (const socket of sockets) socket.destroy()
  }
  t.after(close)
  const send = async () => (await fetch(url, { method: 'POST', body: 'a file' })).status
  for (const socket of sockets) socket.write(head)
  // Each upload is answered after a second, although its body has not arrived.
  await Promise.all(sockets.map((socket) => once(socket, 'data')))
  assert.equal(await send(), 429)
  close()
  await until('the URL is taken', async () => (await send()) === 200)
})
