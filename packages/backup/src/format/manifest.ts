/** The file that makes a backup: it names the pin files, and says what was missing. The ID of a backup is its time and the checksum of this file. */

import { BackupError, isDamage } from '../errors.ts'
import type { ExtraKind, Target } from '../ports.ts'
import {
  damaged,
  listPaths,
  listRetired,
  MANIFEST_PATH,
  PINS_PATH,
  parseObject,
  randomName,
  readFile,
  sha256
} from './layout.ts'

/** A pin whose content is not all in the backup. */
export interface MissingPin {
  readonly cid: string
  readonly name: string
  /** The first block that is lacking. */
  readonly block: string
  /** A clause, such as "no peer has it". */
  readonly reason: string
}

/** More pins with missing content are only counted. */
export const MAX_NAMED_PINS = 100_000

export interface BackupInfo {
  /** For example `20260314-020000-9f86d081884c7d65`. */
  readonly id: string
  /** When the pinset was read. */
  readonly timeMs: number
  readonly cluster: string
  /** The index of the log. */
  readonly index: number
  readonly pinCount: number
  /** All blocks that it needs, also those that it shares with other backups. */
  readonly blockCount: number
  readonly bytes: number
  /** It has the content of every pin: `missingCount === 0`. */
  readonly isComplete: boolean
  readonly missingCount: number
  readonly extraKinds: readonly ExtraKind[]
  /** The number of names that the cluster had, if the backup was made without them. */
  readonly namesLeftOut?: number
}

export interface ManifestContent extends Omit<BackupInfo, 'id' | 'isComplete' | 'extraKinds'> {
  /** The `version` of the snapshot. */
  readonly pinsetVersion: string
  /** A checksum of the paths and sizes of its pin files, and of all usable CAR files and their indexes. While it is the same, no file has gone or was cut. */
  readonly carsChecksum: string
  readonly pinFiles: readonly string[]
  readonly missing: readonly MissingPin[]
  /** `series` is in every backup of a cluster with versions, follows or denials, and `owners` in every one of a cluster with owners. */
  readonly extras: Readonly<Partial<Record<ExtraKind | 'series' | 'owners', unknown>>>
}

export interface Manifest extends BackupInfo, ManifestContent {}

/** Clocks that differ by less are not worth a special case. */
const CLOCK_SLACK_MS = 3_600_000

/** The backup is dated in the future, so its clock or this one is wrong. */
export const isAhead = ({ timeMs }: Pick<BackupInfo, 'timeMs'>, nowMs: number): boolean =>
  timeMs > nowMs + CLOCK_SLACK_MS

type Sized = Pick<BackupInfo, 'pinCount' | 'bytes'>

/** The later backup has less than half of the pins or of the bytes. */
export const hasShrunk = (earlier: Sized, later: Sized): boolean =>
  later.pinCount * 2 < earlier.pinCount || later.bytes * 2 < earlier.bytes

export const manifestPath = (id: string): string => `backups/${id}.json`
export const idOf = (path: string): string => MANIFEST_PATH.exec(path)?.[1] ?? path

export function infoOf(manifest: Manifest): BackupInfo {
  const { pinsetVersion: _a, carsChecksum: _b, pinFiles: _c, missing: _d, extras: _e, ...info } = manifest
  return info
}

export function encodeManifest(content: ManifestContent): { manifest: Manifest; file: Buffer } {
  const time = new Date(content.timeMs).toISOString()
  const json = {
    time,
    cluster: content.cluster,
    index: content.index,
    pin_count: content.pinCount,
    block_count: content.blockCount,
    bytes: content.bytes,
    missing_count: content.missingCount,
    pinset_version: content.pinsetVersion,
    cars_checksum: content.carsChecksum,
    nonce: randomName(),
    pin_files: content.pinFiles,
    missing: content.missing,
    names_left_out: content.namesLeftOut,
    extras: content.extras
  }
  const file = Buffer.from(`${JSON.stringify(json, undefined, 2)}\n`)
  const id = `${time.slice(0, 19).replace(/[-:]/g, '').replace('T', '-')}-${sha256(file).slice(0, 16)}`
  return { manifest: withId(id, content), file }
}

