/**
 * The layout of a target, which is the folder or bucket that contains backups. This module defines the file names, and
 * the marker file that identifies a target. Only paths that match these patterns are ever read or deleted.
 *
 * A file's name contains its checksum and a random part, so no name is used twice. A delayed deletion therefore cannot
 * remove a newer file.
 *
 * A file is *retired* by writing a small mark for it in `retired/`. The mark says that the file is damaged or about to
 * be deleted, so new backups must not rely on it.
 *
 * @see docs/reference/backup-format.md
 */

import { hash, randomBytes } from 'node:crypto'
import { each, orUndefined } from '@quorate/base'
import { BackupError, isFull } from '../errors.ts'
import type { Target } from '../ports.ts'

/**
 * Number of concurrent operations on small files (a few kilobytes). Each request to a bucket mostly waits for the
 * network.
 */
export const SMALL_FILES_AT_ONCE = 16

/** A target gets version 2 with its first private pin, which a release that knows only version 1 would publish. */
export const FORMAT_VERSION = 2
export const MARKER_PATH = 'quorate-backup.json'
const markerOf = (version: number): string => `{"format":"quorate-backup","version":${version}}\n`

export const CAR_PATH = /^blocks\/([0-9a-f]{64})-[0-9a-f]{16}\.car$/
export const INDEX_PATH = /^index\/[0-9a-f]{64}-[0-9a-f]{16}\.idx$/
export const PINS_PATH = /^pins\/([0-9a-f]{64})-[0-9a-f]{16}\.jsonl\.gz$/
export const MANIFEST_PATH = /^(?:backups|pending)\/(\d{8}-\d{6}-([0-9a-f]{16}))\.json$/
const RETIRED_PATH = /^retired\/(blocks|pins|backups)\.(.+)\.[0-9a-f]{16}$/

/**
 * Files that a freshly formatted disk or a file manager leaves in a folder. A folder with only such files is considered
 * empty.
 */
const HARMLESS = /^(?:lost\+found\/|\.DS_Store$|Thumbs\.db$|desktop\.ini$)/

export const sha256 = (bytes: Uint8Array | string): string => hash('sha256', bytes)
export const randomName = (): string => randomBytes(8).toString('hex')
export const indexPathOf = (car: string): string => `index/${car.slice('blocks/'.length, -'.car'.length)}.idx`
export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

export const damaged = (target: Target, path: string, reason: string): BackupError =>
  new BackupError(`${path} in ${target.name} is damaged: ${reason}`, 'damaged')

/**
 * Reads a file that must exist.
 *
 * @throws {BackupError} `damaged` if the file does not exist
 */
export async function readFile(target: Target, path: string, signal: AbortSignal, buffer?: Buffer): Promise<Buffer> {
  const bytes = await target.get(path, signal, buffer)
  if (bytes === undefined) throw new BackupError(`${path} is missing in ${target.name}`, 'damaged')
  return asBuffer(bytes)
}

/**
 * Checks the marker file of a target.
 *
 * @throws {BackupError} if the marker is missing or damaged, or names a format that this release cannot read
 */
export async function checkFormat(target: Target, signal: AbortSignal): Promise<void> {
  if (await isPrepared(target, signal)) return
  throw new BackupError(`${target.name} has no backups: there is no file ${MARKER_PATH}`, 'not-a-target')
}

/**
 * Writes the marker file into an empty target. Does nothing if the target already has a valid marker.
 *
 * @throws {BackupError} if the target contains unrelated files, or has a newer format
 */
export async function prepareTarget(target: Target, signal: AbortSignal): Promise<void> {
  if (await isPrepared(target, signal)) return
  for await (const { path } of target.list('', signal)) {
    if (HARMLESS.test(path)) continue
    // A concurrent backup may have written the marker since the first check.
    if (await isPrepared(target, signal)) return
    throw new BackupError(
      `${target.name} is not empty, and is no target of backups: it has ${JSON.stringify(path)}, but no ${MARKER_PATH}. Choose an empty folder`,
      'not-a-target'
    )
  }
  await target.put(MARKER_PATH, [Buffer.from(markerOf(1))], signal)
}

