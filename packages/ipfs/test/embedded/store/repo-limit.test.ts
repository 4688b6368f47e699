/** Tests how large the repository of the embedded node may become. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { DiskSpace } from '@quorate/base/disk'
import { RepoLimit } from '../../../src/embedded/store/repo-limit.ts'

const MIB = 1024 * 1024
const GIB = 1024 * MIB
const limit = (storageMaxBytes: number, usedBytes: number, disk: DiskSpace | undefined) =>
  new RepoLimit(storageMaxBytes, () => disk).bytes(usedBytes)

describe('the limit of the repository', () => {
  it('is storage_max if the disk has enough space', () => {
    assert.equal(limit(10 * GIB, 2 * GIB, { freeBytes: 9 * GIB, totalBytes: 20 * GIB }), 10 * GIB)
  })

  it('is storage_max if the file system does not report its space', () => {
    assert.equal(limit(10 * GIB, 2 * GIB, undefined), 10 * GIB)
  })

  it('leaves space on the disk for the data of the embedder', () => {
    assert.equal(limit(10 * GIB, 2 * GIB, { freeBytes: GIB, totalBytes: 20 * GIB }), 3 * GIB - 256 * MIB)
    assert.equal(limit(0, 2 * GIB, { freeBytes: GIB, totalBytes: 20 * GIB }), 3 * GIB - 256 * MIB)
    assert.equal(limit(10 * GIB, 0, { freeBytes: 200 * MIB, totalBytes: 200 * MIB }), 150 * MIB)
  })

  it('is what the repository has if other programs have filled the disk', () => {
    assert.equal(limit(10 * GIB, 2 * GIB, { freeBytes: MIB, totalBytes: 20 * GIB }), 2 * GIB)
  })
})
