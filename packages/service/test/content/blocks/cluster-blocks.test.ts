import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { IpfsRequestError } from '@quorate/ipfs'
import type { Member } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { ClusterBlocks } from '../../../src/content/blocks/cluster-blocks.ts'

const bytes = Buffer.from('content')
const cid = CID.decode(Buffer.concat([Buffer.from('01551220', 'hex'), createHash('sha256').update(bytes).digest()]))
const hang = (signal: AbortSignal): Promise<undefined> => delay(3_600_000, undefined, { signal })
const nothing = (): void => undefined

/** Peer `a`, which has no blocks. @param answer - what another peer has for the one CID */
function blocksAt(
  others: readonly Partial<Member>[],
  answer: (peer: string, signal: AbortSignal) => Uint8Array | undefined | Promise<Uint8Array | undefined>,
  absenceMs: number
) {
  const list = [{ id: 'a' }, ...others].map((member) => ({ status: 'alive', holdsPins: true, ...member }) as Member)
  async function* stream(peer: string, _method: unknown, _request: unknown, { signal }: { signal: AbortSignal }) {
    const found = await answer(peer, signal)
    if (found !== undefined) yield [0, found]
  }
  const blocks = new ClusterBlocks(
    {
      members: { ids: () => list.map(({ id }) => id), list: () => list },
      connector: { getBlock: () => Promise.reject(new IpfsRequestError('block not found', 'not-found')) },
      rpc: { handleStream: nothing, stream } as unknown as PeerRpc,
      ipfsNodeOf: () => undefined,
      logger: { debug: nothing, info: nothing, warn: nothing, error: nothing }
    },
    'a',
    absenceMs
  )
  return (signal = new AbortController().signal) => Array.fromAsync(blocks.read('backup', [cid], signal))
}

describe('the blocks of a cluster', () => {
  it('are not missing while their source is briefly away', async () => {
    let calls = 0
    const read = blocksAt([{ id: 'b' }], () => (++calls < 3 ? assert.fail('away') : bytes), 3_600_000)
    assert.deepEqual(await read(), [{ cid, bytes }])
  })

  it('are missing when a source stays away, which is awaited only once', async () => {
    let calls = 0
    const read = blocksAt([{ id: 'b', status: 'failed' }], () => assert.fail(`away ${++calls}`), 1000)
    assert.deepEqual(await read(), [{ cid, bytes: undefined }])
    const before = calls
    assert.deepEqual(await read(), [{ cid, bytes: undefined }])
    assert.equal(calls, before)
  })

  it('come from another source if a member that only stores sends wrong bytes', async () => {
    const members = [{ id: 'b', storing: 'counted' } as const, { id: 'c' }]
    const read = blocksAt(members, (peer) => (peer === 'b' ? Buffer.from('other') : bytes), 3_600_000)
    assert.deepEqual(await read(), [{ cid, bytes }])
  })

  it('are not called missing because a peer refuses the call', async () => {
    const refusal = Object.assign(new Error('refused'), { name: 'RpcRefusedError', code: 'forbidden' })
    await assert.rejects(blocksAt([{ id: 'b' }], () => assert.fail(refusal), 0)(), /b refuses to send blocks: refused/)
  })
})

describe('locating a block among members that hang', { concurrency: true, timeout: 60_000 }, () => {
  const named = (...ids: string[]) => ids.map((id) => ({ id }))

  for (const place of [0, 1, 7, 20])
    it(`finds the source at place ${place} among 20 of them, cancels the other calls, and asks it first from then on`, async () => {
      const ids = Array.from({ length: 20 }, (_, at) => `m${at}`).toSpliced(place, 0, 'source')
      const calls: { peer: string; signal: AbortSignal }[] = []
      const answer = (peer: string, signal: AbortSignal) => {
        calls.push({ peer, signal })
        return peer === 'source' ? bytes : hang(signal)
      }
      const read = blocksAt(named(...ids), answer, 3_600_000)
      assert.deepEqual(await read(), [{ cid, bytes }])
      assert.ok(calls.splice(0).every(({ peer, signal }) => peer === 'source' || signal.aborted))
      assert.deepEqual(await read(), [{ cid, bytes }])
      assert.equal(calls[0]!.peer, 'source')
    })

  it('waits for a slow source while it asks the others', async () => {
    const other = Promise.withResolvers<Uint8Array>()
    const answer = (peer: string, signal: AbortSignal) => {
      if (peer === 'c') other.resolve(bytes)
      return peer === 'b' ? other.promise : hang(signal)
    }
    assert.deepEqual(await blocksAt(named('b', 'c'), answer, 3_600_000)(), [{ cid, bytes }])
  })

  it('asks a source again that has failed', async () => {
    let calls = 0
    const answer = (peer: string, signal: AbortSignal) =>
      peer === 'c' ? hang(signal) : ++calls < 3 ? assert.fail('busy') : bytes
    assert.deepEqual(await blocksAt(named('b', 'c'), answer, 3_600_000)(), [{ cid, bytes }])
  })

  it('does not call a block missing, unless the member is down and has been awaited', async () => {
    for (const status of ['alive', 'failed'] as const) {
      let caller = new AbortController()
      const answer = (peer: string, signal: AbortSignal) => {
        if (peer !== 'b') return undefined
        setTimeout(() => caller.abort(), 50)
        return hang(signal)
      }
      const read = blocksAt([{ id: 'b', status }, { id: 'c' }], answer, 0)
      const givingUp = () => {
        caller = new AbortController()
        return read(caller.signal)
      }
      await assert.rejects(givingUp(), { name: 'AbortError' })
      if (status === 'alive') await assert.rejects(givingUp(), { name: 'AbortError' })
      else assert.deepEqual(await read(), [{ cid, bytes: undefined }])
    }
  })
})
