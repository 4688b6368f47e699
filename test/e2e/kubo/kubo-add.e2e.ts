/** `add` of the IPFS proxy and of `quorate-ctl` gives the lines, the CIDs and the pins of a real Kubo, for generated uploads and options. */

import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import * as fc from 'fast-check'
import { Daemon, freePort } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const RUNS = Number(process.env.QUORATE_ADD_RUNS ?? 40)

interface Part {
  readonly path: string
  readonly type: string
  readonly content: string
  readonly stat: string
}
interface Line {
  readonly Name: string
  readonly Hash?: string
  readonly Message?: string
}

const file = (path: string, content: string, stat = ''): Part => ({ path, type: 'octet-stream', content, stat })
const folder = (path: string, stat = ''): Part => ({ path, type: 'x-directory', content: '', stat })

const stats = fc.constantFrom('', '?mode=0640', '?mode=020060000755&mtime=1700000000&mtime-nsecs=5', '?mtime=-7')
const contents = fc.constantFrom(0, 1, 20, 33, 200, 700).map((length) => 'abcdefg'.repeat(100).slice(0, length))
/** The parts of a tree, for its path. A folder with entries may have no part of its own. */
type Tree = (path: string) => Part[]
function trees(depth: number): fc.Arbitrary<Tree> {
  const leaf = fc.tuple(contents, stats, fc.constantFrom('octet-stream', 'octet-stream', 'symlink')).map(
    ([content, stat, type]): Tree =>
      (path) => [{ path, type, content, stat }]
  )
  if (depth === 0) return leaf
  const parent = fc.tuple(fc.array(trees(depth - 1), { maxLength: 7 }), stats, fc.boolean()).map(
    ([children, stat, isImplied]): Tree =>
      (path) => [
        ...(isImplied && children.length > 0 && path !== '' ? [] : [folder(path, stat)]),
        ...children.flatMap((child, at) => child(`${path}${path && '/'}é ${(at * 5) % 7}`))
      ]
  )
  return fc.oneof(leaf, parent, parent)
}
const uploads = fc.oneof(
  trees(3).map((tree) => tree('')),
  fc.array(trees(2), { minLength: 1, maxLength: 3 }).map((some) => some.flatMap((tree, at) => tree(`top${at}`)))
)
const queries = fc
  .tuple(
    ...[
      ['w', 'silent', 'pin=false'],
      ['cid-version=1', 'hash=sha3-256', 'raw-leaves', 'cid-version=1&raw-leaves=false', 'hash=blake2b-256'],
      ['inline', 'inline&inline-limit=0', 'inline&inline-limit=128'],
      ['chunker=size-9', 'chunker=size-100', 'chunker=rabin-16-32-64'],
      ['trickle', 'cid-base=base36'],
      ['max-file-links=2', 'max-file-links=5'],
      ['max-directory-links=1', 'max-directory-links=3'],
      ['max-hamt-fanout=8', 'max-hamt-fanout=32', 'max-hamt-fanout=1024'],
      ['empty-dirs=false'],
      ['preserve-mode', 'mode=0644', 'mode=2541', 'mode=0600&preserve-mode'],
      ['preserve-mtime', 'mtime=-5', 'mtime=1700000001&mtime-nsecs=999999999&preserve-mtime']
    ].map((choices) => fc.option(fc.constantFrom(...choices), { freq: 2 }))
  )
  .map((chosen) => chosen.filter((option) => option !== null).join('&'))