/** Makes earlier releases refuse a target. Call it before a backup with private pins is finished. */
export async function markPrivatePins(target: Target, signal: AbortSignal): Promise<void> {
  const { version } = parseObject(await readFile(target, MARKER_PATH, signal)) ?? {}
  if (version === 1) await target.put(MARKER_PATH, [Buffer.from(markerOf(FORMAT_VERSION))], signal)
}

async function isPrepared(target: Target, signal: AbortSignal): Promise<boolean> {
  const bytes = await target.get(MARKER_PATH, signal)
  if (bytes === undefined) return false
  const { format, version } = parseObject(bytes) ?? {}
  if (format === 'quorate-backup' && (version === 1 || version === FORMAT_VERSION)) return true
  if (format === 'quorate-backup' && typeof version === 'number' && version > FORMAT_VERSION)
    throw new BackupError(
      `${MARKER_PATH} in ${target.name} names version ${version} of the format, and this release knows version ${FORMAT_VERSION}. Upgrade Quorate`,
      'newer-format'
    )
  throw damaged(target, MARKER_PATH, `it must contain ${markerOf(FORMAT_VERSION).trim()}`)
}

/** Parses the bytes as a JSON object. Returns undefined if they are anything else. */
export function parseObject(bytes: Uint8Array): Record<string, unknown> | undefined {
  const value: unknown = orUndefined(() => JSON.parse(new TextDecoder().decode(bytes)))
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
}

/** Returns the paths in a folder that match a pattern, sorted. */
export async function listPaths(
  target: Target,
  folder: string,
  pattern: RegExp,
  signal: AbortSignal
): Promise<string[]> {
  const paths: string[] = []
  for await (const { path } of target.list(folder, signal)) if (pattern.test(path)) paths.push(path)
  return paths.sort()
}

/** Returns the stored size of every file in the given folders, by path. */
export async function listSizes(
  target: Target,
  folders: readonly string[],
  signal: AbortSignal
): Promise<Map<string, number>> {
  const sizes = new Map<string, number>()
  await each(folders, folders.length, async (folder) => {
    for await (const { path, bytes } of target.list(folder, signal)) sizes.set(path, bytes)
  })
  return sizes
}

/**
 * Returns the size that `target.list` reports for an intact file with `bytes` bytes of content. Encryption makes the
 * stored file larger than its content.
 */
export const storedBytes = (target: Target, bytes: number): number => target.storedBytes?.(bytes) ?? bytes

export const putEmpty = (target: Target, path: string, signal: AbortSignal): Promise<void> =>
  target.putEmpty?.(path, signal) ?? target.put(path, [], signal)

/**
 * Writes a file whose existence matters more than its text, such as a lock. If the target is full, an empty file is
 * written instead.
 */
export async function putFlag(target: Target, path: string, text: string, signal: AbortSignal): Promise<void> {
  try {
    await target.put(path, [Buffer.from(`${text}\n`)], signal)
  } catch (error) {
    if (!isFull(error)) throw error
    await putEmpty(target, path, signal)
  }
}

/**
 * Lists the retired files, which are damaged or about to be deleted. A new backup never relies on them.
 *
 * @returns the paths of each retired file's marks, by the path of the file
 */
export async function listRetired(target: Target, signal: AbortSignal): Promise<Map<string, string[]>> {
  const marks = await listPaths(target, 'retired', RETIRED_PATH, signal)
  return Map.groupBy(marks, (mark) => mark.replace(RETIRED_PATH, '$1/$2'))
}

/**
 * Marks a file as retired, so that new backups do not rely on it.
 *
 * @returns the path of the mark
 */
export async function retire(target: Target, path: string, reason: string, signal: AbortSignal): Promise<string> {
  const mark = `retired/${path.replace('/', '.')}.${randomName()}`
  await putFlag(target, mark, reason, signal)
  return mark
}

/**
 * Records that files are damaged. CAR files and pin files are retired, so the next backup stores their content again
 * and prune then deletes them. A damaged index is deleted immediately, because it can be rebuilt. Other paths are
 * ignored.
 */
export async function reportDamage(target: Target, paths: readonly string[], signal: AbortSignal): Promise<void> {
  const retired = await listRetired(target, signal)
  for (const path of paths) {
    if (INDEX_PATH.test(path)) await target.delete(path, signal)
    else if ((CAR_PATH.test(path) || PINS_PATH.test(path)) && !retired.has(path))
      await retire(target, path, 'damaged', signal)
  }
}
