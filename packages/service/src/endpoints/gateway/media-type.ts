/** The media type of a file, from its name and its first bytes. Called by `gateway.ts`. */

import mime from 'mime/lite'

/** Extensions that `mime/lite` lacks, or for which it has a type that IPFS gateways do not use. */
const OWN_TYPES: ReadonlyMap<string, string> = new Map([
  ['cjs', 'text/javascript'],
  ['ico', 'image/vnd.microsoft.icon'],
  ['tar', 'application/x-tar'],
  ['xml', 'text/xml']
])

/** The content decides for these extensions. Most are also those of source code, and `svgz` is compressed, which its type does not say. */
const AMBIGUOUS: ReadonlySet<string> = new Set(['mts', 'rs', 'svgz', 'ts'])

const UNKNOWN = 'application/octet-stream'

/** How files begin: the position and the text, as Latin-1. */
const BY_START: readonly (readonly [number, string, string])[] = [
  [0, '\x89PNG\r\n', 'image/png'],
  [0, '\xff\xd8\xff', 'image/jpeg'],
  [0, 'GIF87a', 'image/gif'],
  [0, 'GIF89a', 'image/gif'],
  [8, 'WEBP', 'image/webp'],
  [0, '%PDF-', 'application/pdf'],
  [0, 'PK\x03\x04', 'application/zip'],
  [0, '\x1f\x8b', 'application/gzip'],
  [4, 'ftyp', 'video/mp4'],
  [0, '\x1aE\xdf\xa3', 'video/webm'],
  [0, 'ID3', 'audio/mpeg'],
  [0, '\xff\xfb', 'audio/mpeg']
]

/** How many bytes of a file `mediaTypeOf` looks at. */
export const SNIFFED_BYTES = 512

/** Undefined if the content decides. */
export function mediaTypeOfName(name: string): string | undefined {
  const extension = /\.([a-z\d]+)$/i.exec(name)?.[1]?.toLowerCase() ?? ''
  const named = OWN_TYPES.get(extension) ?? mime.getType(extension) ?? UNKNOWN
  return named === UNKNOWN || AMBIGUOUS.has(extension) ? undefined : withCharset(named)
}

export const mediaTypeOf = (name: string, start: Uint8Array): string =>
  mediaTypeOfName(name) ?? withCharset(sniff(start))

/** Types that no browser runs or applies to a page. */
const PASSIVE =
  /^(?:text\/plain|image\/(?:png|jpeg|gif|webp|avif)|(?:audio|video|inode)\/[\w.-]+|application\/(?:json|octet-stream))(?:;|$)/

/** The type itself if it is passive. Otherwise one with which a browser only shows or saves the bytes. */
export const passiveType = (type: string): string =>
  PASSIVE.test(type) ? type : /^text\/|\bxml\b/.test(type) ? withCharset('text/plain') : UNKNOWN

const withCharset = (type: string): string => (type.startsWith('text/') ? `${type}; charset=utf-8` : type)

function sniff(start: Uint8Array): string {
  const bytes = start.subarray(0, SNIFFED_BYTES)
  const text = Buffer.from(bytes).toString('latin1')
  const known = BY_START.find(([at, begin]) => text.startsWith(begin, at))
  if (known !== undefined) return known[2]
  if (bytes.some(isControl)) return UNKNOWN
  if (/^\s*(?:<!doctype html|<html|<head|<body)/i.test(text)) return 'text/html'
  // An object with a key, or a list of such. One object in each line is not JSON.
  if (/^\s*(?:\[\s*)?\{\s*"[^"\n]*"\s*:/.test(text) && !/\}\s*\{/.test(text)) return 'application/json'
  return /^\s*<svg/i.test(text) ? 'image/svg+xml' : 'text/plain'
}

/** Text has no control characters except tabs, ends of lines and pages, and escape. */
const isControl = (byte: number): boolean => byte < 9 || (byte > 13 && byte < 32 && byte !== 27)
