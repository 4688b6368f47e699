/** The gateway in front of an embedded node, whose packs it reads into buffers that are used again. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { createEmbeddedConnector } from '@quorate/ipfs/embedded'
import { importer } from 'ipfs-unixfs-importer'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { section } from '../../service/test/api/rest/api-server.ts'
import { silent } from '../../service/test/cluster/consensus/fakes.ts'
import { createGateway } from '../src/gateway.ts'

it('sends the right bytes while another reader pauses, nothing private, and nothing after a collection', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-gateway-'))
  const connector = createEmbeddedConnector({
    folder,
    network: 'private',
    listenMultiaddrs: ['/ip4/127.0.0.1/tcp/0'],
    storageMaxBytes: 0,
    logger: silent
  })
  const pins = {
    get: async () => undefined,
    refresh: async () => false,
    listed: {} as never,
    scan: {} as never,
    claims: {} as never
  }
  const gateway = createGateway(
    {
      pins,
      connector,
      peer: { blocks: { async *read() {} }, ownerClaims: {} as never },
      names: {} as never,
      logger: silent
    },
    { ...section, subdomainHosts: [] }
  )
  t.after(async () => {
    await gateway.stop()
    await connector.stop()
    await rm(folder, { recursive: true })
  })
  connector.embedded!.setEmbedder({ missingPins: async function* () {}, onPinsLost: () => undefined })
  await Promise.all([connector.start(), gateway.start()])

  const content = randomBytes(16_000_000)
  const blocks: { cid: string; bytes: Uint8Array }[] = []
  const store = { put: async (cid: CID, bytes: Uint8Array) => void blocks.push({ cid: String(cid), bytes }) }
  let root = ''
  for await (const { cid } of importer(
    [
      { path: 'top/file', content },
      { path: 'top/small', content: content.subarray(0, 100) }
    ],
    store as never
  ))
    root = String(cid)
  const upload = await connector.putBlocks(ReadableStream.from(blocks))
  await connector.pin(root, { mode: 'recursive' })
  upload.release()

  const url = `http://127.0.0.1:${gateway.addresses()[0]!.split('/').at(-1)}/ipfs/${root}/file`
  const paused = await fetch(url)
  const check = async (answer: Response, start: number, end: number) =>
    assert.ok(content.subarray(start, end).equals(await answer.bytes()), `bytes from ${start}`)
  await Promise.all(
    [10, 65_536, 3_000_000].map(async (length) => {
      for (let start = 7; start < 12_000_000; start += 2_500_000)
        await check(
          await fetch(url, { headers: { Range: `bytes=${start}-${start + length - 1}` } }),
          start,
          start + length
        )
    })
  )
  await check(paused, 0, content.length)

  const small = url.replace(/file$/, 'small')
  const headersOf = ({ headers }: Response) => [...headers].filter(([name]) => name !== 'date')
  const [read, fromMemory] = [await fetch(small), await fetch(small)]
  assert.deepEqual(headersOf(fromMemory), headersOf(read))
  for (const answer of [read, fromMemory]) await check(answer, 0, 100)
  await check(await fetch(small, { headers: { Range: 'bytes=5-9' } }), 5, 10)
  assert.equal((await fetch(small, { headers: { 'If-None-Match': read.headers.get('etag')! } })).status, 304)

  const secret = { cid: CID.createV1(0x55, await sha256.digest(Uint8Array.of(1))).toString(), bytes: Uint8Array.of(1) }
  const unknown = CID.createV1(0x55, await sha256.digest(Uint8Array.of(2))).toString()
  await connector.putBlocks(ReadableStream.from([secret]))
  await connector.pin(secret.cid, { mode: 'recursive', isPrivate: true })
  const answersFor = (cid: string) =>
    Array.fromAsync([`ipfs/${cid}`, `ipfs/${cid}?format=car`, `routing/v1/providers/${cid}`], async (path) => {
      const answer = await fetch(new URL(`/${path}`, url))
      return [answer.status, (await answer.text()).replaceAll(cid, 'CID')]
    })
  assert.deepEqual(await answersFor(secret.cid), await answersFor(unknown), 'a private block looks like an unknown one')

  await connector.unpin(root)
  for await (const _ of connector.repoGc());
  for (const gone of [small, url]) assert.equal((await fetch(gone)).status, 404)
})
