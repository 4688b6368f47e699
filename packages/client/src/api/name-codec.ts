/** The cluster's own IPNS names as JSON, and the queries of `/names`. */

import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError, readObject, readOptional, readRequired, readString } from './json.ts'
import { integerParameter, parseParameter, type QueryCodec, textParameter } from './query.ts'
import { formatTime, parseTime } from './times.ts'
import type { PeerIdString } from './types.ts'

/** A name without its key. */
export interface ClusterName {
  /** Known only in the cluster, such as `blog`. */
  readonly label: string
  /** As it is written after `/ipns/`, like `k51…`. */
  readonly name: string
  /** The same as a peer ID, like `12D3KooW…`. */
  readonly id: PeerIdString
  readonly keyType: string
  readonly createdMs: number
  /** The newest record. Undefined until the name has a value. */
  readonly published?: NameValue | undefined
  /** Only in a list, and only if the name has a value. */
  readonly announcement?: NameAnnouncement | undefined
  /** Only in a list, and only if the name has a value. Earlier releases leave it out. */
  readonly content?: NameContent | undefined
}

const contentStates = ['kept', 'not-kept', 'unknown'] as const

/** Whether the cluster keeps the content to which a name leads. */
export interface NameContent {
  readonly state: (typeof contentStates)[number]
  /** Why it is not kept, or not known. Empty if it is kept. */
  readonly reason: string
  /** What to do. May be empty. */
  readonly advice: string
}

/** The newest record of a name. */
export interface NameValue {
  /** A path below `/ipfs/` or `/ipns/`. */
  readonly value: string
  readonly sequence: bigint
  /** How long a resolver may keep the value. */
  readonly ttlMs: number
  /** How long each record is valid. The leader signs a new one after half of it. */
  readonly lifetimeMs: number
  /** When the value was set. */
  readonly publishedMs: number
  readonly expiresAtMs: number
}

const announcementStates = ['announced', 'pending', 'failing', 'private', 'unknown'] as const

/** Whether the leader has given the record to the IPFS network. */
export interface NameAnnouncement {
  /** `private`: the leader has a private node, so only members resolve the name. `unknown`: the leader does not answer. */
  readonly state: (typeof announcementStates)[number]
  readonly announcedMs?: number | undefined
  readonly error?: string | undefined
}

const at = 'name'

function decodeValue(value: unknown): NameValue {
  const json = readObject(value, at)
  return {
    value: readString(json, 'value', at),
    sequence: readRequired(json, 'sequence', at, BigInt),
    ttlMs: readRequired(json, 'ttl', at, parseDuration),
    lifetimeMs: readRequired(json, 'lifetime', at, parseDuration),
    publishedMs: readOptional(json, 'time', at, parseTime) ?? 0,
    expiresAtMs: readOptional(json, 'expire_at', at, parseTime) ?? 0
  }
}

function decodeAnnouncement(value: unknown): NameAnnouncement {
  const json = readObject(value, at)
  return {
    state: announcementStates.find((state) => state === json.state) ?? 'unknown',
    announcedMs: readOptional(json, 'time', at, parseTime),
    error: readOptional(json, 'error', at, String)
  }
}

function decodeContent(value: unknown): NameContent {
  const json = readObject(value, at)
  return {
    state: contentStates.find((state) => state === json.state) ?? 'unknown',
    reason: readString(json, 'reason', at),
    advice: readString(json, 'advice', at)
  }
}

export const clusterNameCodec: Codec<ClusterName> = {
  encode: ({ label, name, id, keyType, createdMs, published, announcement, content }) => ({
    label,
    name,
    id,
    key_type: keyType,
    created: formatTime(createdMs),
    published: published && {
      value: published.value,
      // It has 64 bits, which many readers of JSON would round.
      sequence: String(published.sequence),
      ttl: formatDuration(published.ttlMs),
      lifetime: formatDuration(published.lifetimeMs),
      time: formatTime(published.publishedMs),
      expire_at: formatTime(published.expiresAtMs)
    },
    announcement: announcement && {
      state: announcement.state,
      time: announcement.announcedMs === undefined ? undefined : formatTime(announcement.announcedMs),
      error: announcement.error
    },
    content: content && { state: content.state, reason: content.reason, advice: content.advice }
  }),
  decode: (value) => {
    const json = readObject(value, at)
    return {
      label: readString(json, 'label', at),
      name: readRequired(json, 'name', at, String),
      id: readString(json, 'id', at),
      keyType: readString(json, 'key_type', at),
      createdMs: readOptional(json, 'created', at, parseTime) ?? 0,
      published: json.published === undefined ? undefined : decodeValue(json.published),
      announcement: json.announcement === undefined ? undefined : decodeAnnouncement(json.announcement),
      ...(json.content !== undefined && { content: decodeContent(json.content) })
    }
  }
}

