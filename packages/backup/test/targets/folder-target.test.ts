import assert from 'node:assert/strict'
import { mkdir, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { openTarget } from '../../src/targets/open-target.ts'
import { pathsOf, signal, targetSuite, temporaryFolder } from './target-suite.ts'

describe('a folder as a target', () => {
  targetSuite(async (t) => openTarget(await temporaryFolder(t), { create: true }))

  it('is private, and loses only old temporary files', async (t) => {
    const root = join(await temporaryFolder(t), 'target')
    const target = await openTarget(root, { create: true })
    const [old, young] = ['a'.repeat(24), 'b'.repeat(24)]
    for (const name of ['.tmp', 'lost+found']) await mkdir(join(root, name))
    for (const name of [`.tmp/${old}`, `.tmp/${young}`, 'lost+found/1']) await writeFile(join(root, name), '')
    await utimes(join(root, '.tmp', old), 0, 0)
    await target.put('a/b', [], signal)
    assert.deepEqual(await readdir(join(root, '.tmp')), [young])
    assert.deepEqual(await pathsOf(target), ['a/b'])
    for (const path of ['', 'a', 'a/b']) assert.equal((await stat(join(root, path))).mode & 0o077, 0, path)
  })

  it('is refused if it is missing, empty or a file', async (t) => {
    const root = await temporaryFolder(t)
    await assert.rejects(
      openTarget(join(root, 'typo')),
      /typo does not exist. Check the path, and that its disk is mounted/
    )
    await assert.rejects(openTarget(root), /is empty/)
    await assert.rejects(openTarget(join(root, 'disk/target'), { create: true }), /disk does not exist.*mounted/)
    await writeFile(join(root, 'file'), '')
    for (const create of [true, false])
      await assert.rejects(openTarget(join(root, 'file'), { create }), /it is not a folder/)
    assert.deepEqual(await readdir(root), ['file'])
  })

  it('does not look empty when it disappears', async (t) => {
    const root = await temporaryFolder(t)
    const target = await openTarget(root, { create: true })
    await rm(root, { recursive: true })
    await assert.rejects(target.get('a', signal), /has disappeared/)
    await assert.rejects(target.put('a', [], signal), /has disappeared/)
    await assert.rejects(pathsOf(target, 'a'), /has disappeared/)
  })
})
