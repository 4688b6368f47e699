import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ApiError, decodeFrames, encodeFrames, QuorateClient, type Transport, TransportError } from '@quorate/client'
import { CID } from 'multiformats/cid'
import { readDenials } from '../../src/cluster/calls.ts'
import { clusterSource } from '../../src/cluster/source.ts'
import { createBackup } from '../../src/create/create-backup.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const { signal } = new AbortController()

function sourceOf(body: (request: Parameters<Transport>[0]) => AsyncIterable<Uint8Array>) {
  const none = () => undefined
  const transport: Transport = async (request) => ({ status: 200, header: none, trailer: none, body: body(request) })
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
    const source = sourceOf(async function* ({ body }) {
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
    await using pinset = await sourceOf(text('{"count":2,"version":"v"}\n{}\n')).pinset(signal)
    await assert.rejects(Array.fromAsync(pinset.lines()), /1 of 2 pins/)
  })
})

it('leaves out the denials if the caller may not read them, but not if the peer is not ready', async () => {
  const failing = (error: ApiError) => ({ denials: { list: () => assert.fail(error) } }) as unknown as QuorateClient
  assert.equal(await readDenials(failing(new ApiError('role-missing', 'no admin')), signal), undefined)
  await assert.rejects(readDenials(failing(new ApiError('not-ready', 'no leader')), signal), /no leader/)
})

for (const refused of ['series', 'owners', 'names'])
  it(`makes no backup if the peer refuses to list the ${refused}`, async () => {
    const refusal = new ApiError('bad-request', 'the servers refuse the call')
    const answer = (call: string): string[] => (call === refused ? assert.fail(refusal) : [call])
    const pinset = { cluster: 'test', index: 1, count: 0, version: 'v', lines: () => [], close: async () => undefined }
    const client = {
      backup: {
        series: () => answer('series'),
        owners: () => answer('owners'),
        pinset: async () => pinset,
        extra: async () => ({})
      },
      names: { list: async () => answer('names') }
    } as unknown as QuorateClient
    const components = { source: clusterSource(client), target: new MemoryTarget() }
    await assert.rejects(createBackup(components, {}, signal), refusal)
  })
