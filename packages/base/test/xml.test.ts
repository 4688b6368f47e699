import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { escapeXml, readXml, type Xml } from '../src/xml.ts'

const namesOf = ({ namespace, name, children }: Xml): string[] => [`${namespace} ${name}`, ...children.flatMap(namesOf)]
const nested = (depth: number): string => '<a>'.repeat(depth) + '</a>'.repeat(depth)
const refuses = (text: string, message: RegExp): void =>
  assert.throws(() => readXml(text), { name: 'SyntaxError', message })

it('reads back escaped text from an element and an attribute, except for what XML cannot contain', async () => {
  const allowed = fc.constantFrom(...'<>&"\' \t\r\n];#aé💩\ufffd\x7f\x85', ']]>', '&amp;').map((one) => [one, one])
  const forbidden = fc.constantFrom('\0', '\x1b', '\ud800', '\ufffe', '\uffff').map((one) => [one, '\ufffd'])
  await fc.assert(
    fc.property(fc.array(fc.oneof(allowed, forbidden), { maxLength: 40 }), (pairs) => {
      const escaped = escapeXml(pairs.map(([given]) => given).join(''))
      const expected = pairs.map(([, read]) => read).join('')
      const { text, namespace } = readXml(`<a xmlns="${escaped}">${escaped}</a>`)
      assert.deepEqual([text, namespace], [expected, expected])
    })
  )
})

it('throws only a SyntaxError with a short message, whatever the text', async () => {
  const marks =
    '<a>|</a>|<b:c|<a| xmlns:b="u"| xmlns=""|/>|>|&|&#|x110000;|0;|<![CDATA[|]]>|<!--|-->|<?xml|?>|<!DOCTYPE a'
  const piece = fc.oneof(fc.constantFrom(...marks.split('|')), fc.string({ unit: 'binary', maxLength: 3 }))
  await fc.assert(
    fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
      for (const text of [pieces.join(''), `<a>${pieces.join('')}</a>`])
        try {
          readXml(text)
        } catch (error) {
          assert.ok(error instanceof SyntaxError && error.message.length <= 200, String(error))
        }
    }),
    { numRuns: 500 }
  )
  refuses('', /root/i)
})

it('refuses document types and their entities', () => {
  refuses('<!DOCTYPE a><a/>', /document type/)
  refuses('<!DOCTYPE a [<!ENTITY e "x">]><a/>', /document type/)
  refuses('<!DOCTYPE a [<!ENTITY e "x">]><a>&e;</a>', /entity/)
})

it('limits the depth and the number of tags', () => {
  assert.equal(namesOf(readXml(nested(32))).length, 32)
  for (const depth of [33, 50_000]) refuses(nested(depth), /more than 32 levels/)
  refuses(`<a>${'<b/>'.repeat(400_000)}</a>`, /more than 400000 tags/)
})

it('resolves namespaces by the nearest declaration', () => {
  const root = readXml('<a xmlns="1" xmlns:p="2"><p:b xmlns:p="3"><c xmlns=""/></p:b><p:d/><e/><xml:f/></a>')
  assert.deepEqual(namesOf(root), ['1 a', '3 b', ' c', '2 d', '1 e', 'http://www.w3.org/XML/1998/namespace f'])
  for (const text of ['<p:a/>', '<p:a xmlns:p=""/>', '<p:a:b xmlns:p="1"/>', '<a><b xmlns:p="1"/><p:c/></a>'])
    refuses(text, /no valid namespace/)
})

it('joins all text inside an element', () => {
  assert.equal(readXml('<a>1<!-- no --><b>&#50;</b><![CDATA[<3>]]></a>').text, '12<3>')
})
