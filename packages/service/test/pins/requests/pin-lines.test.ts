/** Bulk requests: the order of the answers, and how much is in progress at a time. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Semaphore } from '@quorate/base'
import { defaultPinOptions, type PinRequest } from '@quorate/client/api'
import type { PinLine } from '@quorate/ports'
import { MAX_BATCHES, pinLines } from '../../../src/pins/requests/pin-lines.ts'
import { collect } from '../../state/fixtures.ts'

const lineOf = (line: number): PinLine => ({ line, request: { cid: `cid${line}`, options: defaultPinOptions } })

it('answers each line before the next one arrives', async () => {
  const answered: number[] = []
  async function* lines(): AsyncGenerator<PinLine[]> {
    for (let line = 1; line <= 3; line++) {
      yield [lineOf(line)]
      while (answered.length < line) await new Promise((resolve) => setImmediate(resolve))
    }
  }
  for await (const answers of pinLines(lines(), async () => [undefined], new Semaphore(1))) {
    answered.push(...answers.map(({ line }) => line))
  }
  assert.deepEqual(answered, [1, 2, 3])
})

it('reads no further lines while the limit of commits is in progress, and answers in order', async () => {
  let read = 0
  async function* lines(): AsyncGenerator<PinLine[]> {
    for (let line = 1; line <= 100; line++) {
      read++
      yield [lineOf(line)]
    }
  }
  const commits: (() => void)[] = []
  let most = 0
  const pin = async (requests: readonly PinRequest[]) => {
    most = Math.max(most, commits.length + 1)
    await new Promise<void>((resolve) => commits.push(resolve))
    return requests.map(() => undefined)
  }
  const answers = pinLines(lines(), pin, new Semaphore(MAX_BATCHES))
  const first = answers.next()
  for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve))
  assert.ok(most >= 2 && read <= most + 1, `${read} lines are read and ${most} in progress`)
  // The newest commits end first.
  const seen: number[] = []
  const finish = setInterval(() => commits.pop()?.(), 0)
  seen.push(...((await first).value as { line: number }[]).map(({ line }) => line))
  for await (const some of answers) seen.push(...some.map(({ line }) => line))
  clearInterval(finish)
  assert.deepEqual(
    seen,
    Array.from({ length: 100 }, (_, at) => at + 1)
  )
})

it('limits the commits of all requests together, and lets each go on', async () => {
  const turns = new Semaphore(3)
  let running = 0
  let most = 0
  async function* lines(): AsyncGenerator<PinLine[]> {
    for (let line = 1; line <= 20; line++) yield [lineOf(line)]
  }
  const pin = async () => {
    most = Math.max(most, ++running)
    await new Promise((resolve) => setImmediate(resolve))
    running--
    return [undefined]
  }
  const answered = await Promise.all(
    Array.from({ length: 10 }, async () => (await collect(pinLines(lines(), pin, turns))).flat().length)
  )
  assert.deepEqual([most, answered], [3, new Array(10).fill(20)])
})

it('ends with the error of a commit, after the answers before it', async () => {
  async function* lines(): AsyncGenerator<PinLine[]> {
    for (let line = 1; ; line++) yield [lineOf(line)]
  }
  const pin = async ([request]: readonly PinRequest[]) => {
    if (request?.cid === 'cid3') throw new Error('no quorum')
    return [undefined]
  }
  const seen: number[] = []
  await assert.rejects(async () => {
    for await (const answers of pinLines(lines(), pin, new Semaphore(MAX_BATCHES)))
      seen.push(...answers.map(({ line }) => line))
  }, /no quorum/)
  assert.deepEqual(seen, [1, 2])
})
