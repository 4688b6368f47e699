/** Determines the media type of a file from its name and its first bytes. Called by `content-answer.ts`. */

import allTypes from 'mime'
import standardTypes from 'mime/lite'
import { isUtf8Page, sniffType, UNKNOWN } from './sniff.ts'

/**
 * Overrides for extensions that the `mime` package lacks, or for which it returns a different type than other IPFS
 * gateways.
 */
const OWN_TYPES: ReadonlyMap<string, string> = new Map([
  ['cjs', 'text/javascript'],
  ['flac', 'audio/flac'],
  ['ico', 'image/vnd.microsoft.icon'],
  ['m3u8', 'application/vnd.apple.mpegurl'],
  ['m4v', 'video/mp4'],
  ['tar', 'application/x-tar'],
  ['xml', 'text/xml']
])

/**
 * Extensions whose type must be detected from the content. `mts`, `rs` and `ts` are used both for source code and for
 * other formats. An `svgz` file is compressed, which its registered type does not indicate.
 */
const AMBIGUOUS: ReadonlySet<string> = new Set(['mts', 'rs', 'svgz', 'ts'])

/**
 * Number of bytes at the start of a file that `mediaTypeOf` examines. It is large because an HTML page may declare its
 * character set late.
 */
export const SNIFFED_BYTES = 64 * 1024

export const extensionOf = (name: string): string => /\.([a-z\d]{1,32})$/i.exec(name)?.[1]?.toLowerCase() ?? ''

/**
 * Returns the media type for a file extension, or undefined if the type must be detected from the content. Of the
 * non-standard types that the `mime` package knows, only those for audio, video and images are used. With the others,
 * browsers would not display source code as text.
 */
function namedType(extension: string): string | undefined {
  if (AMBIGUOUS.has(extension)) return undefined
  const standard = OWN_TYPES.get(extension) ?? standardTypes.getType(extension)
  if (standard !== null) return standard === UNKNOWN ? undefined : standard
  const other = allTypes.getType(extension) ?? ''
  return /^(?:audio|video|image)\//.test(other) ? other : undefined
}

/** Whether the file name has an extension with a known media type. */
export const hasType = (name: string): boolean => namedType(extensionOf(name)) !== undefined

/**
 * Returns the media type if the file name alone determines it. Returns undefined if the content must be examined. That
 * is also the case for an HTML file, because its character set depends on its content.
 */
export function mediaTypeOfName(name: string): string | undefined {
  const named = namedType(extensionOf(name))
  return named === undefined || named === 'text/html' ? undefined : withCharset(named)
}

/**
 * Returns the media type of a file.
 *
 * @param start - the first bytes of the file
 * @param size - the size of the whole file
 */
export function mediaTypeOf(name: string, start: Uint8Array, size = start.length): string {
  const extension = extensionOf(name)
  const bytes = Buffer.from(start.buffer, start.byteOffset, Math.min(start.length, SNIFFED_BYTES))
  const type = namedType(extension) ?? sniffType(bytes, size)
  // Add a charset only if the page is UTF-8, because the header would override the character set that the page
  // declares.
  if (type === 'text/html') return isUtf8Page(bytes, size > bytes.length) ? withCharset(type) : type
  // If the content gave only a generic type, prefer the extension. For example, Office documents are ZIP files.
  const isVague = type === UNKNOWN || type === 'application/zip'
  const other = isVague ? allTypes.getType(extension) : null
  return other === null || /^text\/|\bxml\b/.test(other) ? withCharset(type) : other
}

/**
 * Matches the *passive* media types: those that no browser executes or applies to a page, as it does with scripts and
 * style sheets.
 */
const PASSIVE =
  /^(?:text\/plain|image\/(?:png|jpeg|gif|webp|avif)|(?:audio|video|inode)\/[\w.-]+|application\/(?:json|octet-stream))(?:;|$)/

/**
 * Returns a media type that is safe for untrusted content. A passive type is kept. Any other type is replaced by plain
 * text or a binary download.
 */
export const passiveType = (type: string): string =>
  PASSIVE.test(type) ? type : /^text\/|\bxml\b/.test(type) ? withCharset('text/plain') : UNKNOWN

const withCharset = (type: string): string => (/^text\/[^;]*$/.test(type) ? `${type}; charset=utf-8` : type)
