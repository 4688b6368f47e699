import assert from 'node:assert/strict'
import { once } from 'node:events'
import { it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { isTooOld, OlderReleases } from '../../../src/cluster/network/older-releases.ts'
import { rpcMethods } from '../../../src/cluster/rpc/methods.ts'
import { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { openHost } from '../rpc/hosts.ts'

function watched() {
  const aborted: string[] = []
  const reported: string[] = []
  const streams = ['raft', 'ping'].map((protocol) => ({ protocol, abort: () => aborted.push(protocol) }))
  const libp2p = Object.assign(new EventTarget(), { getConnections: () => [{ streams }] })
  const report = (_peer: string, message: string) => reported.push(message)
  const releases = new OlderReleases({ libp2p: libp2p as never, protocols: ['raft'], report })
  const emit = (type: string, detail: unknown) => libp2p.dispatchEvent(new CustomEvent(type, { detail }))
  const identify = (agentVersion: string) => emit('peer:identify', { peerId: 'a', agentVersion })
  return { releases, aborted, reported, emit, identify }
}

it('compares versions by their numbers, and accepts a text that is no version', () => {
  for (const version of ['0.1.0', '0.9.9', '0.25.0', '0.25.9-rc1']) assert.ok(isTooOld(version), version)
  for (const version of ['0.26.0', '0.26.10', '0.100.0', '1.0.0', '', 'main', undefined])
    assert.ok(!isTooOld(version), version)
})

it('refuses a peer before 0.26.0 with the remedy, until it has left or names a newer release', () => {
  const { releases, aborted, reported, emit, identify } = watched()
  identify('quorate/0.25.0')
  assert.match(reported[0]!, /runs release 0\.25\.0, .* only with 0\.26\.0 and later\. Upgrade it too/)
  assert.equal(releases.refusalOf('a'), reported[0])
  assert.deepEqual(aborted, ['raft'])
  identify('quorate/0.26.0')
  assert.equal(releases.refusalOf('a'), undefined)
  identify('js-libp2p/3')
  assert.match(releases.refusalOf('a')!, /runs an older release, .* only with 0\.26\.0/)
  emit('peer:disconnect', 'a')
  assert.equal(releases.refusalOf('a'), undefined)
})

it("refuses a server below the cluster's feature level, whatever its release", () => {
  const { releases, identify } = watched()
  assert.match(releases.refusalOf('a', { supported: 13, needed: 15 })!, /level 13, .* needs level 15\. Upgrade it/)
  identify('quorate/0.26.0')
  assert.equal(releases.refusalOf('a', { supported: 15, needed: 15 }), undefined)
  assert.match(releases.refusalOf('a', { supported: 15, needed: 16 })!, /level 15, .* needs level 16/)
})

for (const version of ['0.25.0', '0.26.0'])
  it(`${isTooOld(version) ? 'refuses' : 'allows'} calls to and from a real host of ${version}`, async () => {
    await using parts = new AsyncDisposableStack()
    const [own, other] = [parts.use(await openHost()), parts.use(await openHost({ version }))]
    const releases = new OlderReleases({ libp2p: own.libp2p, protocols: [], report() {} })
    const ours = new PeerRpc({ libp2p: own.libp2p, isMember: () => true, refusalOf: (id) => releases.refusalOf(id) })
    const theirs = new PeerRpc({ libp2p: other.libp2p, isMember: () => true })
    for (const rpc of [ours, theirs]) {
      rpc.handle(rpcMethods.peer.duplicates, async () => ({ duplicates: [] }))
      await rpc.start()
      parts.defer(() => rpc.stop())
    }
    await Promise.all([once(own.libp2p as never, 'peer:identify'), own.libp2p.dial(multiaddr(other.address))])
    for (const [rpc, to] of [
      [ours, other.id],
      [theirs, own.id]
    ] as const) {
      const call = rpc.call(to, rpcMethods.peer.duplicates, { session: '0'.repeat(32) })
      if (version === '0.26.0') assert.deepEqual(await call, { duplicates: [] })
      else await assert.rejects(call, { code: 'not-ready', message: /runs release 0\.25\.0, .* Upgrade it too/ })
    }
  })
