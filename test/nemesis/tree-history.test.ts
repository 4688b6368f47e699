/** The judge of a tree's history accepts what a correct cluster may do, and rejects each kind of fault. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { judgeTreeHistory, type TreeCall, takenBy, writtenBy } from './tree-history.ts'

/** Each call is such as `write ok` or `read ok 0`, where 0 is the position of a write. They do not overlap. */
function judged(calls: string, last: number | undefined, taken: Readonly<Record<number, number>> = {}): string[] {
  const history = calls.split(', ').map((call, id) => {
    const [kind, outcome, seen] = call.split(' ')
    const value = seen && writtenBy(Number(seen))
    return { id, kind, outcome, value, path: '/file', invokedAt: 2 * id, returnedAt: 2 * id + 1 } as TreeCall
  })
  const files = new Map(Object.entries(taken).map(([move, write]) => [takenBy(Number(move)), writtenBy(write)]))
  if (last !== undefined) files.set('/file', writtenBy(last))
  return judgeTreeHistory(history, files)
}

it('accepts an unknown change whether it happens at once, later or never', () => {
  assert.deepEqual(judged('write ok, write unknown, read ok 1', 1), [])
  assert.deepEqual(judged('write ok, write unknown, read ok 0', 1), [])
  assert.deepEqual(judged('write ok, write unknown, move unknown', 0), [])
  assert.deepEqual(judged('write ok, move unknown, write ok, read missing', undefined, { 1: 2 }), [])
})

const FAULTS: Readonly<Record<string, Parameters<typeof judged>>> = {
  'a lost write': ['write ok, write ok', 0],
  'a lost file': ['write ok', undefined],
  'a lost move': ['write ok, move ok', 0],
  'a stale read': ['write ok, write ok, read ok 0', 1],
  'a refused write that has happened': ['write refused', 0],
  'a move that has happened, but was answered as if the file was missing': [
    'write ok, move missing',
    undefined,
    { 1: 0 }
  ],
  'a write that has happened twice': ['write unknown, read ok 0, write ok', 0],
  'a move that has happened twice': ['write ok, move unknown, read missing, write ok', undefined, { 1: 3 }]
}

for (const [fault, history] of Object.entries(FAULTS))
  it(`rejects ${fault}`, () => assert.notDeepEqual(judged(...history), []))
