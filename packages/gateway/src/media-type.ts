/** The media type of a file, from its name and its first bytes. Called by `content-answer.ts`. */

import allTypes from 'mime'
import standardTypes from 'mime/lite'
import { isUtf8Page, sniffType, UNKNOWN } from './sniff.ts'

/** Extensions that `mime` lacks, or for which it has a type that IPFS gateways do not use. */
const OWN_TYPES: ReadonlyMap<string, string> = new Map([
  ['cjs', 'text/javascript'],
  ['flac', 'audio/flac'],
  ['ico', 'image/vnd.microsoft.icon'],
  ['m3u8', 'application/vnd.apple.mpegurl'],
  ['m4v', 'video/mp4'],
  ['tar', 'application/x-tar'],
  ['xml', 'text/xml']
])

/** The content decides for these extensions. Most are also those of source code, and `svgz` is compressed, which its type does not say. */
const AMBIGUOUS: ReadonlySet<string> = new Set(['mts', 'rs', 'svgz', 'ts'])

/** How many bytes of a file `mediaTypeOf` looks at. A page may declare its character set late. */
export const SNIFFED_BYTES = 64 * 1024

export const extensionOf = (name: string): string => /\.([a-z\d]{1,32})$/i.exec(name)?.[1]?.toLowerCase() ?? ''

/** Undefined if the content decides, as it does for most extensions without a standard type: source code must stay readable. */
function namedType(extension: string): string | undefined {
  if (AMBIGUOUS.has(extension)) return undefined
  const standard = OWN_TYPES.get(extension) ?? standardTypes.getType(extension)
  if (standard !== null) return standard === UNKNOWN ? undefined : standard
  const other = allTypes.getType(extension) ?? ''
  return /^(?:audio|video|image)\//.test(other) ? other : undefined
}

/** Whether the name says what kind of file it is. */
export const hasType = (name: string): boolean => namedType(extensionOf(name)) !== undefined

/** Undefined if the content matters. */
export function mediaTypeOfName(name: string): string | undefined {
  const named = namedType(extensionOf(name))
  return named === undefined || named === 'text/html' ? undefined : withCharset(named)
}

/** @param size - of the whole file */
export function mediaTypeOf(name: string, start: Uint8Array, size = start.length): string {
  const extension = extensionOf(name)
  const bytes = Buffer.from(start.buffer, start.byteOffset, Math.min(start.length, SNIFFED_BYTES))
  const type = namedType(extension) ?? sniffType(bytes, size)
  // The header would override what a page declares.
  if (type === 'text/html') return isUtf8Page(bytes, size > bytes.length) ? withCharset(type) : type
  // Office documents and many other formats are ZIP files.
  const isVague = type === UNKNOWN || type === 'application/zip'
  const other = isVague ? allTypes.getType(extension) : null
  return other === null || /^text\/|\bxml\b/.test(other) ? withCharset(type) : other
}

/** Types that no browser runs or applies to a page. */
const PASSIVE =
  /^(?:text\/plain|image\/(?:png|jpeg|gif|webp|avif)|(?:audio|video|inode)\/[\w.-]+|application\/(?:json|octet-stream))(?:;|$)/

/** The type itself if it is passive. Otherwise one with which a browser only shows or saves the bytes. */
export const passiveType = (type: string): string =>
  PASSIVE.test(type) ? type : /^text\/|\bxml\b/.test(type) ? withCharset('text/plain') : UNKNOWN

const withCharset = (type: string): string => (/^text\/[^;]*$/.test(type) ? `${type}; charset=utf-8` : type)
