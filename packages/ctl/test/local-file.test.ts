/** Files that another program changes while a command reads them. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, describe, it, type TestContext } from 'node:test'
import { FileChangedError } from '../src/local-file.ts'
import { readVerified } from '../src/sources.ts'
import { type Answer, cid, FakePeer, json, run } from './harness.ts'

const MIB = 1024 * 1024
const folder = fs.mkdtempSync(join(tmpdir(), 'quorate-local-file-'))
after(() => fs.rmSync(folder, { recursive: true }))
const overwrite = (path: string, bytes: number, letter: string) =>
  fs.writeFileSync(path, Buffer.alloc(bytes, letter), { flag: 'r+' })

describe('a reading', { concurrency: true }, () => {
  const old = Buffer.alloc(2 * MIB, 'a')
  const cases: [string, boolean, (path: string) => void][] = [
    ['is rewritten', false, (path) => overwrite(path, old.length, 'b')],
    ['shrinks', false, (path) => fs.truncateSync(path, 1.5 * MIB)],
    ['is rewritten and grows', false, (path) => overwrite(path, 3 * MIB, 'b')],
    [
      'is rewritten, and gets its old time back',
      false,
      (path) => {
        overwrite(path, old.length, 'b')
        fs.utimesSync(path, 1000, 1000)
      }
    ],
    ['only grows', true, (path) => fs.appendFileSync(path, 'more')],
    ['gets other permissions', true, (path) => fs.chmodSync(path, 0o600)],
    [
      'is replaced by a rename',
      true,
      (path) => {
        fs.writeFileSync(`${path}.new`, 'new')
        fs.renameSync(`${path}.new`, path)
      }
    ]
  ]
  for (const [name, isWhole, change] of cases)
    it(`${isWhole ? 'gives the first content' : 'fails'} if the file ${name}`, async ({ signal }) => {
      const path = join(folder, name)
      fs.writeFileSync(path, old)
      fs.utimesSync(path, 1000, 1000)
      const pieces = readVerified(path, { signal, isRepeat: true })
      const first = (await pieces.next()).value!
      change(path)
      if (isWhole) assert.ok(Buffer.concat([first, await buffer(pieces)]).equals(old))
      else await assert.rejects(buffer(pieces), FileChangedError)
    })
})

it('fails the reading of a file that had rested for long, and is then rewritten and grows', async (t) => {
  const path = join(folder, 'old')
  fs.writeFileSync(path, Buffer.alloc(2 * MIB, 'a'))
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 86_400_000 })
  const pieces = readVerified(path, { signal: t.signal })
  await pieces.next()
  overwrite(path, 3 * MIB, 'b')
  await assert.rejects(buffer(pieces), FileChangedError)
})

it('fails the reading of a file that is rewritten without a change of its times, as through a memory map', async (t) => {
  const path = join(folder, 'mapped')
  fs.writeFileSync(path, Buffer.alloc(2 * MIB, 'a'))
  const stats = fs.statSync(path, { bigint: true })
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 20_000 })
  t.mock.method(createRequire(import.meta.url)('node:fs'), 'fstatSync', () => stats)
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
  const pieces = readVerified(path, { signal: t.signal })
  await pieces.next()
  overwrite(path, 2 * MIB, 'b')
  await assert.rejects(buffer(pieces), FileChangedError)
})

/** Rewrites the file with the next letter after the first piece of each reading, for some readings. */
function rewriteDuringReadings(t: TestContext, path: string, bytes: number, times: number): void {
  fs.writeFileSync(path, Buffer.alloc(bytes, 'A'))
  const { readSync } = fs
  let count = 0
  t.mock.method(createRequire(import.meta.url)('node:fs'), 'readSync', (...args: Parameters<typeof readSync>) => {
    const read = readSync(...args)
    if (args.length === 2 && read === Math.min(bytes, MIB) && count < times) overwrite(path, bytes, 'BCDE'[count++]!)
    return read
  })
  syncBuiltinESMExports()
  t.after(() => {
    t.mock.restoreAll()
    syncBuiltinESMExports()
  })
}

for (const [line, route, bytes, times] of [
  ['add -Q', '/add', 1000, 1],
  ['add -Q', '/add', 1.5 * MIB, 1],
  ['add -Q', '/add', 1.5 * MIB, 4],
  ['add -Q --no-pin --to-files /a', '/files/add', 1.5 * MIB, 1],
  ['files write /a', '/files/write', 1.5 * MIB, 1]
] as const)
  it(`${line} completes no request with a mixture, if ${bytes} bytes are rewritten ${times} times`, async (t) => {
    const path = join(folder, 'busy')
    const bodies: Buffer[] = []
    const answer: Answer = async (request, response) => {
      bodies.push(await buffer(request))
      await json(JSON.stringify({ name: 'busy', cid, root: cid, revision: 1 }))(request, response)
    }
    await using peer = await FakePeer.start({ [`POST ${route}`]: answer })
    rewriteDuringReadings(t, path, bytes, times)
    const { code, err } = await run(peer, [...line.split(' '), path])
    const isNew = bodies.map((body) => body.includes(Buffer.alloc(bytes, 'B')))
    assert.deepEqual([code, isNew], times === 1 ? [0, [true]] : [1, []], err)
    if (times > 1) assert.match(err, /cannot read ".*busy": another program keeps changing it/)
  })

it('add sends no mixture of a file that is rewritten when its first bytes arrive', async () => {
  // The file is larger than the buffers of the sockets, so its end is read after the change.
  const [path, bytes] = [join(folder, 'sent'), 24 * MIB]
  fs.writeFileSync(path, Buffer.alloc(bytes, 'A'))
  const letters: string[] = []
  let isRewritten = false
  const answer: Answer = async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) {
      chunks.push(chunk)
      if (isRewritten || !chunk.includes('A'.repeat(100))) continue
      overwrite(path, bytes, 'B')
      isRewritten = true
    }
    const body = Buffer.concat(chunks)
    letters.push(['A', 'B'].filter((letter) => body.includes(letter.repeat(100))).join(''))
    await json(JSON.stringify({ name: 'sent', cid }))(request, response)
  }
  await using peer = await FakePeer.start({ 'POST /add': answer })
  const { code, err } = await run(peer, ['add', '-Q', path])
  assert.deepEqual([code, letters], [0, ['B']], err)
})
