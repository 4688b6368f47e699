/** Strangers find and fetch the content of peers with default settings behind 1:1 NAT, in a small lab. */

import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { until } from '../e2e/support/daemon.ts'
import type { Host } from '../e2e/support/hosts.ts'
import { Lab, type LabPeer, skipWithoutLab } from './lab.ts'
import { addSample, fetchSample, type Sample, untilAnnounced } from './strangers.ts'

describe('in a DHT of 100 servers', { skip: await skipWithoutLab(), concurrency: true }, () => {
  let lab: Lab
  before(async () => {
    lab = await Lab.create({ servers: 100 })
  })
  after(() => lab?.[Symbol.asyncDispose]())

  /** The time until the announcement has a limit of its own, so that a busy machine does not fail the test. The benchmark limits the sum. */
  async function assertFetched(t: TestContext, peer: LabPeer, stranger: Host, sample: Sample): Promise<void> {
    const startMs = performance.now()
    await untilAnnounced(sample, startMs + 120_000)
    const announcedMs = performance.now() - startMs
    const { fetchedMs } = await fetchSample(stranger, sample, performance.now()).catch((error: Error) =>
      assert.fail(`${error.message}\n${peer.host.daemon.log}`)
    )
    t.diagnostic(`announced after ${Math.round(announcedMs)} ms, and fetched in ${Math.round(fetchedMs)} ms`)
  }

  describe('a new peer', { concurrency: false }, () => {
    let peer: LabPeer
    before(async () => {
      peer = await lab.peer('peer')
      await peer.start()
    })

    describe('gives a Kubo that has never met it', { concurrency: true }, () => {
      const cases = [
        ['pin', 'a pin'],
        ['inner-file', 'a file inside a pinned folder, by its own CID'],
        ['name', 'the content of a name']
      ] as const
      for (const [kind, title] of cases) {
        it(title, async (t) => {
          const [stranger, sample] = await Promise.all([lab.kubo(kind), addSample(lab, peer, kind)])
          await assertFetched(t, peer, stranger, sample)
        })
      }
    })

    it('gives its address to the servers closest to its ID, and sees that a stranger finds it there', async () => {
      const address = `/ip4/${peer.address}/tcp/4001`
      await until('they were asked, and know the address', async () => {
        const good = (await lab.neighboursOf(peer)).filter(({ kind }) => kind === 'good')
        const knowing = good.filter(({ wasAsked, multiaddrs }) => wasAsked && multiaddrs.includes(address))
        // A busy machine makes some dials run out of time.
        return knowing.length >= good.length / 3
      })
      await peer.host.daemon.logged('found its own records in the DHT', 120_000)
    })

    it('accepts a connection after it has announced its content', async () => {
      assert.ok((await lab.traffic(peer)).announcedKeys > 0, 'The peer has announced nothing')
      const id = await peer.nodeId()
      const caller = await lab.kubo('caller', { Bootstrap: [] })
      assert.match(await caller.run(`ipfs ping -n 1 /ip4/${peer.address}/tcp/4001/p2p/${id}`), /Pong received/)
    })
  })

  it('a peer that started without a network is found after the network has returned', async (t) => {
    const peer = await lab.peer('late')
    await lab.cut(peer)
    await peer.start()
    const sample = await addSample(lab, peer, 'pin')
    const stranger = await lab.kubo('patient')
    // The kernel repeats the request for each of the four bootstrap nodes, so the first dials have been in vain for seconds by then.
    await until('the peer has dialled in vain', async () => (await lab.traffic(peer)).dials >= 20)
    assert.equal(await sample.holders(), 0)
    await lab.restore(peer)
    await assertFetched(t, peer, stranger, sample)
  })
})