/** @throws {BadRequestError} if the parameter is none of the words */
function choiceParameter<T extends string>(query: URLSearchParams, name: string, words: readonly T[]): T | undefined {
  const text = textParameter(query, name)
  const word = words.find((known) => known === text)
  if (word !== undefined || text === '') return word
  throw new BadRequestError(`${name} must be ${words.join(' or ')}, not ${JSON.stringify(text.slice(0, 80))}`)
}

function durationParameter(query: URLSearchParams, name: string): number | undefined {
  const text = textParameter(query, name)
  return text === '' ? undefined : parseParameter(text, `parameter ${name} invalid`, parseDuration)
}

const given = (parameters: Readonly<Record<string, string | number | undefined>>): URLSearchParams =>
  new URLSearchParams(
    Object.entries(parameters).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, String(value)] as [string, string]]
    )
  )

export interface NewKey {
  /** @default ed25519 */
  readonly keyType?: 'ed25519' | 'rsa' | undefined
  /** Of an RSA key. @default 2048 */
  readonly bits?: number | undefined
}

/** The parameters are those of Kubo's `key gen`. */
export const newKeyQuery: QueryCodec<NewKey> = {
  read: (query) => ({
    keyType: choiceParameter(query, 'type', ['ed25519', 'rsa']),
    bits: textParameter(query, 'size') === '' ? undefined : integerParameter(query, 'size', 0)
  }),
  write: ({ keyType, bits }) => given({ type: keyType, size: bits })
}

export interface RecordTimes {
  /** How long a resolver may keep the value. @default that of the last record, or one minute */
  readonly ttlMs?: number | undefined
  /** How long each record is valid. @default that of the last record, or 48 hours */
  readonly lifetimeMs?: number | undefined
}

export interface NamePublishQuery extends RecordTimes {
  /** A CID or a path. */
  readonly value: string
}

export const namePublishQuery: QueryCodec<NamePublishQuery> = {
  read: (query) => ({
    value: textParameter(query, 'value'),
    ttlMs: durationParameter(query, 'ttl'),
    lifetimeMs: durationParameter(query, 'lifetime')
  }),
  write: ({ value, ttlMs, lifetimeMs }) =>
    given({
      value,
      ttl: ttlMs === undefined ? undefined : formatDuration(ttlMs),
      lifetime: lifetimeMs === undefined ? undefined : formatDuration(lifetimeMs)
    })
}

export const nameRenameQuery: QueryCodec<{ readonly to: string }> = {
  read: (query) => ({ to: textParameter(query, 'to') }),
  write: ({ to }) => given({ to })
}

/** The formats of `ipfs key export`. The first is the default. */
export const keyFormats = ['libp2p-protobuf-cleartext', 'pem-pkcs8-cleartext'] as const
export type KeyFileFormat = (typeof keyFormats)[number]

export const keyFormatQuery: QueryCodec<{ readonly format: KeyFileFormat }> = {
  read: (query) => ({ format: choiceParameter(query, 'format', keyFormats) ?? keyFormats[0] }),
  write: ({ format }) => given({ format })
}

/** An RSA key of 8192 bits takes 13 kB as PEM in UTF-16. */
export const maxKeyFileBytes = 16 * 1024

/** The bytes of a key file, in base64. An error never quotes them. */
export const keyFileCodec: Codec<Uint8Array> = {
  encode: (bytes) => ({ key: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) }),
  decode: (value) => {
    const text = (value as { key?: unknown } | null | undefined)?.key
    try {
      if (typeof text === 'string') return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
    } catch {
      // Reported below.
    }
    throw new DecodeError('key', 'expected the key file in base64')
  }
}
