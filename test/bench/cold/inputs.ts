/** The files that the rows add and read. They are made from seeds, so they are the same on every machine and in every version. */

import { createCipheriv, hash } from 'node:crypto'
import { closeSync, fstatSync, mkdirSync, openSync, readdirSync, readSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { Content } from './load.ts'

export const SMALL_FILE_BYTES = 10_000
const PIECE_BYTES = 1 << 22
/** As in source trees. */
const FILES_PER_FOLDER = 12
const FOLDERS_PER_FOLDER = 4

/** @returns a function that gives the next bytes of an endless random sequence */
function seeded(seed: string): (bytes: number) => Buffer {
  const cipher = createCipheriv('aes-256-ctr', hash('sha256', seed, 'buffer'), Buffer.alloc(16))
  return (bytes) => cipher.update(Buffer.alloc(bytes))
}

/** A number below `limit` that depends only on `count`. Consecutive counts are spread over the whole range. */
export const scattered = (count: number, limit: number): number => Math.floor(((count * Math.SQRT2) % 1) * limit)

export function makeFile(path: string, bytes: number): string {
  const next = seeded(`file of ${bytes}`)
  for (let left = bytes; left > 0; left -= PIECE_BYTES)
    writeFileSync(path, next(Math.min(left, PIECE_BYTES)), { flag: 'a' })
  return path
}

export interface SmallFile {
  readonly name: string
  readonly content: Content
}

/** A flat folder of different files. They are overlapping parts of one buffer, so that 100,000 take little memory. */
export function makeFolder(path: string, count: number): readonly SmallFile[] {
  const all = seeded('folder')(count + SMALL_FILE_BYTES)
  mkdirSync(path)
  return Array.from({ length: count }, (_, at) => {
    const [name, data] = [`file-${at}.bin`, all.subarray(at, at + SMALL_FILE_BYTES)]
    writeFileSync(join(path, name), data)
    return { name, content: contentOf(data) }
  })
}

/** Has the shape of a source tree: nested folders, and log-normal sizes, so that most files have a few KB and some have hundreds. */
export function makeTree(path: string, count: number, bytes: number): string {
  const next = seeded('tree')
  const uniform = (): number => (next(4).readUInt32BE() + 1) / 2 ** 32
  const normal = (): number => Math.sqrt(-2 * Math.log(uniform())) * Math.cos(2 * Math.PI * uniform())
  const weights = Array.from({ length: count }, () => Math.exp(1.6 * normal()))
  const total = weights.reduce((sum, weight) => sum + weight)
  const folderOf = (number: number): string =>
    number === 0 ? path : join(folderOf(Math.floor((number - 1) / FOLDERS_PER_FOLDER)), `folder-${number}`)
  for (const [at, weight] of weights.entries()) {
    const folder = folderOf(Math.floor(at / FILES_PER_FOLDER))
    if (at % FILES_PER_FOLDER === 0) mkdirSync(folder)
    writeFileSync(join(folder, `file-${at}.bin`), next(Math.ceil((weight / total) * bytes)))
  }
  return path
}

/** The regular files below a folder, relative to it. */
export function filesIn(folder: string): readonly string[] {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  return files.map(({ parentPath, name }) => relative(folder, join(parentPath, name))).sort()
}

export function contentOf(data: Buffer): Content {
  return { bytes: data.length, read: (at, bytes) => data.subarray(at, at + bytes) }
}

/** Reads only the samples, because the file may be larger than the memory. */
export async function withContentOf<Result>(path: string, use: (content: Content) => Promise<Result>): Promise<Result> {
  const file = openSync(path, 'r')
  const read = (at: number, bytes: number): Buffer => {
    const sample = Buffer.allocUnsafe(bytes)
    return sample.subarray(0, readSync(file, sample, 0, bytes, at))
  }
  try {
    return await use({ bytes: fstatSync(file).size, read })
  } finally {
    closeSync(file)
  }
}
