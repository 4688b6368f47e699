/** All endpoints read CIDs, and names that are not UTF-8, as a real Kubo does. */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, readlink, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { parseCid } from '../../../packages/ipfs/src/dag/index.ts'
import { inEachBase } from '../../../packages/ipfs/test/blocks.ts'
import { Daemon, freePort, run } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

/** One byte in each character. The first two differ only in a byte that is not UTF-8. */
const NAMES = ['caf\xe9', 'caf\xe8', '\xef\xbb\xbfmark', '\xef\xbf\xbd', `${'long'.repeat(40)}\xff`, 'a+b %41']
const escaped = (name: string): string => Buffer.from(name, 'latin1').toString('hex').replace(/../g, '%$&')
const inside = (folder: string, name: string): Buffer =>
  Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(name, 'latin1')])

describe('paths', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let peer: Daemon
  let ours: { gateway: string; rpc: string }
  let theirs: typeof ours
  let pinning: string
  /** A plain directory and a sharded one. */
  const roots: string[] = []

  const ask = (url: string) => fetch(url, { method: url.includes('/api/v0/') ? 'POST' : 'GET' })
  async function bytesOf(url: string): Promise<Buffer<ArrayBuffer>> {
    const response = await ask(url)
    const bytes = Buffer.from(await response.arrayBuffer())
    assert.equal(response.status, 200, `${url}: ${bytes}`)
    return bytes
  }

  before(async () => {
    kubo = await Kubo.init()
    const [gateway, rpc, pins] = [await freePort(), await freePort(), await freePort()]
    ours = { gateway: `http://127.0.0.1:${gateway}`, rpc: `http://127.0.0.1:${rpc}/api/v0` }
    pinning = `http://127.0.0.1:${pins}`
    const env = {
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${rpc}`,
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pins}`
    }
    peer = (await Daemon.init({ name: 'peer', env })).start()
    const top = join(kubo.folder, 'files')
    await mkdir(top)
    for (const name of NAMES) await writeFile(inside(top, name), escaped(name))
    await symlink(Buffer.from(NAMES[0]!, 'latin1'), join(top, 'link'))
    roots.push(
      await kubo.ipfs('add', '-rQ', top),
      await kubo.ipfs('add', '-rQ', '--max-directory-links=2', '--max-hamt-fanout=8', top)
    )
    await Promise.all([kubo.start(), peer.ready()])
    theirs = { gateway: kubo.gateway, rpc: `http://127.0.0.1:${kubo.api.split('/').at(-1)}/api/v0` }
    for (const root of roots) {
      const body = new FormData()
      body.append('file', new Blob([await bytesOf(`${theirs.rpc}/dag/export?arg=${root}`)]), 'dag.car')
      assert.match(await (await fetch(`${ours.rpc}/dag/import`, { method: 'POST', body })).text(), new RegExp(root))
    }
  })
  after(async () => {
    await peer?.remove()
    await kubo?.remove()
  })

  it('have the CIDs that Kubo takes, at every endpoint', async () => {
    const old = parseCid(roots[0]!)
    const { bytes } = old.toV1()
    const usual = old.toV1().toString()
    const texts = [
      ...inEachBase(bytes),
      ...[
        `${old}`,
        `z${old}`,
        `${old}x`,
        `${old}`.toLowerCase(),
        `b${usual.slice(1).toUpperCase()}`,
        `B${usual.slice(1)}`
      ],
      ...[usual.slice(0, -2), `${usual}aa`, ` ${usual}`, 'b', 'Qm'],
      // Version 0 after the prefix of a base, and other versions.
      ...[old.bytes, Uint8Array.of(0, ...bytes.subarray(1)), Uint8Array.of(2, ...bytes.subarray(1))].map(
        (some) => `f${Buffer.from(some).toString('hex')}`
      )
    ].filter((text) => !text.includes('/'))
    const isTaken = async (url: string): Promise<boolean> => {
      const response = await ask(url)
      await response.arrayBuffer()
      return response.ok
    }
    const differences: string[] = []
    for (const text of texts.map(encodeURIComponent)) {
      const expected = await isTaken(`${theirs.rpc}/block/stat?offline=true&arg=${text}`)
      for (const url of [
        `${ours.rpc}/block/stat?arg=${text}`,
        `${ours.gateway}/ipfs/${text}?format=raw`,
        `http://127.0.0.1:${peer.apiPort}/pins/${text}`,
        `${pinning}/pins?cid=${text}`
      ])
        if ((await isTaken(url)) !== expected && !(text.startsWith('%20') && url.startsWith(pinning)))
          differences.push(`${url}: Kubo says ${expected}`)
    }
    assert.deepEqual(differences, [])
  })

  it('may have any bytes, also in listings and TAR files', async () => {
    for (const root of roots) {
      for (const name of NAMES)
        for (const { gateway, rpc } of [theirs, ours]) {
          assert.equal(String(await bytesOf(`${gateway}/ipfs/${root}/${escaped(name)}`)), escaped(name))
          assert.equal(String(await bytesOf(`${rpc}/cat?arg=${root}/${escaped(name)}`)), escaped(name))
        }
      assert.equal((await ask(`${ours.gateway}/ipfs/${root}/caf%E7`)).status, 404)
      // `fetch` would remove the dots.
      for (const { gateway } of [theirs, ours]) {
        const { stdout } = await run(
          ['curl'],
          ['-sL', '--noproxy', '*', '--path-as-is', `${gateway}/ipfs/${root}/./none/../link`]
        )
        assert.equal(stdout, 'caf\ufffd', gateway)
      }

      const page = String(await bytesOf(`${ours.gateway}/ipfs/${root}/`))
      const linked = [...page.matchAll(/href="\.\/([^"]+)"/g)].map(([, href]) =>
        bytesOf(`${ours.gateway}/ipfs/${root}/${href}`)
      )
      assert.deepEqual(
        (await Promise.all(linked)).map((bytes) => bytes.toString('latin1')).sort(),
        [...NAMES.map(escaped), NAMES[0]].sort()
      )

      const listed = async ({ rpc }: typeof ours): Promise<string[]> =>
        JSON.parse(String(await bytesOf(`${rpc}/ls?arg=${root}`)))
          .Objects[0].Links.map(({ Name, Hash, Size, Type, Target }: Record<string, unknown>) =>
            [Name, Hash, Size, Type, Target].join()
          )
          .sort()
      assert.deepEqual(await listed(ours), await listed(theirs))

      for (const url of [
        `${theirs.gateway}/ipfs/${root}?format=tar`,
        `${ours.gateway}/ipfs/${root}?format=tar`,
        `${ours.rpc}/get?arg=${root}`
      ]) {
        const folder = await mkdtemp(join(kubo.folder, 'tar-'))
        await writeFile(join(folder, 'file.tar'), await bytesOf(url))
        assert.equal((await run(['tar'], ['-xf', join(folder, 'file.tar'), '-C', folder])).code, 0, url)
        const top = join(folder, root)
        assert.deepEqual((await readdir(top, 'latin1')).sort(), [...NAMES, 'link'].sort(), url)
        assert.equal(await readlink(join(top, 'link'), 'latin1'), NAMES[0])
        assert.equal(await readFile(inside(top, NAMES[4]!), 'utf8'), escaped(NAMES[4]!))
      }
    }
    const pinned = String(await bytesOf(`${ours.rpc}/pin/add?arg=${roots[0]}/caf%E9`))
    assert.equal(String(await bytesOf(`${ours.rpc}/cat?arg=${JSON.parse(pinned).Pins[0]}`)), escaped(NAMES[0]!))
  })
})
