import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Scrubber, scrubRate } from '../../../src/embedded/store/scrubber.ts'
import { randomBlock } from '../../blocks.ts'
import { quiet } from '../embedded-node.ts'
import { stopAfter, TestStore, until } from './test-store.ts'

const DAY_MS = 86_400_000
const MIB = 1024 * 1024

it('reads at the rate that the interval needs, within its limits', () => {
  assert.equal(scrubRate(1e9, DAY_MS), 8 * MIB)
  assert.equal(Math.round(4e12 / scrubRate(4e12, DAY_MS)), 0.8 * 86_400)
  assert.equal(scrubRate(1e14, DAY_MS), 128 * MIB)
})

it('counts the interval across restarts, and continues an interrupted pass', { timeout: 60_000 }, async (t) => {
  await using test = await TestStore.open()
  for (let pack = 0; pack < 3; pack++) await test.addPack([randomBlock()])
  const { blocks } = test
  const scrubber = () => new Scrubber({ blocks, logger: quiet, intervalMs: DAY_MS })
  const first = scrubber()
  first.start()
  await stopAfter(
    first,
    until(() => first.status().detail.startsWith('next pass at'))
  )
  assert.equal(first.status().progress, undefined)

  const tomorrowMs = Date.now() + DAY_MS
  t.mock.method(Date, 'now', () => tomorrowMs)
  const [second, third] = [scrubber(), scrubber()]
  const read: number[] = []
  t.mock.method(blocks, 'lookAt', (pack: number) => {
    if (read.push(pack) === 2) throw new Error('interrupted')
  })
  second.start()
  await stopAfter(
    second,
    until(() => second.status().state === 'failing')
  )
  third.start()
  await stopAfter(
    third,
    until(() => /^the last pass took \d+ s; next pass/.test(third.status().detail))
  )
  assert.deepEqual(read, [1, 2, 2, 3])
})

it('finds a damaged block, also if its header is damaged too', { timeout: 60_000 }, async () => {
  await using test = await TestStore.open()
  const [body, both, intact] = [randomBlock(), randomBlock(), randomBlock()]
  await test.addPack([body, both, intact])
  await test.flip(1, body)
  await test.flip(1, both, -43)
  await test.flip(1, both)
  const scrubber = new Scrubber({ blocks: test.blocks, logger: quiet, intervalMs: 50 })
  scrubber.start()
  await stopAfter(
    scrubber,
    until(() => scrubber.status().finishedAtMs !== undefined)
  )
  assert.deepEqual([body, both, intact].map(test.has), [false, false, true])
})
