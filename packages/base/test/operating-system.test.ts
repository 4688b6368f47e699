/** The calls that macOS and Windows get, and how free space is counted, on real files with another system in between. */

import assert from 'node:assert/strict'
import { constants, statfsSync } from 'node:fs'
import { mkdtemp, open, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import {
  fileSystemOf,
  flushDriveCache,
  type OperatingSystem,
  spaceOf,
  syncFile,
  syncFolder,
  thisSystem,
  writeFileAtomically
} from '../src/disk/index.ts'

const folder = await mkdtemp(join(tmpdir(), 'quorate-system-'))
after(() => rm(folder, { recursive: true, force: true }))

const failure = (code: string): Error => Object.assign(new Error(code), { code })

/** Records syncs. Windows refuses them for folders, and for files that are open only for reading. */
function systemOf(platform: NodeJS.Platform): { system: OperatingSystem; calls: string[] } {
  const calls: string[] = []
  const system: OperatingSystem = {
    ...thisSystem,
    platform,
    async open(path, flags, mode) {
      const handle = await open(path, flags, mode)
      const isFolder = (await stat(path)).isDirectory()
      if (typeof flags === 'number' && flags & constants.O_DSYNC) calls.push('O_DSYNC')
      const sync = async (): Promise<void> => {
        if (platform === 'win32' && (isFolder || flags === 'r')) throw failure('EPERM')
        calls.push(isFolder ? 'sync folder' : 'sync file')
      }
      return Object.assign(handle, { sync, datasync: sync })
    }
  }
  return { system, calls }
}

describe('syncs', () => {
  const expected = { linux: ['O_DSYNC'], darwin: ['sync file', 'sync file'], win32: ['sync file', 'sync file'] }
  for (const platform of ['linux', 'darwin', 'win32'] as const) {
    it(`make each write of the log durable on ${platform}`, async () => {
      const { system, calls } = systemOf(platform)
      const file = await fileSystemOf(system).open(join(folder, platform), 'create', true)
      for (const at of [0, 1]) await file.write([Uint8Array.of(at)], at)
      await file.close()
      assert.deepEqual(calls, expected[platform])
    })

    it(`flush the cache of the drive after native code ${platform === 'darwin' ? 'on' : 'not on'} ${platform}`, async () => {
      const { system, calls } = systemOf(platform)
      await flushDriveCache(folder, system)
      assert.deepEqual(calls, platform === 'darwin' ? ['sync folder'] : [])
    })
  }

  it('leave out folders on Windows, and open files for writing', async () => {
    const { system, calls } = systemOf('win32')
    const files = fileSystemOf(system)
    await files.makeFolder(join(folder, 'a/b'))
    await writeFileAtomically(files, folder, 'small', Uint8Array.of(1))
    await syncFile(join(folder, 'small'), system)
    assert.deepEqual(calls, ['sync file', 'sync file'])
  })

  it('accept a file system that cannot sync folders, and report other errors', async () => {
    const failing = (code: string): OperatingSystem => ({
      ...thisSystem,
      platform: 'linux',
      open: () => Promise.reject(failure(code))
    })
    await syncFolder(folder, failing('EINVAL'))
    await assert.rejects(syncFolder(folder, failing('EIO')), { code: 'EIO' })
  })
})

describe('free space', () => {
  const shared = { bsize: 1024 * 1024, bavail: 10, blocks: 100 }
  const expected = { freeBytes: 40_960, totalBytes: 409_600 }

  it('is counted in frsize', () => {
    assert.deepEqual(spaceOf(folder, { ...thisSystem, statfs: () => ({ ...shared, frsize: 4096 }) }), expected)
  })

  it('is counted in the frsize that the system tells if Node does not', () => {
    assert.deepEqual(
      spaceOf(folder, { ...thisSystem, platform: 'linux', statfs: () => shared, askFrsize: () => 4096 }),
      expected
    )
    if (process.platform === 'linux') assert.equal(thisSystem.askFrsize(folder), statfsSync(folder).frsize)
  })

  it('is unknown if the file system reports no blocks', () => {
    assert.equal(spaceOf(folder, { ...thisSystem, statfs: () => ({ ...shared, blocks: 0 }) }), undefined)
  })
})
