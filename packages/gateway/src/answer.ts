/** Builds the response headers and parses the byte ranges that all response formats of the gateway share. */

import type { IncomingMessage } from 'node:http'

/** `Cache-Control` for content that is addressed by a CID, which never changes. */
export const FOREVER = 'public, max-age=29030400, immutable'
/** `Cache-Control` for generated pages such as directory listings, which may change with a new release. */
export const FOR_A_WEEK = 'public, max-age=604800, stale-while-revalidate=2678400'

/**
 * Headers that make untrusted content harmless. The browser does not guess another media type, runs no scripts, and
 * gives the response an isolated origin.
 */
export const INERT_HEADERS = {
  'x-content-type-options': 'nosniff',
  'content-security-policy': 'sandbox allow-downloads'
} as const

/**
 * Returns `Cache-Control` for content that is addressed by an IPNS name or a domain. It may be cached for the TTL of
 * the name.
 */
export const cacheFor = (ttlMs: number): string => `public, max-age=${Math.max(0, Math.floor(ttlMs / 1000))}`

export interface Range {
  readonly start: number
  readonly length: number
}

/**
 * Parses the `Range` header. If it lists several ranges, the first one that lies in the file is used.
 *
 * @param modified - the value of `Last-Modified`. `If-Range` may contain this date instead of the ETag
 * @returns the range to send, undefined to send the whole file, or `unsatisfiable` if every range starts beyond the end
 *   of the file
 */
export function rangeOf(
  { headers }: IncomingMessage,
  size: number,
  etag: string,
  modified?: string
): Range | 'unsatisfiable' | undefined {
  if (headers.range === undefined) return undefined
  const ifRange = headers['if-range']
  const match = /^bytes=(.*)/i.exec(headers.range)
  // The range is also ignored for an empty file. Media players request `0-` without knowing the size, and should not
  // get an error.
  if (match === null || size === 0 || (ifRange !== undefined && ifRange !== etag && ifRange !== modified))
    return undefined
  const ranges = match[1]!.split(',').flatMap((text) => (text.trim() === '' ? [] : [oneRange(text.trim(), size)]))
  return ranges.find((range) => typeof range === 'object') ?? ranges[0]
}

function oneRange(text: string, size: number): Range | 'unsatisfiable' | undefined {
  const [, first = '', last = ''] = /^(\d*)-(\d*)$/.exec(text) ?? []
  if (first === '' && last === '') return undefined
  if (first === '') {
    const length = Math.min(Number(last), size)
    return length === 0 ? 'unsatisfiable' : { start: size - length, length }
  }
  const start = Number(first)
  const end = last === '' ? size - 1 : Math.min(Number(last), size - 1)
  if (last !== '' && Number(last) < start) return undefined
  return start >= size ? 'unsatisfiable' : { start, length: end - start + 1 }
}

/**
 * Parses the byte range in the parameter `entity-bytes=<from>:<to>`. Both ends are inclusive, negative numbers count
 * from the end of the file, and `*` means the last byte.
 *
 * @returns undefined if the text is invalid. `length` is 0 if the range lies outside the file
 */
export function entityBytes(text: string, size: number): Range | undefined {
  const [, first, last] = /^(-?\d{1,15}):(-?\d{1,15}|\*)$/.exec(text) ?? []
  if (first === undefined || last === undefined) return undefined
  const at = (number: string): number => (number.startsWith('-') ? size + Number(number) : Number(number))
  const start = Math.max(0, at(first))
  const end = last === '*' ? size - 1 : Math.min(size - 1, at(last))
  return { start, length: Math.max(0, end - start + 1) }
}

/** Builds a `Content-Disposition` header. It has the file name in UTF-8, and an ASCII fallback for older browsers. */
export function contentDisposition(kind: 'inline' | 'attachment', name: string): string {
  const ascii = name.replace(/[^\x20-\x7e]|["\\]/g, '_')
  return `${kind}; filename="${ascii}"; filename*=UTF-8''${encodeURIComponent(name.toWellFormed()).replace(/['()*]/g, escapeCharacter)}`
}

const escapeCharacter = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`
