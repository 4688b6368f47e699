/**
 * The names of the files of a target, and the file that marks it. Only paths that match these patterns are ever read or deleted.
 *
 * The name of a file contains its checksum and a random part, so a name is never used twice. A late deletion thus cannot hit a newer file.
 *
 * @see docs/reference/backup-format.md
 */

import { hash, randomBytes } from 'node:crypto'
import { each, orUndefined } from '@quorate/base'
import { BackupError, isFull } from '../errors.ts'
import type { Target } from '../ports.ts'

/** Files of a few kilobytes are read several at once, because each request to a bucket waits for the network. */
export const SMALL_FILES_AT_ONCE = 16

export const FORMAT_VERSION = 1
export const MARKER_PATH = 'quorate-backup.json'
const MARKER = `{"format":"quorate-backup","version":${FORMAT_VERSION}}\n`

export const CAR_PATH = /^blocks\/([0-9a-f]{64})-[0-9a-f]{16}\.car$/
export const INDEX_PATH = /^index\/[0-9a-f]{64}-[0-9a-f]{16}\.idx$/
export const PINS_PATH = /^pins\/([0-9a-f]{64})-[0-9a-f]{16}\.jsonl\.gz$/
export const MANIFEST_PATH = /^(?:backups|pending)\/(\d{8}-\d{6}-([0-9a-f]{16}))\.json$/
const RETIRED_PATH = /^retired\/(blocks|pins|backups)\.(.+)\.[0-9a-f]{16}$/

/** What an empty disk or a file manager leaves in a folder. */
const HARMLESS = /^(?:lost\+found\/|\.DS_Store$|Thumbs\.db$|desktop\.ini$)/

export const sha256 = (bytes: Uint8Array | string): string => hash('sha256', bytes)
export const randomName = (): string => randomBytes(8).toString('hex')
export const indexPathOf = (car: string): string => `index/${car.slice('blocks/'.length, -'.car'.length)}.idx`
export const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

export const damaged = (target: Target, path: string, reason: string): BackupError =>
  new BackupError(`${path} in ${target.name} is damaged: ${reason}`, 'damaged')

/** @throws {BackupError} `damaged` if the file does not exist */
export async function readFile(target: Target, path: string, signal: AbortSignal, room?: Buffer): Promise<Buffer> {
  const bytes = await target.get(path, signal, room)
  if (bytes === undefined) throw new BackupError(`${path} is missing in ${target.name}`, 'damaged')
  return asBuffer(bytes)
}

/** @throws {BackupError} unless the target has backups in a format that this release reads */
export async function checkFormat(target: Target, signal: AbortSignal): Promise<void> {
  if (await isPrepared(target, signal)) return
  throw new BackupError(`${target.name} has no backups: there is no file ${MARKER_PATH}`, 'not-a-target')
}

/** Marks an empty target. @throws {BackupError} if it has other files, or a newer format */
export async function prepareTarget(target: Target, signal: AbortSignal): Promise<void> {
  if (await isPrepared(target, signal)) return
  for await (const { path } of target.list('', signal)) {
    if (HARMLESS.test(path)) continue
    // Another backup may have prepared it meanwhile.
    if (await isPrepared(target, signal)) return
    throw new BackupError(
      `${target.name} is not empty, and is no target of backups: it has ${JSON.stringify(path)}, but no ${MARKER_PATH}. Choose an empty folder`,
      'not-a-target'
    )
  }
  await target.put(MARKER_PATH, [Buffer.from(MARKER)], signal)
}

async function isPrepared(target: Target, signal: AbortSignal): Promise<boolean> {
  const bytes = await target.get(MARKER_PATH, signal)
  if (bytes === undefined) return false
  const { format, version } = parseObject(bytes) ?? {}
  if (format === 'quorate-backup' && version === FORMAT_VERSION) return true
  if (format === 'quorate-backup' && typeof version === 'number' && version > FORMAT_VERSION)
    throw new BackupError(
      `${MARKER_PATH} in ${target.name} names version ${version} of the format, and this release knows version ${FORMAT_VERSION}. Upgrade Quorate`,
      'newer-format'
    )
  throw damaged(target, MARKER_PATH, `it must contain ${MARKER.trim()}`)
}

/** Undefined unless the bytes are a JSON object. */
export function parseObject(bytes: Uint8Array): Record<string, unknown> | undefined {
  const value: unknown = orUndefined(() => JSON.parse(new TextDecoder().decode(bytes)))
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined
}

/** The sorted paths in a folder that match a pattern. */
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

/** The stored sizes of the files in some folders, by path. */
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

/** The size that the list of a target has for an intact file with so much content. */
export const storedBytes = (target: Target, bytes: number): number => target.storedBytes?.(bytes) ?? bytes

export const putEmpty = (target: Target, path: string, signal: AbortSignal): Promise<void> =>
  target.putEmpty?.(path, signal) ?? target.put(path, [], signal)

/** Writes a file whose existence is all that counts. A full target gets it without the text. */
export async function putFlag(target: Target, path: string, text: string, signal: AbortSignal): Promise<void> {
  try {
    await target.put(path, [Buffer.from(`${text}\n`)], signal)
  } catch (error) {
    if (!isFull(error)) throw error
    await putEmpty(target, path, signal)
  }
}

/** The files that are damaged or about to be deleted, each with the paths of its marks. A new backup never relies on them. */
export async function listRetired(target: Target, signal: AbortSignal): Promise<Map<string, string[]>> {
  const retired = new Map<string, string[]>()
  for (const mark of await listPaths(target, 'retired', RETIRED_PATH, signal)) {
    const path = mark.replace(RETIRED_PATH, '$1/$2')
    retired.set(path, [...(retired.get(path) ?? []), mark])
  }
  return retired
}

/** @returns the path of the mark */
export async function retire(target: Target, path: string, reason: string, signal: AbortSignal): Promise<string> {
  const mark = `retired/${path.replace('/', '.')}.${randomName()}`
  await putFlag(target, mark, reason, signal)
  return mark
}

/**
 * Makes the next backup store the content of these files again. Prune then deletes them. A damaged index is deleted at once, because it can be rebuilt.
 * Other paths are ignored.
 */
export async function reportDamage(target: Target, paths: readonly string[], signal: AbortSignal): Promise<void> {
  const retired = await listRetired(target, signal)
  for (const path of paths) {
    if (INDEX_PATH.test(path)) await target.delete(path, signal)
    else if ((CAR_PATH.test(path) || PINS_PATH.test(path)) && !retired.has(path))
      await retire(target, path, 'damaged', signal)
  }
}
