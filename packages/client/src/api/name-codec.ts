/** The JSON formats of the cluster's own IPNS names, and the query parameters of the `/names` routes. */

import { formatDuration, parseDuration } from './durations.ts'
import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import { integerParameter, type QueryCodec, textParameter } from './query.ts'
import { type Parameter, queryOf, queryOptional, unlessAbsent } from './routes/query-of.ts'
import * as s from './shape.ts'

const duration = s.parsed(parseDuration, formatDuration)

const nameValue = {
  /** The path that the name points to. It begins with `/ipfs/` or `/ipns/`. */
  value: s.text,
  // The sequence number is a string in JSON, because many JSON parsers would round a 64-bit number.
  sequence: s.parsed<bigint>(BigInt, String),
  /** How long a resolver may cache the value. */
  ttlMs: s.named('ttl', duration),
  /** How long each signed record is valid. The leader signs a new record when half of this time has passed. */
  lifetimeMs: s.named('lifetime', duration),
  /** When the value was set. */
  publishedMs: s.named('time', s.time),
  expiresAtMs: s.named('expire_at', s.time)
}
/** The latest IPNS record of a name. */
export interface NameValue extends s.Shape<typeof nameValue> {}
const nameValueCodec: Codec<NameValue> = s.object('name', nameValue)

const nameAnnouncement = {
  /**
   * `private` means that the leader's IPFS node is private, so only members can resolve the name. `unknown` means that
   * the leader did not respond.
   */
  state: s.oneOf(['announced', 'pending', 'failing', 'private', 'unknown'], 'unknown'),
  announcedMs: s.named('time', s.omissible(s.orUndefined(s.timeOrNever))),
  error: s.omissible(s.unlessBlank(s.text))
}
/** Whether the leader has announced a name's record to the IPFS network. */
export interface NameAnnouncement extends s.Shape<typeof nameAnnouncement> {}
const announcementCodec: Codec<NameAnnouncement> = s.object('name', nameAnnouncement)

const nameContent = {
  state: s.oneOf(['kept', 'not-kept', 'unknown'], 'unknown'),
  /** Why the content is not kept, or why its state is unknown. Empty if it is kept. */
  reason: s.text,
  /** What the user should do about it. May be empty. */
  advice: s.text
}
/** Whether the cluster keeps the content that a name points to. */
export interface NameContent extends s.Shape<typeof nameContent> {}
const contentCodec: Codec<NameContent> = s.object('name', nameContent)

const clusterName = {
  /** A short name, such as `blog`, that is used only within the cluster. */
  label: s.text,
  /** The IPNS name as it is written after `/ipns/`, such as `k51…`. */
  name: s.text,
  /** The same IPNS name written as a peer ID, such as `12D3KooW…`. */
  id: s.text,
  keyType: s.text,
  createdMs: s.named('created', s.time),
  /** The latest record. Undefined until a value has been published. */
  published: s.omissible(s.orUndefined(nameValueCodec)),
  /**
   * Whether the record has been announced. Present only when names are listed, and only for a name that has a value.
   */
  announcement: s.omissible(s.orUndefined(announcementCodec)),
  /**
   * Whether the cluster keeps the name's content. Present only when names are listed, and only for a name that has a
   * value.
   */
  content: s.optional(s.orUndefined(contentCodec)),
  /** Present only in the answer to a change of the value that has made private content public. */
  warning: s.optional(s.text)
}
/** An IPNS name of the cluster, without its private key. */
export interface ClusterName extends s.Shape<typeof clusterName> {}
export const clusterNameCodec: Codec<ClusterName> = s.object('name', clusterName)

/**
 * Reads a parameter that must be one of `words`. Returns undefined if it is absent.
 *
 * @throws {BadRequestError} for any other value
 */
function choiceParameter<T extends string>(query: URLSearchParams, name: string, words: readonly T[]): T | undefined {
  const text = textParameter(query, name)
  const word = words.find((known) => known === text)
  if (word !== undefined || text === '') return word
  throw new BadRequestError(`${name} must be ${words.join(' or ')}, not ${JSON.stringify(text.slice(0, 80))}`)
}

/** Declares a parameter that `read` reads, and that is omitted if its value is undefined. */
const parameter = <T>(name: string, read: (query: URLSearchParams, name: string) => T): Parameter<T> => ({
  name,
  type: 'string',
  read: (query) => read(query, name),
  write: (value) => (value === undefined ? undefined : String(value))
})

export interface NewKey {
  /** @default ed25519 */
  readonly keyType?: 'ed25519' | 'rsa' | undefined
  /**
   * The size of an RSA key in bits.
   *
   * @default 2048
   */
  readonly bits?: number | undefined
}

/** The query for creating a key. Its parameters are the same as in Kubo's `key gen`. */
export const newKeyQuery: QueryCodec<NewKey> = queryOf<NewKey>({
  keyType: parameter('type', (query, name) => choiceParameter(query, name, ['ed25519', 'rsa'])),
  bits: unlessAbsent(parameter('size', (query, name) => integerParameter(query, name, 0)))
})

export interface RecordTimes {
  /**
   * How long a resolver may cache the value.
   *
   * @default the TTL of the previous record, or one minute if there is none
   */
  readonly ttlMs?: number | undefined
  /**
   * How long each signed record is valid.
   *
   * @default the lifetime of the previous record, or 48 hours if there is none
   */
  readonly lifetimeMs?: number | undefined
}

export interface NamePublishQuery extends RecordTimes {
  /** A CID or a path. */
  readonly value: string
}

export const namePublishQuery: QueryCodec<NamePublishQuery> = queryOf<NamePublishQuery>({
  value: parameter('value', textParameter),
  ttlMs: queryOptional('ttl', parseDuration, formatDuration),
  lifetimeMs: queryOptional('lifetime', parseDuration, formatDuration)
})

export const nameRenameQuery: QueryCodec<{ readonly to: string }> = queryOf({ to: parameter('to', textParameter) })

/** The formats of `ipfs key export`. The first is the default. */
export const keyFormats = ['libp2p-protobuf-cleartext', 'pem-pkcs8-cleartext'] as const
export type KeyFileFormat = (typeof keyFormats)[number]

export const keyFormatQuery: QueryCodec<{ readonly format: KeyFileFormat }> = queryOf({
  format: parameter('format', (query, name) => choiceParameter(query, name, keyFormats) ?? keyFormats[0])
})

/** Maximum size of a key file. It allows for an 8192-bit RSA key in a PEM file saved as UTF-16, which takes 13 kB. */
export const maxKeyFileBytes = 16 * 1024

/** Encodes the bytes of a key file in base64. Decoding errors never quote the key. */
export const keyFileCodec: Codec<Uint8Array> = {
  encode: (bytes) => ({ key: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')) }),
  decode: (value) => {
    const text = (value as { key?: unknown } | null | undefined)?.key
    try {
      if (typeof text === 'string') return Uint8Array.from(atob(text), (character) => character.charCodeAt(0))
    } catch {
      // Invalid base64 is reported by the error below.
    }
    throw new DecodeError('key', 'expected the key file in base64')
  },
  schema: s.object('key', { key: s.text }).schema
}
