import assert from 'node:assert/strict'
import { appendFile, mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { CurrentList } from '../../src/takedown/current-list.ts'
import { DenyFiles } from '../../src/takedown/deny-files.ts'

const NAMES = ['a', 'b', 'ä']

async function setUp(t: TestContext) {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-deny-'))
  const list = new CurrentList()
  const warnings: string[] = []
  const quiet = (): void => undefined
  const logger = { debug: quiet, info: quiet, error: quiet, warn: (text: unknown) => void warnings.push(String(text)) }
  const files = new DenyFiles((tables) => list.setRules(tables), logger)
  t.after(async () => {
    await files[Symbol.asyncDispose]()
    await rm(folder, { recursive: true })
  })
  const denied = (): string =>
    NAMES.filter(
      (name) => list.get().path({ namespace: 'ipns', root: 'x.example', segments: [name] }) !== 'allowed'
    ).join('')
  const until = (check: () => void) => t.waitFor(check, { timeout: 30_000 })
  const untilDenied = (names: string) => until(() => assert.equal(denied(), names))
  return { folder, file: join(folder, 'own.deny'), list, files, warnings, denied, until, untilDenied }
}

describe('a denylist file', { concurrency: true }, () => {
  it('is read when it is created, appended to and replaced', async (t) => {
    const { folder, files, untilDenied } = await setUp(t)
    const file = join(folder, 'later', 'own.deny')
    await files.set([file])
    assert.equal(files.statuses()[0]?.lastError?.message, `cannot read ${file}: it does not exist`)
    await mkdir(join(folder, 'later'))
    await writeFile(file, '/a\n')
    await untilDenied('a')
    assert.equal(files.statuses()[0]?.state, 'idle')
    await appendFile(file, '/b')
    await untilDenied('ab')
    await writeFile(`${file}.new`, '/b\n')
    await rename(`${file}.new`, file)
    await untilDenied('b')
  })

  it('keeps its earlier rules for a moment when it is rewritten', async (t) => {
    const { file, files, list, denied, untilDenied } = await setUp(t)
    await writeFile(file, '/a\n')
    await files.set([file])
    const seen: string[] = []
    list.watch(() => seen.push(denied()))
    await writeFile(file, '/b\n', { flag: 'r+' })
    await untilDenied('b')
    assert.deepEqual(seen, ['ab', 'b'])
  })

  it('keeps its rules while it cannot be read, and until the key drops it', async (t) => {
    const { file, files, warnings, denied, until } = await setUp(t)
    await writeFile(file, '/a\n')
    await files.set([file])
    await rm(file)
    await until(() => assert.equal(files.statuses()[0]?.state, 'failing'))
    await files.set([file])
    await writeFile(file, 'version: 2\n---\n/b\n')
    await files.set([file])
    assert.deepEqual([denied(), files.statuses()[0]?.detail], ['a', 'its last 1 rules still apply'])
    assert.deepEqual(warnings, [
      `cannot read ${file}: it does not exist`,
      `cannot read ${file}: line 1 has the version "2", and only 1 is supported`
    ])
    await files.set([])
    assert.deepEqual([denied(), files.statuses()], ['', []])
  })

  it('overrides the files before it, and reports a wrong line once', async (t) => {
    const { folder, file, files, warnings, denied } = await setUp(t)
    const second = join(folder, 'second.deny')
    await writeFile(file, '/a\n/ipfs/x\n/b\n')
    await writeFile(second, '!/a\n')
    await files.set([file, second])
    assert.equal(denied(), 'b')
    await files.set([second, file, folder])
    assert.equal(denied(), 'ab')
    assert.deepEqual(warnings, [
      `${file}, line 2: "x" is not a CID`,
      `cannot read ${folder}: it is a folder: name each file in it`
    ])
  })

  it('means the same however it was saved', async (t) => {
    const { file, files, warnings, denied } = await setUp(t)
    const text = 'version: 1\n---\n/a\n/ä'
    const utf16 = Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}\r\n`, 'utf16le')
    for (const bytes of [`\ufeff${text}`, text.replaceAll('\n', '\r'), Buffer.from(text, 'latin1'), utf16]) {
      await writeFile(file, bytes)
      await files.set([file])
      assert.deepEqual([denied(), warnings], ['aä', []])
    }
    await appendFile(file, '/b\n')
    await files.set([file])
    assert.equal(denied(), 'aä')
    assert.match(warnings.join(), /line 5: .* mixes encodings/)
  })
})
