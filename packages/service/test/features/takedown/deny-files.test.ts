import assert from 'node:assert/strict'
import { appendFile, mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { gzipSync } from 'node:zlib'
import { CurrentList } from '../../../src/features/takedown/deny/current-list.ts'
import { DenyFiles } from '../../../src/features/takedown/deny/deny-files.ts'

const NAMES = ['a', 'b', 'ä']

/** @param earlier - the folder of a peer that restarts */
async function setUp(t: TestContext, earlier?: string) {
  const folder = earlier ?? (await mkdtemp(join(tmpdir(), 'quorate-deny-')))
  const list = new CurrentList()
  const warnings: string[] = []
  const quiet = (): void => undefined
  const logger = { debug: quiet, info: quiet, error: quiet, warn: (text: unknown) => void warnings.push(String(text)) }
  const files = new DenyFiles((tables) => list.setRules(tables), join(folder, 'copies'), logger)
  t.after(async () => {
    await files[Symbol.asyncDispose]()
    await rm(folder, { recursive: true, force: true })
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

  const foreign = {
    'a web page': '\n<!DOCTYPE html>\n<style>\n/* all */\n/b\n</style>',
    'an answer with its headers': 'HTTP/1.1 502 Bad Gateway\n\n<html>\n/b\n/b\n/b',
    JSON: '{"error": "rate limit"}',
    'a message': 'Too Many Requests\n',
    'an archive': gzipSync('/b\n')
  }
  for (const [what, content] of Object.entries(foreign)) {
    it(`keeps its rules when it is overwritten by ${what}, also after a restart`, async (t) => {
      const first = await setUp(t)
      await writeFile(first.file, '/a\n')
      await first.files.set([first.file])
      await writeFile(first.file, content)
      await first.files.set([first.file])
      assert.deepEqual([first.denied(), first.files.unusable().length], ['a', 1])
      await first.files[Symbol.asyncDispose]()
      const { folder, file, files, denied } = await setUp(t, first.folder)
      await files.set([file])
      assert.deepEqual([denied(), files.unusable().length, files.statuses()[0]?.state], ['a', 1, 'failing'])
      await writeFile(file, '/ä\n')
      await files.set([file])
      assert.deepEqual([denied(), files.unusable().length], ['ä', 0])
      await files.set([])
      assert.deepEqual(await readdir(join(folder, 'copies')), [])
    })
  }

  it('keeps its rules while it is empty, and gets them back if a download fails after a comment', async (t) => {
    const { file, files, denied, untilDenied } = await setUp(t)
    await writeFile(file, '/a\n')
    await files.set([file])
    await writeFile(file, '')
    await files.set([file])
    assert.deepEqual([denied(), files.unusable()], ['a', [file]])
    await writeFile(file, '# no rules\n')
    await untilDenied('')
    await writeFile(file, '<html>')
    await untilDenied('a')
  })

  it('only adds rules while most of its lines are wrong', async (t) => {
    const { file, files, denied } = await setUp(t)
    await writeFile(file, '/a\n')
    await files.set([file])
    await writeFile(file, 'one\ntwo\n/b\n')
    await files.set([file])
    assert.deepEqual([denied(), files.unusable().length], ['ab', 1])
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
    for (const bytes of [`\ufeff${text}`, text.replaceAll('\n', '\r'), utf16]) {
      await writeFile(file, bytes)
      await files.set([file])
      assert.deepEqual([denied(), warnings], ['aä', []])
    }
    await appendFile(file, '/b\n')
    await files.set([file])
    assert.equal(denied(), 'aä')
    assert.match(warnings.join(), /line 5: .* mixes encodings/)
  })

  it('keeps its rules in UTF-8 after a comment in Windows-1252, and reports a rule in Windows-1252', async (t) => {
    const { file, files, warnings, denied } = await setUp(t)
    await writeFile(file, Buffer.concat([Buffer.from('# Gerät\n/ö\n', 'latin1'), Buffer.from('/ä\n')]))
    await files.set([file])
    assert.equal(denied(), 'ä')
    assert.match(warnings.join(), /line 2: .* Save it as UTF-8/)
  })
})
