/** What an owner can cause through its tree, on simulated clusters: disk space, huge results, and content that hides. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient, type QuorateClient } from '@quorate/client'
import { encodeFileFields, encodeShard } from '../../../packages/ipfs/src/import/dag-pb.ts'
import { DagMaker } from '../../../packages/ipfs/test/awkward-dags.ts'
import { archive, collect } from '../../../packages/ipfs/test/blocks.ts'
import { Random } from '../../nemesis/random.ts'
import { simulate } from '../../platform/simulate.ts'
import { folderBytes } from '../support/content.ts'
import { bootstrapCluster, type Daemon, until } from '../support/daemon.ts'
import { isFullSize } from '../support/tier.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const QUOTA = 2.2e6

async function newOwner(daemons: readonly Daemon[], maxCopies = 0): Promise<QuorateClient[]> {
  for (const { client } of daemons)
    await until('all metrics have arrived', async () => (await client.metrics('freespace')).length === daemons.length)
  await daemons[0]!.client.ownerCreate('alice', { quotaBytes: QUOTA, maxCopies })
  const { token } = await daemons[0]!.client.tokenCreate({ role: 'pin', owner: 'alice' })
  const clients = daemons.map(({ api }) => createClient({ baseUrl: api, token }))
  for (const { files } of clients) await until('the token has arrived', () => files.stat('/').catch(() => false))
  return clients
}

async function place(client: QuorateClient, maker: DagMaker, cid: string, path: string): Promise<void> {
  await collect(
    client.add([{ path: 'car', content: archive([cid], [...maker.blocks.values()]) }], { format: 'car', noPin: true })
  )
  await client.files.cp(`/ipfs/${cid}`, path)
}

const times = (length: number, send: (at: number) => Promise<unknown>) =>
  Promise.allSettled(Array.from({ length }, (_, at) => send(at)))

/** Each stores about a megabyte or more, most of which the tree does not keep. */
const WASTEFUL: Record<string, (files: QuorateClient['files'], at: number) => Promise<unknown>> = {
  'a write at an offset': (files) => files.write('/f', randomBytes(999_999), { offset: 1 }),
  'a replacement': (files) => files.write('/f', randomBytes(1e6), { truncate: true }),
  'parallel replacements': (files) => times(3, () => files.write('/f', randomBytes(1e6), { truncate: true })),
  'a write that changes nothing': async (files, at) => {
    const bytes = Buffer.concat(await collect(files.read('/f')))
    await files.write('/f', bytes.subarray(at + 1), { offset: at + 1 })
  },
  'a write over the quota': (files) =>
    assert.rejects(files.write('/g', randomBytes(1e6), { create: true }), { code: 'over-quota' }),
  'a write with a wrong condition': (files) =>
    assert.rejects(files.write('/f', randomBytes(1e6), { ifCid: 'none' }), { code: 'file-changed' }),
  'an abandoned write': (files, at) =>
    times(1, () => files.write('/f', randomBytes(999_999), { offset: 1, signal: AbortSignal.timeout(5 + 2 * at) })),
  'changes of a large folder': async (files, at) => {
    for (let count = 0; count < 4; count++) await files.touch('/large', { mtime: 4 * at + count })
  }
}

// With one copy, one of the peers receives or edits content that it does not hold.
for (const maxCopies of isFullSize ? [1, 2] : [1])
  it(`deletes what changes of a tree with ${maxCopies} of 2 copies leave unused`, async (t) => {
    await simulate(SEED, async () => {
      const daemons = await bootstrapCluster(2)
      const clients = await newOwner(daemons, maxCopies)
      const { files } = clients[0]!
      const maker = new DagMaker('large')
      const names = Array.from({ length: 240 }, (_, at) => [String(at).padEnd(1000, '-'), maker.chunk])
      await place(clients[0]!, maker, maker.folder(Object.fromEntries(names)).cid, '/large')
      await files.write('/f', randomBytes(1e6), { create: true })
      const random = new Random(SEED)
      const mixed: (typeof WASTEFUL)[string] = (...args) => random.pick(Object.values(WASTEFUL))(...args)
      const stored = async () =>
        Math.max(...(await Promise.all(daemons.map(({ folder }) => folderBytes(join(folder, 'ipfs'))))))
      for (const [name, send] of Object.entries({ ...WASTEFUL, mixed })) {
        let most = 0
        for (let at = 0; at < (isFullSize ? 100 : 8); at++) {
          await send(random.pick(clients).files, at)
          most = Math.max(most, await stored())
        }
        await delay(5000)
        const left = await stored()
        t.diagnostic(`${name}: at most ${most} bytes, and ${left} afterwards`)
        // The bound of docs/reference/owners.md for blocks, and a much smaller one once the peers have caught up.
        assert.ok(most <= 10 * QUOTA + 50e6 && left <= 3 * QUOTA, `${name}: ${most} and ${left} bytes`)
      }
      // Each of these removals copies the large folder, although the tree is over its quota.
      await times(60, (at) => files.cp('/large', `/copy${at}`))
      await times(60, (at) => files.rm(`/copy${at}/${names[at]![0]}`))
      const { bytes } = await daemons[0]!.client.owner('alice')
      assert.ok(bytes > QUOTA && bytes < QUOTA + 8e6, `${bytes} bytes`)
      for (const client of clients) assert.equal(Buffer.concat(await collect(client.files.read('/f'))).length, 1e6)
    })
  })

