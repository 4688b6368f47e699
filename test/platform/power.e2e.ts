/** What the simulated disks lose and keep. The test itself is the program here, on a machine of its own. */

import assert from 'node:assert/strict'
import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { loadPrograms } from './programs.ts'
import { kernel } from './scheduler.ts'
import { cutPower, simulate } from './simulate.ts'

const pathOf = (name = ''): string => join(tmpdir(), name)
const failHere = (losesAll = true) => cutPower([kernel.current.machine], losesAll)

async function sync(name?: string): Promise<void> {
  await using file = await open(pathOf(name))
  await file.sync()
}

async function contents(): Promise<Record<string, string>> {
  const names = (await readdir(pathOf())).filter((name) => !name.startsWith('.'))
  return Object.fromEntries(await Promise.all(names.map(async (name) => [name, await readFile(pathOf(name), 'utf8')])))
}

async function store(files: Record<string, string>): Promise<void> {
  for (const [name, text] of Object.entries(files)) await writeFile(pathOf(name), text, { flush: true })
  await sync()
}

it('undoes the writes and the changes of names that were not synced', () =>
  simulate(1, async () => {
    const before = { appended: 'old', moved: 'old', removed: 'old', replaced: 'old', rewritten: 'old' }
    await store(before)
    await writeFile(pathOf('appended'), 'new', { flag: 'a' })
    await writeFile(pathOf('rewritten'), 'n')
    await rename(pathOf('moved'), pathOf('replaced'))
    await rm(pathOf('removed'))
    await writeFile(pathOf('without-name'), 'synced', { flush: true })
    await mkdir(pathOf('folder/inner'), { recursive: true })
    await failHere()
    assert.deepEqual(await contents(), before)
  }).then(() => undefined))

it('keeps a synced name without its content, and everything that is half a minute old', () =>
  simulate(1, async () => {
    await writeFile(pathOf('early'), 'text')
    await delay(31_000)
    await writeFile(pathOf('late'), 'text')
    await sync()
    await failHere()
    assert.deepEqual(await contents(), { early: 'text', late: '' })
  }).then(() => undefined))

it('lets the seed choose how much of the unsynced writes survives, and tears one of them', async () => {
  const sizes = new Set<number>()
  for (let seed = 0; seed < 30; seed++)
    await simulate(seed, async () => {
      await store({ log: '' })
      for (const letter of 'ab') await writeFile(pathOf('log'), letter.repeat(4096), { flag: 'a' })
      await failHere(false)
      const { log = '' } = await contents()
      assert.ok(`${'a'.repeat(4096)}${'b'.repeat(4096)}`.startsWith(log))
      sizes.add(log.length)
    })
  assert.ok(sizes.has(0) && sizes.has(8192) && sizes.values().some((size) => size % 4096 !== 0), `${[...sizes]}`)
})

it('cuts the log of LevelDB back to its last synced write', async () => {
  const { ClassicLevel } = (await loadPrograms()).require('classic-level')
  await simulate(1, async () => {
    const db = new ClassicLevel(pathOf('db'))
    await db.put('before', '1')
    await db.put('synced', '1', { sync: true })
    await db.put('after', '1')
    await db.close()
    await failHere()
    await db.open()
    assert.deepEqual(await db.keys().all(), ['before', 'synced'])
  })
})

it('refuses to grow a file on a full disk, until a file is deleted', () =>
  simulate(1, async () => {
    await store({ large: 'x'.repeat(100) })
    kernel.current.machine.freeBytes = 0
    await assert.rejects(writeFile(pathOf('new'), 'text'), { code: 'ENOSPC' })
    await rm(pathOf('large'))
    await writeFile(pathOf('new'), 'text')
  }).then(() => undefined))
