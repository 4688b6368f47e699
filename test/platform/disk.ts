/**
 * The synchronous calls of `node:fs`. The files are real. This layer adds errors, a limit of space and virtual file times,
 * and tells `page-cache.ts` how to undo each change. It never really syncs.
 */

import fs from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Machine } from './machine.ts'
import { cacheOf } from './page-cache.ts'
import { type Call, type Loose, patch, perSimulation, systemError } from './patch.ts'
import { EPOCH_MS, kernel } from './scheduler.ts'
import { socketTable } from './tcp.ts'
import { wallClockMs } from './time.ts'

export const real: typeof fs = { ...fs }
const { O_ACCMODE = 3, O_APPEND, O_CREAT, O_DSYNC, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY } = fs.constants as Loose
const BOOT_ID = '/proc/sys/kernel/random/boot_id'
const BLOCK_BYTES = 4096

interface OpenFile {
  readonly path: string
  readonly ino: number
  readonly flags: number
  readonly close: () => void
  position: number
}

const disk = perSimulation(() => ({
  files: new Map<number, OpenFile>(),
  /** The unread part of each open table of sockets. */
  tables: new Map<number, Buffer>(),
  /** The time of the last write, by inode. */
  times: new Map<number, number>(),
  /** The machine whose space each inode uses. */
  owners: new Map<number, Machine>(),
  /** A second name for each inode that a power failure may have to change or to bring back, with the number of its users. */
  links: new Map<number, { readonly path: string; users: number }>()
}))

const pathOf = (path: Loose): string => resolve(path instanceof URL ? fileURLToPath(path) : path.toString())
const statOf = (path: Loose): fs.Stats | undefined => attempt(() => real.lstatSync(path, { throwIfNoEntry: false }))
export const syncsItself = (fd: number): boolean => ((disk().files.get(fd)?.flags ?? 0) & O_DSYNC) !== 0

/** An undo fails if the test has moved or deleted the folder meanwhile. */
function attempt<T>(work: () => T): T | undefined {
  try {
    return work()
  } catch {
    return undefined
  }
}

/** Fails as the machine's disk would. @param grownBytes - is taken from the free space */
export function mayWrite(syscall: string, grownBytes = 0): void {
  const { machine, isAlive } = kernel.current
  if (!isAlive || (machine.errorRate > 0 && kernel.random.next() < machine.errorRate)) throw systemError('EIO', syscall)
  if (grownBytes > machine.freeBytes) throw systemError('ENOSPC', syscall)
  machine.freeBytes = Math.min(machine.totalBytes, machine.freeBytes - grownBytes)
}

/** Gives space back to the machine of a file, also if the test or a power failure has freed it. */
function release(ino: number | undefined, bytes: number): void {
  const machine = disk().owners.get(ino!)
  if (machine !== undefined) machine.freeBytes = Math.max(0, Math.min(machine.totalBytes, machine.freeBytes + bytes))
}

/** Keeps an inode reachable, whatever happens to its names. */
function hold(ino: number, source: Loose): { path: string; forget: () => void } {
  const { links } = disk()
  const link = links.get(ino) ?? { path: join(kernel.folder, '.inodes', String(ino)), users: 0 }
  if (link.users++ === 0) attempt(() => real.linkSync(source, link.path))
  links.set(ino, link)
  return { path: link.path, forget: () => void (--link.users === 0 && attempt(() => real.unlinkSync(link.path))) }
}

