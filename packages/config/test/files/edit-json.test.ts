import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import type { JsonObject } from '../../src/field.ts'
import { editJson } from '../../src/files/edit-json.ts'
import { plainJson } from '../../src/files/text-file.ts'

describe('an edited JSON file', () => {
  it('has its comments beside the same keys, and its indentation and line ends', () => {
    const before = `// the attic
{
\t"name": "old", # typed
\t"crdt": {
\t\t"trusted": ["*"] // everybody
\t},
\t"peers": [
\t\t"a", // cellar
\t\t"b"
\t],
\t"tags": ["x"] /* last */
}
`
    const after = `// the attic
{
\t"name": "new", # typed
\t\t // everybody
\t"peers": [
\t\t"a" // cellar
\t],
\t"tags": ["x", "y"], /* last */
\t"raft": {
\t\t"heartbeat": "1s"
\t}
}
`
    const document = { name: 'new', peers: ['a'], tags: ['x', 'y'], raft: { heartbeat: '1s' } }
    for (const end of ['\n', '\r\n', '\r'])
      assert.equal(editJson(before.replaceAll('\n', end), document, '  '), after.replaceAll('\n', end))
  })

  it('has the new values and all comments, and is plain JSON if it was', async () => {
    const key = fc.constantFrom('a', 'b', 'c', '#', '// "')
    const { object } = fc.letrec<{ value: unknown; object: object }>((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        key,
        fc.nat(2),
        fc.constant(null),
        fc.array(tie('value'), { maxLength: 3 }),
        tie('object')
      ),
      object: fc.dictionary(key, tie('value'))
    }))
    const gaps = fc.iterator(fc.constantFrom('', ' ', '\n  ', ' // N ,"\n', '# N }\n', '/* N\n] */'), {
      minLength: Infinity
    })
    await fc.assert(
      fc.property(object, object, gaps, fc.boolean(), (old, wanted, gap, hasLastCommas) => {
        const json = JSON.stringify(old)
        let number = 0
        const written = (hasLastCommas ? json.replace(/(?<![[{])[\]}]/g, ',$&') : json).replace(
          /[{}[\],:]/g,
          (mark) => mark + String(gap.next().value).replace('N', `note${number++}`)
        )
        const edited = editJson(written, wanted as JsonObject, '  ')
        const expected = JSON.parse(JSON.stringify(wanted))
        assert.deepEqual(JSON.parse(plainJson(edited)), expected)
        assert.deepEqual(edited.match(/note\d+/g), written.match(/note\d+/g))
        assert.equal(editJson(written, old as JsonObject, '  '), written)
        for (const strict of [json, JSON.stringify(old, null, 4)])
          assert.deepEqual(JSON.parse(editJson(strict, wanted as JsonObject, '  ')), expected)
      }),
      { numRuns: 300 }
    )
  })

  it('is written again as a whole if it was not JSON', () => {
    assert.equal(editJson('{"a": \r\n', { a: 1 }, '  '), '{\r\n  "a": 1\r\n}\r\n')
  })
})
