/** The cluster's own IPNS names as JSON, and the queries of `/names`. */

import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import { integerParameter, parseParameter, type QueryCodec, textParameter } from './query.ts'
import * as s from './shape.ts'

const duration = s.parsed(parseDuration, formatDuration)

const nameValue = {
  /** A path below `/ipfs/` or `/ipns/`. */
  value: s.text,
  // It is a string, because it has 64 bits, which many readers of JSON would round.
  sequence: s.parsed<bigint>(BigInt, String),
  /** How long a resolver may keep the value. */
  ttlMs: s.named('ttl', duration),
  /** How long each record is valid. The leader signs a new one after half of it. */
  lifetimeMs: s.named('lifetime', duration),
  /** When the value was set. */
  publishedMs: s.named('time', s.time),
  expiresAtMs: s.named('expire_at', s.time)
}
/** The newest record of a name. */
export interface NameValue extends s.Shape<typeof nameValue> {}
const nameValueCodec: Codec<NameValue> = s.object('name', nameValue)

const nameAnnouncement = {
  /** `private`: the leader has a private node, so only members resolve the name. `unknown`: the leader does not answer. */
  state: s.oneOf(['announced', 'pending', 'failing', 'private', 'unknown'], 'unknown'),
  announcedMs: s.named('time', s.omissible(s.orUndefined(s.timeOrNever))),
  error: s.omissible(s.unlessBlank(s.text))
}
/** Whether the leader has given the record to the IPFS network. */
export interface NameAnnouncement extends s.Shape<typeof nameAnnouncement> {}
const announcementCodec: Codec<NameAnnouncement> = s.object('name', nameAnnouncement)

const nameContent = {
  state: s.oneOf(['kept', 'not-kept', 'unknown'], 'unknown'),
  /** Why it is not kept, or not known. Empty if it is kept. */
  reason: s.text,
  /** What to do. May be empty. */
  advice: s.text
}
/** Whether the cluster keeps the content to which a name leads. */
export interface NameContent extends s.Shape<typeof nameContent> {}
const contentCodec: Codec<NameContent> = s.object('name', nameContent)

const clusterName = {
  /** Known only in the cluster, such as `blog`. */
  label: s.text,
  /** As it is written after `/ipns/`, like `k51…`. */
  name: s.text,
  /** The same as a peer ID, like `12D3KooW…`. */
  id: s.text,
  keyType: s.text,
  createdMs: s.named('created', s.time),
  /** The newest record. Undefined until the name has a value. */
  published: s.omissible(s.orUndefined(nameValueCodec)),
  /** Only in a list, and only if the name has a value. */
  announcement: s.omissible(s.orUndefined(announcementCodec)),
  /** Only in a list, and only if the name has a value. Earlier releases leave it out. */
  content: s.optional(s.orUndefined(contentCodec))
}
/** A name without its key. */
export interface ClusterName extends s.Shape<typeof clusterName> {}
export const clusterNameCodec: Codec<ClusterName> = s.object('name', clusterName)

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
  },
  schema: s.object('key', { key: s.text }).schema
}