/** Call it before the bytes of a file from `start` to `end` are written, or are cut off if `newSize` is given. */
function noteChange(fd: number, file: OpenFile, start: number, end: number, newSize?: number): void {
  const { size } = real.fstatSync(fd)
  mayWrite('write', (newSize ?? Math.max(size, end)) - size)
  disk().times.set(file.ino, wallClockMs())
  if (size === 0) disk().owners.set(file.ino, kernel.current.machine)
  if (file.flags & O_DSYNC && newSize === undefined) return
  const { path, forget } = hold(file.ino, attempt(() => real.readlinkSync(`/proc/self/fd/${fd}`)) ?? file.path)
  const old = Buffer.alloc(Math.max(0, Math.min(size, end) - start))
  const use = (work: (own: number) => void): void =>
    attempt(() => {
      const own = real.openSync(path, 'r+')
      attempt(() => work(own))
      real.closeSync(own)
    })
  if (old.length > 0) use((own) => real.readSync(own, old, 0, old.length, start))
  const undo = (share: number): void =>
    use((own) => {
      const kept = newSize === undefined ? Math.floor((share * (end - start)) / 512) * 512 : 0
      if (kept < old.length) real.writeSync(own, old, kept, old.length - kept, start + kept)
      const left = kept > 0 ? Math.max(size, start + kept) : size
      // A deleted file has only the name in `.inodes`, and uses no space.
      const now = real.fstatSync(own)
      real.ftruncateSync(own, left)
      if (now.nlink > 1) release(file.ino, now.size - left)
    })
  cacheOf().add(file.ino, { start, undo, forget })
}

/** Runs a change of names. `from` is the name that it moves, and `to` is the name that it creates, replaces or deletes. */
function changeName<T>(syscall: string, change: () => T, to: Loose, from?: Loose): T {
  const old = statOf(to)
  const kept = old?.isDirectory() === false ? hold(old.ino, to) : undefined
  let result: T
  try {
    mayWrite(syscall)
    result = change()
  } catch (error) {
    kept?.forget()
    throw error
  }
  if (old?.isFile()) release(old.ino, old.size)
  const undo = (): void =>
    attempt(() => {
      const made = from === undefined ? statOf(to) : undefined
      if (made?.isFile()) release(made.ino, made.size)
      if (kept !== undefined) release(old!.ino, -real.statSync(kept.path).size)
      if (from === undefined) real.rmSync(to, { recursive: true, force: true })
      else real.renameSync(to, from)
      if (kept !== undefined) real.linkSync(kept.path, to)
      else if (old !== undefined) real.mkdirSync(to, old.mode)
    })
  const folders = [to, from ?? to].map((path) => dirname(pathOf(path)))
  cacheOf().add(undefined, { folders, undo, ...(kept && { forget: kept.forget }) })
  return result
}

function flagsOf(flags: string | number): number {
  if (typeof flags === 'number') return flags
  const mode = flags.includes('+') ? O_RDWR : flags.includes('r') ? 0 : O_WRONLY
  const creation = flags.includes('w') ? O_CREAT | O_TRUNC : flags.includes('a') ? O_CREAT | O_APPEND : 0
  return mode | creation | (flags.includes('x') ? O_EXCL : 0)
}

function openSync(path: Loose, given: string | number | null, mode?: number): number {
  const flags = flagsOf(given ?? 'r')
  // A simulated process must not change the real one.
  if (flags & O_ACCMODE && pathOf(path).startsWith('/proc/')) throw systemError('EACCES', 'open')
  const isTable = path === '/proc/net/tcp' || path === '/proc/net/tcp6'
  const open = (): number => real.openSync(isTable ? '/dev/null' : path, flags & ~(O_TRUNC | O_DSYNC), mode)
  const isNew = flags & O_CREAT && statOf(path) === undefined
  const fd = isNew ? changeName('open', open, path) : open()
  const { cleanups } = kernel.current.main
  const { files, tables, times } = disk()
  if (path === '/proc/net/tcp') tables.set(fd, Buffer.from(socketTable()))
  const close = (): void => {
    tables.delete(fd)
    files.delete(fd)
    cleanups.delete(close)
    real.closeSync(fd)
  }
  const { ino, size } = real.fstatSync(fd)
  files.set(fd, { path: pathOf(path), ino, flags, close, position: 0 })
  cleanups.add(close)
  if (isNew) times.set(ino, wallClockMs())
  if (flags & O_TRUNC && size > 0) ftruncateSync(fd)
  return fd
}

