import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { openPinsetState } from '../../src/state/pinset-state.ts'
import { collect, temporaryFolder, testCid } from './fixtures.ts'

describe('the state after kill -9', () => {
  it('is exactly that of its applied index', async (t) => {
    const folder = await temporaryFolder(t)
    const writer = fileURLToPath(new URL('./crash-writer.ts', import.meta.url))
    let index = 0
    for (let round = 0; round < 3; round++) {
      const child = spawn(process.execPath, ['--conditions=quorate-source', writer, folder], {
        stdio: ['ignore', 'pipe', 'inherit']
      })
      const exit = once(child, 'exit')
      let acknowledged = 0
      for await (const line of createInterface({ input: child.stdout })) {
        acknowledged = Number(line)
        if (acknowledged >= index + 400 + round * 130) break
      }
      child.kill('SIGKILL')
      await exit
      const state = await openPinsetState({ folder })
      assert.equal(state.discarded, false)
      index = state.appliedIndex()
      assert.ok(index >= acknowledged, `the state is at index ${index}, but ${acknowledged} was acknowledged`)
      // The writer's rule: entry i pins i, and every third one unpins the one before it instead.
      const expected = new Set<string>()
      for (let at = 1; at <= index; at++) {
        if (at % 3 === 0) expected.delete(testCid(at - 1))
        else expected.add(testCid(at))
      }
      assert.deepEqual(new Set((await collect(state.list())).map((pin) => pin.cid)), expected)
      assert.equal(state.count(), expected.size)
      await state.close()
    }
  })
})
