import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { decodeCheckedJson, encodeCheckedJson } from '@quorate/raft'
import { nextVersion } from '../../../src/node/data-folder/formats.ts'
import { lockDataFolder, writeMarker } from '../../../src/node/data-folder/markers.ts'
import { temporaryFolder } from '../../state/fixtures.ts'

describe('the marker of the formats', () => {
  it('never gives state and snapshots the number 2 again', () => {
    assert.deepEqual([nextVersion('state'), nextVersion('snapshots')], [3, 3])
  })

  it('refuses a newer format before the lock file is created', async (t) => {
    const folder = await temporaryFolder(t)
    await writeFile(join(folder, 'formats.json'), encodeCheckedJson({ tracker: 3 }))
    await assert.rejects(lockDataFolder(folder), /newer release .* tracker has format 3/)
    assert.deepEqual(await readdir(folder), ['formats.json'])
  })

  it('is ignored and written again if it is truncated or a bit is flipped', async (t) => {
    const folder = await temporaryFolder(t)
    const path = join(folder, 'formats.json')
    await writeMarker(folder, 'peer')
    const intact = await readFile(path)
    for (let at = 0; at < intact.length; at++) {
      for (const damaged of [intact.subarray(0, at), intact.with(at, intact[at]! ^ 4)]) {
        await writeFile(path, damaged)
        const lock = await lockDataFolder(folder)
        lock.release()
      }
    }
    await writeMarker(folder, 'peer')
    assert.deepEqual(await readFile(path), intact)
  })

  it('accepts and keeps a store that only a newer release knows', async (t) => {
    const folder = await temporaryFolder(t)
    const path = join(folder, 'formats.json')
    await writeFile(path, encodeCheckedJson({ later: 7 }))
    const lock = await lockDataFolder(folder)
    await writeMarker(folder, 'peer')
    lock.release()
    assert.partialDeepStrictEqual(decodeCheckedJson(await readFile(path)), { later: 7, state: 1 })
  })
})
