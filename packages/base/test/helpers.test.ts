import assert from 'node:assert/strict'
import { getEventListeners, once } from 'node:events'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { formatBytes } from '../src/format-bytes.ts'
import { Backoff, BoundedMap, each, Lock, LoopWorker, pause, Tasks } from '../src/index.ts'

it('ends a pause at its time or at the abort, and leaves no listener', async () => {
  const stopping = new AbortController()
  assert.equal(await pause(1, stopping.signal), true)
  assert.equal(getEventListeners(stopping.signal, 'abort').length, 0)
  const long = pause(3_600_000, stopping.signal)
  stopping.abort()
  assert.deepEqual([await long, await pause(3_600_000, stopping.signal)], [false, false])
})

it('doubles a pause up to its limit, until it is reset', () => {
  const backoff = new Backoff(10, 35)
  assert.deepEqual([backoff.next(), backoff.next(), backoff.next(), backoff.ms], [10, 20, 35, 35])
  backoff.reset()
  assert.equal(backoff.next(), 10)
})

it('runs locked work in order, also after a failure', async () => {
  const [lock, order] = [new Lock(), [] as string[]]
  const failing = lock.run(async () => {
    await nextTurn()
    order.push('first')
    throw new Error('failed')
  })
  void lock.run(() => order.push('second'))
  await assert.rejects(failing, /failed/)
  await lock.idle()
  assert.deepEqual(order, ['first', 'second'])
})

it('drops the entry that was set longest ago', () => {
  const map = new BoundedMap<string, number>(2).set('a', 1).set('b', 2).set('a', 3).set('c', 4)
  assert.deepEqual(Object.fromEntries(map), { a: 3, c: 4 })
  assert.deepEqual([...map.set('d', 5).set('c', 6).set('e', 7).set('f', 8).keys()], ['e', 'f'])
  map.clear()
  assert.deepEqual([...map.set('a', 1).set('b', 2).set('c', 3).keys()], ['b', 'c'])
})

it('waits for tasks at the stop, and begins none afterwards', async () => {
  const [tasks, ended] = [new Tasks(), [] as string[]]
  tasks.run(async (signal) => {
    await once(signal, 'abort')
    await nextTurn()
    ended.push('running')
    signal.throwIfAborted()
  })
  await tasks.stop()
  tasks.run(async () => ended.push('late'))
  assert.deepEqual(ended, ['running'])
})

it('shows the error that has ended the loop of a worker', async () => {
  const worker = new (class extends LoopWorker {
    protected run = () => Promise.reject(new Error('broken'))
  })('test')
  worker.start()
  await nextTurn()
  assert.deepEqual([worker.status().state, worker.status().lastError?.message], ['failing', 'broken'])
})

it('formats sizes', () => {
  assert.deepEqual(
    [999, 1234, 9950, 59_400, 2e21].map((bytes) => formatBytes(bytes)),
    ['999 B', '1.2 kB', '10 kB', '59 kB', '2000 EB']
  )
  assert.equal(formatBytes(59 * 1024, 'binary'), '59.0 KiB')
  assert.deepEqual(
    [0, 999, 999_999, 1_234e6, 8e15].map((bytes) => formatBytes(bytes, 'config')),
    ['0B', '999B', '1MB', '1.23GB', '8000TB']
  )
})

it('takes no further item after a failure, and waits for the running work', async () => {
  const done: number[] = []
  const work = async (item: number): Promise<void> => {
    if (item === 1) throw new Error('failed')
    await nextTurn()
    done.push(item)
  }
  await assert.rejects(each([0, 1, 2, 3], 2, work), /failed/)
  assert.deepEqual(done, [0])
})
