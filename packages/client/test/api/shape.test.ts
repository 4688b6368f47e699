import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { type Codec, encodeJson } from '../../src/api/json.ts'
import {
  integer,
  list,
  map,
  named,
  nullable,
  object,
  omissible,
  omitEmpty,
  oneOf,
  optional,
  type Shape,
  strings,
  text,
  time,
  unlessBlank
} from '../../src/api/shape.ts'

const job = {
  state: oneOf(['idle', 'busy']),
  kind: oneOf(['copy', 'unknown'], 'unknown'),
  sinceMs: named('since', time),
  lastError: omitEmpty(text),
  peers: nullable(strings()),
  counts: map(integer),
  steps: optional(list(object('job.steps', { idleMs: integer }))),
  next: omissible(unlessBlank(text))
}
const codec: Codec<Shape<typeof job>> = object('job', job)
const idle = { state: 'idle', kind: 'unknown', sinceMs: 0, lastError: '', peers: [], counts: {} } as const

describe('a declared object', () => {
  it('is written in the order of its fields, with names in snake_case', () => {
    const busy = { next: 'b', steps: [{ idleMs: 5 }], ...idle, sinceMs: 1000, lastError: 'x', peers: ['a'] }
    const written = encodeJson(codec.encode(busy))
    assert.equal(
      written,
      '{"state":"idle","kind":"unknown","since":"1970-01-01T00:00:01Z","last_error":"x","peers":["a"],"counts":{},"steps":[{"idle_ms":5}],"next":"b"}'
    )
    assert.deepEqual(codec.decode(JSON.parse(written)), busy)
  })

  it('is written without the members that may be missing', () => {
    assert.equal(
      encodeJson(codec.encode(idle)),
      '{"state":"idle","kind":"unknown","since":"0001-01-01T00:00:00Z","peers":null,"counts":{}}'
    )
  })

  it('is read with zero values for null and missing members, and without unknown ones', () => {
    const read = codec.decode({ state: 'idle', kind: 'later', counts: null, next: '', added: 1 })
    assert.deepEqual(read, { ...idle, next: undefined })
  })

  it('keeps the key __proto__ of a map as data', () => {
    const { counts } = codec.decode(JSON.parse('{"state":"idle","counts":{"__proto__":null}}'))
    assert.deepEqual(Object.entries(counts), [['__proto__', 0]])
  })

  it('is refused with the place and the cause', () => {
    for (const [damage, message] of [
      [{ state: 'later' }, 'job.state: expected one of idle, busy'],
      [{ last_error: 5 }, 'job.last_error: expected a string, got a number'],
      [{ peers: [null] }, 'job.peers: expected strings, got null'],
      [{ counts: [] }, 'job.counts: expected an object, got an array'],
      [{ steps: {} }, 'job.steps: expected an array, got a object'],
      [{ steps: [{ idle_ms: 1.5 }] }, 'job.steps.idle_ms: expected an integer, got 1.5']
    ] as const) {
      const expected = { name: 'DecodeError', message: `cannot decode ${message}` }
      assert.throws(() => codec.decode({ state: 'idle', ...damage }), expected)
    }
  })

  it('has a schema with the names and types of its JSON', () => {
    const string = { type: 'string' }
    assert.deepEqual(codec.schema, {
      type: 'object',
      properties: {
        state: string,
        kind: string,
        since: string,
        last_error: string,
        peers: { type: ['array', 'null'], items: string },
        counts: { type: 'object', additionalProperties: { type: 'integer' } },
        steps: { type: 'array', items: { type: 'object', properties: { idle_ms: { type: 'integer' } } } },
        next: string
      }
    })
  })
})
