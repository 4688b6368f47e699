/** Failures of the system are no damage: databases and `services.json` stay as they are. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import type { Logger } from '@quorate/base'
import { isDamage } from '@quorate/base/disk'
import { readRegistered } from '../../../discovery/src/catalog/registered-file.ts'
import { openLevelStore, readKey } from '../../src/state/store/level-store.ts'

const silent = { error: () => undefined } as unknown as Logger
const sourceOf = (path: string): string => JSON.stringify(new URL(`../../src/${path}`, import.meta.url).href)

async function temporaryFolder(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-refused-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  return folder
}

/** Runs `attempt` in another process with 0, 1, 2, … free file descriptors, until it succeeds. @returns the errors */
function sweepDescriptors(imports: string, attempt: string): string {
  const program = `
    import { closeSync, openSync } from 'node:fs'
    ${imports}
    const taken = []
    console.log()
    try { for (;;) taken.push(openSync('/dev/null', 'r')) } catch {}
    for (;; closeSync(taken.pop())) try { ${attempt}; break } catch (error) { console.log(error.message) }`
  const node = [process.execPath, '--conditions=quorate-source', '--input-type=module', '-e', program]
  const { status, stdout, stderr } = spawnSync('sh', ['-c', 'ulimit -n 256 && exec "$@"', 'sh', ...node], {
    encoding: 'utf8'
  })
  assert.equal(status, 0, stderr)
  return stdout
}

describe('too few file descriptors', () => {
  for (const [name, start] of [
    ['opened', 'await openDatabase(store, folder)'],
    ['repaired', 'await repair(store, folder)']
  ]) {
    it(`cost a database nothing while it is ${name}`, async (t) => {
      const folder = await temporaryFolder(t)
      for (const key of ['/in-a-table', '/in-the-log']) {
        const store = await openLevelStore(folder)
        await store.db.put(key, Uint8Array.of(1))
        await store.close()
      }
      const errors = sweepDescriptors(
        `import { LevelDatastore } from ${JSON.stringify(import.meta.resolve('datastore-level'))}
         import { openDatabase } from ${JSON.stringify(import.meta.resolve('@quorate/base/disk'))}
         import { repair } from ${sourceOf('state/store/renewable-store.ts')}
         const folder = ${JSON.stringify(folder)}`,
        `const store = new LevelDatastore(folder); ${start}`
      )
      assert.match(errors, /too many open files/i)
      const store = await openLevelStore(folder)
      t.after(() => store.close())
      for (const key of ['/in-a-table', '/in-the-log']) assert.ok(await readKey(store, key), key)
    })
  }

  it('leave services.json in its place', async (t) => {
    const folder = await temporaryFolder(t)
    const file = join(folder, 'services.json')
    await writeFile(file, '{"services":[],"checks":[]}')
    const errors = sweepDescriptors(
      `import { readRegistered } from ${sourceOf('../../discovery/src/catalog/registered-file.ts')}`,
      `await readRegistered(${JSON.stringify(file)}, console)`
    )
    assert.match(errors, /cannot read .*services\.json: EMFILE/)
    assert.deepEqual(await readdir(folder), ['services.json'])
  })
})

describe('services.json', () => {
  for (const text of ['{"services":[', 'null', '{"servicez":[],"checks":[]}', '{"services":[{}],"checks":[]}']) {
    it(`is treated as damaged if it contains ${text}`, async (t) => {
      const file = join(await temporaryFolder(t), 'services.json')
      await writeFile(file, text)
      assert.deepEqual(await readRegistered(file, silent), { services: [], checks: [] })
      assert.equal(await readFile(`${file}.damaged`, 'utf8'), text)
    })
  }

  it('is not treated as damaged if it is a folder', async (t) => {
    const file = join(await temporaryFolder(t), 'services.json')
    await mkdir(file)
    await assert.rejects(readRegistered(file, silent), /EISDIR/)
  })
})

describe('an I/O error of LevelDB', () => {
  const verdicts = {
    'No such file or directory': true,
    'Input/output error': true,
    'Too many open files in system': false,
    'No file descriptors available': false,
    'Permission denied': false,
    'Out of memory': false,
    'No space left on device': false,
    'Stale file handle': false,
    'File too large': false,
    'already held by process': false
  }
  for (const [reason, verdict] of Object.entries(verdicts)) {
    it(`is ${verdict ? '' : 'no '}damage if it says "${reason}", whatever the folder is called`, () => {
      for (const folder of ['/data', '/blocks/quota']) {
        const error = Object.assign(new Error(`IO error: ${folder}/000005.ldb: ${reason}`), { code: 'LEVEL_IO_ERROR' })
        assert.equal(isDamage(error), verdict)
      }
    })
  }
})
