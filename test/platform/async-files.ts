/** The asynchronous calls of `node:fs` and `node:zlib`. Each one runs its synchronous form as a task, after a delay. */

import fs from 'node:fs'
import zlib from 'node:zlib'
import { syncsItself } from './disk.ts'
import { type Call, type Loose, patch } from './patch.ts'
import { kernel } from './scheduler.ts'

/** The mean time of a call that does not sync. */
export const CALL_MS = 0.1

const OF_PATHS = [
  ...['access', 'appendFile', 'chmod', 'chown', 'copyFile', 'cp', 'lchown', 'link', 'lstat', 'lutimes', 'mkdir'],
  ...['mkdtemp', 'opendir', 'readFile', 'readdir', 'readlink', 'realpath', 'rename', 'rm', 'rmdir', 'stat', 'statfs'],
  ...['symlink', 'unlink', 'utimes', 'writeFile']
]
const OF_DESCRIPTORS = ['open', 'close', 'read', 'write', 'writev', 'fstat', 'fsync', 'fdatasync', 'ftruncate']

/** Runs a call as a task. Its effect comes at the end of the delay, so a sync that a power failure interrupts is lost. */
function later(name: string, ...args: Loose[]): Promise<Loose> {
  const isSync = name.endsWith('sync') || (name.startsWith('write') && syncsItself(args[0]))
  return new Promise((resolve, reject) =>
    kernel.after(kernel.jitter(isSync ? kernel.current.machine.syncMs : CALL_MS), name, () => {
      try {
        resolve((fs as Loose)[`${name}Sync`](...args))
      } catch (error) {
        reject(error)
      }
    })
  )
}

async function writeFile(file: Loose, data: Loose, options?: Loose): Promise<void> {
  const isWhole = typeof data === 'string' || ArrayBuffer.isView(data)
  const whole = isWhole ? data : Buffer.concat(await Array.fromAsync(data, (part: Loose) => Buffer.from(part)))
  await later('writeFile', file.fd ?? file, whole, options)
}

class FileHandle {
  fd: number

  constructor(fd: number) {
    this.fd = fd
  }

  readonly read: Call = async (buffer, ...rest) => ({
    bytesRead: await later('read', this.fd, buffer, ...rest),
    buffer
  })
  readonly write: Call = async (...args) => ({ bytesWritten: await later('write', this.fd, ...args) })
  readonly writev: Call = async (...args) => ({ bytesWritten: await later('writev', this.fd, ...args) })
  readonly readFile: Call = (options) => later('readFile', this.fd, options)
  readonly writeFile: Call = (data, options) => writeFile(this, data, options)
  readonly stat: Call = (options) => later('fstat', this.fd, options)
  readonly truncate: Call = (size) => later('ftruncate', this.fd, size)
  readonly chmod: Call = (mode) => later('fchmod', this.fd, mode)
  readonly chown: Call = (user, group) => later('fchown', this.fd, user, group)
  readonly sync: Call = () => later('fsync', this.fd)
  readonly datasync: Call = () => later('fdatasync', this.fd)
  readonly createReadStream: Call = (options) => {
    const calls = { read: fs.read, close: withCallback(() => this.close()) }
    return fs.createReadStream('', { ...options, fd: this.fd, fs: calls })
  }

  async close(): Promise<void> {
    const { fd } = this
    this.fd = -1
    if (fd >= 0) await later('close', fd)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** An exception in a callback is an uncaught exception, not a rejection. */
const withCallback =
  (call: (...args: Loose[]) => Promise<unknown>): Call =>
  (...args) => {
    const callback = typeof args.at(-1) === 'function' ? args.pop() : () => undefined
    call(...args).then(
      (value) => process.nextTick(callback, null, value, args[1]),
      (error) => process.nextTick(callback, error)
    )
  }

export function replaceAsyncFiles(): void {
  for (const name of OF_PATHS) patch(fs.promises, { [name]: (...args) => later(name, ...args) })
  patch(fs.promises, {
    writeFile,
    open: async (...args) => new FileHandle(await later('open', ...args)),
    async truncate(path, size) {
      await using file = await fs.promises.open(path, 'r+')
      await file.truncate(size)
    }
  })
  for (const name of [...OF_PATHS, ...OF_DESCRIPTORS])
    patch(fs, { [name]: withCallback((...args) => later(name, ...args)) })
  for (const name of ['gzip', 'gunzip'] as const)
    patch(zlib, {
      [name]: withCallback((bytes, options) => kernel.native(name, async () => zlib[`${name}Sync`](bytes, options)))
    })
}
