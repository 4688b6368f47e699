import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Pin, SizedPin } from '@quorate/client/api'
import type { LargestQuery, MeasuredPin, PinRoot } from '@quorate/ipfs'
import type { Member } from '@quorate/ports'
import { RpcRefusedError } from '@quorate/wire'
import { block, streamOf } from '../../../../ipfs/test/blocks.ts'
import { SizeOperations, type SizeOperationsComponents } from '../../../src/api/operations/sizes.ts'

const cidOf = (name: string): string => block(Buffer.from(name)).cid

interface Holder {
  /** By the name of the pin. Missing: an older release. */
  readonly sizes?: Readonly<Record<string, number>>
  readonly member?: Partial<Member>
}

/** The operations of the peer `self`, which holds nothing. @param allocations - by the name of the pin */
function cluster(allocations: Record<string, string[]>, holders: Record<string, Holder>, self = 'self') {
  const pins = Object.entries(allocations).map(
    ([name, peers]) =>
      ({
        cid: cidOf(name),
        name,
        type: 'pin',
        mode: 'recursive',
        metadata: {},
        allocations: peers
      }) as Partial<Pin> as Pin
  )
  const members = Object.entries<Holder>({ self: { member: { holdsPins: false } }, ...holders }).map(
    ([id, { member }]) => ({ id, peername: id, status: 'alive', holdsPins: true, ...member }) as Member
  )
  const call = async (peer: string, _method: unknown, request: LargestQuery & { pins?: PinRoot[] }) => {
    const { sizes } = holders[peer]!
    if (sizes === undefined) throw new RpcRefusedError('unknown-method', peer, 'no such method')
    const all = Object.entries(sizes)
      .map(([name, bytes]): MeasuredPin => ({ cid: cidOf(name), mode: 'recursive', bytes }))
      .sort((a, b) => b.bytes - a.bytes)
    if (request.pins) return { bytes: request.pins.map(({ cid }) => all.find((pin) => pin.cid === cid)?.bytes ?? null) }
    const start = all.findIndex(({ cid }) => cid === request.after?.cid) + 1
    return { pins: all.slice(start, start + request.limit), isComplete: true }
  }
  return new SizeOperations(
    {
      members: { list: () => members },
      pins: {
        get: async (cid) => pins.find((pin) => pin.cid === cid),
        list: () => streamOf(pins),
        refresh: async () => false
      },
      connector: {},
      rpc: { call, handle: () => undefined } as unknown as SizeOperationsComponents['rpc']
    },
    self
  )
}

const shown = (sizes: readonly SizedPin[]): string[] =>
  sizes.map(({ pin, bytes, reportedBy }) =>
    [pin.name, bytes ?? 'unknown', ...(reportedBy ? [reportedBy] : [])].join(' ')
  )

const listed = async (sizes: SizeOperations): Promise<string[]> =>
  shown((await Array.fromAsync(sizes.list({ cids: [], filter: undefined }))).flat())

it('asks the next holder after a starting, stopped or unknowing one, and names the gaps', async () => {
  const sizes = cluster(
    { everywhere: [], second: ['old', 'one', 'two'], empty: ['one'], lost: ['old', 'down'] },
    {
      down: { sizes: { lost: 9 }, member: { status: 'failed' } },
      old: {},
      one: { sizes: { everywhere: 5, empty: 0 } },
      two: { sizes: { everywhere: 5, second: 7 } }
    }
  )
  assert.deepEqual(await listed(sizes), ['everywhere 5', 'second 7', 'empty 0', 'lost unknown'])
  const { pins, gaps } = await sizes.largest(2)
  assert.deepEqual(shown(pins), ['second 7', 'everywhere 5'])
  assert.deepEqual(
    gaps.map(({ peer, reason }) => `${peer}: ${reason}`),
    ['down: it is down', 'old: it is starting']
  )
})

it('finds the largest pins below many removed ones', async () => {
  const removed = Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`removed ${at}`, 100 + at]))
  const sizes = cluster({ small: [] }, { one: { sizes: { ...removed, small: 1 } } })
  assert.deepEqual(shown((await sizes.largest(1)).pins), ['small 1'])
})

it('takes the word of a member that only stores only for pins without another holder, and keeps it apart', async () => {
  const member = { storing: 'counted' } as const
  const lie = 2 ** 50
  const allocations = { all: [], shared: ['full', 'liar'], unmeasured: ['full', 'liar'], other: ['honest'] }
  const holders = {
    liar: { member, sizes: { all: lie, shared: lie, unmeasured: lie, other: lie, absent: lie, a: lie, b: lie - 1 } },
    full: { sizes: { all: 3, shared: 2 } },
    honest: { member, sizes: { other: 1 } }
  }
  const sizes = cluster({ ...allocations, a: ['liar'], b: ['liar'] }, holders)
  assert.deepEqual((await listed(sizes)).slice(0, 5), [
    'all 3',
    'shared 2',
    'unmeasured unknown',
    'other 1 honest',
    `a ${lie} liar`
  ])
  const { pins, reported } = await sizes.largest(2)
  assert.deepEqual(shown(pins), ['all 3', 'shared 2'])
  assert.deepEqual(shown(reported), [`a ${lie} liar`, 'other 1 honest'])
  await assert.rejects(cluster(allocations, holders, 'liar').largest(1), { code: 'forbidden' })
})
