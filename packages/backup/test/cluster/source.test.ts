import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ApiError, decodeFrames, encodeFrames, QuorateClient, type Transport, TransportError } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { readDenials } from '../../src/cluster/calls.ts'
import { clusterSource } from '../../src/cluster/source.ts'
import { createBackup } from '../../src/create/create-backup.ts'
import { findBackup } from '../../src/format/manifest.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const { signal } = new AbortController()

function sourceOf(status: number, body: (request: Parameters<Transport>[0]) => AsyncIterable<Uint8Array>) {
  const none = () => undefined
  const transport: Transport = async (request) => ({ status, header: none, trailer: none, body: body(request) })
  const endpoints = [{ origin: 'http://peer', socketPath: undefined, verifyCertificate: true }]
  return clusterSource(new QuorateClient({ endpoints, transport, headers: {}, timeoutMs: 0, log: undefined }))
}

const text = (content: string) =>
  async function* (): AsyncGenerator<Uint8Array> {
    yield Buffer.from(content)
  }

describe('a cluster as the source of a backup', () => {
  it('asks again for the blocks that a broken connection has not brought', async () => {
    const asked: number[] = []
    const source = sourceOf(200, async function* ({ body }) {
      const frames = (await Array.fromAsync(decodeFrames(body as AsyncIterable<Uint8Array>))).flat()
      asked.push(frames.length)
      yield* encodeFrames([{ cid: frames[0]!.cid, bytes: Uint8Array.of(frames.length) }])
      if (frames.length === 3) throw new TransportError('broken-off', 'the answer broke off')
    })
    const cids = [1, 2, 3].map((fill) => CID.decode(Uint8Array.of(1, 0x55, 0x12, 32, ...Buffer.alloc(32, fill))))
    const answers = await Array.fromAsync(source.blocks(cids, signal))
    assert.deepEqual(
      answers.map(({ cid }) => cid),
      cids
    )
    assert.deepEqual(asked, [3, 2, 1])
  })

  it('notices a pinset that ends early', async () => {
    await using pinset = await sourceOf(200, text('{"count":2,"version":"v"}\n{}\n')).pinset(signal)
    await assert.rejects(Array.fromAsync(pinset.lines()), /1 of 2 pins/)
  })

  it('says that a peer is too old', async () => {
    await assert.rejects(sourceOf(404, text('{"code":404,"message":"not found"}')).pinset(signal), /older release/)
  })
})

it('leaves out the denials if the servers cannot have any yet, but not if a peer is unready for another reason', async () => {
  const failing = (error: ApiError) => ({ denials: { list: () => assert.fail(error) } }) as unknown as QuorateClient
  assert.equal(
    await readDenials(failing(new ApiError('not-ready', 'off', { reason: 'feature-off' })), signal),
    undefined
  )
  await assert.rejects(readDenials(failing(new ApiError('not-ready', 'no leader')), signal), /no leader/)
})

describe('a backup through a client peer that its servers refuse', () => {
  const refusal = new ApiError('bad-request', 'the servers refuse the call')
  /** Makes a backup while each call is refused as often as `refusals` says. */
  async function backUp(refusals: Partial<Record<'series' | 'owners' | 'names', number>>) {
    const answer = (call: keyof typeof refusals): string[] => {
      refusals[call] = (refusals[call] ?? 0) - 1
      return refusals[call] >= 0 ? assert.fail(refusal) : [call]
    }
    const pinset = { cluster: 'test', index: 1, count: 0, version: 'v', lines: () => [], close: async () => undefined }
    const client = {
      backup: { series: () => answer('series'), owners: () => answer('owners'), pinset: async () => pinset },
      names: { list: async () => answer('names') }
    } as unknown as QuorateClient
    const target = new MemoryTarget()
    const { backup, warnings } = await createBackup({ source: clusterSource(client), target }, {}, signal)
    return { warnings, extras: (await findBackup(target, backup.id, signal)).extras }
  }

  it('has the series and the owners if the refusal passes', async () => {
    assert.deepEqual(await backUp({ series: 1, owners: 1 }), {
      warnings: [],
      extras: { series: ['series'], owners: ['owners'] }
    })
  })

  it('says what it lacks if only the newer calls are refused', async () => {
    const { warnings } = await backUp({ series: Infinity, owners: Infinity })
    assert.match(
      warnings.join('\n'),
      /versions, follows or denials, the backup lacks them.*\n.*owners, the backup lacks/
    )
  })

  it('fails if it cannot count the names', () => assert.rejects(backUp({ names: Infinity }), refusal))
})
