/**
 * The JSON format of a pin. The pin's options and its other fields are members of one flat object, in the same order as
 * in IPFS Cluster. The decoder accepts both null and an empty value for every list and map, because IPFS Cluster sends
 * both.
 *
 * @see https://pkg.go.dev/github.com/ipfs-cluster/ipfs-cluster/api#Pin
 */

import { type Codec, DecodeError, encodeJson, type JsonObject, mapToJson, readObject, writeString } from './json.ts'
import { isPrivate, isPrivateByDefault } from './privacy.ts'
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

/** The field for a pin's metadata, which maps strings to strings. The status of a pin has the same field. */
export const metadata: s.Field<Readonly<Record<string, string>>> = { ...s.map(s.text), decode: readMetadata }

export const pinOptionFields = {
  /**
   * The minimum number of copies. For this and the maximum, -1 means a copy on every peer. In a request, 0 selects the
   * peer's default.
   */
  replicationFactorMin: s.integer,
  replicationFactorMax: s.integer,
  name: s.text,
  mode: s.oneOf<PinMode>(['recursive', 'direct'], 'recursive'),
  shardSizeBytes: s.named('shard_size', s.integer),
  /** The peers to prefer when the pin is allocated. This option is not stored with the pin. */
  userAllocations: s.nullable(s.strings(s.peerId)),
  /** When the pin expires, or undefined if it never does. The time is stored with a precision of one second. */
  expireAtMs: s.named('expire_at', s.timeOrNever),
  metadata,
  pinUpdate: s.nullable(s.unlessBlank(s.cid)),
  origins: s.strings(s.multiaddr),
  /** Whether the pin is protected against removal. Pinning the CID again without this option keeps the protection. */
  protected: s.optional<boolean | undefined>(
    s.omitEmpty(s.converted(s.boolean, (isSet) => isSet || undefined, Boolean))
  ),
  /**
   * Whether strangers are refused the content. In a request, `false` publishes it. Without this option, a pin keeps its
   * privacy, and a new pin is private if the cluster holds its content only privately. Read it with `isPrivate`.
   */
  private: s.optional<boolean | undefined>(s.converted(s.boolean, (isSet): boolean | undefined => isSet, Boolean))
}
export interface PinOptions extends s.Shape<typeof pinOptionFields> {
  /**
   * Set by a peer on a private pin of content that came from outside the cluster, for which strangers may be asked. It
   * is no part of the JSON format.
   */
  readonly isForeign?: true | undefined
}

const pinFields = {
  cid: s.cid,
  type: s.parsed(readType),
  /** The peers that must hold the content. An empty list means every peer. */
  allocations: s.strings(s.peerId),
  /** How deep the DAG is pinned: -1 for a recursive pin, and 0 for a direct pin. */
  maxDepth: s.integer,
  reference: s.nullable(s.unlessBlank(s.cid)),
  /** When the pin was submitted. */
  timestampMs: s.named('timestamp', s.time)
}
export interface Pin extends PinOptions, s.Shape<typeof pinFields> {
  /**
   * A warning that a change has made the pin less safe, for example by adding an expiry. It appears only in the
   * response to that change, and is not stored.
   */
  readonly warning?: string
  /**
   * Set by a peer on a public pin that only the trash of an owner keeps. It is placed like any public pin, but
   * publishes nothing. It is no part of the JSON format.
   */
  readonly isRemoved?: true | undefined
}

// `protected` and `private` are not part of IPFS Cluster's API, so they are written last, and only if they apply.
const { protected: protection, private: privacy, ...clusterOptions } = pinOptionFields
const allFields = { ...clusterOptions, ...pinFields, protected: protection, private: privacy }
const declared: Codec<Pin> = s.object('pin', allFields)

/** Returns the member `private`. An ordinary public pin has none. */
const shownPrivacy = (pin: Pin): boolean | undefined => isPrivate(pin) || (isPrivateByDefault(pin) ? false : undefined)

function withShownPrivacy(pin: Pin): Pin {
  const shown = shownPrivacy(pin)
  return shown === pin.private ? pin : { ...pin, private: shown }
}

/**
 * Reads `mode` and `max_depth`. They express the same thing, so a missing one is derived from the other. A missing
 * depth must not be read as 0, because that would make a direct pin, which keeps only the root block. An unknown mode
 * is read as recursive, as in IPFS Cluster.
 */
