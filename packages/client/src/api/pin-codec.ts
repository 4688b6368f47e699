/**
 * The JSON of a pin. Its options are members of the same object as its other fields, in IPFS Cluster's order. For every list and map, the reader
 * accepts both null and an empty value, because IPFS Cluster sends both.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#Pin
 */

import { type Codec, DecodeError, encodeJson, type JsonObject, mapToJson, readObject, writeString } from './json.ts'
import * as s from './shape.ts'
import { pinTypes } from './status.ts'
import { formatTime } from './times.ts'
import type { PinMode, PinType } from './types.ts'

function readType(text: string): PinType {
  const type = pinTypes.find((known) => known === text)
  if (type === undefined) throw new SyntaxError(`${JSON.stringify(text)} is not a type of pin`)
  return type
}

function readMetadata(json: unknown, at: string): Record<string, string> {
  const entries = { ...readObject(json ?? {}, at) }
  for (const key in entries) {
    if (typeof entries[key] !== 'string')
      throw new DecodeError(at, `the value of ${JSON.stringify(key)} is not a string`)
  }
  return entries as Record<string, string>
}

/** A map from strings to strings. Pins and their statuses contain such maps. */
export const metadata: s.Field<Readonly<Record<string, string>>> = { ...s.map(s.text), decode: readMetadata }

export const pinOptionFields = {
  /** -1 means every peer. In a request, 0 means the default of the peer. */
  replicationFactorMin: s.integer,
  replicationFactorMax: s.integer,
  name: s.text,
  mode: s.oneOf<PinMode>(['recursive', 'direct'], 'recursive'),
  shardSizeBytes: s.named('shard_size', s.integer),
  /** Peers to prefer when the pin is allocated. Not stored. */
  userAllocations: s.nullable(s.strings(s.peerId)),
  /** Undefined if the pin does not expire. Stored with a precision of seconds. */
  expireAtMs: s.named('expire_at', s.timeOrNever),
  metadata,
  pinUpdate: s.nullable(s.unlessBlank(s.cid)),
  origins: s.strings(s.multiaddr),
  /** The pin cannot be removed until it is unprotected. Pinning the CID again without this option keeps the protection. */
  protected: s.optional<boolean | undefined>(
    s.omitEmpty(s.converted(s.boolean, (isSet) => isSet || undefined, Boolean))
  )
}
export interface PinOptions extends s.Shape<typeof pinOptionFields> {}

const pinFields = {
  cid: s.cid,
  type: s.parsed(readType),
  /** Empty means every peer. */
  allocations: s.strings(s.peerId),
  /** -1 for recursive, 0 for direct. */
  maxDepth: s.integer,
  reference: s.nullable(s.unlessBlank(s.cid)),
  /** When the pin was submitted. */
  timestampMs: s.named('timestamp', s.time)
}
export interface Pin extends PinOptions, s.Shape<typeof pinFields> {
  /** Only in the answer to a change that keeps the content less safely than before, for example by adding an expiry. It is not stored. */
  readonly warning?: string
}

// `protected` is not part of IPFS Cluster's API, so it comes last, and is left out of most pins.
const { protected: protection, ...clusterOptions } = pinOptionFields
const declared: Codec<Pin> = s.object('pin', { ...clusterOptions, ...pinFields, protected: protection })

/**
 * `mode` and `max_depth` say the same, so each stands in for the other. A missing depth must not be read as 0, because that is a direct pin, which
 * does not keep the content below its first block. An unknown mode is read as recursive, as in IPFS Cluster.
 */
function readDepth(json: JsonObject, type: PinType): Pick<Pin, 'mode' | 'maxDepth'> {
  const mode = s.text.decode(json.mode, 'pin.mode')
  const usual = mode === 'direct' || type === 'clusterdag-pin' ? 0 : type === 'shard-pin' ? 1 : -1
  const maxDepth = (json.max_depth ?? null) === null ? usual : s.integer.decode(json.max_depth, 'pin.max_depth')
  const isDirect = mode === '' ? maxDepth === 0 : mode === 'direct'
  return { mode: isDirect ? 'direct' : 'recursive', maxDepth }
}

/**
 * Checks `mode` and `max_depth` of a pin that is to be stored. The decoder does not, because IPFS Cluster sends answers in which they disagree.
 *
 * @throws {DecodeError} if one is invalid, or they contradict each other
 */
export function checkPinDepth(json: JsonObject): void {
  const mode = s.text.decode(json.mode, 'pin.mode')
  if (mode !== '' && mode !== 'recursive' && mode !== 'direct')
    throw new DecodeError('pin.mode', `${JSON.stringify(mode.slice(0, 80))} is neither "recursive" nor "direct"`)
  if ((json.max_depth ?? null) === null) return
  const depth = s.integer.decode(json.max_depth, 'pin.max_depth')
  if (depth < -1) throw new DecodeError('pin.max_depth', `${depth} is less than -1`)
  // IPFS Cluster sets only the depth of the pin that lists the shards.
  if (mode === '' || (mode === 'direct') === (depth === 0) || json.type === 'clusterdag-pin') return
  throw new DecodeError(
    'pin',
    `mode is "${mode}", but max_depth is ${depth}. A direct pin has max_depth 0, and a recursive one -1. Correct or remove one of them`
  )
}

export const pinCodec: Codec<Pin> = {
  ...declared,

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

  decode: (json) => {
    const pin = declared.decode(json)
    const { mode, max_depth: depth } = json as JsonObject
    // Peers send both members, and then there is nothing to fill in.
    const isComplete = mode === pin.mode && depth === pin.maxDepth
    return isComplete ? pin : { ...pin, ...readDepth(json as JsonObject, pin.type) }
  }
}

const warned = s.object('pin', { ...clusterOptions, ...pinFields, protected: protection, warning: s.optional(s.text) })

/** The answer to a request that changes a pin. */
export const changedPinCodec: Codec<Pin> = {
  encode: warned.encode,
  schema: warned.schema,
  decode: (json) => ({ ...warned.decode(json), ...pinCodec.decode(json) })
}
