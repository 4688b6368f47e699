/** The temporary claims on the CAR files of an incomplete DAG, on the real state. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { decode } from '@ipld/dag-cbor'
import { defaultPinOptions, type Pin } from '@quorate/client/api'
import { type IpfsBlock, IpfsRequestError } from '@quorate/ipfs'
import { MultihashSet, parseCid } from '@quorate/ipfs/dag'
import { block, node, randomBlock } from '../../../../ipfs/test/blocks.ts'
import { awaitingParts, CarBlocks, CarParts } from '../../../src/content/upload/car-parts.ts'
import { PART_OF, PARTS_UNTIL } from '../../../src/state/pins/marks.ts'
import { HOUR_MS, openServer } from '../../pins/single-server.ts'

const EMPTY_ROOT = 'bafkqaaa'
const WEEK_MS = 7 * 24 * HOUR_MS
const [one, two, bare] = [randomBlock(), randomBlock(), node([])]
const inner = node([two])
const root = node([one, inner, bare])
const SHORTFALL = { copies: 1, wanted: 2, causes: [] }

function carOf(t: TestContext, blocks: readonly IpfsBlock[]): CarBlocks {
  const car = new CarBlocks(undefined)
  t.after(() => car[Symbol.dispose]())
  for (const each of blocks) car.add(each)
  return car
}

it('lists each block of a CAR file once, in pages of 4096, and no inline block', (t) => {
  const blocks = Array.from({ length: 4097 }, (_, at) => block(Buffer.from(`${at}`)))
  const car = carOf(t, [{ cid: EMPTY_ROOT, bytes: new Uint8Array() }, blocks[0]!, ...blocks])
  const pages = car
    .takeList('part')
    .slice(0, -1)
    .map(({ bytes }) => decode<unknown[]>(bytes).map(String))
  assert.deepEqual([car.size, pages[0]!.length, pages.flat()], [4097, 4096, blocks.map(({ cid }) => cid)])
})

it('lists at most a million blocks', (t) => {
  const car = Object.assign(carOf(t, []), { size: 999_999 })
  car.add(one)
  assert.deepEqual(decode<unknown[]>(car.takeList('part')[0]!.bytes).map(String), [one.cid])
  car.add(two)
  assert.throws(() => car.takeList('part'), { code: 'unacceptable-content' })
})

describe('a DAG', () => {
  interface Case {
    readonly roots?: string[]
    /** The blocks of the CAR file. Reading a leaf among them fails, because it is not needed. */
    readonly car: IpfsBlock[]
    readonly stored?: IpfsBlock[]
    /** Blocks that the node has in its index. Reading them fails too. */
    readonly indexed?: IpfsBlock[]
    /** The blocks that other parts contain, and the blocks that another peer sends. */
    readonly kept?: IpfsBlock[]
    readonly remote?: IpfsBlock[]
    readonly gap?: string
  }
  const broken = block(Buffer.from('no node'), 0x70)
  const most = [root, one, bare]
  const cases: Record<string, Case> = {
    'is complete in one file': { car: [...most, inner, two] },
    'is complete with stored blocks': { car: most, stored: [inner, two] },
    'is complete with an indexed leaf': { car: [...most, inner], indexed: [two] },
    'is complete with the blocks of another part': { car: most, kept: [inner, two], remote: [inner] },
    'lacks a leaf': { car: [...most, inner], gap: two.cid },
    'lacks a node that only another peer has': { car: most, remote: [inner, two], gap: inner.cid },
    'lacks a node of another part that no peer sends': { car: most, kept: [inner, two], gap: inner.cid },
    'lacks its second root': { roots: [one.cid, two.cid], car: [one], gap: two.cid },
    'lacks a root if the file names only the placeholder': { roots: [EMPTY_ROOT], car: [one], gap: 'no root' },
    'has a root beside the placeholder': { roots: [EMPTY_ROOT, one.cid], car: [one] },
    'needs no root in an empty file': { roots: [], car: [] },
    'has no gap behind a node that cannot be decoded': { roots: [broken.cid], car: [], stored: [broken] }
  }
  for (const [
    name,
    { roots = [root.cid], car, stored = [], indexed = [], kept = [], remote = [], gap }
  ] of Object.entries(cases))
    it(name, async (t) => {
      const local = [...car.filter((each) => each === root || each === inner), ...stored]
      const connector = {
        getBlock: async (cid: string, { isLocal = false }) =>
          [...local, ...(isLocal ? [] : remote)].find((each) => each.cid === cid)?.bytes ??
          Promise.reject(isLocal ? new IpfsRequestError(cid, 'not-found') : new Error('no peer sends it')),
        embedded: {
          hasStored: async (cid: unknown) => indexed.some((each) => each.cid === String(cid)),
          findNear: async () => []
        }
      }
      const others = new MultihashSet()
      for (const { cid } of kept) others.add(parseCid(cid))
      const found = await new CarParts({ connector } as never).findGap(roots, carOf(t, car), {}, others)
      assert.match(found ?? 'complete', new RegExp(gap ?? '^complete$'))
    })

  it('is not complete if the node fails', async (t) => {
    const parts = new CarParts({ connector: { getBlock: () => Promise.reject(new Error('a disk fails')) } } as never)
    await assert.rejects(parts.findGap([root.cid], carOf(t, []), {}), /a disk fails/)
  })
})

