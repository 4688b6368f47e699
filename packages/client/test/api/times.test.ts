import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { formatTime, parseTime, zeroTime } from '@quorate/client/api'
import * as fc from 'fast-check'

describe('times', () => {
  it('reads back what it writes', async () => {
    const min = Date.UTC(1900, 0, 1)
    const max = Date.UTC(9999, 11, 31)
    await fc.assert(
      fc.property(fc.integer({ min, max }), (ms) => {
        assert.equal(parseTime(formatTime(ms)), ms === 0 ? undefined : ms)
      })
    )
  })

  it('writes no zeros at the end of a second', () => {
    assert.equal(formatTime(Date.UTC(2026, 0, 2, 3, 4, 5, 100)), '2026-01-02T03:04:05.1Z')
    assert.equal(formatTime(Date.UTC(2026, 0, 2, 3, 4, 10)), '2026-01-02T03:04:10Z')
  })

  it('writes and reads never as the zero time', () => {
    assert.equal(formatTime(undefined), zeroTime)
    assert.equal(formatTime(0), zeroTime)
    assert.equal(parseTime(zeroTime), undefined)
    assert.equal(parseTime('1970-01-01T00:00:00Z'), undefined)
  })

  it('reads nanoseconds and offsets', () => {
    assert.equal(parseTime('2026-01-02T03:04:05.123456789-01:30'), Date.UTC(2026, 0, 2, 4, 34, 5, 123))
  })

  it('reads a time as people, databases and Go write it', () => {
    for (const text of [
      '2030-01-31 23:59:00Z',
      '2030-01-31t23:59:00z',
      '2030-01-31 23:59Z',
      '2030-01-31 23:59:00.000 UTC',
      '2030-02-01 00:59:00+01',
      '2030-02-01 05:29:00 +05:30',
      '2030-01-31T18:59:00-0500',
      '2030-02-01 00:59:00.000000001 +0100 CET'
    ])
      assert.equal(parseTime(text), Date.UTC(2030, 0, 31, 23, 59), text)
    assert.equal(parseTime('2016-12-31T15:59:60-08:00'), Date.UTC(2017, 0, 1))
    assert.equal(parseTime('0001-01-01 00:00:00 +0000 UTC'), undefined)
    assert.throws(() => parseTime('2030-01-31 23:59:59'), /needs a time of day with a zone/)
  })

  for (const text of [
    '',
    'tomorrow',
    '2026-02-29T00:00:00Z',
    '2026-13-01T00:00:00Z',
    '2026-01-01T24:00:00Z',
    '2026-01-01',
    '2026-01-01T00:00:00',
    '2026-01-01 00:00:00',
    '2026-01-01 00:00:00 CET',
    '2026-01-01T00:00:00 01:00',
    '2026-01-01 00:00:60Z',
    '2026-01-01 00:00:00+24',
    '9999-12-31T23:59:59-23:59'
  ]) {
    it(`refuses ${JSON.stringify(text)}`, () => {
      assert.throws(
        () => parseTime(text),
        (error) => error instanceof SyntaxError && error.message.includes(`"${text}"`)
      )
    })
  }

  it('writes every time that a list may contain, and the last possible one for times past the year 9999', () => {
    for (const ms of [Date.UTC(9999, 11, 31, 23, 59, 59, 999) + 1, Number.MAX_VALUE, Number.POSITIVE_INFINITY])
      assert.equal(formatTime(ms), '9999-12-31T23:59:59.999Z')
    for (const ms of [-Number.MAX_VALUE, Date.parse(zeroTime) - 1]) assert.equal(formatTime(ms), zeroTime)
  })

  it('accepts the 29th of February only in leap years', () => {
    assert.equal(parseTime('2028-02-29T00:00:00Z'), Date.UTC(2028, 1, 29))
  })
})
