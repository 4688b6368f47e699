/**
 * Factories for the {@link Field}s of `service.json`, one for each type of value: durations, numbers, texts, lists,
 * addresses, sizes and maps. The tables in `sections/` are built from them.
 *
 * In an environment variable, the items of a list are separated by commas, and a map is written `k:v,k2:v2`. Booleans
 * and integers are parsed as Go's `strconv` parses them.
 */

import { isAbsolute, join } from 'node:path'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { errorMessage, orUndefined } from '@quorate/base'
import { parseSize } from '@quorate/base/format-bytes'
import { type AccessRole, accessRoles, formatDuration, parseHumanDuration } from '@quorate/client/api'
import * as z from 'zod'
import { isHost, joinAddressFault } from './addresses/join-address.ts'
import { isLookup, lookupFault, ONLY_LOCAL, splitJoinList } from './addresses/join-lookup.ts'
import { peerIdOf } from './addresses/peer-address.ts'
import { faultOf } from './errors.ts'
import type { Field, FieldContext, FieldOptions, JsonObject, JsonValue } from './field.ts'

const isEmptyText = (value: JsonValue) => value === ''

/**
 * Creates a field. Unless `type` overrides this, the text of an environment variable is used unchanged, and null is the
 * only value that selects the default.
 */
export function field<Value>(
  fallback: Field<Value>['fallback'],
  meaning: string,
  type: Pick<Field<Value>, 'schema' | 'allowed' | 'options'> &
    Partial<Pick<Field<Value>, 'fromText' | 'isAbsent' | 'finish'>>
): Field<Value> {
  return { kind: 'field', fallback, meaning, fromText: (text) => text, isAbsent: () => false, ...type }
}

/**
 * Returns a schema for strings that rejects a string if `faultIn` returns a reason. That reason becomes the message.
 */
const textWithout = (faultIn: (text: string) => string | undefined) =>
  z.string().superRefine((value, context) => {
    const message = faultIn(value)
    if (message !== undefined) context.addIssue({ code: 'custom', message })
  })

/**
 * The default cap on durations, 24 days. A Node.js timer fires immediately if its delay exceeds 2^31 ms (about 24.8
 * days), and some callers add a few seconds to the configured value.
 */
const LONGEST_MS = 24 * 24 * 3_600_000

/**
 * A duration in Go's syntax, such as `1m30s`, converted to milliseconds. An empty text selects the default. A value
 * above `longestMs` (24 days by default) is reduced to that limit. Zero is allowed only with the option `zero`.
 */
export function duration(
  fallback: string,
  meaning: string,
  {
    zero = false,
    minMs,
    longestMs = LONGEST_MS,
    ...options
  }: FieldOptions & { readonly zero?: boolean; readonly minMs?: number; readonly longestMs?: number } = {}
): Field<number> {
  const limit = minMs === undefined ? (zero ? '0s or more' : 'more than 0s') : `${formatDuration(minMs)} or more`
  const schema = z.string().transform((text, context) => {
    let reason: string | undefined
    try {
      const value = parseHumanDuration(text)
      // The value is rounded up, because `AbortSignal.timeout` throws for a fractional number of milliseconds.
      if (value >= (minMs ?? 0) && (zero || value > 0)) return Math.min(Math.ceil(value), longestMs)
    } catch (error) {
      reason = errorMessage(error)
    }
    context.addIssue({ code: 'custom', ...(reason === undefined ? {} : { message: reason }) })
    return z.NEVER
  })
  return field(fallback, meaning, {
    options,
    schema,
    allowed: `a duration such as "1m30s" or "200ms", ${limit}`,
    isAbsent: isEmptyText
  })
}

