import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { describe, it } from 'node:test'
import { IpfsRequestError } from '@quorate/ipfs'
import { CID } from 'multiformats/cid'
import { ClusterBlocks } from '../../src/api/backup/cluster-blocks.ts'
import type { Member } from '../../src/ports.ts'
import type { PeerRpc } from '../../src/rpc/peer-rpc.ts'

const bytes = Buffer.from('content')
const cid = CID.decode(Buffer.concat([Buffer.from('01551220', 'hex'), createHash('sha256').update(bytes).digest()]))
const nothing = (): void => undefined

/** Peer `a`, which has no blocks. @param answer - what another peer has for the one CID */
function blocksAt(
  others: readonly Partial<Member>[],
  answer: (peer: string) => Uint8Array | undefined,
  absenceMs: number
) {
  const list = [{ id: 'a' }, ...others].map((member) => ({ status: 'alive', holdsPins: true, ...member }) as Member)
  async function* stream(peer: string) {
    const found = answer(peer)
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
  return () => Array.fromAsync(blocks.read([cid], new AbortController().signal))
}

describe('the blocks of a cluster', () => {
  it('are not missing while their holder is briefly away', async () => {
    let calls = 0
    const read = blocksAt([{ id: 'b' }], () => (++calls < 3 ? assert.fail('away') : bytes), 3_600_000)
    assert.deepEqual(await read(), [{ cid, bytes }])
  })

  it('are missing when a holder stays away, which is awaited only once', async () => {
    let calls = 0
    const read = blocksAt([{ id: 'b', status: 'failed' }], () => assert.fail(`away ${++calls}`), 1000)
    assert.deepEqual(await read(), [{ cid, bytes: undefined }])
    const before = calls
    assert.deepEqual(await read(), [{ cid, bytes: undefined }])
    assert.equal(calls, before)
  })

  it('come from another holder if a member that only stores sends wrong bytes', async () => {
    const members = [{ id: 'b', storing: 'counted' } as const, { id: 'c' }]
    const read = blocksAt(members, (peer) => (peer === 'b' ? Buffer.from('other') : bytes), 3_600_000)
    assert.deepEqual(await read(), [{ cid, bytes }])
  })

  it('are not called missing because a peer of an older release refuses the call', async () => {
    const refusal = Object.assign(new Error('refused'), { name: 'RpcRefusedError', code: 'forbidden' })
    await assert.rejects(
      blocksAt([{ id: 'b' }], () => assert.fail(refusal), 0)(),
      /b refuses to send blocks.*upgrade it/
    )
  })
})
