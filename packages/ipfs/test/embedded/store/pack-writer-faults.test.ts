/** Tests `PackWriter` with system calls that are slow, incomplete or failing. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { describe, it, mock, type TestContext } from 'node:test'
import { DiskBusyError, DiskIo } from '../../../src/embedded/store/disk-io.ts'
import { PAGE_BYTES, PackBuffer } from '../../../src/embedded/store/pack-buffer.ts'
import { SegmentPool } from '../../../src/embedded/store/segment-pool.ts'
import { temporaryFolder } from '../embedded-node.ts'

type Done = (error: Error | null, bytes?: number) => void

const MiB = 1024 * 1024
const original = { ...fs }
const fdatasync = mock.method(fs, 'fdatasync').mock
const writev = mock.method(fs, 'writev').mock
const writeSync = mock.method(fs, 'writeSync').mock
syncBuiltinESMExports()
// The module keeps the functions that `node:fs` has when it is loaded.
const { PackWriter } = await import('../../../src/embedded/store/pack-writer.ts')

/** Returns a system call that fails with this code. */
const failing = (code: string) =>
  ((...args: unknown[]) => (args.at(-1) as Done)(Object.assign(new Error(code), { code }))) as never

/** Creates a pack with 100 bytes. Its second descriptor uses the page cache too, so that any file system will do. */
async function open(t: TestContext, { isGuarded = false, hasUncached = true } = {}) {
  const folder = await temporaryFolder()
  const path = join(folder, 'pack')
  const [pool, io, files] = [new SegmentPool(), new DiskIo(isGuarded ? folder : undefined), [] as number[]]
  const call = t.mock.method(io, 'call', (name: 'openSync', ...args: unknown[]) => {
    if (name !== 'openSync') return Reflect.apply(fs[name], fs, args)
    assert.ok(hasUncached || files.length === 0)
    files.push(fs.openSync(path, files.length === 0 ? (args[1] as string) : 'r+'))
    return files.at(-1)
  })
  const writer = new PackWriter(1, path, io)
  t.after(() => {
    writer.close()
    pool.clear()
    fs.rmSync(folder, { recursive: true })
  })
  /** Appends a group of exactly this size, and checks that the pack ends with it. */
  async function append(bytes: number, coldBytes = 0): Promise<void> {
    const group = new PackBuffer(pool)
    group.add('k', new Uint8Array(0))
    group.add('k', randomBytes(bytes - 2 * group.bytes))
    group.coldBytes = coldBytes
    const start = await writer.append(group)
    assert.ok(fs.readFileSync(path).subarray(start).equals(Buffer.concat(group.parts())))
  }
  await append(100)
  for (const calls of [fdatasync, writev, writeSync]) calls.resetCalls()
  const closed = () => call.mock.calls.flatMap(({ arguments: [name, file] }) => (name === 'closeSync' ? [file] : []))
  return { writer, io, path, files, append, closed, sizes: () => [writer.bytes, fs.statSync(path).size] }
}

describe('a pack writer', () => {
  it('never overwrites a pack, notices that its pack is deleted, and closes its files once', async (t) => {
    const { writer, path, files, closed } = await open(t)
    assert.throws(() => new PackWriter(1, path), { code: 'EEXIST' })
    assert.equal(writer.isUnlinked, false)
    fs.rmSync(path)
    assert.equal(writer.isUnlinked, true)
    writer.close()
    writer.close()
    assert.deepEqual(closed(), files)
  })

  it('syncs a group after it has written all of it, even in short writes', async (t) => {
    const { append, sizes } = await open(t)
    writeSync.mockImplementationOnce(((file: number, part: Buffer, at: number, _bytes: number, offset: number) =>
      original.writeSync(file, part, at, 7, offset)) as never)
    writev.mockImplementationOnce(((file: number, parts: Buffer[], offset: number, done: Done) =>
      original.writev(file, [parts[0]!.subarray(0, 7)], offset, done)) as never)
    for (const bytes of [200, MiB]) {
      const [before] = sizes() as [number]
      let synced: number[] = []
      fdatasync.mockImplementationOnce(((_file: number, done: Done) => {
        synced = sizes()
        done(null)
      }) as never)
      await append(bytes)
      assert.deepEqual(synced, [before, before + bytes])
    }
  })

  it('removes a group whose sync has failed, and closes the pack', async (t) => {
    const { append, sizes, files, closed } = await open(t)
    fdatasync.mockImplementationOnce(failing('EIO'))
    await assert.rejects(append(200), { code: 'EIO' })
    assert.deepEqual([sizes(), closed()], [[100, 100], files])
  })

  it('closes the pack without truncating it if the disk does not answer', async (t) => {
    const { io, append, sizes, files, closed } = await open(t)
    t.mock.method(io, 'run', async (work: () => Promise<void>) => {
      await work()
      throw new DiskBusyError('disk', Promise.resolve())
    })
    await assert.rejects(append(200), DiskBusyError)
    assert.deepEqual([sizes(), closed()], [[100, 300], files])
  })

  it('does not continue an abandoned write after it has closed the pack', async (t) => {
    const { writer, append } = await open(t)
    writev.mockImplementationOnce(((...args: unknown[]) => {
      writer.close()
      ;(args.at(-1) as Done)(null, 7)
    }) as never)
    await assert.rejects(append(MiB))
    assert.equal(writev.callCount(), 1)
  })

  it('blocks its thread only for a small group on an unguarded disk', async (t) => {
    for (const [bytes, isGuarded, calls] of [
      [MiB - 1, false, 0],
      [MiB, false, 1],
      [200, true, 1]
    ] as const) {
      await (await open(t, { isGuarded })).append(bytes)
      assert.equal(writev.callCount(), calls)
    }
  })
})

describe('a write that bypasses the page cache', { skip: fs.constants.O_DIRECT === undefined }, () => {
  it('is used for the whole pages of a large cold group, if the system supports it', async (t) => {
    for (const [coldBytes, hasUncached, expected] of [
      [MiB, true, ['0 at 100', `1 at ${PAGE_BYTES}`, `0 at ${MiB}`]],
      [MiB - 1, true, ['0 at 100']],
      [MiB, false, ['0 at 100']]
    ] as const) {
      const { append, files } = await open(t, { hasUncached })
      await append(MiB, coldBytes)
      const writes = writev.calls.map(({ arguments: [file, , offset] }) => `${files.indexOf(file!)} at ${offset}`)
      assert.deepEqual(writes, expected)
    }
  })

  it('is repeated in the normal way only if the file system refuses its alignment', async (t) => {
    const { append } = await open(t)
    writev.mockImplementationOnce(failing('EINVAL'), 1)
    await append(MiB, MiB)
    writev.mockImplementationOnce(failing('EIO'), writev.callCount() + 1)
    await assert.rejects(append(MiB, MiB), { code: 'EIO' })
  })
})
