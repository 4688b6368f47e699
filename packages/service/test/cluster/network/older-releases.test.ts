import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { isTooOld, OlderReleases } from '../../../src/cluster/network/older-releases.ts'

it('compares versions by their numbers, and accepts a text that is no version', () => {
  for (const version of ['0.1.0', '0.9.9', '0.16.0', '0.16.0-rc1']) assert.ok(isTooOld(version), version)
  for (const version of ['0.16.1', '0.16.10', '0.100.0', '1.0.0', '', 'main', undefined])
    assert.ok(!isTooOld(version), version)
})

it('refuses a peer from its answer until it has left or names a newer release, and asks no current peer', async (t) => {
  const aborted: string[] = []
  const streams = ['raft', 'ping'].map((protocol) => ({ protocol, abort: () => aborted.push(protocol) }))
  const libp2p = Object.assign(new EventTarget(), { getPeers: () => [], getConnections: () => [{ streams }] })
  const askVersion = t.mock.fn(async () => '0.12.2')
  const releases = new OlderReleases({ libp2p: libp2p as never, askVersion, protocols: ['raft'], report() {} })
  releases.start()
  t.after(() => releases.stop())
  const emit = (type: string, detail: unknown) => libp2p.dispatchEvent(new CustomEvent(type, { detail })) && turn()
  const identify = (agentVersion: string) => emit('peer:identify', { peerId: 'a', agentVersion })

  await emit('peer:connect', 'a')
  assert.equal(releases.refusalOf('a'), undefined)
  assert.match(releases.refusalOf('a', 10)!, /runs an older release/)
  await identify('js-libp2p/3')
  assert.match(releases.refusalOf('a')!, /runs release 0\.12\.2/)
  assert.deepEqual(aborted, ['raft'])
  await identify('quorate/0.22.0')
  assert.equal(releases.refusalOf('a'), undefined)
  assert.equal(askVersion.mock.callCount(), 1)
  await identify('js-libp2p/3')
  assert.notEqual(releases.refusalOf('a'), undefined)
  await emit('peer:disconnect', 'a')
  assert.equal(releases.refusalOf('a'), undefined)
})
