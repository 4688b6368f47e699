import assert from 'node:assert/strict'
import { it } from 'node:test'
import { mediaTypeOf } from '../src/media-type.ts'

it('takes the media type from a known extension, and otherwise from the content', () => {
  const page = '<html><script></script>'
  for (const [name, content, type] of [
    ['a.CSS', page, 'text/css; charset=utf-8'],
    ['a.txt', page, 'text/plain; charset=utf-8'],
    ['a.png', page, 'image/png'],
    ['', '{ "a": 1 }', 'application/json'],
    ['', '{"a":1}\n{"a":2}', 'text/plain; charset=utf-8'],
    ['a.json', '{}', 'application/json'],
    ['a.xml', '<a/>', 'text/xml; charset=utf-8'],
    ['a.ico', '\0', 'image/vnd.microsoft.icon'],
    ['a.vtt', 'WEBVTT', 'text/vtt; charset=utf-8'],
    ['a.ts', 'export {}', 'text/plain; charset=utf-8'],
    ['a.rs', 'fn main() {}', 'text/plain; charset=utf-8'],
    ['a.bin', '%PDF-', 'application/pdf'],
    ['html', 'words', 'text/plain; charset=utf-8'],
    ['a.constructor', '\0', 'application/octet-stream'],
    ['', page, 'text/html; charset=utf-8'],
    ['a.html', '<meta charset="iso-8859-1">', 'text/html'],
    ['a.html', `${'é'.repeat(20_000)}<meta charset=gbk>`, 'text/html'],
    ['a.html', `<p>${'é'.repeat(40_000)}`, 'text/html; charset=utf-8'],
    ['', '<?xml encoding="a\r\nb: c"?>', 'text/xml; charset=utf-8'],
    ['a.mkv', '', 'video/x-matroska'],
    ['a.ts', 'G@\0', 'video/mp2t'],
    ['a.sh', 'echo', 'text/plain; charset=utf-8'],
    ['a.docx', 'PK\x03\x04', 'application/vnd.openxmlformats-officedocument.wordprocessingml.document'],
    ['', '<svg>', 'image/svg+xml']
  ] as const)
    assert.equal(mediaTypeOf(name, Buffer.from(content)), type, name)
})
