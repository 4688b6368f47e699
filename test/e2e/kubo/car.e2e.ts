/** The CAR and TAR files of a peer have what those of a real Kubo have, also for inlined nodes and sharded directories. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { readCar } from '../../../packages/gateway/test/gateway-server.ts'
import { Daemon, freePort, run } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

describe('an export', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let peer: Daemon
  let ours: { gateway: string; rpc: string }
  let theirs: typeof ours
  /** Paths below each root. */
  const roots = new Map<string, readonly string[]>()
  const folders: string[] = []

  async function bytesOf(url: string, init?: RequestInit): Promise<Buffer<ArrayBuffer>> {
    const response = await fetch(url, init)
    const bytes = Buffer.from(await response.arrayBuffer())
    assert.equal(response.status, 200, `${url}: ${bytes}`)
    return bytes
  }
  const exported = (rpc: string, cid: string) => bytesOf(`${rpc}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })
  const blocksIn = (car: Uint8Array): string[] => readCar(car).map(String)

  before(async () => {
    kubo = await Kubo.init()
    const [gateway, rpc] = [await freePort(), await freePort()]
    ours = { gateway: `http://127.0.0.1:${gateway}`, rpc: `http://127.0.0.1:${rpc}` }
    const env = {
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${rpc}`
    }
    peer = (await Daemon.init({ name: 'peer', env })).start()
    const top = join(kubo.folder, 'files')
    const sizes = [
      ['small/in/two.bin', 1500],
      ['large.bin', 9000],
      ...Array.from({ length: 60 }, (_, at) => [`many/${at}.txt`, at % 2 === 0 ? 5 : 200] as const)
    ] as const
    for (const [name, size] of sizes) {
      await mkdir(dirname(join(top, name)), { recursive: true })
      await writeFile(join(top, name), randomBytes(size))
    }
    const add = (...words: string[]) =>
      kubo.ipfs('add', '-rQ', '--chunker=size-1000', '--max-directory-links=8', '--max-hamt-fanout=8', ...words)
    const inline = ['--inline', '--inline-limit=120', '--cid-version=1']
    const paths = ['', '/small', '/small/in/two.bin', '/large.bin', '/many', '/many/7.txt', '/many/8.txt']
    folders.push(await add(top), await add(...inline, top), await add(...inline, join(top, 'small/in')))
    roots.set(folders[0]!, paths).set(folders[1]!, paths).set(folders[2]!, ['', '/two.bin'])
    const put = async (cid: string, ...words: string[]): Promise<string> => {
      await writeFile(join(kubo.folder, 'node.json'), JSON.stringify({ next: { '/': cid } }))
      return await kubo.ipfs('dag', 'put', ...words, join(kubo.folder, 'node.json'))
    }
    roots.set(await put(await put(await put(folders[0]!, '--hash=identity'), '--hash=identity')), ['', '/next/next'])
    await kubo.start()
    theirs = { gateway: kubo.gateway, rpc: `http://127.0.0.1:${kubo.api.split('/').at(-1)}` }
    await peer.ready()
    for (const root of roots.keys()) {
      const body = new FormData()
      body.append('file', new Blob([await exported(theirs.rpc, root)]), 'dag.car')
      assert.match(String(await bytesOf(`${ours.rpc}/api/v0/dag/import`, { method: 'POST', body })), new RegExp(root))
    }
  })
  after(() => Promise.all([kubo?.remove(), peer?.remove()]))

  it('of the gateway has the blocks that Kubo sends, for each path and scope', async () => {
    const ranges = ['0:*', '0:10', '999:1000', '-3:*'].map((range) => `entity&entity-bytes=${range}`)
    for (const [root, paths] of roots) {
      for (const path of paths) {
        for (const scope of ['all', 'entity', 'block', ...ranges]) {
          if (path.endsWith('.txt') && scope.includes('999')) continue
          const address = `/ipfs/${root}${path}?format=car&dag-scope=${scope}`
          const [actual, expected] = [await bytesOf(ours.gateway + address), await bytesOf(theirs.gateway + address)]
          assert.deepEqual(blocksIn(actual), blocksIn(expected), address)
        }
      }
    }
  })

  it('of `dag export` has the blocks that Kubo sends', async () => {
    for (const root of roots.keys())
      assert.deepEqual(blocksIn(await exported(ours.rpc, root)), blocksIn(await exported(theirs.rpc, root)), root)
  })

  it('as TAR unpacks to the files that were added', async () => {
    for (const [at, root] of folders.entries()) {
      const file = join(kubo.folder, 'files.tar')
      const target = join(kubo.folder, `unpacked${at}`)
      await mkdir(target)
      await writeFile(file, await bytesOf(`${ours.gateway}/ipfs/${root}?format=tar`))
      assert.equal((await run(['tar'], ['-xf', file, '-C', target, '--strip-components=1'])).code, 0)
      const { code, stdout } = await run(
        ['diff'],
        ['-r', target, join(kubo.folder, at < 2 ? 'files' : 'files/small/in')]
      )
      assert.equal(code, 0, stdout)
    }
  })
})
