/** A backup notices files of the wrong size in a real folder, also if they are encrypted. */

import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { createBackup } from '../src/create/create-backup.ts'
import { pruneBackups } from '../src/prune/prune-backups.ts'
import { openTarget } from '../src/targets/open-target.ts'
import { verifyBackups } from '../src/verify/verify-backups.ts'
import { generateIdentity } from './support/identity.ts'
import { signal } from './support/judge.ts'
import { MemorySource } from './support/memory-source.ts'

for (const kind of ['plain', 'encrypted']) {
  it(`saves again what is missing or cut in a ${kind} folder, and reads no intact content`, async (t) => {
    const scratch = await mkdtemp(join(tmpdir(), 'quorate-shortened-'))
    t.after(() => rm(scratch, { recursive: true }))
    const [root, identityFile] = [join(scratch, 'target'), join(scratch, 'identity')]
    await writeFile(identityFile, await generateIdentity())
    await using target = await openTarget(root, { create: true, env: {}, ...(kind !== 'plain' && { identityFile }) })
    const source = new MemorySource()
    source.pin(source.node(source.leaf('a'.repeat(200_000))))
    const create = () => createBackup({ source, target }, {}, signal)
    await create()
    const cuts = [
      (file: string) => truncate(file),
      async (file: string) => truncate(file, (await stat(file)).size - 1),
      rm
    ]
    for (const folder of ['blocks', 'index', 'pins']) {
      for (const cut of cuts) {
        await cut(join(root, folder, (await readdir(join(root, folder)))[0]!))
        const { newBlockCount, damaged, warnings, backup } = await create()
        assert.deepEqual([newBlockCount, backup.isComplete], [folder === 'blocks' ? 2 : 0, true])
        assert.equal(warnings.length, folder === 'blocks' && cut === rm ? 0 : 1)
        assert.equal(damaged.length, warnings.length)
        assert.equal((await create()).isUnchanged, true)
        await pruneBackups(target, {}, signal)
        const { damage, affected } = await verifyBackups(target, {}, signal)
        assert.deepEqual([damage, affected, (await readdir(join(root, 'blocks'))).length], [[], [], 1])
      }
    }
    const get = t.mock.method(target, 'get')
    source.pin(source.leaf('b'))
    await create()
    assert.ok(!get.mock.calls.some(({ arguments: [path] }) => path.startsWith('blocks/')))

    await writeFile(join(root, '.tmp', 'a'.repeat(24)), Buffer.alloc(10_000))
    assert.equal((await pruneBackups(target, {}, signal)).freedBytes, 10_000)
    assert.deepEqual(await readdir(join(root, '.tmp')), [])
  })
}