describe("Kubo's add", { skip: withoutKubo }, () => {
  let kubo: Kubo
  let peer: Daemon
  let [ours, theirs] = ['', '']

  before(async () => {
    const port = await freePort()
    const env = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    peer = (await Daemon.init({ name: 'peer', env })).start()
    kubo = await Kubo.init()
    await Promise.all([kubo.start(), peer.ready()])
    // A new repository has the empty folder as a pin.
    await kubo.ipfs('pin', 'rm', 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn')
    ours = `http://127.0.0.1:${port}/api/v0`
    theirs = `http://127.0.0.1:${kubo.api.split('/').at(-1)}/api/v0`
  })
  after(() => Promise.all([kubo?.remove(), peer?.remove()]))

  const post = (url: string) => fetch(url, { method: 'POST' })
  const pinsAt = async (api: string) =>
    Object.keys(((await (await post(`${api}/pin/ls?type=recursive`)).json()) as { Keys?: object }).Keys ?? {}).sort()

  async function add(api: string, query: string, parts: readonly Part[]): Promise<Line[]> {
    const texts = parts.map(
      ({ path, type, content, stat }) =>
        `--end\r\nContent-Disposition: form-data; name="file${stat}"; filename="${encodeURIComponent(path)}"\r\n` +
        `Abspath: /home/${encodeURIComponent(path)}\r\nContent-Type: application/${type}\r\n\r\n${content}\r\n`
    )
    const headers = { 'Content-Type': 'multipart/form-data; boundary=end' }
    const answer = await fetch(`${api}/add?${query}`, { method: 'POST', headers, body: `${texts.join('')}--end--\r\n` })
    const lines = (await answer.text()).split('\n').filter((line) => line !== '')
    return lines.map((line) => JSON.parse(line) as Line)
  }

  async function compare(query: string, parts: readonly Part[]): Promise<void> {
    const [expected, actual] = await Promise.all([add(theirs, query, parts), add(ours, query, parts)])
    // Kubo lists the folders in a sharded folder in the order of their hashes.
    const order = (lines: Line[]) =>
      query.includes('max-directory-links') ? [lines.at(-1), lines.map((line) => JSON.stringify(line)).sort()] : lines
    assert.deepEqual(order(actual), order(expected))
    assert.deepEqual(await pinsAt(ours), await pinsAt(theirs))
  }

  it('puts all parts into a folder without a name, as the Go client sends it', async () => {
    await compare('', [folder(''), file('a.txt', 'alpha'), file('b.txt', 'beta')])
    assert.deepEqual(await pinsAt(ours), ['QmTceQgFLgRUX1kZYoHZ8GWs6tBT67PLfXr3iDAv13QyzA'])
    await compare('', [file('first', 'x'), folder('.'), file('', 'no name'), folder('empty')])
    await compare('w', [file('', 'no name')])
  })

  it('answers and pins as Kubo does', async () => {
    const property = fc.property(queries, uploads, async (query, parts) => {
      // Kubo cannot wrap a folder without a name.
      fc.pre(!(/^w\b/.test(query) && parts[0]!.path === '' && parts[0]!.type === 'x-directory'))
      await compare(query, parts)
    })
    await fc.assert(property, { numRuns: RUNS, endOnFailure: true })
  })

  it('stores and pins nothing with only-hash', async () => {
    const parts = [file('a', 'only hashed')]
    await compare('only-hash', parts)
    const [{ Hash }] = (await add(ours, 'n=true&shard=true', parts)) as [Line]
    assert.equal((await post(`${ours}/block/stat?offline&timeout=1s&arg=${Hash}`)).ok, false)
  })

  it('keeps the blocks below an inline root through a collection, also in shards', async () => {
    for (const [at, query] of ['', 'shard=true&replication=1'].entries()) {
      for (const content of [`${at}`, `${at}`.repeat(300)]) {
        const lines = await add(ours, `w&inline&inline-limit=128&${query}`, [file('a', content)])
        assert.match(lines.at(-1)?.Hash ?? JSON.stringify(lines), /^bafya/)
        await (await post(`${ours}/repo/gc`)).text()
        assert.equal(await (await post(`${ours}/cat?timeout=10s&arg=${lines.at(-1)!.Hash}/a`)).text(), content)
      }
    }
  })

  it('has the same options in quorate-ctl', async () => {
    const top = join(kubo.folder, 'files')
    mkdirSync(join(top, 'empty'), { recursive: true })
    for (const name of ['a', 'b', 'c']) writeFileSync(join(top, name), name.repeat(name === 'a' ? 900 : 2))
    symlinkSync('a', join(top, 'link'))
    chmodSync(join(top, 'b'), 0o4750)
    utimesSync(join(top, 'c'), 5, 1_000.25)
    for (const flags of [
      '--preserve-mode --preserve-mtime --cid-version=1 --only-hash',
      '--mode=0640 --mtime=7 --mtime-nsecs=9 --inline --inline-limit=40 --empty-dirs=false',
      '--chunker=size-100 --max-file-links=3 --max-directory-links=2 --max-hamt-fanout=16'
    ]) {
      const words = ['add', '-rQ', ...flags.split(' '), top]
      // Kubo's --only-hash fails for a folder with a mode.
      const forKubo = words.filter((word) => word !== '--only-hash')
      const [{ stdout, stderr }, expected] = await Promise.all([peer.ctl(...words), kubo.ipfs(...forKubo)])
      assert.equal(stdout.trim(), expected, `${flags}: ${stderr}`)
      assert.equal((await pinsAt(ours)).includes(expected), !flags.includes('only-hash'))
    }
  })
})
