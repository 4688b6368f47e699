/**
 * Machines with default settings become part of a private and closed cluster, next to an unchanged Kubo as the
 * stranger. The tests build on each other.
 */

import assert from 'node:assert/strict'
import { randomBytes, randomUUID } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host } from '../support/hosts.ts'
import { Stranger, skipWithoutStranger } from '../support/stranger.ts'
import {
  call,
  ctl,
  idOf,
  joinAddressOf,
  onlyAt,
  REST,
  untilSettled,
  WatchedCluster
} from '../support/watched-cluster.ts'

describe('a private and closed cluster', { skip: skipWithoutStranger }, () => {
  const env: NodeJS.ProcessEnv = { CLUSTER_SECRET: randomBytes(32).toString('hex') }
  let bed: Bed
  let stranger: Stranger
  let cluster: WatchedCluster
  let first: Host
  let joined: Host
  let added: string

  const adminToken = async (peer: Host): Promise<string> => (await peer.run('quorate-service admin-token')).trim()

  /** The peer holds the content, but gives the stranger nothing, and gives no token to a caller without one. */
  async function assertObeys(peer: Host): Promise<void> {
    await untilSettled(peer)
    assert.match(await call(peer, 'GET', `${REST}/pins/${added}?local=true`), /"pinned"/)
    await cluster.connect(peer)
    await stranger.want([...cluster.secrets.keys()])
    // A private node fetches from a stranger that is connected. So it has read the stranger's wants by then.
    const own = (await stranger.host.run('ipfs add -Q', { input: randomUUID() })).trim()
    cluster.allow([own])
    await call(peer, 'POST', `${REST}/pins/${own}?${await onlyAt(peer)}`)
    await stranger.untilHeard('want', peer, [own])
    await untilSettled(peer)
    await cluster.assertNotIn(stranger.host)
    cluster.assertNotHeard()
    const json = ['-H', 'content-type: application/json', '--data', '{"role":"admin"}']
    assert.equal((await peer.http(`${REST}/tokens`, json)).status, 401)
  }

  before(async () => {
    bed = await Bed.create()
    stranger = await Stranger.start(bed)
    cluster = new WatchedCluster(stranger)
    first = await stranger.peerHost('first', env)
    await first.run('quorate-service init --private --close-apis --set cluster.keep_removed=1h')
    await first.start('quorate-service daemon').ready()
    first.env.QUORATE_TOKEN = env.QUORATE_TOKEN = await adminToken(first)
    added = (await first.run('head -c 600000 /dev/urandom > file && quorate-ctl add -Q file')).trim()
    await cluster.keepSecret(first, 'an added file', added)
    await call(first, 'PUT', `${REST}/dav/letter`, ['--data', randomUUID()])
    await cluster.keepSecret(first, 'the tree', await ctl(first, 'files stat --hash /'))
  })
  after(() => bed?.close())

  it('stays so after `init --force` on its only server', async () => {
    await first.daemon.stop()
    await first.run('quorate-service init --force')
    await first.start('quorate-service daemon').ready()
    await assertObeys(first)
  })

  it('stays so on a machine that joins after a plain `init`', async () => {
    joined = await stranger.peerHost('joined', env)
    await joined.run('quorate-service init')
    await joined.start(`quorate-service daemon --bootstrap ${await joinAddressOf(first)}`).ready()
    await assertObeys(joined)
  })

  it('stays so on a machine that joins by invitation, and keeps removed content while that machine leads', async () => {
    const invited = await stranger.peerHost('invited', { QUORATE_TOKEN: env.QUORATE_TOKEN })
    const [command] = /quorate-service join \S+/.exec(await ctl(first, 'peers invite'))!
    await invited.start(command).ready()
    await assertObeys(invited)

    const id = await idOf(invited)
    await until('it leads', () => ctl(first, `peers transfer ${id}`))
    await ctl(invited, `pin rm --wait ${added}`)
    await call(invited, 'POST', `${REST}/ipfs/gc`)
    await ctl(invited, `pin restore ${added}`)
    await assertObeys(invited)
  })

  it('stays so in a new cluster that restores its backup', async () => {
    await ctl(first, 'backup create backup')
    const restored = await stranger.peerHost('restored')
    await restored.run('quorate-service init')
    await restored.start('quorate-service daemon').ready()
    await cluster.connect(restored)
    await ctl(restored, `backup restore ${first.file('backup')}`)
    restored.env.QUORATE_TOKEN = await adminToken(restored)
    await assertObeys(restored)
    await restored.daemon.stop()
  })

  it('gives the stranger what was added, and not the tree, when an admin makes it public', async () => {
    cluster.assertNotHeard()
    cluster.allow([...cluster.secrets].flatMap(([cid, what]) => (what === 'an added file' ? cid : [])))
    await ctl(first, 'policy set --private off')
    await stranger.untilHeard('ADD_PROVIDER', joined, [added])
    await stranger.call(`refs?arg=${added}&recursive=true`)
    await cluster.assertWithheld([joined])
  })
})
