/** The list of pins that one peer sends to another, over real hosts. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import type { AbortOptions } from '@quorate/base'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { ClusterStatus, type ClusterStatusComponents } from '../../../src/pins/status/cluster-status.ts'
import { hang } from '../../cluster/consensus/fakes.ts'
import { openHost } from '../../cluster/rpc/hosts.ts'

it('a peer sends even an empty page at once, so that a long list does not look like a failure', async () => {
  await using asking = await openHost()
  await using answering = await openHost()
  const caller = new PeerRpc({ libp2p: asking.libp2p, isMember: () => true })
  const rpc = new PeerRpc({ libp2p: answering.libp2p, isMember: () => true })
  const tracker = {
    async *statusPages(_filter: unknown, { signal }: AbortOptions) {
      yield []
      await hang(signal)
    }
  }
  new ClusterStatus({ rpc, tracker } as unknown as ClusterStatusComponents, {
    id: answering.id,
    peername: '',
    repinGraceMs: undefined
  })
  await Promise.all([caller.start(), rpc.start()])
  try {
    await asking.libp2p.dial(multiaddr(answering.address))
    const pages = caller.stream(answering.id, rpcMethods.tracker.statusPages, {}, { timeoutMs: 10_000 })
    assert.deepEqual((await pages[Symbol.asyncIterator]().next()).value?.copies, [])
  } finally {
    await Promise.all([caller.stop(), rpc.stop()])
  }
})