describe('a part', () => {
  async function open(t: TestContext) {
    const server = await openServer(t)
    const { blocks, world, pins } = server
    /** For each wait for copies, its pin and the number of uploads whose blocks were protected meanwhile. */
    const waits: [Pin, number][] = []
    const connector = {
      async putBlocks(source: AsyncIterable<IpfsBlock>) {
        world.held++
        for await (const { cid, bytes } of source) blocks.set(cid, bytes)
        return { release: () => void world.held-- }
      },
      getBlock: async (cid: string) => blocks.get(cid) ?? Promise.reject(new Error(`no block ${cid}`))
    }
    const wait = async (pin: Pin) => {
      await pins.get(pin.cid)
      waits.push([pin, world.held])
      return SHORTFALL
    }
    const parts = new CarParts({ connector, pins, copies: { wait } } as never)
    const plan = { pinOptions: { ...defaultPinOptions, protected: true } } as never
    const keep = (roots: string[], ...car: IpfsBlock[]) => parts.keep(roots, carOf(t, car), plan, {})
    return { ...server, parts, waits, keep }
  }

  it('is claimed for a week, and its blocks are protected until it has its copies', async (t) => {
    const { keep, waits, world, list } = await open(t)
    t.mock.timers.enable({ apis: ['Date'], now: 2e12 })
    assert.deepEqual([await keep([root.cid]), await list()], [undefined, []])
    assert.equal(await keep([root.cid], one), SHORTFALL)
    const [[pin, held]] = waits as [[Pin, number]]
    assert.deepEqual([pin.expireAtMs, Boolean(pin.protected), held, world.held], [2e12 + WEEK_MS, false, 1, 0])
    const { metadata } = awaitingParts({ ...defaultPinOptions, metadata: { own: 'key' } as Record<string, string> })
    assert.deepEqual([metadata.own, Date.parse(metadata[PARTS_UNTIL]!)], ['key', 2e12 + WEEK_MS])
  })

  it('belongs to a root only if its file names exactly one of normal length', async (t) => {
    const { keep, waits } = await open(t)
    const [longest, tooLong] = ['b'.repeat(128), 'b'.repeat(129)]
    for (const roots of [[EMPTY_ROOT, root.cid], [longest], [tooLong], [EMPTY_ROOT], [root.cid, one.cid]])
      await keep(roots, randomBlock())
    assert.deepEqual(
      waits.map(([pin]) => pin.metadata[PART_OF]),
      [root.cid, longest, 'unknown', 'unknown', 'unknown']
    )
  })

  it('fails if its claim is refused or gone, even if its list was pinned before', async (t) => {
    const { keep, pins, world, waits } = await open(t)
    await keep([root.cid], one)
    const pinMany = t.mock.method(pins, 'pinMany', async () => [new Error('no room')])
    await assert.rejects(keep([root.cid], one), /no room/)
    pinMany.mock.mockImplementation(async () => [])
    await assert.rejects(keep([root.cid], two), { name: 'PinNotFoundError' })
    assert.deepEqual([waits.length, world.held], [1, 0])
  })

  it('counts for its own root, or for any root if it names none, and ends only with its own', async (t) => {
    const { keep, parts, pins, list, blocks, waits } = await open(t)
    const scan = pins.scan.bind(pins)
    t.mock.method(pins, 'scan', (...[query, call]: Parameters<typeof scan>) => scan({ ...query, limit: 1 }, call))
    await keep([root.cid], one)
    await keep([root.cid], inner)
    await keep([EMPTY_ROOT], two)
    await keep([inner.cid], bare)
    const keptFor = async (...roots: string[]) => {
      const kept = await parts.keptBlocks(roots, {})
      return [one, inner, two, bare].map(({ cid }) => kept.has(parseCid(cid)))
    }
    assert.deepEqual(await keptFor(root.cid), [true, true, true, false])
    assert.deepEqual(await keptFor(EMPTY_ROOT), [false, false, false, false])
    blocks.delete(waits[0]![0].cid)
    assert.deepEqual(await keptFor(root.cid), [false, true, true, false])

    const pinned = waits[1]![0].cid
    await pins.pinMany([{ cid: pinned, options: { ...waits[1]![0], expireAtMs: undefined } }], {})
    await parts.drop([root.cid], {})
    assert.deepEqual(new Set((await list()).map(({ cid }) => cid)), new Set(waits.slice(1).map(([{ cid }]) => cid)))
  })

  it('is left to expire if it cannot be dropped, but an abort is reported', async (t) => {
    const { keep, parts, pins, list } = await open(t)
    for (const each of [one, two]) await keep([root.cid], each)
    t.mock.method(pins, 'unpin').mock.mockImplementationOnce(() => Promise.reject(new Error('no quorum')))
    await parts.drop([root.cid], {})
    t.mock.method(pins, 'scan', () => Promise.reject(new Error('no quorum')))
    await parts.drop([root.cid], {})
    assert.equal((await list()).length, 1)
    await assert.rejects(parts.drop([root.cid], { signal: AbortSignal.abort() }), { name: 'AbortError' })
  })
})
