/**
 * Reads the pinset from the consensus data of `ipfs-cluster-service`: the newest snapshot of hashicorp/raft, which that
 * program writes whenever it stops cleanly. The log (`raft.db`) is not read. Called by `cli/state-command.ts`.
 *
 * `snapshots/<id>/state.bin` is a sequence of MessagePack maps with two keys: `k` is the CID in base32, and `v` is the
 * pin in protobuf.
 *
 * @see https://github.com/ipfs-cluster/ipfs-cluster/blob/master/state/dsstate/datastore.go
 * @see https://github.com/ipfs-cluster/ipfs-cluster/blob/master/api/pb/types.proto
 */

import { createReadStream } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { multiaddr } from '@multiformats/multiaddr'
import { fallbackOn, MalformedError } from '@quorate/base'
import { lastValuesOf, valuesOf } from '@quorate/base/protobuf'
import { cidFromBytes, type Pin, type PinType, parsePeerId } from '@quorate/client/api'
import { base32upper } from 'multiformats/bases/base32'
import { base58btc } from 'multiformats/bases/base58'
import { PinFileError } from './pin-json.ts'

export interface IpfsClusterSnapshot {
  readonly folder: string
  /** The index of the last log entry in the snapshot. */
  readonly index: number
  readonly stateBytes: number
}

/** Returns the newest complete snapshot in `raft/`, or undefined if there is none. */
export async function findIpfsClusterSnapshot(raftFolder: string): Promise<IpfsClusterSnapshot | undefined> {
  const snapshots = join(raftFolder, 'snapshots')
  const names = await readdir(snapshots).catch(fallbackOn('ENOENT', []))
  const found: (IpfsClusterSnapshot & { readonly term: number })[] = []
  for (const name of names) {
    if (!/^\d+-\d+-\d+$/.test(name)) continue
    const folder = join(snapshots, name)
    const about = JSON.parse(await readFile(join(folder, 'meta.json'), 'utf8')) as Record<string, unknown>
    found.push({ folder, term: Number(about.Term), index: Number(about.Index), stateBytes: Number(about.Size) })
  }
  return found.sort((a, b) => a.term - b.term || a.index - b.index).at(-1)
}

/** @throws {PinFileError} if the file is damaged or truncated */
export async function* readIpfsClusterSnapshot(snapshot: IpfsClusterSnapshot): AsyncGenerator<readonly Pin[]> {
  const path = join(snapshot.folder, 'state.bin')
  let rest: Buffer = Buffer.alloc(0)
  let readBytes = 0
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: 1024 * 1024 })) {
      readBytes += (chunk as Buffer).length
      rest = Buffer.concat([rest, chunk as Buffer])
      const pins: Pin[] = []
      for (let entry = readEntry(rest); entry !== undefined; entry = readEntry(rest)) {
        pins.push(decodeProtobufPin(entry.key, entry.value))
        rest = rest.subarray(entry.bytes)
      }
      yield pins
    }
  } catch (error) {
    if (!(error instanceof MalformedError || error instanceof SyntaxError)) throw error
    throw new PinFileError(`Cannot read the pins in ${path}: ${error.message}`, { cause: error })
  }
  if (rest.length > 0 || readBytes !== snapshot.stateBytes) {
    throw new PinFileError(
      `Cannot read the pins in ${path}: it has ${readBytes} bytes instead of ${snapshot.stateBytes}`
    )
  }
}

interface Entry {
  readonly key: string
  readonly value: Uint8Array
  /** The size of the encoded entry. */
  readonly bytes: number
}

const MAP_OF_TWO = 0x82
/** The size of the length field for each kind of MessagePack string and binary. */
const LENGTH_BYTES: Readonly<Record<number, number>> = { 217: 1, 218: 2, 219: 4, 196: 1, 197: 2, 198: 4 }

