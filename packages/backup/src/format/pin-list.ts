/**
 * The pins of a backup, as lines of `state export` in several files. A file ends after a line that its CID selects, so a change of one pin changes one file,
 * and backups share the others.
 */

import { promisify } from 'node:util'
import { crc32, gunzip, gzip } from 'node:zlib'
import { errorMessage } from '@quorate/base'
import { cidToBytes } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import type { Target } from '../ports.ts'
import { isIdentity, withRoom } from './block-graph.ts'
import { storedLinks } from './block-index.ts'
import { damaged, PINS_PATH, randomName, readFile, sha256 } from './layout.ts'

const encoder = new TextEncoder()
const LINE_FEED = 0x0a
const AVERAGE_LINES = 2048
/** A file also ends at this length. */
const FULL_BYTES = 4 * 1024 * 1024
const MAX_FILE_BYTES = 64 * 1024 * 1024

/** What a line says about the content of its pin. */
export interface PinRoot {
  readonly cid: string
  readonly name: string
  /** A `meta-pin` needs no blocks, because its shards are pins that have them all. A shard is recursive. */
  readonly needs: 'dag' | 'block' | 'nothing'
  /** A shard, or the list of the shards that IPFS Cluster makes. */
  readonly part?: 'shard' | 'list' | undefined
  /** The next pin of sharded content. */
  readonly reference?: string | undefined
}

/** @throws {SyntaxError} if the line is no pin */
export function pinRoot(line: string): PinRoot {
  const { cid, name, type, max_depth, reference } = (JSON.parse(line) ?? {}) as Record<string, unknown>
  if (typeof cid !== 'string') throw new SyntaxError(`a pin has no CID: ${line.slice(0, 100)}`)
  const needs = type === 'meta-pin' ? 'nothing' : max_depth === 0 ? 'block' : 'dag'
  return {
    cid,
    name: typeof name === 'string' ? name : '',
    needs,
    part: type === 'shard-pin' ? 'shard' : type === 'clusterdag-pin' ? 'list' : undefined,
    reference: typeof reference === 'string' ? reference : undefined
  }
}

/** The binary CIDs at which the stored content of a pin begins: its own, or the links in an identity CID. Undefined if those cannot be read. */
export function rootCids({ cid: text, needs }: PinRoot): Uint8Array[] | undefined {
  if (needs === 'nothing') return []
  const bytes = cidToBytes(text)
  if (!isIdentity(bytes)) return [bytes]
  const cid = CID.decode(bytes)
  return needs === 'block' ? [] : storedLinks(cid, cid.multihash.digest)
}

/** @throws {BackupError} `damaged` */
export async function readPinFile(target: Target, path: string, signal: AbortSignal): Promise<string[]> {
  const file = await readPinBytes(target, path, signal)
  try {
    const text = await promisify(gunzip)(file, { maxOutputLength: MAX_FILE_BYTES })
    return text.toString().split('\n').slice(0, -1)
  } catch (error) {
    throw damaged(target, path, errorMessage(error))
  }
}

/** Checks the file without unpacking it. @throws {BackupError} `damaged` */
export async function readPinBytes(target: Target, path: string, signal: AbortSignal): Promise<Buffer> {
  const file = await readFile(target, path, signal)
  if (sha256(file) !== PINS_PATH.exec(path)?.[1])
    throw damaged(target, path, 'it does not match the checksum in its name')
  return file
}

/** Cuts lines into files. */
export class PinFileCutter {
  /** Not a string, because text that outlives a few collections makes the heap grow. */
  #buffer = new Uint8Array(64 * 1024)
  #length = 0

  /** @returns the text of a file, if this line ends one */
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
  // With a large chunk, the thread pool needs one turn of the event loop for a file.
  const file = await promisify(gzip)(text, { level: 1, chunkSize: 512 * 1024 })
  const checksum = sha256(file)
  return { file, checksum, path: `pins/${checksum}-${randomName()}.jsonl.gz` }
}