/** A whole number within bounds. */
export function integer(
  fallback: number,
  meaning: string,
  {
    min = Number.MIN_SAFE_INTEGER,
    max = Number.MAX_SAFE_INTEGER,
    zeroIsDefault = false,
    ...options
  }: FieldOptions & { readonly min?: number; readonly max?: number; readonly zeroIsDefault?: boolean } = {}
): Field<number> {
  const bounds = [
    ...(min === Number.MIN_SAFE_INTEGER ? [] : [`${min} or more`]),
    ...(max === Number.MAX_SAFE_INTEGER ? [] : [`at most ${max}`])
  ]
  return field(fallback, meaning, {
    options,
    schema: z.int().min(min).max(max),
    fromText: (text) => (/^[+-]?\d+$/.test(text) || /^0x[\da-f]+$/i.test(text) ? Number(text) : text),
    allowed: ['a whole number', ...bounds].join(', '),
    isAbsent: (value) => zeroIsDefault && value === 0
  })
}

/** A number from 0 to 1. */
export function fraction(fallback: number, meaning: string, options: FieldOptions = {}): Field<number> {
  return field(fallback, meaning, {
    options,
    schema: z.number().min(0).max(1),
    fromText: (text) => (text.trim() !== '' && Number.isFinite(Number(text)) ? Number(text) : text),
    allowed: 'a number from 0 to 1'
  })
}

const truths: ReadonlyMap<string, boolean> = new Map([
  ...['1', 't', 'T', 'TRUE', 'true', 'True'].map((text) => [text, true] as const),
  ...['0', 'f', 'F', 'FALSE', 'false', 'False'].map((text) => [text, false] as const)
])

export function boolean(fallback: boolean, meaning: string, options: FieldOptions = {}): Field<boolean> {
  return field(fallback, meaning, {
    options,
    schema: z.boolean(),
    fromText: (text) => truths.get(text) ?? text,
    allowed: 'true or false'
  })
}

export function text(
  fallback: string | (() => string),
  meaning: string,
  options: FieldOptions & { readonly emptyIsDefault?: boolean } = {}
): Field<string> {
  const isAbsent = (value: JsonValue): boolean => options.emptyIsDefault === true && value === ''
  return field(fallback, meaning, { options, schema: z.string(), allowed: 'a text', isAbsent })
}

/**
 * An IP address or a host name that other machines can reach, so not a wildcard address. An empty text means that no
 * host is set.
 */
export function host(meaning: string, options: FieldOptions = {}): Field<string> {
  const isReachable = (name: string): boolean => name === '' || (isHost(name) && name !== '0.0.0.0' && name !== '::')
  return {
    ...text('', meaning, options),
    schema: z.string().refine(isReachable),
    allowed: 'an IP address or a host name, without a port'
  }
}

/** One of several words. */
export function choice<const Word extends string>(
  words: readonly [Word, ...Word[]],
  fallback: Word,
  meaning: string,
  options: FieldOptions = {}
): Field<Word> {
  const allowed = words.map((word) => `"${word}"`).join(' or ')
  return field(fallback, meaning, { options, schema: z.enum(words), allowed, isAbsent: isEmptyText })
}

/**
 * The optional path of a file or folder. A relative path is resolved against the configuration folder. The value is
 * undefined if neither the key nor its default names a path.
 */
export function path(fallback: string, meaning: string, options: FieldOptions = {}): Field<string | undefined> {
  return field(fallback, meaning, {
    options,
    schema: z.string().transform((value): string | undefined => value),
    allowed: 'a path, relative to the configuration folder or absolute',
    isAbsent: isEmptyText,
    finish: (value, context) => (value === undefined || value === '' ? undefined : inFolder(value, context))
  })
}

/** Like {@link path}, but for a key with a non-empty default, so that the value is never undefined. */
export function requiredPath(fallback: string, meaning: string, options: FieldOptions = {}): Field<string> {
  return { ...text(fallback, meaning, { ...options, emptyIsDefault: true }), allowed: 'a path', finish: inFolder }
}

/** A list of files. A relative path is relative to the configuration folder. */
export function paths(meaning: string, options: FieldOptions = {}): Field<readonly string[]> {
  return {
    ...texts([], meaning, options),
    schema: z.array(z.string().min(1)).readonly(),
    allowed: 'a list of paths, relative to the configuration folder or absolute',
    finish: (values, context) => values.map((value) => inFolder(value, context))
  }
}

function inFolder(value: string, { folder }: FieldContext): string {
  return isAbsolute(value) ? value : join(folder, value)
}

export const splitList = (text: string): JsonValue => (text === '' ? [] : text.split(',').map((item) => item.trim()))

