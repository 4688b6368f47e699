/** After many reads, the databases answer for missing keys from memory (`key-filter.ts`). They must still find all that was written. */

import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { OperationStore } from '../../src/pins/tracker/operation-store.ts'
import { PIN_PREFIX, StateStore } from '../../src/state/store/state-store.ts'

interface Store {
  has(ids: readonly string[]): Promise<boolean[]>
  add(ids: readonly string[]): Promise<void>
  close(): Promise<void>
}

async function openState(folder: string): Promise<Store> {
  const store = (await StateStore.open(folder, 'state'))!
  return {
    has: async (ids) => (await store.getMany(ids.map((id) => PIN_PREFIX + id))).map((value) => value !== undefined),
    add: (ids) =>
      store.write(
        ids.map((id) => ({ key: PIN_PREFIX + id, value: Uint8Array.of(1) })),
        { ...store.totals, appliedIndex: store.totals.appliedIndex + 1 }
      ),
    close: () => store.close()
  }
}

async function openTracker(folder: string): Promise<Store> {
  const store = await OperationStore.open(folder, {
    concurrentPins: 1,
    priorityPinMaxAgeMs: 0,
    priorityPinMaxRetries: 0,
    pinTimeoutMs: 0,
    unpinTimeoutMs: 0,
    recoverIntervalMs: 0
  })
  const before = { operation: undefined, held: false }
  return {
    has: async (ids) => (await store.entries(ids)).map(({ held }) => held),
    add: (ids) => store.write(ids.map((id) => ({ id, before, after: { ...before, held: true } }))),
    close: () => store.close()
  }
}

for (const [name, open] of Object.entries({ state: openState, tracker: openTracker })) {
  describe(`the database of a busy ${name}`, () => {
    it('finds exactly the written pins, also those from before a restart', async () => {
      await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-level-'))
      const rounds = 20
      const ids = Array.from({ length: 6000 }, (_, at) => String(at))
      let store = await open(folder.path)
      for (let round = 0; round < rounds; round++) {
        if (round === rounds / 4) {
          await store.close()
          store = await open(folder.path)
        }
        await store.add(ids.filter((_id, at) => at % rounds === round))
        const found = await store.has(ids)
        assert.equal(
          ids.find((_id, at) => found[at] !== at % rounds <= round),
          undefined
        )
      }
      await store.close()
    })
  })
}