it('handles the awkward content of an owner', async () => {
  await simulate(SEED, async () => {
    const daemons = await bootstrapCluster(2, { env: { CLUSTER_RESTAPI_AUDITLOGFILE: 'audit.log' } })
    const [owner, peer] = [(await newOwner(daemons))[1]!, daemons[1]!]
    const { files } = owner
    const erase = async (cid: string) =>
      assert.deepEqual((await collect(peer.client.denials.erase(cid))).at(-1)!.outstanding, [])
    const namesIn = async (path: string) => (await files.list(path)).entries.map(({ name }) => name)

    // A file with a billion paths.
    for (const name of ['bad', 'good'])
      await files.write(`/d/${name}`, Buffer.from(name), { create: true, parents: true })
    for (let at = 0; at < 30; at++) await files.cp('/d', `/d/copy${at}`)
    await assert.rejects(collect(files.read('/d', { format: 'tar' })), {
      code: 'too-large',
      message: /at least 3221225471 entries/
    })
    const output = join(peer.folder, 'got')
    assert.match(
      (await peer.ctl('get', await files.flush('/d'), '-o', output)).stderr,
      /3221225471 files.*--ignore-space/
    )
    assert.equal(existsSync(output), false)
    await erase(await files.flush('/d/bad'))
    assert.deepEqual(await namesIn('/d/copy29/copy17/copy1'), ['copy0', 'good'])

    // Files as earlier releases have replaced them, and one that only shares their first chunk.
    const maker = new DagMaker('forms')
    const [first, second, empty] = [maker.leaf('a'.repeat(262_144)), maker.leaf('b'), maker.leaf('')]
    const dated = encodeFileFields({ type: 'file', data: Buffer.of(), parts: [first, second], stat: { mtime: 7 } })
    const forms = {
      once: maker.file([empty, first, second]),
      dated: maker.add(dated, [], 0),
      other: maker.file([empty, first, maker.chunk])
    }
    await place(owner, maker, maker.folder(forms).cid, '/forms')
    const { cid } = (
      await collect(peer.client.add([{ path: 'f', content: Buffer.from(`${'a'.repeat(262_144)}b`) }]))
    ).at(-1)!
    await peer.client.denials.add(cid!, 'a notice')
    for (const name of ['once', 'dated'])
      await assert.rejects(collect(files.read(`/forms/${name}`)), { code: 'content-denied' })
    await erase(cid!)
    assert.deepEqual(await namesIn('/forms'), ['other'])
    assert.equal(Buffer.concat(await collect(files.read('/forms/other'))).length, 262_149)

    // Repeating a request for a malformed folder cannot help.
    const bad = new DagMaker('malformed')
    const shard = (links: object, fanout = 256) =>
      bad.add(
        encodeShard(
          Object.entries(links).map(([name, link]) => ({ ...link, name })),
          [1],
          fanout
        ),
        [],
        0
      )
    const inner = shard({ '01a': bad.chunk })
    const deep = Array.from({ length: 70 }).reduce<typeof inner>((below) => shard({ '01': below }), inner)
    const folders = {
      twice: shard({ '01': inner, '02': inner }),
      raw: shard({ '01': bad.chunk }),
      deep,
      odd: shard({ '1a': bad.chunk }, 3)
    }
    await place(owner, bad, bad.folder(folders).cid, '/bad')
    for (const path of ['twice', 'raw', 'deep', 'odd/a'])
      await assert.rejects(files.list(`/bad/${path}`), { status: 400 }, path)

    await peer.ctl('--owner', 'alice', 'files', 'rm', '-r', '/bad')
    assert.match(
      readFileSync(join(peer.folder, 'audit.log'), 'utf8'),
      /"owner":"alice".*"url":"\/files\/rm.*"status":200/
    )
  })
})
