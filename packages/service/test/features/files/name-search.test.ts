import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { ApiError, type FindStep } from '@quorate/client/api'
import { DenyList, parseCid, ReadGuard, readableBlocks, unlimited } from '@quorate/ipfs/dag'
import { type AwkwardDag, awkwardDag, DagMaker, shapes } from '../../../../ipfs/test/awkward-dags.ts'
import type { OpenContent } from '../../../src/api/rest/content-reader.ts'
import { NameSearch } from '../../../src/features/files/name-search.ts'

interface Options {
  readonly limit?: number
  readonly limits?: ConstructorParameters<typeof NameSearch>[2]
  readonly signal?: AbortSignal
  readonly denied?: () => DenyList
  readonly deniedPath?: string
}

/** A block that the DAG lacks never arrives. */
function searchIn({ root, blocks }: Pick<AwkwardDag, 'root' | 'blocks'>, name: string, options: Options = {}) {
  const { limit = 1000, signal = new AbortController().signal, denied = () => DenyList.empty } = options
  const stored = new Map(blocks.map(({ cid, bytes }) => [cid, bytes]))
  const used = { reads: 0, heldBytes: 0 }
  const allowance = { ...unlimited, hold: (bytes: number) => (used.heldBytes += bytes) }
  const guard = new ReadGuard({ get: denied })
  const blocksUntil = (until: AbortSignal) => {
    async function getBlock(cid: string): Promise<Uint8Array> {
      used.reads++
      if (!stored.has(cid) && !until.aborted) await once(until, 'abort')
      until.throwIfAborted()
      return stored.get(cid)!
    }
    return readableBlocks({ getBlock }, until, undefined, allowance, guard)
  }
  const refuseEntry = (...names: string[]): void => {
    if (names.join('/') === options.deniedPath) throw new ApiError('content-denied', 'denied')
  }
  const content = { cid: parseCid(root), blocks: blocksUntil(signal), blocksUntil, refuseEntry, allowance, signal }
  return { used, steps: new NameSearch(content as unknown as OpenContent, { path: '/', name, limit }, options.limits) }
}

async function resultOf(...given: Parameters<typeof searchIn>) {
  const { used, steps } = searchIn(...given)
  const all: FindStep[] = await Array.fromAsync(steps)
  return {
    ...used,
    paths: all.flatMap(({ match }) => match?.path ?? []),
    skipped: all.flatMap(({ skipped }) => (skipped ? `${skipped.path} ${skipped.errorCode}` : [])),
    cutOff: all.at(-1)!.cutOff
  }
}

const maker = new DagMaker('search')
const inner = maker.folder({ 'Note.txt': maker.chunk, other: maker.chunk })
const top = maker.folder({ a: maker.folder({ b: inner }), c: inner, notes: maker.folder({ x: maker.chunk }) })
const small = { root: top.cid, blocks: [...maker.blocks.values()] }
const denying = (cid: string): DenyList => DenyList.of([{ cid, erasedIndex: 0 }])

it('finds files and folders in every copy of a folder, and says if there are more than the limit', async () => {
  const { paths, cutOff } = await resultOf(small, 'NOTE', { limit: 3 })
  assert.deepEqual([paths, cutOff], [['/a/b/Note.txt', '/c/Note.txt', '/notes'], undefined])
  const limited = await resultOf(small, 'NOTE', { limit: 2 })
  assert.deepEqual([limited.paths.length, limited.cutOff], [2, 'limit'])
  await assert.rejects(resultOf({ ...small, root: maker.chunk.cid }, 'a'), /is not a folder/)
})

it('reveals no name in a denied folder or below a denied path', async () => {
  const list = denying(inner.cid)
  const byCid = await resultOf(small, 'note', { denied: () => list })
  assert.deepEqual([byCid.paths, byCid.skipped], [['/notes'], ['/a/b content-denied', '/c content-denied']])
  assert.deepEqual((await resultOf(small, 'note', { deniedPath: 'a/b' })).paths, ['/c/Note.txt', '/notes'])
})

it('ends when it is aborted, or when its folder is denied meanwhile', async () => {
  const leaving = new AbortController()
  let list = DenyList.empty
  for (const [options, end] of [
    [{ signal: leaving.signal }, () => leaving.abort()],
    [{ denied: () => list }, () => (list = denying(top.cid))]
  ] as const) {
    const steps = searchIn(small, 'note', options).steps[Symbol.asyncIterator]()
    await steps.next()
    end()
    await assert.rejects(steps.next(), /aborted|denied/)
  }
})

it('skips a lost folder, and is cut off when its time is over', async () => {
  const damaged = { ...small, blocks: small.blocks.filter(({ cid }) => cid !== inner.cid) }
  const { paths, skipped } = await resultOf(damaged, 'note', { limits: { blockMs: 20 } })
  assert.deepEqual([paths, skipped], [['/notes'], ['/a/b ipfs-timeout', '/c ipfs-timeout']])
  assert.equal((await resultOf(damaged, 'note', { limits: { ms: 20 } })).cutOff, 'time')
})

it('never reports a path that leads to another entry', async () => {
  const root = maker.folder({ '..': inner, 'x/note': maker.chunk }).cid
  const { paths, skipped } = await resultOf({ root, blocks: [...maker.blocks.values()] }, 'note')
  assert.deepEqual([paths, skipped.length], [[], 2])
})

for (const shape of shapes.filter((name) => name.includes('folder')))
  it(`searches a ${shape} with few reads, and releases its memory`, async () => {
    const dag = awkwardDag(shape, 1, 1000)
    const { paths, reads, cutOff, heldBytes } = await resultOf(dag, 'absent')
    assert.deepEqual([paths, cutOff], [[], undefined])
    assert.ok(reads < 20 * dag.blocks.length && heldBytes < 20_000, `${reads} reads, ${heldBytes} bytes`)
    assert.equal((await resultOf(dag, '*', { limit: 100 })).cutOff, 'limit')
    assert.equal((await resultOf(dag, '*', { limits: { entries: 100 } })).cutOff, 'size')
  })
