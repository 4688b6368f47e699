/** Headers of the gateway's answers, and the parts of a file that a client asks for. Used by all forms. */

import type { IncomingMessage } from 'node:http'

/** Content under `/ipfs` never changes. */
export const FOREVER = 'public, max-age=29030400, immutable'
/** The page of a directory may change with the version of this program. */
export const FOR_A_WEEK = 'public, max-age=604800, stale-while-revalidate=2678400'

/** With these, a browser keeps to the media type of an answer, runs no script in it, and gives it an origin of its own. */
export const INERT_HEADERS = {
  'x-content-type-options': 'nosniff',
  'content-security-policy': 'sandbox allow-downloads'
} as const

/** For what a name points to. */
export const cacheFor = (ttlMs: number): string => `public, max-age=${Math.max(0, Math.floor(ttlMs / 1000))}`

/** Whether the client has this version already. Weak and strong tags match. */
export function isCached({ headers }: IncomingMessage, etag: string): boolean {
  const known = headers['if-none-match']
  if (known === undefined) return false
  const plain = (tag: string): string => tag.trim().replace(/^W\//, '')
  return known.trim() === '*' || known.split(',').some((tag) => plain(tag) === plain(etag))
}

export interface Range {
  readonly start: number
  readonly length: number
}

/**
 * The part that the client asks for. Of several parts, it is the first.
 *
 * @param modified - the value of `Last-Modified`, which `If-Range` may have instead of the tag
 * @returns undefined for the whole file; `unsatisfiable` if the part is behind the end
 */
export function rangeOf(
  { headers }: IncomingMessage,
  size: number,
  etag: string,
  modified?: string
): Range | 'unsatisfiable' | undefined {
  const ifRange = headers['if-range']
  const match = /^bytes=(\d*)-(\d*)(?:$|\s*,)/.exec(headers.range ?? '')
  // An empty file has no part, and players ask for `0-` without knowing the size.
  if (match === null || size === 0 || (ifRange !== undefined && ifRange !== etag && ifRange !== modified))
    return undefined
  const [, first = '', last = ''] = match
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
 * The bytes of a file that `entity-bytes=<from>:<to>` asks for. Both ends are included, negative numbers count from the end, and `*` is the end.
 *
 * @returns undefined if the text is invalid. `length` is 0 if the file has none of these bytes
 */
export function entityBytes(text: string, size: number): Range | undefined {
  const [, first, last] = /^(-?\d{1,15}):(-?\d{1,15}|\*)$/.exec(text) ?? []
  if (first === undefined || last === undefined) return undefined
  const at = (number: string): number => (number.startsWith('-') ? size + Number(number) : Number(number))
  const start = Math.max(0, at(first))
  const end = last === '*' ? size - 1 : Math.min(size - 1, at(last))
  return { start, length: Math.max(0, end - start + 1) }
}

/** The name of a download, also for browsers that know only ASCII. */
export function contentDisposition(kind: 'inline' | 'attachment', name: string): string {
  const ascii = name.replace(/[^\x20-\x7e]|["\\]/g, '_')
  return `${kind}; filename="${ascii}"; filename*=UTF-8''${encodeURIComponent(name.toWellFormed()).replace(/['()*]/g, escapeCharacter)}`
}

const escapeCharacter = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`
