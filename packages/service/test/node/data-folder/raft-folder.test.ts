import assert from 'node:assert/strict'
import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { backUpRaft, refuseForeignRaft } from '../../../src/node/data-folder/raft-folder.ts'

async function fill(folder: string, name: string): Promise<void> {
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, 'log'), name)
}

async function contents(folder: string): Promise<Record<string, string>> {
  const names = (await readdir(folder)).sort()
  return Object.fromEntries(
    await Promise.all(names.map(async (name) => [name, await readFile(join(folder, name, 'log'), 'utf8')]))
  )
}

describe('backing up consensus data', () => {
  it('numbers backups from the newest, and deletes only the oldest if there are too many', async (context) => {
    const folder = await temporaryFolder(context)
    const raft = join(folder, 'raft')
    for (const name of ['a', 'b', 'c']) {
      await fill(raft, name)
      assert.equal(await backUpRaft(raft, 3), `${raft}.old.0`)
    }
    assert.deepEqual(await contents(folder), { 'raft.old.0': 'c', 'raft.old.1': 'b', 'raft.old.2': 'a' })
    await fill(raft, 'd')
    await backUpRaft(raft, 3)
    assert.deepEqual(await contents(folder), { 'raft.old.0': 'd', 'raft.old.1': 'c', 'raft.old.2': 'b' })
  })

  it('loses no data if it is interrupted by a crash', async (context) => {
    const folder = await temporaryFolder(context)
    const raft = join(folder, 'raft')
    for (const name of ['a', 'b']) {
      await fill(raft, name)
      await backUpRaft(raft, 3)
    }
    await fill(raft, 'c')
    // Simulates a crash after the first backup was renamed.
    await rename(`${raft}.old.1`, `${raft}.old.2`)
    await backUpRaft(raft, 3)
    assert.deepEqual(await contents(folder), { 'raft.old.0': 'c', 'raft.old.1': 'b', 'raft.old.2': 'a' })
  })

  it('does nothing if there is no data', async (context) => {
    const raft = join(await temporaryFolder(context), 'raft')
    assert.equal(await backUpRaft(raft, 3), undefined)
    await mkdir(raft)
    assert.equal(await backUpRaft(raft, 3), undefined)
  })
})

describe('the raft folder of IPFS Cluster', () => {
  it('is refused with instructions, and not changed', async (context) => {
    const raft = join(await temporaryFolder(context), 'raft')
    await refuseForeignRaft(raft)
    await fill(raft, 'a')
    await refuseForeignRaft(raft)
    await writeFile(join(raft, 'raft.db'), 'bolt')
    await assert.rejects(refuseForeignRaft(raft), { code: 'FOREIGN_RAFT_DATA', message: /quorate-service migrate/ })
    assert.deepEqual((await readdir(raft)).sort(), ['log', 'raft.db'])
  })

  it('is refused also if it has only the snapshot of an import', async (context) => {
    const raft = join(await temporaryFolder(context), 'raft')
    const snapshot = join(raft, 'snapshots', '1-2-1700000000000')
    await mkdir(snapshot, { recursive: true })
    await refuseForeignRaft(raft)
    await writeFile(join(snapshot, 'state.bin'), '')
    await assert.rejects(refuseForeignRaft(raft), { code: 'FOREIGN_RAFT_DATA' })
  })
})