/** A list of texts. */
export function texts(
  fallback: string[],
  meaning: string,
  { nonEmpty = false, ...options }: FieldOptions & { readonly nonEmpty?: boolean } = {}
): Field<readonly string[]> {
  return field(fallback, meaning, {
    options,
    schema: z
      .array(z.string())
      .min(nonEmpty ? 1 : 0)
      .readonly(),
    fromText: splitList,
    allowed: nonEmpty ? 'a list of texts, not empty' : 'a list of texts'
  })
}

const peerIdText = textWithout((value) => {
  if (orUndefined(() => peerIdFromString(value)) !== undefined) return undefined
  const id = peerIdOf(value)
  const advice = id === undefined ? '' : `, write only the ID at its end, ${id}`
  return `${JSON.stringify(value)} is not one${advice}`
})

/** Peer IDs, or `*` for all peers. */
export function peerIdsOrAll(
  fallback: string[],
  meaning: string,
  options: FieldOptions = {}
): Field<readonly string[]> {
  return {
    ...texts(fallback, meaning, options),
    schema: z.array(z.union([z.literal('*'), peerIdText])).readonly(),
    allowed: 'a list of peer IDs, or ["*"] for all peers'
  }
}

/**
 * A list of peer IDs. Unlike IPFS Cluster, this rejects an invalid ID instead of skipping it. If one of a cluster's
 * initial members were skipped, the cluster could be left without a quorum.
 */
export function peerIds(fallback: string[], meaning: string, options: FieldOptions = {}): Field<readonly string[]> {
  return {
    ...texts(fallback, meaning, options),
    schema: z.array(peerIdText).readonly(),
    allowed: 'a list of peer IDs'
  }
}

const addressText = textWithout(multiaddrFault)

/** Returns the reason why a text is not a multiaddress, or undefined if it is valid. */
export function multiaddrFault(value: string): string | undefined {
  // The library would parse the path after /unix/ as protocols, but any path is valid there.
  if (/^\/unix\/./.test(value)) return undefined
  return faultOf(() => multiaddr(value)) ?? (value === '/' || value === '' ? 'it is empty' : undefined)
}

/** One multiaddress. */
export function address(fallback: string, meaning: string, options: FieldOptions = {}): Field<string> {
  return field(fallback, meaning, { options, schema: addressText, allowed: 'a multiaddress', isAbsent: isEmptyText })
}

/** A list of multiaddresses. A single address may be written as a string instead of a list. */
export function addresses(
  fallback: string[],
  meaning: string,
  { nonEmpty = false, ...options }: FieldOptions & { readonly nonEmpty?: boolean } = {}
): Field<readonly string[]> {
  const list = z.array(addressText).min(nonEmpty ? 1 : 0)
  return field(fallback, meaning, {
    options,
    schema: z.preprocess((value) => (typeof value === 'string' ? [value] : value), list).readonly(),
    fromText: splitList,
    allowed: `a multiaddress or a list of them${nonEmpty ? ', not empty' : ''}`
  })
}

/**
 * A list of nodes to join, in the forms that `join-address.ts` accepts. A single address may be written as a string
 * instead of a list.
 */
export const joinAddresses = (meaning: string): Field<readonly string[]> => joinList(meaning, () => ONLY_LOCAL)

/** Like {@link joinAddresses}, but also accepts the `provider=` and `exec=` entries of `join-lookup.ts`. */
export const joinAddressesOrLookups = (meaning: string): Field<readonly string[]> => ({
  ...joinList(meaning, lookupFault),
  allowed: 'a list of host names, IP addresses, multiaddresses, `provider=aws …` or `exec=COMMAND`'
})

function joinList(meaning: string, faultOfLookup: (text: string) => string | undefined): Field<readonly string[]> {
  const item = textWithout((value) => (isLookup(value) ? faultOfLookup(value) : joinAddressFault(value)))
  return {
    ...texts([], meaning, { omit: true }),
    schema: z.preprocess((value) => (typeof value === 'string' ? [value] : value), z.array(item)).readonly(),
    fromText: splitJoinList,
    allowed: 'a list of host names, IP addresses or multiaddresses'
  }
}

