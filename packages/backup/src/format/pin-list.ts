/**
 * Reads and writes pin files, which list the pins of a backup with one line per pin in the format of `state export`.
 *
 * The list is split into several files, and the split points depend on a hash of each pin's CID. Changing one pin
 * therefore changes only one file, and successive backups share all the other files.
 */

import { promisify } from 'node:util'
import { crc32, gunzip, gzip } from 'node:zlib'
import { errorMessage } from '@quorate/base'
import {
  cidToBytes,
  hasTreeMark,
  isPrivateByDefault,
  type Pin,
  parseTime,
  publicTreeMark,
  resemblesTreePin,
  treeMark
} from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import type { Target } from '../ports.ts'
import { isIdentity, withRoom } from './block-graph.ts'
import { storedLinks } from './block-index.ts'
import { damaged, PINS_PATH, randomName, readFile, sha256 } from './layout.ts'

const encoder = new TextEncoder()
const LINE_FEED = 0x0a
const AVERAGE_LINES = 2048
/** Size at which a pin file is closed even if no CID has caused a split. */
const FULL_BYTES = 4 * 1024 * 1024
const MAX_FILE_BYTES = 64 * 1024 * 1024

/** The fields of a pin that determine which content it needs. */
export interface PinRoot {
  readonly cid: string
  readonly name: string
  /**
   * The content that the pin needs: its whole DAG, only its root block, or nothing. The root of sharded content (a
   * `meta-pin`) needs nothing, because its shards are separate pins that contain all the blocks. A shard needs its
   * whole DAG.
   */
  readonly needs: 'dag' | 'block' | 'nothing'
  /** Set if the pin is a part of sharded content: either a shard, or the list of shards that IPFS Cluster creates. */
  readonly part?: 'shard' | 'list' | undefined
  /** For sharded content, the CID of the next pin in the chain that leads from the root through its parts. */
  readonly reference?: string | undefined
  /** True if the pin stands for a tree of files, and is restored as one. */
  readonly isTree?: true
  /**
   * Set if the pin is private. It is `always` for a tree that is not public, an upload into a tree and a share, which
   * are private in the backups of every release.
   */
  readonly privacy?: 'stated' | 'always'
}

/**
 * Parses one line of a pin file.
 *
 * @throws {SyntaxError} if the line does not describe a pin
 */
export function pinRoot(line: string): PinRoot {
  const json = (JSON.parse(line) ?? {}) as Record<string, unknown>
  const { cid, name, type, max_depth, reference, metadata } = json
  if (typeof cid !== 'string') throw new SyntaxError(`a pin has no CID: ${line.slice(0, 100)}`)
  const needs = type === 'meta-pin' ? 'nothing' : max_depth === 0 ? 'block' : 'dag'
  const pin = { cid, name: typeof name === 'string' ? name : '', metadata: (metadata ?? {}) as Pin['metadata'] }
  const privacy = privacyOf(pin, json)
  return {
    cid,
    name: pin.name,
    needs,
    part: type === 'shard-pin' ? 'shard' : type === 'clusterdag-pin' ? 'list' : undefined,
    reference: typeof reference === 'string' ? reference : undefined,
    ...(hasTreeMark(pin) && { isTree: true }),
    ...(privacy && { privacy })
  }
}

function privacyOf(pin: Pick<Pin, 'cid' | 'name' | 'metadata'>, json: Record<string, unknown>): PinRoot['privacy'] {
  if (hasTreeMark(pin) && /^files(?:$| of )/.test(pin.name))
    return publicTreeMark in pin.metadata ? undefined : 'always'
  // An upload into a tree is saved without its mark. It expires, unlike most pins that users have named so.
  const isUpload =
    pin.name.startsWith('upload') &&
    resemblesTreePin({ name: pin.name, metadata: { ...pin.metadata, [treeMark]: 'upload' } }) &&
    typeof json.expire_at === 'string' &&
    parseTime(json.expire_at) !== undefined
  if (isUpload || (json.private !== false && isPrivateByDefault(pin))) return 'always'
  return json.private === true ? 'stated' : undefined
}

/**
 * Returns the binary CIDs of the top-level blocks that must be stored for a pin. Normally this is the pin's own CID. An
 * identity CID contains its block inline, so the links of that block are returned instead. Returns undefined if those
 * links cannot be read.
 */
export function rootCids({ cid: text, needs }: PinRoot): Uint8Array[] | undefined {
  if (needs === 'nothing') return []
  const bytes = cidToBytes(text)
  if (!isIdentity(bytes)) return [bytes]
  const cid = CID.decode(bytes)
  return needs === 'block' ? [] : storedLinks(cid, cid.multihash.digest)
}

/**
 * Reads, verifies and decompresses a pin file, and returns its lines.
 *
 * @throws {BackupError} `damaged` if the file is missing or corrupt
 */
export async function readPinFile(target: Target, path: string, signal: AbortSignal): Promise<string[]> {
  const file = await readPinBytes(target, path, signal)
  try {
    const text = await promisify(gunzip)(file, { maxOutputLength: MAX_FILE_BYTES })
    return text.toString().split('\n').slice(0, -1)
  } catch (error) {
    throw damaged(target, path, errorMessage(error))
  }
}

/**
 * Reads a pin file and verifies its checksum, without decompressing it.
 *
 * @throws {BackupError} `damaged` if the file is missing or does not match its checksum
 */
export async function readPinBytes(target: Target, path: string, signal: AbortSignal): Promise<Buffer> {
  const file = await readFile(target, path, signal)
  if (sha256(file) !== PINS_PATH.exec(path)?.[1])
    throw damaged(target, path, 'it does not match the checksum in its name')
  return file
}

/** Splits a sequence of pin lines into the contents of pin files. */
export class PinFileCutter {
  /**
   * The lines of the current file. They are kept as bytes, because strings that survive a few garbage collections make
   * the heap grow.
   */
  #buffer = new Uint8Array(64 * 1024)
  #length = 0

  /**
   * Appends a line to the current file.
   *
   * @returns the content of the file if this line completes it, and otherwise undefined
   */
  add(line: string, cid: string): Uint8Array | undefined {
    this.#buffer = withRoom(this.#buffer, this.#length + line.length * 3 + 1)
    this.#length += encoder.encodeInto(line, this.#buffer.subarray(this.#length)).written
    this.#buffer[this.#length++] = LINE_FEED
    return crc32(cid) % AVERAGE_LINES === 0 || this.#length >= FULL_BYTES ? this.cut() : undefined
  }

  cut(): Uint8Array | undefined {
    const text = this.#buffer.slice(0, this.#length)
    this.#length = 0
    return text.length === 0 ? undefined : text
  }
}

export async function packPinFile(text: Uint8Array): Promise<{ file: Buffer; checksum: string; path: string }> {
  // With a large chunk size, the thread pool compresses a whole file in one step instead of waiting for the event loop
  // between chunks.
  const file = await promisify(gzip)(text, { level: 1, chunkSize: 512 * 1024 })
  const checksum = sha256(file)
  return { file, checksum, path: `pins/${checksum}-${randomName()}.jsonl.gz` }
}
