/** Tests the parsers of WebDAV's headers. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { nameOfBytes } from '@quorate/base/byte-names'
import { codeOf } from '@quorate/http'
import * as fc from 'fast-check'
import { encodePath, parseIf, parseSeconds, pathOfUrl } from '../../../src/features/files/webdav/headers.ts'

describe('the headers of WebDAV', () => {
  it('name every path of a tree, with any host and prefix', async () => {
    const name = fc
      .uint8Array({ minLength: 1, maxLength: 12 })
      .map((bytes) => nameOfBytes(Buffer.from(bytes)))
      .filter((text) => !/^\.\.?$|[/\0]/.test(text))
    const start = fc.constantFrom('/dav', '/api/dav', 'https://example.org:8443/api/dav')
    await fc.assert(
      fc.property(fc.array(name, { maxLength: 4 }), start, (names, base) => {
        const path = `/${names.join('/')}`
        assert.equal(pathOfUrl(`${base}${encodePath(path)}/?a=/b`, '/api'), path)
      })
    )
    assert.equal(pathOfUrl(Buffer.from('/dav/grün').toString('latin1')), '/grün')
  })

  it('name nothing outside the tree', () => {
    for (const url of ['/dav/../pins', '/dav/a/%2e%2E/b', '/dav/a%2Fb', '/dav/a%00', '/dav/a#b'])
      assert.throws(() => pathOfUrl(url), { status: 400 }, url)
    for (const url of ['/davx/a', 'http://example.org/a', '']) assert.throws(() => pathOfUrl(url), { status: 502 }, url)
  })

  it('have lists of conditions', async () => {
    const condition = fc.record({
      isNot: fc.boolean(),
      kind: fc.constantFrom('token', 'etag'),
      value: fc.constantFrom('"a"', '"b) ]"', 'W/"c"')
    })
    const list = fc.record({
      tag: fc.constantFrom('/dav/a(1)', 'http://h/dav/'),
      conditions: fc.array(condition, { minLength: 1 })
    })
    await fc.assert(
      fc.property(fc.array(list, { minLength: 1 }), (lists) => {
        const texts = lists.map(({ tag, conditions }) => {
          const words = conditions.map(
            ({ isNot, kind, value }) => (isNot ? 'Not ' : '') + (kind === 'token' ? `<${value}>` : `[${value}]`)
          )
          return `<${tag}> (${words.join(' ')})`
        })
        assert.equal(JSON.stringify(parseIf(texts.join(' '))), JSON.stringify(lists))
      })
    )
    for (const header of ['', '()', '(<a>', '(Not)', '<a>', '(<a>) <b>', '((<a>))', '(<a>) x', '["a"]'])
      assert.throws(() => parseIf(header), /the header If is invalid/, header)
  })

  it('have times with fractions', () => {
    assert.deepEqual(parseSeconds('1700000000.25', 'it'), { seconds: 1_700_000_000, nanoseconds: 250_000_000 })
    for (const text of ['', 'soon', '1e9', '999999999999']) assert.throws(() => parseSeconds(text, 'it'), /it must be/)
  })

  it('cause no other error than a bad request', async () => {
    const piece = fc.oneof(fc.constantFrom(...'/dav/ ( ) < > [ ] " Not % %f . 1 -'.split(' ')), fc.string())
    await fc.assert(
      fc.property(fc.array(piece), (pieces) => {
        for (const parse of [parseIf, pathOfUrl, (text: string) => parseSeconds(text, '')]) {
          try {
            parse(pieces.join(''))
          } catch (error) {
            assert.equal(codeOf(error), 'bad-request')
          }
        }
      })
    )
  })
})
