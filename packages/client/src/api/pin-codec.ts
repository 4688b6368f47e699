/**
 * The JSON of a pin. Its options are members of the same object as its other fields, in IPFS Cluster's order. For every list and map, the reader
 * accepts both null and an empty value, because IPFS Cluster sends both.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#Pin
 */

import { parseCid, parseMultiaddr, parsePeerId } from './identifiers.ts'
import {
  type Codec,
  DecodeError,
  encodeJson,
  type JsonObject,
  mapToJson,
  readBoolean,
  readInteger,
  readMap,
  readObject,
  readOptional,
  readRequired,
  readString,
  readStrings,
  writeString
} from './json.ts'
import { pinTypes } from './status.ts'
import { formatTime, parseTime } from './times.ts'
import type { Pin, PinType } from './types.ts'

/**
 * `mode` and `max_depth` say the same, so each stands in for the other. A missing depth must not be read as 0, because that is a direct pin, which
 * does not keep the content below its first block. An unknown mode is read as recursive, as in IPFS Cluster.
 */
function readDepth(json: JsonObject, type: PinType, at: string): Pick<Pin, 'mode' | 'maxDepth'> {
  const text = readString(json, 'mode', at)
  const usual = text === 'direct' || type === 'clusterdag-pin' ? 0 : type === 'shard-pin' ? 1 : -1
  const maxDepth = (json.max_depth ?? null) === null ? usual : readInteger(json, 'max_depth', at)
  const isDirect = text === '' ? maxDepth === 0 : text === 'direct'
  return { mode: isDirect ? 'direct' : 'recursive', maxDepth }
}

/**
 * Checks `mode` and `max_depth` of a pin that is to be stored. The decoder does not, because IPFS Cluster sends answers in which they disagree.
 *
 * @throws {DecodeError} if one is invalid, or they contradict each other
 */
export function checkPinDepth(json: JsonObject): void {
  const mode = readString(json, 'mode', 'pin')
  if (mode !== '' && mode !== 'recursive' && mode !== 'direct')
    throw new DecodeError('pin.mode', `${JSON.stringify(mode.slice(0, 80))} is neither "recursive" nor "direct"`)
  if ((json.max_depth ?? null) === null) return
  const depth = readInteger(json, 'max_depth', 'pin')
  if (depth < -1) throw new DecodeError('pin.max_depth', `${depth} is less than -1`)
  // IPFS Cluster sets only the depth of the pin that lists the shards.
  if (mode === '' || (mode === 'direct') === (depth === 0) || json.type === 'clusterdag-pin') return
  throw new DecodeError(
    'pin',
    `mode is "${mode}", but max_depth is ${depth}. A direct pin has max_depth 0, and a recursive one -1. Correct or remove one of them`
  )
}

function readType(text: string): PinType {
  const type = pinTypes.find((known) => known === text)
  if (type === undefined) throw new SyntaxError(`${JSON.stringify(text)} is not a type of pin`)
  return type
}

/** Reads a map from strings to strings. Pins and their statuses contain such maps. */
export function readMetadata(object: Readonly<Record<string, unknown>>, at: string): Record<string, string> {
  return readMap(object, 'metadata', at, (value, key) => {
    if (typeof value === 'string') return value
    throw new DecodeError(`${at}.metadata`, `the value of ${JSON.stringify(key)} is not a string`)
  })
}

export const pinCodec: Codec<Pin> = {
  encode: (pin) => ({
    replication_factor_min: pin.replicationFactorMin,
    replication_factor_max: pin.replicationFactorMax,
    name: pin.name,
    mode: pin.mode,
    shard_size: pin.shardSizeBytes,
    user_allocations: pin.userAllocations.length === 0 ? null : pin.userAllocations,
    expire_at: formatTime(pin.expireAtMs),
    metadata: mapToJson(pin.metadata, (value) => value),
    pin_update: pin.pinUpdate ?? null,
    origins: pin.origins,
    cid: pin.cid,
    type: pin.type,
    allocations: pin.allocations,
    max_depth: pin.maxDepth,
    reference: pin.reference ?? null,
    timestamp: formatTime(pin.timestampMs),
    // Not part of IPFS Cluster's API, so it is left out of most pins.
    protected: pin.protected || undefined
  }),

  encodeLine: (pin) => {
    const { userAllocations } = pin
    const options =
      `"replication_factor_min":${pin.replicationFactorMin},"replication_factor_max":${pin.replicationFactorMax}` +
      `,"name":${writeString(pin.name)},"mode":"${pin.mode}","shard_size":${pin.shardSizeBytes}` +
      `,"user_allocations":${userAllocations.length === 0 ? 'null' : encodeJson(userAllocations)}` +
      `,"expire_at":"${formatTime(pin.expireAtMs)}","metadata":${encodeJson(mapToJson(pin.metadata, (value) => value))}` +
      `,"pin_update":${encodeJson(pin.pinUpdate ?? null)},"origins":${encodeJson(pin.origins)}`
    const rest =
      `"cid":"${pin.cid}","type":"${pin.type}","allocations":${encodeJson(pin.allocations)},"max_depth":${pin.maxDepth}` +
      `,"reference":${encodeJson(pin.reference ?? null)},"timestamp":"${formatTime(pin.timestampMs)}"`
    return `{${options},${rest}${pin.protected ? ',"protected":true' : ''}}`
  },

  decode: (value) => {
    const at = 'pin'
    const json = readObject(value, at)
    const cid = readRequired(json, 'cid', at, parseCid)
    const type = readRequired(json, 'type', at, readType)
    const { mode, maxDepth } = readDepth(json, type, at)
    return {
      replicationFactorMin: readInteger(json, 'replication_factor_min', at),
      replicationFactorMax: readInteger(json, 'replication_factor_max', at),
      name: readString(json, 'name', at),
      mode,
      shardSizeBytes: readInteger(json, 'shard_size', at),
      userAllocations: readStrings(json, 'user_allocations', at, parsePeerId),
      expireAtMs: readOptional(json, 'expire_at', at, parseTime),
      metadata: readMetadata(json, at),
      pinUpdate: readOptional(json, 'pin_update', at, parseCid),
      origins: readStrings(json, 'origins', at, parseMultiaddr),
      cid,
      type,
      allocations: readStrings(json, 'allocations', at, parsePeerId),
      maxDepth,
      reference: readOptional(json, 'reference', at, parseCid),
      timestampMs: readOptional(json, 'timestamp', at, parseTime) ?? 0,
      ...(readBoolean(json, 'protected', at) && { protected: true })
    }
  }
}
