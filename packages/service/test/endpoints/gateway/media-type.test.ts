import assert from 'node:assert/strict'
import { it } from 'node:test'
import { mediaTypeOf } from '../../../src/endpoints/gateway/media-type.ts'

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
    ['', '<svg>', 'image/svg+xml']
  ] as const)
    assert.equal(mediaTypeOf(name, Buffer.from(content)), type, name)
})