function splitMap(text: string): JsonValue {
  if (text === '') return {}
  const map: JsonObject = {}
  for (const pair of text.split(',')) {
    const at = pair.indexOf(':')
    if (at < 1) return text
    map[pair.slice(0, at).trim()] = pair.slice(at + 1)
  }
  return map
}

/** A map from names to texts. */
export function textMap(
  fallback: Record<string, string>,
  meaning: string,
  options: FieldOptions = {}
): Field<Readonly<Record<string, string>>> {
  return field(fallback, meaning, {
    options,
    schema: z.record(z.string(), z.string()).readonly(),
    fromText: splitMap,
    allowed: 'texts by name, {"name": "text"}'
  })
}

/** A map from user names to passwords. The value is undefined if authentication is off. An empty map is invalid. */
export function credentials(meaning: string): Field<Readonly<Record<string, string>> | undefined> {
  return field(null, meaning, {
    options: { secret: true },
    schema: z
      .record(z.string(), z.string())
      .refine((users) => Object.keys(users).length > 0)
      .nullable()
      .transform((users) => users ?? undefined),
    fromText: splitMap,
    allowed: 'null, or passwords by user name, {"user": "password"}, at least one'
  })
}

/** A map from user names to access roles. */
export function roles(meaning: string): Field<Readonly<Record<string, AccessRole>>> {
  return field({}, meaning, {
    options: { omit: true },
    schema: z.record(z.string(), z.enum(accessRoles)).readonly(),
    fromText: splitMap,
    allowed: `roles by user name, {"user": "read"}, each ${accessRoles.join(', ')}`
  })
}

/**
 * A map from names to lists of texts, used for additional HTTP response headers. It cannot be set by an environment
 * variable.
 */
export function textListMap(meaning: string): Field<Readonly<Record<string, readonly string[]>>> {
  return field({}, meaning, {
    options: { fileOnly: true },
    schema: z.record(z.string(), z.array(z.string()).readonly()).readonly(),
    allowed: 'lists of texts by name, {"name": ["text"]}'
  })
}

/** The schema of a text or number that `parse` converts to bytes. It rejects the value if `parse` returns undefined. */
const bytesBy = (parse: (value: string | number) => number | undefined) =>
  z.union([z.string(), z.number()]).transform((value, context) => {
    const bytes = parse(value)
    if (bytes !== undefined) return bytes
    context.addIssue({ code: 'custom' })
    return z.NEVER
  })

/** A size in bytes, in the syntax of Kubo's `StorageMax`, such as `10GB`. */
export function size(fallback: string, meaning: string, options: FieldOptions = {}): Field<number> {
  const allowed = 'a size such as "10GB" or "512MiB", or a number of bytes, at least 1'
  return field(fallback, meaning, { options, schema: bytesBy(parseSize), allowed, isAbsent: isEmptyText })
}

/**
 * A bandwidth limit in bytes per second, where 0 means no limit. The minimum is 100 kB per second, because at a lower
 * rate a pin would wait longer for a single block than `pin_timeout` allows.
 */
export function rate(meaning: string, options: FieldOptions = {}): Field<number> {
  const schema = bytesBy((value) => {
    const bytes = String(value) === '0' ? 0 : parseSize(String(value).replace(/\/s$/, ''))
    return bytes === 0 || (bytes !== undefined && bytes >= 100_000) ? bytes : undefined
  })
  const allowed = 'bytes a second, such as "20MB", at least "100kB"; or "0" for no limit'
  return field('0', meaning, { options, schema, allowed, isAbsent: isEmptyText })
}

/** A secret key of 32 bytes, written in hexadecimal. The value is undefined if the text is empty. */
export function hexKey(meaning: string, options: FieldOptions = {}): Field<Uint8Array | undefined> {
  return field('', meaning, {
    options: { ...options, secret: true },
    schema: z
      .string()
      .regex(/^(?:[\da-fA-F]{64})?$/)
      .transform((hex) => (hex === '' ? undefined : Uint8Array.from(Buffer.from(hex, 'hex')))),
    allowed: '32 bytes in hexadecimal (64 digits), or empty for none'
  })
}
