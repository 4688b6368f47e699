/** The beginnings of files of common formats, and extensions, for `generated-sites.ts`. Each character is one byte. */

const zeros = (count: number): string => '\0'.repeat(count)
const binary = (start: string): string => start + zeros(64)
const iso = (brand: string): string => binary(`\0\0\0\x18ftyp${brand}\0\0\0\0${brand}isom`)
const riff = (kind: string): string => binary(`RIFF\x24\x08\0\0${kind}`)
const ogg = (codec: string): string => binary(`OggS\0\x02${zeros(20)}\x01\x1e${codec}`)
const ebml = (kind: string): string =>
  binary(`\x1aE\xdf\xa3\x9fB\x86\x81\x01B\x82${String.fromCharCode(0x80 + kind.length)}${kind}`)
export const utf8 = (text: string): string => Buffer.from(text).toString('latin1')
const utf16 = (text: string): string => Buffer.from(`\ufeff${text}`, 'utf16le').toString('latin1')
const SVG = '<svg xmlns="http://www.w3.org/2000/svg"><g/></svg>'
const XML = '<?xml version="1.0"?>\n'

export const PAGES: readonly string[] = [
  '<!doctype html><p>plain',
  '<!DOCTYPE html><meta charset="iso-8859-1"><p>caf\xe9',
  '<html><meta http-equiv="Content-Type" content="text/html; charset=Shift_JIS"><p>\x93\xfa\x96\x7b',
  '<html><meta charset=windows-1252><p>\xc3\xa9 is two letters',
  `<html><!-- ${'long '.repeat(900)}--><meta charset="koi8-r"><p>\xc4\xc1`,
  '<html><p>undeclared caf\xe9',
  utf8('<!doctype html><meta charset="utf-8"><p>café'),
  utf8('<!doctype html><p>undeclared café'),
  utf8('\ufeff<!doctype html><p>café'),
  '\n  <div id="app"></div>',
  '<!-- built -->\n<html><p>comment',
  '<script src="a.js"></script>',
  '<h1>Title</h1>',
  '<p class="a">text'
]

export const SAMPLES: readonly string[] = [
  ...PAGES,
  ...[
    '',
    'words',
    utf8('café au lait'),
    'caf\xe9 au lait',
    'it\x85s caf\xe9 au lait',
    utf8('\ufeffmarked'),
    utf16('wide')
  ],
  utf16('<html><p>wide'),
  ...['<pre>text', '<3 you', '{ not json }', '[link](there)', 'BMW is a make', 'ID3 tags are text here'],
  ...['{}', '[]', '[1, 2]', '["a"]', '{"name":"a","image":"ipfs://b"}', '{"a":"} {"}', '{"a":1', '"text"', '7'],
  JSON.stringify(Array.from({ length: 900 }, (_, id) => ({ id, text: 'a "b"' }))),
  ...['{"a":1}\n{"a":2}\n', 'a,b\n1,2\n3,4\n', '#!/bin/sh\necho\n'],
  ...[SVG, XML + SVG, `<!-- drawn -->${SVG}`, `${XML}<!DOCTYPE svg>\n<!-- ${'long '.repeat(200)}-->${SVG}`],
  ...[`${XML}<a/>`, '<?xml version="1.0" encoding="ISO-8859-1"?><a>\xe9</a>', `${XML}<rss version="2.0"></rss>`],
  `${XML}<feed xmlns="http://www.w3.org/2005/Atom"></feed>`,
  `${XML}<!DOCTYPE html><html xmlns="http://www.w3.org/1999/xhtml"></html>`,
  ...['WEBVTT\n\n', '#EXTM3U\n#EXT-X-VERSION:3\n', '%PDF-1.7\n'],
  ...['isom', 'mp42', 'avif', 'heic', 'mif1', 'M4A ', 'M4V ', 'qt  ', '3gp4'].map(iso),
  ...['WEBPVP8 ', 'WAVEfmt ', 'AVI LIST'].map(riff),
  ...['\x01vorbis', 'OpusHead', '\x80theora'].map(ogg),
  ...['webm', 'matroska'].map(ebml),
  ...['\x89PNG\r\n\x1a\n', '\xff\xd8\xff\xe0', 'GIF89a', 'II*\0', 'MM\0*', '\0\0\x01\0\x01\0', '\xff\x0a'].map(binary),
  ...[`BM${zeros(12)}(`, 'ID3\x04', '\xff\xfb\x90', '\xff\xf3\x90', '\xff\xf1\x50', 'fLaC\0\0\0"', 'MThd'].map(binary),
  ...[
    'FORM\0\0\0\0AIFF',
    'FLV\x01',
    '\0\0\x01\xba',
    'wOFF',
    'wOF2',
    'OTTO\0\x0a\0\x80\0\x03\0 CFF ',
    '\0asm\x01',
    'glTF\x02'
  ].map(binary),
  ...['PK\x03\x04', '\x1f\x8b\x08', '7z\xbc\xaf\x27\x1c', '\xfd7zXZ', '\x28\xb5\x2f\xfd', 'BZh9', '\x01\x02'].map(
    binary
  )
]

/** Browsers need exactly these types. */
export const WEB_EXTENSIONS: readonly string[] =
  'html htm HTML css js mjs json wasm svg png jpg JPEG gif webp avif pdf txt xml csv vtt mp4 mp3 xhtml'.split(' ')

/** For these, Kubo asks the tables of its machine, which differ in their names for a format. */
export const MEDIA_EXTENSIONS: readonly string[] = (
  'mkv avi mov m4v flv wmv mpg mpeg ogv webm 3gp m2ts flac wav m4a m4b aac oga ogg opus aif aiff wma mka mid ' +
  'bmp tif tiff ico heic psd apng woff woff2 ttf otf'
).split(' ')