const withId = (id: string, content: ManifestContent): Manifest => ({
  id,
  ...content,
  isComplete: content.missingCount === 0,
  extraKinds: (['names', 'services', 'tokens'] as const).filter((kind) => content.extras[kind] !== undefined)
})

const isText = (value: unknown): value is string => typeof value === 'string'
const isTime = (value: unknown): value is string => isText(value) && Date.parse(value) >= 0
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null
const arePinFiles = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((path) => isText(path) && PINS_PATH.test(path))
const areMissingPins = (value: unknown): value is MissingPin[] =>
  Array.isArray(value) &&
  value.every((pin) => isObject(pin) && [pin.cid, pin.name, pin.block, pin.reason].every(isText))

/** @throws {BackupError} `damaged` */
export async function readManifest(target: Target, path: string, signal: AbortSignal): Promise<Manifest> {
  const file = await readFile(target, path, signal)
  if (sha256(file).slice(0, 16) !== MANIFEST_PATH.exec(path)?.[2])
    throw damaged(target, path, 'it does not match the checksum in its name')
  const json = parseObject(file)
  const field = <T>(key: string, isValid: (value: unknown) => value is T): T => {
    const value = json?.[key]
    if (isValid(value)) return value
    throw damaged(target, path, `its field "${key}" is invalid`)
  }
  return withId(idOf(path), {
    timeMs: Date.parse(field('time', isTime)),
    cluster: field('cluster', isText),
    index: field('index', isCount),
    pinCount: field('pin_count', isCount),
    blockCount: field('block_count', isCount),
    bytes: field('bytes', isCount),
    missingCount: field('missing_count', isCount),
    pinsetVersion: field('pinset_version', isText),
    carsChecksum: field('cars_checksum', isText),
    pinFiles: field('pin_files', arePinFiles),
    missing: field('missing', areMissingPins),
    ...(json?.names_left_out !== undefined && { namesLeftOut: field('names_left_out', isCount) }),
    extras: field('extras', isObject)
  })
}

/** The IDs of all finished backups, in the order of their seconds. */
export async function listBackupIds(target: Target, signal: AbortSignal): Promise<string[]> {
  const retired = await listRetired(target, signal)
  const paths = await listPaths(target, 'backups', MANIFEST_PATH, signal)
  return paths.filter((path) => !retired.has(path)).map(idOf)
}

/** Finds the ID that begins or whose checksum begins with the text. @throws {BackupError} `no-such-backup` */
export function resolveId(target: Target, ids: readonly string[], text: string): string {
  const found = ids.filter((id) => text !== '' && (id.startsWith(text) || id.slice(-16).startsWith(text)))
  if (found.length === 1) return found[0]!
  const count = found.length === 0 ? 'no backup' : `${found.length} backups`
  throw new BackupError(`${target.name} has ${count} with the ID ${JSON.stringify(text)}`, 'no-such-backup')
}

/**
 * Reads a backup by its ID or the beginning of it. Without one, or for `latest`, it reads the newest, whether that is complete or not.
 *
 * @throws {BackupError} `no-such-backup` or `damaged`
 */
export async function findBackup(target: Target, text: string | undefined, signal: AbortSignal): Promise<Manifest> {
  const ids = await listBackupIds(target, signal)
  if (text !== undefined && text !== 'latest')
    return await readManifest(target, manifestPath(resolveId(target, ids, text)), signal)
  const second = ids.at(-1)?.slice(0, -16)
  if (second === undefined) throw new BackupError(`${target.name} has no finished backup`, 'no-such-backup')
  let newest: Manifest | undefined
  for (const id of ids.filter((other) => other.startsWith(second))) {
    const manifest = await readManifest(target, manifestPath(id), signal)
    if (manifest.timeMs >= (newest?.timeMs ?? 0)) newest = manifest
  }
  return newest!
}

/** Like `findBackup` for the newest. Undefined if there is none, or if it is damaged. */
export async function newestBackup(target: Target, signal: AbortSignal): Promise<Manifest | undefined> {
  try {
    return await findBackup(target, undefined, signal)
  } catch (error) {
    if (isDamage(error) || (error instanceof BackupError && error.code === 'no-such-backup')) return undefined
    throw error
  }
}