/** Reads one MessagePack map. Returns undefined if `buffer` does not contain the whole map yet. */
function readEntry(buffer: Buffer): Entry | undefined {
  if (buffer.length === 0) return undefined
  if (buffer[0] !== MAP_OF_TWO) throw new MalformedError(`a pin begins with byte ${buffer[0]}`)
  let at = 1
  const next = (): Buffer | undefined => {
    const head = buffer[at]
    if (head === undefined) return undefined
    const lengthBytes = LENGTH_BYTES[head] ?? 0
    if (lengthBytes === 0 && head >> 5 !== 0b101) throw new MalformedError(`a member of a pin begins with byte ${head}`)
    const start = at + 1 + lengthBytes
    if (start > buffer.length) return undefined
    const length = lengthBytes === 0 ? head & 0x1f : buffer.readUIntBE(at + 1, lengthBytes)
    if (start + length > buffer.length) return undefined
    at = start + length
    return buffer.subarray(start, at)
  }
  const members = new Map<string, Buffer>()
  for (let count = 0; count < 2; count++) {
    const [name, value] = [next(), next()]
    if (name === undefined || value === undefined) return undefined
    members.set(name.toString(), value)
  }
  const [key, value] = [members.get('k'), members.get('v')]
  if (key === undefined || value === undefined) throw new MalformedError('a pin has no key or no value')
  return { key: key.toString(), value, bytes: at }
}

/** The pin types, indexed by their number in IPFS Cluster's protobuf. The number 0 is not used. */
const PIN_TYPES: readonly (PinType | undefined)[] = [undefined, 'pin', 'meta-pin', 'clusterdag-pin', 'shard-pin']

function decodeProtobufPin(key: string, bytes: Uint8Array): Pin {
  const pin = readFields(bytes)
  const options = readFields(pin.bytes(6).at(-1) ?? new Uint8Array(0))
  const type = PIN_TYPES[pin.number(2)]
  const cid = cidFromBytes(base32upper.baseDecode(key))
  if (type === undefined) throw new MalformedError(`${cid} has the unknown type ${pin.number(2)}`)
  const maxDepth = unzigzag(pin.number(4))
  return {
    cid,
    type,
    replicationFactorMin: unzigzag(options.number(1)),
    replicationFactorMax: unzigzag(options.number(2)),
    name: options.text(3),
    mode: maxDepth === 0 ? 'direct' : 'recursive',
    shardSizeBytes: options.number(4),
    userAllocations: [],
    expireAtMs: options.number(8) === 0 ? undefined : options.number(8) * 1000,
    // Earlier releases of IPFS Cluster wrote the metadata as a map (field 6), and later ones as a sorted list (field
    // 10).
    metadata: Object.fromEntries(
      [...options.bytes(6), ...options.bytes(10)].map((entry) => {
        const fields = readFields(entry)
        return [fields.text(1), fields.text(2)]
      })
    ),
    pinUpdate: optionalCid(options.bytes(7)),
    origins: options.bytes(9).map((origin) => multiaddr(origin).toString()),
    allocations: pin.bytes(3).map((peer) => parsePeerId(base58btc.baseEncode(peer))),
    maxDepth,
    reference: optionalCid(pin.bytes(5)),
    timestampMs: pin.number(7) * 1000
  }
}

const optionalCid = (found: readonly Uint8Array[]): string | undefined => {
  const bytes = found.at(-1)
  return bytes === undefined || bytes.length === 0 ? undefined : cidFromBytes(bytes)
}

/** Decodes a signed number in protobuf's zigzag encoding, in which 0, 1, 2, 3, … stand for 0, -1, 1, -2, … */
const unzigzag = (value: number): number => (value % 2 === 0 ? value / 2 : -(value + 1) / 2)

interface Fields {
  /** Returns 0 if the field is absent. */
  number(field: number): number
  text(field: number): string
  /** Returns all values of a repeated field. */
  bytes(field: number): readonly Uint8Array[]
}

function readFields(message: Uint8Array): Fields {
  const last = lastValuesOf(message)
  const bytes = (field: number): Uint8Array[] => (last.has(field) ? valuesOf(message, field).toArray() : [])
  return {
    number: (field) => (last.get(field) instanceof Uint8Array ? 0 : Number(last.get(field) ?? 0)),
    text: (field) => Buffer.from(bytes(field).at(-1) ?? []).toString(),
    bytes
  }
}
