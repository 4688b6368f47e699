import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, watch, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { BlockStore, PinStore } from '@quorate/ipfs/store'
import { LevelDatastore } from 'datastore-level'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { temporaryFolder } from '../../state/fixtures.ts'

const MIGRATE = [process.execPath, '--conditions=quorate-source', fileURLToPath(new URL('migrate.ts', import.meta.url))]

interface OldBlock {
  readonly cid: CID
  readonly bytes: Buffer
  readonly path: string
}

/** Writes pinned blocks as format 1 does. The first one is empty. */
async function writeOld(folder: string, count: number, size: number): Promise<OldBlock[]> {
  const blocks = Array.from({ length: count }, (_, number) => {
    const bytes = Buffer.alloc(number === 0 ? 0 : size, `${number} `)
    const cid = CID.createV1(0x55, Digest.create(0x12, createHash('sha256').update(bytes).digest()))
    const key = base32.baseEncode(cid.multihash.bytes)
    const path = join(folder, 'blocks', key.slice(-3, -1), `${key}.data`)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, bytes)
    return { cid, bytes, path }
  })
  const pins = new LevelDatastore(join(folder, 'pins'))
  await pins.open()
  await pins.db.batch(
    blocks.map(({ cid }) => ({ type: 'put', key: `/pin/${cid}`, value: Uint8Array.of(0x72, ...cid.bytes) }))
  )
  await pins.close()
  return blocks
}

function migrate(folder: string): string {
  const { status, stdout, stderr } = spawnSync(MIGRATE[0]!, [...MIGRATE.slice(1), folder], { encoding: 'utf8' })
  assert.equal(status, 0, stderr)
  return stdout + stderr
}

async function assertMigrated(folder: string, expected: readonly OldBlock[]): Promise<void> {
  const database = new LevelDatastore(join(folder, 'index'))
  await database.open()
  const blocks = new BlockStore({ folder, database })
  blocks.open()
  try {
    const pins = new PinStore({ database, blocks })
    for (const { cid, bytes, path } of expected) {
      assert.equal(Buffer.compare(blocks.get(cid)!, bytes), 0)
      assert.equal(pins.get(cid), 'recursive')
      assert.ok(!existsSync(path))
    }
  } finally {
    await blocks.close()
    await database.close()
  }
}

describe('the migration of format 1', () => {
  it('keeps and reports a damaged block, and moves it once it is restored', async (t) => {
    const folder = await temporaryFolder(t)
    const blocks = await writeOld(folder, 10, 1_000)
    const { path, bytes } = blocks.at(-1)!
    writeFileSync(path, 'damaged')
    assert.ok(migrate(folder).includes(path))
    assert.equal(readFileSync(path, 'utf8'), 'damaged')
    await assertMigrated(folder, blocks.slice(0, -1))
    writeFileSync(path, bytes)
    migrate(folder)
    await assertMigrated(folder, blocks)
    assert.deepEqual(readdirSync(folder).sort(), ['index', 'packs', 'packs.last'])
  })

  it('continues after kill -9 while it copies, deletes, and moves pins', async (t) => {
    const folder = await temporaryFolder(t)
    const blocks = await writeOld(folder, 100, 400_000)
    mkdirSync(join(folder, 'packs'))
    const shards = readdirSync(join(folder, 'blocks'))
    const places = ['packs', join('blocks', shards[20]!), 'pins']
    for (const place of places) {
      const child = spawn(MIGRATE[0]!, [...MIGRATE.slice(1), folder], { stdio: 'ignore' })
      const watcher = existsSync(join(folder, place))
        ? watch(join(folder, place), () => child.kill('SIGKILL'))
        : undefined
      await once(child, 'exit')
      watcher?.close()
      if (place === places[0]) assert.equal(child.signalCode, 'SIGKILL')
    }
    migrate(folder)
    await assertMigrated(folder, blocks)
  })

  const canMount = spawnSync('unshare', ['-Urm', 'mount', '-t', 'tmpfs', 'none', '/mnt']).status === 0
  it('works on a disk that is more than 90 % full', { skip: !canMount && 'needs user namespaces' }, async (t) => {
    const work = await temporaryFolder(t)
    const blocks = await writeOld(join(work, 'old'), 120, 256 * 1024)
    const script =
      'mkdir disk && mount -t tmpfs -o size=32m none disk && cp -r old/. disk && rm -r old && "$@" disk && cp -r disk old'
    const { status, stderr } = spawnSync('unshare', ['-Urm', 'sh', '-c', script, 'sh', ...MIGRATE], {
      cwd: work,
      encoding: 'utf8'
    })
    assert.equal(status, 0, stderr)
    await assertMigrated(join(work, 'old'), blocks)
  })
})
