/** The code cache with which the installed package starts the threads of a peer. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { globSync, mkdtempSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'

const loader = new URL('../../packages/quorate/run-script.ts', import.meta.url).href

function setUp(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-code-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const script = join(folder, 'peer.script.js')
  const write = (word: string) =>
    writeFileSync(
      script,
      `(async function(require, meta) { (() => console.log('${word}', process.env.KEY))(); meta.saveCode() })`
    )
  const code = `(await import('${loader}')).runScript('peer', '${pathToFileURL(script)}')`
  const run = (env: object = { NODE_COMPILE_CACHE: join(folder, 'cache') }) =>
    execFileSync(process.execPath, ['--input-type=module', '-e', code], { env: { KEY: 'secret-key', ...env } })
      .toString()
      .split(' ')[0]
  write('alpha')
  return { folder, script, write, run, caches: () => globSync(join(folder, 'cache/*/peer-*')) }
}

/** Runs the script, and returns whether that replaced the cache. */
function replaces({ run, caches }: ReturnType<typeof setUp>, word: string) {
  utimesSync(caches()[0]!, 0, 0)
  assert.equal(run(), word)
  return statSync(caches()[0]!).mtimeMs > 0
}

it('is written once, and holds nothing of the run', (t) => {
  const bed = setUp(t)
  assert.equal(bed.run(), 'alpha')
  const bytes = readFileSync(bed.caches()[0]!)
  assert.ok(bytes.includes('alpha') && !bytes.includes('secret-key'))
  assert.equal(replaces(bed, 'alpha'), false)
})

it('is replaced if the script has changed, even to one of the same length', (t) => {
  const bed = setUp(t)
  bed.run()
  bed.write('other')
  assert.equal(replaces(bed, 'other'), true)
})

it('is replaced if it is damaged, cut or empty', (t) => {
  const bed = setUp(t)
  bed.run()
  const good = readFileSync(bed.caches()[0]!)
  const changed = Buffer.from(good.toString('latin1').replace('alpha', 'wrong'), 'latin1')
  for (const bytes of [changed, good.subarray(0, 100), '']) {
    writeFileSync(bed.caches()[0]!, bytes)
    assert.equal(replaces(bed, 'alpha'), true)
  }
})

it('is replaced if another version of V8 has made it', (t) => {
  const bed = setUp(t)
  bed.run()
  const bytes = readFileSync(bed.caches()[0]!)
  // The second word of V8's header is the hash of its version.
  bytes[4]! ^= 1
  bytes.writeUInt32BE(crc32(bytes.subarray(0, -4), crc32(readFileSync(bed.script))), bytes.length - 4)
  writeFileSync(bed.caches()[0]!, bytes)
  assert.equal(replaces(bed, 'alpha'), true)
})

it('is left out without a folder, or with one that cannot be made', (t) => {
  const bed = setUp(t)
  assert.equal(bed.run({}), 'alpha')
  assert.equal(bed.run({ NODE_COMPILE_CACHE: join(bed.script, 'cache') }), 'alpha')
  assert.deepEqual(bed.caches(), [])
})
