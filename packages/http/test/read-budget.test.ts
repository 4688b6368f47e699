import assert from 'node:assert/strict'
import type { ServerResponse } from 'node:http'
import { it } from 'node:test'
import { ReadBudget, type ReadShare } from '../src/read-budget.ts'

const MIB = 1024 * 1024

/** A request whose client has read all that was sent. */
function request(budget: ReadBudget, root: string, headersSent: boolean, bytes = MIB): ReadShare {
  const socket = { bytesWritten: 0, writableLength: 0, resetAndDestroy: () => undefined }
  const share = budget.open({ req: { socket }, headersSent, once: () => undefined } as unknown as ServerResponse)
  share.root = root
  share.hold(bytes)
  return share
}

const isDropped = ({ controller }: ReadShare): boolean => controller.signal.aborted

it('makes room for other content at the cost of a crowd, but not for one more of the crowd', () => {
  const budget = new ReadBudget(16 * MIB)
  const crowd = Array.from({ length: 16 }, () => request(budget, 'popular', true))
  assert.deepEqual([isDropped(request(budget, 'popular', false)), crowd.some(isDropped)], [true, false])
  assert.deepEqual([isDropped(request(budget, 'other', false)), crowd.some(isDropped)], [false, true])
})

it('admits and keeps other content beside a crowd that reads small blocks', () => {
  const budget = new ReadBudget(16 * MIB)
  const flood = () => Array.from({ length: 64 }, () => request(budget, 'popular', true, MIB / 4))
  flood()
  const page = request(budget, 'popular', false, 20_000)
  const other = request(budget, 'other', false)
  assert.equal(isDropped(other), false)
  flood()
  assert.deepEqual([other, page].map(isDropped), [false, false])
})

it('breaks no download that keeps up, if they read different content', () => {
  const budget = new ReadBudget(16 * MIB)
  const running = Array.from({ length: 16 }, (_, at) => request(budget, `root ${at}`, true))
  assert.deepEqual([isDropped(request(budget, 'other', false)), running.some(isDropped)], [true, false])
})

it('lets a request for other content enter before the rest of a crowd', async () => {
  const budget = new ReadBudget()
  const entered: string[] = []
  const enter = (root: string) =>
    budget.enter(request(budget, root, false), new AbortController().signal).then(() => entered.push(root))
  await Promise.all([...Array<string>(40).fill('popular'), 'other'].map(enter))
  assert.equal(entered.indexOf('other'), 1)
})
