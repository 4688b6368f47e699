/**
 * Reads and writes manifests. A manifest is the file that defines one backup: it lists the files with the backup's
 * pins, and the pins whose content was missing. The ID of a backup consists of its time and the checksum of its
 * manifest.
 */

import { BackupError, isDamage } from '../errors.ts'
import type { ExtraKind, Target } from '../ports.ts'
import { extraKinds } from './extras.ts'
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

/** A pin whose content is not completely stored in the backup. */
export interface MissingPin {
  readonly cid: string
  readonly name: string
  /** The CID of the first missing block. */
  readonly block: string
  /** Why the block is missing, as a clause such as "no peer has it". */
  readonly reason: string
}

/** Maximum number of incomplete pins that a manifest lists. Any further ones appear only in `missingCount`. */
export const MAX_NAMED_PINS = 100_000

export interface BackupInfo {
  /** The ID of the backup, for example `20260314-020000-9f86d081884c7d65`. */
  readonly id: string
  /** When the pinset was read. */
  readonly timeMs: number
  readonly cluster: string
  /** The index in the cluster's log at which the pinset was read. */
  readonly index: number
  readonly pinCount: number
  /** The number of blocks that the backup needs, including blocks shared with other backups. */
  readonly blockCount: number
  readonly bytes: number
  /** True if the backup has the full content of every pin: `missingCount === 0`. */
  readonly isComplete: boolean
  readonly missingCount: number
  readonly extraKinds: readonly ExtraKind[]
  /** The number of IPNS names that the cluster had. Set only if the backup was made without those names. */
  readonly namesLeftOut?: number
}

export interface ManifestContent extends Omit<BackupInfo, 'id' | 'isComplete' | 'extraKinds'> {
  /** The `version` of the `PinsetSnapshot` from which the backup was made. */
  readonly pinsetVersion: string
  /**
   * A checksum over the paths and sizes of this backup's pin files and of all usable CAR files and their indexes. If a
   * later backup computes the same checksum, none of these files has been lost or truncated.
   */
  readonly carsChecksum: string
  readonly pinFiles: readonly string[]
  readonly missing: readonly MissingPin[]
  /**
   * The data saved besides pins and content. `series` is always present if the cluster has versions, follows or denied
   * content. `owners` is always present if the cluster has owners, and `policy` if that has a strict rule.
   */
  readonly extras: Readonly<Partial<Record<ExtraKind | 'series' | 'owners' | 'policy', unknown>>>
}

export interface Manifest extends BackupInfo, ManifestContent {}

/** Tolerated difference between the clocks of two machines. Smaller differences need no special handling. */
const CLOCK_SLACK_MS = 3_600_000

/**
 * True if the backup is dated more than an hour in the future. This means that either the clock of the machine that
 * made it or the local clock is wrong.
 */
export const isAhead = ({ timeMs }: Pick<BackupInfo, 'timeMs'>, nowMs: number): boolean =>
  timeMs > nowMs + CLOCK_SLACK_MS

type Sized = Pick<BackupInfo, 'pinCount' | 'bytes'>

/** True if the later backup has less than half as many pins, or less than half as many bytes, as the earlier one. */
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
  extraKinds: extraKinds.filter((kind) => content.extras[kind] !== undefined)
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

/**
 * Reads and validates a manifest.
 *
 * @throws {BackupError} `damaged` if the file is missing, does not match its checksum, or has an invalid field
 */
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

/**
 * Returns the IDs of all finished backups, oldest first. An ID has the time only to the second, so backups from the
 * same second are in arbitrary order.
 */
export async function listBackupIds(target: Target, signal: AbortSignal): Promise<string[]> {
  const retired = await listRetired(target, signal)
  const paths = await listPaths(target, 'backups', MANIFEST_PATH, signal)
  return paths.filter((path) => !retired.has(path)).map(idOf)
}

/**
 * Expands an abbreviated backup ID. `text` may be a prefix of the whole ID or a prefix of its checksum part.
 *
 * @throws {BackupError} `no-such-backup` unless exactly one ID matches
 */
export function resolveId(target: Target, ids: readonly string[], text: string): string {
  const found = ids.filter((id) => text !== '' && (id.startsWith(text) || id.slice(-16).startsWith(text)))
  if (found.length === 1) return found[0]!
  const count = found.length === 0 ? 'no backup' : `${found.length} backups`
  throw new BackupError(`${target.name} has ${count} with the ID ${JSON.stringify(text)}`, 'no-such-backup')
}

/**
 * Reads the manifest of the backup whose ID or ID prefix is `text`. If `text` is undefined or `latest`, it reads the
 * newest backup, even if that backup is incomplete.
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

/** Reads the manifest of the newest backup. Returns undefined if there is no backup or that manifest is damaged. */
export async function newestBackup(target: Target, signal: AbortSignal): Promise<Manifest | undefined> {
  try {
    return await findBackup(target, undefined, signal)
  } catch (error) {
    if (isDamage(error) || (error instanceof BackupError && error.code === 'no-such-backup')) return undefined
    throw error
  }
}
