/** `targets-0.7.0.json` has the files that release 0.7.0 wrote for two backups: one of the pins `kept` and `removed`, and one of `kept`. */

import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { it } from 'node:test'
import { createBackup, listBackups, openTarget, pruneBackups, restoreBackup, verifyBackups } from '../src/index.ts'
import { signal } from './support/judge.ts'
import { MemoryDestination } from './support/memory-destination.ts'
import { MemorySource } from './support/memory-source.ts'

const targets: Record<string, Record<string, string>> = JSON.parse(
  await readFile(new URL('support/targets-0.7.0.json', import.meta.url), 'utf8')
)

for (const [kind, files] of Object.entries(targets)) {
  it(`restores, extends and prunes a target of release 0.7.0 that is ${kind}`, async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2027-01-01') })
    const root = await mkdtemp(join(tmpdir(), 'quorate-older-target-'))
    t.after(() => rm(root, { recursive: true }))
    for (const [path, bytes] of Object.entries(files)) {
      await mkdir(dirname(join(root, path)), { recursive: true })
      await writeFile(join(root, path), bytes, 'base64')
    }
    const env = kind === 'plain' ? {} : { QUORATE_BACKUP_PASSWORD: 'of release 0.7.0' }
    await using target = await openTarget(root, { env })
    async function restored(backup?: string): Promise<string[]> {
      const destination = new MemoryDestination()
      const { failed, damage } = await restoreBackup({ target, destination }, { backup }, signal)
      assert.deepEqual([failed, damage], [[], []])
      return [...destination.pins.values()].map((line) => JSON.parse(line).name).sort()
    }
    assert.deepEqual(await restored((await listBackups(target, signal)).backups[0]!.id), ['kept', 'removed'])
    assert.deepEqual(await restored(), ['kept'])

    const source = Object.assign(new MemorySource(), { index: 2 })
    source.pin(source.node(source.leaf('kept')), { name: 'kept' })
    source.pin(source.leaf('new'), { name: 'new' })
    const { newBlockCount, warnings } = await createBackup({ source, target }, {}, signal)
    assert.deepEqual([newBlockCount, warnings], [1, []])
    const { removed, repackedFileCount } = await pruneBackups(target, { keep: { last: 1 } }, signal)
    assert.deepEqual([removed.length, repackedFileCount], [2, 1])
    assert.deepEqual(await restored(), ['kept', 'new'])
    assert.deepEqual((await verifyBackups(target, {}, signal)).damage, [])
  })
}
