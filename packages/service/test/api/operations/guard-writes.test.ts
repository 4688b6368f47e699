import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { guardWrites } from '../../../src/api/operations/guard-writes.ts'

class Notes {
  readonly #all = ['first']

  list(): readonly string[] {
    return this.#all
  }

  async add(note: string): Promise<number> {
    return this.#all.push(note)
  }

  async *purge(): AsyncGenerator<string> {
    yield* this.#all.splice(0)
  }
}

const guardedNotes = (refuse: () => void) =>
  guardWrites(new Notes(), refuse, { reads: ['list'], writes: ['add'], streamedWrites: ['purge'] })

describe('guardWrites', () => {
  it('passes arguments and results on', async () => {
    const notes = guardedNotes(() => undefined)
    assert.equal(await notes.add('second'), 2)
    assert.deepEqual(await Array.fromAsync(notes.purge()), ['first', 'second'])
  })

  it('rejects writes before they run, and still reads', async () => {
    const notes = guardedNotes(() => {
      throw new Error('read-only')
    })
    await assert.rejects(notes.add('second'), /read-only/)
    await assert.rejects(notes.purge().next(), /read-only/)
    assert.deepEqual(notes.list(), ['first'])
  })
})