function readSync(fd: number, buffer: Loose, ...rest: Loose[]): number {
  const { tables } = disk()
  const table = tables.get(fd)
  kernel.block(kernel.current.machine.readMs)
  if (table === undefined) return real.readSync(fd, buffer, ...(rest as []))
  const length = table.copy(buffer)
  tables.set(fd, table.subarray(length))
  return length
}

function ftruncateSync(fd: number, size = 0): void {
  const file = disk().files.get(fd)
  if (file !== undefined) noteChange(fd, file, size, Infinity, size)
  real.ftruncateSync(fd, size)
}

function writevSync(fd: number, buffers: Uint8Array[], position?: number | null): number {
  const length = buffers.reduce((sum, { byteLength }) => sum + byteLength, 0)
  const { print } = kernel.current.main
  if (fd <= 2 && print !== undefined) {
    print(fd, Buffer.concat(buffers))
    return length
  }
  const file = disk().files.get(fd)
  const isPlaced = typeof position === 'number' && position >= 0
  if (file !== undefined) {
    const start = file.flags & O_APPEND ? real.fstatSync(fd).size : isPlaced ? position : file.position
    noteChange(fd, file, start, start + length)
    if (!isPlaced) file.position += length
  }
  return real.writevSync(fd, buffers, isPlaced ? position : undefined)
}

function writeSync(fd: number, data: Loose, ...rest: Loose[]): number {
  if (typeof data === 'string') return writevSync(fd, [Buffer.from(data, rest[1])], rest[0])
  const [offset, length, position] =
    rest[0]?.constructor === Object ? [rest[0].offset, rest[0].length, rest[0].position] : rest
  const start = offset ?? 0
  return writevSync(
    fd,
    [new Uint8Array(data.buffer, data.byteOffset + start, length ?? data.byteLength - start)],
    position
  )
}

function fsyncSync(fd: number): void {
  const file = disk().files.get(fd)
  if (file === undefined) return
  mayWrite('fsync')
  cacheOf().syncFile(file.ino)
  cacheOf().syncFolder(file.path)
}

function closeSync(fd: number): void {
  const file = disk().files.get(fd)
  if (file !== undefined) file.close()
  else if (kernel.current.isAlive && fd > 2) real.closeSync(fd)
}

function writeFileSync(path: Loose, data: Loose, given?: Loose, flag = 'w'): void {
  const options = typeof given === 'string' ? { encoding: given } : (given ?? {})
  const fd = typeof path === 'number' ? path : openSync(path, options.flag ?? flag, options.mode)
  try {
    writeSync(fd, typeof data === 'string' ? Buffer.from(data, options.encoding) : data)
    if (options.flush) fsyncSync(fd)
  } finally {
    if (fd !== path) closeSync(fd)
  }
}

function mkdirSync(path: Loose, options?: Loose): string | undefined {
  if (options?.recursive && attempt(() => real.statSync(path))?.isDirectory()) return undefined
  const first = options?.recursive ? mkdirSync(dirname(pathOf(path)), options) : undefined
  changeName('mkdir', () => real.mkdirSync(path, typeof options === 'object' ? options.mode : options), path)
  return options?.recursive ? (first ?? pathOf(path)) : undefined
}

function rmSync(path: Loose, options?: Loose): void {
  const stat = statOf(path)
  if (stat === undefined || (stat.isDirectory() && !options?.recursive)) return void real.rmSync(path, options)
  if (!stat.isDirectory()) return void fs.unlinkSync(path)
  for (const name of real.readdirSync(path, 'buffer'))
    rmSync(Buffer.concat([Buffer.from(pathOf(path)), Buffer.from('/'), name]), options)
  fs.rmdirSync(path)
}

