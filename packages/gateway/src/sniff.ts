/** Detects the media type and the character set of a file from its first bytes. Called by `media-type.ts`. */

import { isUtf8 } from 'node:buffer'
import { orUndefined } from '@quorate/base'

export const UNKNOWN = 'application/octet-stream'

/** Number of bytes that are examined to detect the type. Kubo examines the same number. */
const TYPE_BYTES = 3072

type Signatures = readonly (readonly [RegExp, string])[]

/**
 * Compiles patterns that match the start of a file. The file is decoded as Latin-1, so each character stands for one
 * byte.
 */
const signatures = (types: Readonly<Record<string, string>>): Signatures =>
  Object.entries(types).map(([type, start]) => [new RegExp(`^(?:${start})`, 's'), type])

/** The signatures of binary formats. The first match wins. The type names are the same as Kubo sends. */
const FORMATS = signatures({
  'image/png': '\x89PNG\r\n',
  'image/jpeg': '\xff\xd8\xff',
  'image/gif': 'GIF8[79]a',
  'image/webp': 'RIFF....WEBP',
  'image/avif': '\0...ftypavi[fs]',
  'image/heic': '\0...ftyphei[cx]',
  'image/heif': '\0...ftypmif1',
  'image/jxl': '\xff\n|\0\0\0\fJXL ',
  'image/tiff': 'II\\*\0|MM\0\\*',
  'image/bmp': 'BM.{13}\0\0\0',
  'image/x-icon': '\0\0\x01\0[^\0]\0',
  'audio/x-m4a': '\0...ftypM4A ',
  'audio/mp4': '\0...ftypM4[BP] ',
  'video/x-m4v': '\0...ftypM4V',
  'video/quicktime': '\0...(?:ftypqt  |moov|mdat|wide)',
  'video/3gpp': '\0...ftyp3gp',
  'video/mp4': '....ftyp',
  'video/x-matroska': '\x1aE\xdf\xa3.{0,64}matroska',
  'video/webm': '\x1aE\xdf\xa3',
  'video/x-msvideo': 'RIFF....AVI ',
  'video/x-flv': 'FLV\x01',
  'video/mpeg': '\0\0\x01[\xb0-\xbf]',
  'video/ogg': 'OggS\0.{23}(?:\x80theora|fishead)',
  'audio/ogg': 'OggS\0',
  'audio/mpeg': 'ID3|\xff[\xe2\xe3\xf2\xf3\xfa\xfb]',
  'audio/aac': '\xff[\xf1\xf9]',
  'audio/wav': 'RIFF....WAVE',
  'audio/flac': 'fLaC[\0\x80]',
  'audio/aiff': 'FORM....AIF[FC]',
  'audio/midi': 'MThd\0',
  'font/woff': 'wOFF',
  'font/woff2': 'wOF2',
  'font/otf': 'OTTO\0',
  'font/ttf': '\0\x01\0\0\0.{7}(?:[A-Z]{3}.|OS/2|cmap)',
  'model/gltf-binary': 'glTF[\x01\x02]',
  'application/wasm': '\0asm',
  'application/pdf': '%PDF-',
  'application/vnd.apple.mpegurl': '#EXTM3U',
  'application/zip': 'PK\x03\x04',
  'application/gzip': '\x1f\x8b',
  'application/x-7z-compressed': "7z\xbc\xaf'\x1c",
  'application/x-xz': '\xfd7zXZ\0',
  'application/zstd': '\\(\xb5/\xfd',
  'application/x-bzip2': 'BZh\\d',
  'application/x-tar': '.{257}ustar[ \0]'
})

const TEXTS: Signatures = [
  [/^(?:<!--(?:(?!-->).)*-->\s*)*<svg|^<\?xml(?!.*<html).*<svg/is, 'image/svg+xml'],
  [/^<(?:!doctype html|html|head|body|script|iframe|h1|div|font|table|a|style|title|b|br|p|!--)[\s>]/i, 'text/html'],
  [/^<\?xml.*<rss/s, 'application/rss+xml'],
  [/^<\?xml.*<feed\s/s, 'application/atom+xml'],
  [/^<\?xml.*<(?:!doctype html|html xmlns=)/is, 'application/xhtml+xml'],
  [/^<\?xml\s/, 'text/xml'],
  [/^WEBVTT(?:\s|$)/, 'text/vtt']
]

/**
 * Whether a byte is a control character that does not occur in text files. Tabs, line breaks, form feed and escape are
 * allowed in text.
 */
const isControl = (byte: number): boolean => byte < 9 || (byte > 13 && byte < 32 && byte !== 27)

/**
 * Detects the media type of a file from its content.
 *
 * @param start - the first bytes of the file
 * @param size - the size of the whole file
 */
export function sniffType(start: Buffer, size: number): string {
  const bytes = start.subarray(0, TYPE_BYTES)
  const latin = bytes.toString('latin1')
  const format = FORMATS.find(([pattern]) => pattern.test(latin))
  if (format !== undefined) return format[1]
  if (/^(?:\xff\xfe|\xfe\xff)/.test(latin)) return `text/plain; charset=utf-16${bytes[0] === 0xff ? 'le' : 'be'}`
  if (bytes.some(isControl)) return UNKNOWN
  const text = latin.replace(/^(?:\xef\xbb\xbf)?\s*/, '')
  if (isJson(text, size > bytes.length)) return 'application/json'
  const type = TEXTS.find(([pattern]) => pattern.test(text))?.[1] ?? 'text/plain'
  if (type !== 'text/plain' && type !== 'text/xml') return type
  const declared = /^<\?xml[^>]*\sencoding=["']([\w-]{1,40})["']/.exec(text)?.[1]
  if (declared !== undefined || beginsAsUtf8(bytes, size > bytes.length))
    return `${type}; charset=${declared ?? 'utf-8'}`
  return `${type}; charset=${/[\x80-\x9f]/.test(latin) ? 'windows-1252' : 'iso-8859-1'}`
}

/**
 * Whether an HTML page is valid UTF-8 and declares no other character set.
 *
 * @param isCut - whether `start` is only the beginning of the page
 */
export function isUtf8Page(start: Buffer, isCut: boolean): boolean {
  return beginsAsUtf8(start, isCut) && !OTHER_CHARSET.test(start.toString('latin1'))
}

const OTHER_CHARSET = /<(?:meta|\?xml)\s[^<>]*?(?:charset|encoding)\s*=[\s"']*(?!utf-?8)\w/i

/**
 * Whether the bytes are valid UTF-8. If they are only the beginning of a file (`isCut`), the last character may be
 * incomplete, so up to three trailing bytes are ignored.
 */
const beginsAsUtf8 = (bytes: Buffer, isCut: boolean): boolean =>
  isUtf8(bytes) || (isCut && [1, 2, 3].some((count) => isUtf8(bytes.subarray(0, -count))))

/**
 * Whether the text is a JSON object or array. If it is only the beginning of a file (`isCut`), just its tokens are
 * checked. Newline-delimited JSON is not accepted.
 */
function isJson(text: string, isCut: boolean): boolean {
  if (text[0] !== '{' && text[0] !== '[') return false
  if (isCut) {
    const bare = text.replace(/"(?:[^"\\]|\\.?)*(?:"|$)|true|false|null/g, '0')
    return /^[\s\d[\]{}:,.eE+-]*[a-z]{0,4}$/.test(bare) && !/[\]}]\s*[[{]/.test(bare)
  }
  return orUndefined(() => JSON.parse(text)) !== undefined
}