function readDepth(json: JsonObject, type: PinType): Pick<Pin, 'mode' | 'maxDepth'> {
  const mode = s.text.decode(json.mode, 'pin.mode')
  const usual = mode === 'direct' || type === 'clusterdag-pin' ? 0 : type === 'shard-pin' ? 1 : -1
  const maxDepth = (json.max_depth ?? null) === null ? usual : s.integer.decode(json.max_depth, 'pin.max_depth')
  const isDirect = mode === '' ? maxDepth === 0 : mode === 'direct'
  return { mode: isDirect ? 'direct' : 'recursive', maxDepth }
}

/**
 * Validates `mode` and `max_depth` of a pin that is about to be stored. The decoder does not do this, because IPFS
 * Cluster sends responses in which the two disagree.
 *
 * @throws {DecodeError} if either is invalid, or if they contradict each other
 */
export function checkPinDepth(json: JsonObject): void {
  const mode = s.text.decode(json.mode, 'pin.mode')
  if (mode !== '' && mode !== 'recursive' && mode !== 'direct')
    throw new DecodeError('pin.mode', `${JSON.stringify(mode.slice(0, 80))} is neither "recursive" nor "direct"`)
  if ((json.max_depth ?? null) === null) return
  const depth = s.integer.decode(json.max_depth, 'pin.max_depth')
  if (depth < -1) throw new DecodeError('pin.max_depth', `${depth} is less than -1`)
  // A `clusterdag-pin`, which lists the shards of a DAG, is exempt, because IPFS Cluster sets its depth but not its
  // mode.
  if (mode === '' || (mode === 'direct') === (depth === 0) || json.type === 'clusterdag-pin') return
  throw new DecodeError(
    'pin',
    `mode is "${mode}", but max_depth is ${depth}. A direct pin has max_depth 0, and a recursive one -1. Correct or remove one of them`
  )
}

/** Writes the members of a pin as JSON text, several times as fast as the declared codec. */
function writeMembers(pin: Pin): string {
  const { userAllocations, metadata: entries } = pin
  const shown = shownPrivacy(pin)
  const metadataText = Object.keys(entries).length === 0 ? '{}' : encodeJson(mapToJson(entries, (value) => value))
  return (
    `"replication_factor_min":${pin.replicationFactorMin},"replication_factor_max":${pin.replicationFactorMax}` +
    `,"name":${writeString(pin.name)},"mode":"${pin.mode}","shard_size":${pin.shardSizeBytes}` +
    `,"user_allocations":${userAllocations.length === 0 ? 'null' : encodeJson(userAllocations)}` +
    `,"expire_at":"${formatTime(pin.expireAtMs)}","metadata":${metadataText}` +
    `,"pin_update":${encodeJson(pin.pinUpdate ?? null)},"origins":${encodeJson(pin.origins)}` +
    `,"cid":"${pin.cid}","type":"${pin.type}","allocations":${encodeJson(pin.allocations)},"max_depth":${pin.maxDepth}` +
    `,"reference":${encodeJson(pin.reference ?? null)},"timestamp":"${formatTime(pin.timestampMs)}"` +
    (pin.protected ? ',"protected":true' : '') +
    (shown === undefined ? '' : `,"private":${shown}`)
  )
}

export const pinCodec: Codec<Pin> = {
  ...declared,
  encode: (pin) => declared.encode(withShownPrivacy(pin)),

  encodeLine: (pin) => `{${writeMembers(pin)}}`,

  decode: (json) => {
    const pin = declared.decode(json)
    const { mode, max_depth: depth } = json as JsonObject
    // Peers normally send both `mode` and `max_depth`, so neither has to be derived.
    const isComplete = mode === pin.mode && depth === pin.maxDepth
    return isComplete ? pin : { ...pin, ...readDepth(json as JsonObject, pin.type) }
  }
}

const warned = s.object('pin', { ...allFields, warning: s.optional(s.text) })

/** The codec for the response to a request that changes a pin. The pin may carry a `warning`. */
export const changedPinCodec: Codec<Pin> = {
  encode: (pin) => warned.encode(withShownPrivacy(pin)),
  encodeLine: (pin) =>
    `{${writeMembers(pin)}${pin.warning === undefined ? '' : `,"warning":${writeString(pin.warning)}`}}`,
  schema: warned.schema,
  decode: (json) => ({ ...warned.decode(json), ...pinCodec.decode(json) })
}