function copyFileSync(from: Loose, to: Loose, mode = 0): void {
  const flag = mode & fs.constants.COPYFILE_EXCL ? 'wx' : 'w'
  writeFileSync(to, real.readFileSync(from), { flag, mode: real.statSync(from).mode })
}

function cpSync(from: string, to: string, options?: Loose): void {
  if (options?.filter?.(from) === false) return
  const isFolder = real.statSync(from).isDirectory()
  mkdirSync(isFolder ? to : dirname(to), { recursive: true })
  if (!isFolder) copyFileSync(from, to)
  else for (const name of real.readdirSync(from)) cpSync(join(from, name), join(to, name), options)
}

/** Unlike the real one, it lists in the order of the names. */
function opendirSync(path: Loose, options?: Loose): object {
  const entries = real.readdirSync(path, { encoding: options?.encoding, withFileTypes: true })
  const close = (): void => undefined
  return {
    readSync: () => entries.shift() ?? null,
    closeSync: close,
    close: async () => undefined,
    [Symbol.dispose]: close,
    async *[Symbol.asyncIterator]() {
      yield* entries
    }
  }
}

const withVirtualTimes =
  (stat: Call): Call =>
  (...args) => {
    const stats = stat(...args)
    if (stats === undefined) return stats
    const ms = disk().times.get(Number(stats.ino)) ?? EPOCH_MS
    for (const name of ['atime', 'mtime', 'ctime', 'birthtime']) {
      stats[`${name}Ms`] = typeof stats.ino === 'bigint' ? BigInt(ms) : ms
      if (typeof stats.ino === 'bigint') stats[`${name}Ns`] = BigInt(ms) * 1_000_000n
    }
    return stats
  }

const settingTimes =
  (set: Call): Call =>
  (path, ...times) => {
    set(path, ...times)
    const { ino, mtimeMs } = real.lstatSync(path)
    disk().times.set(ino, Math.round(mtimeMs))
  }

export function replaceDisk(): void {
  patch(fs, {
    ...{ openSync, closeSync, readSync, writeSync, writevSync, ftruncateSync, fsyncSync, mkdirSync, rmSync },
    ...{ copyFileSync, cpSync, opendirSync, fdatasyncSync: fsyncSync },
    writeFileSync: (path, data, options) => writeFileSync(path, data, options),
    appendFileSync: (path, data, options) => writeFileSync(path, data, options, 'a'),
    renameSync: (from, to) => changeName('rename', () => real.renameSync(from, to), to, from),
    linkSync: (from, to) => changeName('link', () => real.linkSync(from, to), to),
    symlinkSync: (target, to) => changeName('symlink', () => real.symlinkSync(target, to), to),
    unlinkSync: (path) => changeName('unlink', () => real.unlinkSync(path), path),
    rmdirSync: (path) => changeName('rmdir', () => real.rmdirSync(path), path),
    mkdtempSync(prefix) {
      const path = prefix + kernel.current.randomBytes(3).toString('hex')
      mkdirSync(path, 0o700)
      return path
    },
    statSync: withVirtualTimes(real.statSync),
    lstatSync: withVirtualTimes(real.lstatSync),
    fstatSync: withVirtualTimes(real.fstatSync),
    utimesSync: settingTimes(real.utimesSync),
    lutimesSync: settingTimes(real.lutimesSync),
    statfsSync(path) {
      const { totalBytes, freeBytes } = kernel.current.machine
      const bavail = Math.floor(freeBytes / BLOCK_BYTES)
      const sizes = { bsize: BLOCK_BYTES, frsize: BLOCK_BYTES, blocks: totalBytes / BLOCK_BYTES, bavail, bfree: bavail }
      return { ...real.statfsSync(path), ...sizes }
    },
    readFileSync(path, options) {
      if (path !== BOOT_ID) return real.readFileSync(path, options)
      const id = `boot-${kernel.current.machine.bootCount}\n`
      return options ? id : Buffer.from(id)
    }
  })
}
