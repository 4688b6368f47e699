import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { nodeFileSystem } from '../src/disk/index.ts'

describe('the file system of the machine', () => {
  it('returns damaged bytes where the disk cannot read', { skip: process.platform !== 'linux' }, async () => {
    // Nothing is mapped at address 0, so reading there fails with EIO, like a bad sector.
    const bytes = await nodeFileSystem.readAt('/proc/self/mem', 0, 10_000)
    assert.deepEqual(bytes, Buffer.alloc(10_000, 0xff))
  })
})
