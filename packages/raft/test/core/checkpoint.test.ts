/** What a checkpoint of the core contains. `checkpoint.slow.test.ts` compares restored cores in random runs. */

import assert from 'node:assert/strict'
import { readdir, readFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { serialize } from 'node:v8'
import { captureCore, createRaftCore, restoreCore } from '../../src/core/raft.ts'
import type { RaftCore } from '../../src/core/types.ts'
import { groupChecksum, RandomGroup, tightOptions } from './random-group.ts'

/** Serialized entries are equal, but not the same objects. So this compares their text. */
const bytesOf = (value: unknown): Buffer => serialize(structuredClone(value))

describe('a core restored from a checkpoint', () => {
  it('can be created several times from the same checkpoint', () => {
    const group = new RandomGroup(5)
    for (let i = 0; i < 300; i++) group.act()
    const { core } = group.nodes[0]!
    const checkpoint = captureCore(core)!
    const before = bytesOf(checkpoint)
    for (let i = 0; i < 2; i++) {
      const copy = restoreCore(checkpoint, groupChecksum)
      assert.ok(bytesOf(captureCore(copy)).equals(before))
      for (let at = 0; at < 50; at++) copy.step({ type: 'tick' }, group.nowMs + at * 100, [])
    }
    assert.ok(bytesOf(checkpoint).equals(before), 'the checkpoint has changed with what was made of it')
  })

  it('cannot be created from a core that has halted, or from an object that only looks like a core', () => {
    const core = createRaftCore({
      id: 'a',
      options: tightOptions,
      checksum: groupChecksum,
      seed: 1,
      hardState: { term: 0, votedFor: undefined },
      base: { index: 0, term: 0, chain: 0, config: { voters: ['a'], outgoing: [], learners: [] } },
      entries: [],
      appliedIndex: 0
    })
    assert.equal(captureCore({ ...core, step: () => {} } as unknown as RaftCore), undefined)
    assert.notEqual(captureCore(core), undefined)
    core.step({ type: 'persisted', seq: 7 }, 0, [])
    assert.equal(captureCore(core), undefined)
  })
})

/** Private fields that need not be captured, because they are passed to the class when it is created. */
const given = new Set(['Core.#s', 'Inflight.#start'])

it('a checkpoint holds every private field of the core', async () => {
  const folder = new URL('../../src/core/', import.meta.url)
  const names = (await readdir(folder)).filter((name) => name.endsWith('.ts'))
  let count = 0
  for (const name of names) {
    const text = await readFile(new URL(name, folder), 'utf8')
    for (const part of text.split(/^(?=(?:export )?class )/m).slice(1)) {
      const className = /class (\w+)/.exec(part)![1]!
      const methods = part.match(/^ {2}(static )?(capture|get state)\w*\([\s\S]*?^ {2}\}/gm)?.join('\n') ?? ''
      for (const [, field] of part.matchAll(/^ {2}(?:readonly )?(#\w+)(?: =|:)/gm)) {
        if (given.has(`${className}.${field}`)) continue
        count++
        assert.ok(methods.includes(field!), `${className} does not capture ${field} (${name})`)
      }
    }
  }
  assert.ok(count > 15, `only ${count} private fields were looked at`)
})
