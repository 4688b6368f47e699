import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { HclError, MAX_DEPTH, parseHcl } from '../../src/files/hcl.ts'

const read = (text: string) => parseHcl(text, new Set(['service'])).document
const quick = { numRuns: 200 }

it('reads texts, numbers, booleans, lists and all kinds of comments', () => {
  const text = `# one
    a = "x # y // z" // two
    /* three
       lines */ b = [1, -2, 1.5e3, 0x1f, 010, true, [], { c = false, d = "" },]
    "e f" = "\\"\\\\\\n\\u00e4\\xc3\\xa4\\U0001F600" g-h.i = "\${call("x")}"`
  assert.deepEqual(read(text), {
    a: 'x # y // z',
    b: [1, -2, 1500, 31, 8, true, [], { c: false, d: '' }],
    'e f': '"\\\nää😀',
    'g-h.i': `\${call("x")}`
  })
})

it('merges blocks of one name, lists those that are items, and nests labels', () => {
  const text = 'ports { a = 1 }\nports = { b = 2 }\nservice { n = 1 }\nservice = { n = 2 }\nx "y" z { v = 1 }'
  assert.deepEqual(read(text), { ports: { a: 1, b: 2 }, service: [{ n: 1 }, { n: 2 }], x: { y: { z: { v: 1 } } } })
  const { lines } = parseHcl(text, new Set(['service']))
  assert.deepEqual([lines.get('ports.b'), lines.get('service.1.n')], [2, 4])
})

it('reads heredocs with any line end', () => {
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['a = <<EOF', ' "one" # \\', 'EOF', 'b = <<-X', '    two', '', '  three', '  X'].join(end)
    assert.deepEqual(read(text), { a: ' "one" # \\\n', b: '  two\n\nthree\n' })
  }
})

it('reports a value that replaces another', () => {
  const { document, repeated } = parseHcl('a = 1\na = 2')
  assert.deepEqual([document, repeated], [{ a: 2 }, [{ key: 'a', line: 2 }]])
})

it('keeps __proto__ as an ordinary key', () => {
  assert.equal(JSON.stringify(read('__proto__ { server = true }')), '{"__proto__":{"server":true}}')
})

it('names the place of a mistake, and does not quote the value', () => {
  for (const [text, message] of [
    ['a = 1\nencrypt = hush', /line 2, column 11: encrypt needs a value/],
    ['bind_addr = 10.0.0.1', /bind_addr needs a value: a text in double quotes/],
    ['a = "hush\nb = 1', /line 1, column 5: the text has no closing quote/],
    ['\nports {\n a = 1', /line 2, column 7: the \{ of ports is not closed/],
    ['a = ["hush" "b"]', /a comma or \] must follow/],
    ['server\nui = true', /line 1, column 7: = or \{ must follow the key server/],
    ['a: 1', /= or \{ must follow the key a/],
    ['a = "C:\\data"', /write \\\\ for a backslash/],
    ['a = <<EOF\nhush', /no closing line EOF/],
    ['/* hush', /comment is not closed/],
    ['a = 1e999', /too large/],
    ['}', /a key must begin here/]
  ] as const) {
    assert.throws(
      () => read(text),
      (error) => error instanceof HclError && message.test(error.message) && !error.message.includes('hush'),
      text
    )
  }
})

it('limits the depth of blocks, lists and labels', () => {
  assert.ok(read(`${'a {'.repeat(MAX_DEPTH)}${'}'.repeat(MAX_DEPTH)}`).a)
  for (const text of ['a {'.repeat(1e5), `a = ${'['.repeat(1e5)}`, `${'a '.repeat(1e5)}{}`])
    assert.throws(() => read(text), /more than 64 blocks and lists/)
})

it('reads every document back as it was written', async () => {
  const text = fc.string({ unit: 'grapheme' }).filter((each) => !each.includes('${'))
  const { object } = fc.letrec((tie) => ({
    value: fc.oneof({ maxDepth: 3 }, text, fc.integer(), fc.boolean(), tie('object'), tie('list')),
    list: fc.array(tie('value'), { maxLength: 3 }),
    object: fc.dictionary(text, tie('value'), { maxKeys: 3, noNullPrototype: true })
  }))
  const gaps = fc.constantFrom(' ', '\n', '\r\n\t', ' # }\n', ' // "\n', '/* ] */')
  const write = (value: unknown, gap: string): string => {
    if (Array.isArray(value)) return `[${gap}${value.map((item) => write(item, gap)).join(`,${gap}`)}]`
    return typeof value === 'object' ? `{${body(value as object, gap)}${gap}}` : JSON.stringify(value)
  }
  const body = (value: object, gap: string): string =>
    Object.entries(value)
      .map(([key, item]) => [JSON.stringify(key), '=', write(item, gap)].join(gap))
      .join(gap)
  await fc.assert(
    fc.property(object, gaps, (value, gap) => assert.deepEqual(parseHcl(body(value, gap)).document, value)),
    quick
  )
})

it('answers any text with a document or an HclError', async () => {
  const piece = fc.constantFrom(...'{}[]=,"\\\n#-$ a1.', '/*', '*/', '<<A\n', 'A', 'true', 'service', '\\U00110000')
  await fc.assert(
    fc.property(fc.string({ unit: piece, maxLength: 30 }), (text) => {
      try {
        return typeof read(text) === 'object'
      } catch (error) {
        return error instanceof HclError
      }
    }),
    { ...quick, numRuns: 2000 }
  )
})
