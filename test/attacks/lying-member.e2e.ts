/** What a member can do to the daemons of the others by lying. Members are believed about pins, but no message may end a daemon. */

import { after, before, describe, it } from 'node:test'
import { DIGEST_EVERY_ENTRIES } from '../../packages/raft/src/driver/applier.ts'
import { loadIdentity } from '../../packages/service/src/node/data-folder/identity.ts'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, secret, until } from '../e2e/support/daemon.ts'
import { leaderOf, statusOf } from '../e2e/support/leader.ts'
import { PinLoad } from '../e2e/support/pin-load.ts'
import { Attacker } from './support/attacker.ts'
import { forgedHeartbeat, forgedOffer, forgedVerdict, sayHello, serveSnapshot } from './support/forged-consensus.ts'

const PINS_AT_ONCE = 300
/** So far ahead that no election among the others reaches the attacker's term first. */
const TERMS_AHEAD = 100

describe('a member that says that it leads', () => {
  const clusterSecret = secret()
  const load = new PinLoad()
  let daemons: readonly Daemon[] = []
  let honest: readonly Daemon[] = []
  let attacker: Attacker

  before(async () => {
    daemons = await bootstrapCluster(3, { env: { CLUSTER_SECRET: clusterSecret } })
    while (load.acknowledged.size <= DIGEST_EVERY_ENTRIES) await load.send(daemons, PINS_AT_ONCE)
    const liar = daemons[2]!
    honest = daemons.slice(0, 2)
    await liar.stop()
    const { privateKey } = await loadIdentity(liar.folder, {})
    attacker = await Attacker.open({ secret: clusterSecret, privateKey })
  })
  after(async () => {
    await attacker?.[Symbol.asyncDispose]()
    await cleanUp(daemons)
  })

  /** Becomes the leader that `daemon` follows. @returns its stream, and the term */
  async function lead(daemon: Daemon): Promise<{ stream: Awaited<ReturnType<typeof sayHello>>; term: number }> {
    const term = TERMS_AHEAD + Math.max(...(await statusOf(daemon)).map((peer) => peer.term))
    const stream = await sayHello(attacker, daemon)
    await stream.send(forgedHeartbeat(term))
    return { stream, term }
  }

  async function assertUnharmed(): Promise<void> {
    await leaderOf(honest)
    const cid = absentCid()
    await honest[0]!.client.pin(cid)
    for (const daemon of honest) {
      await until(`${daemon.name} has the pin`, async () => (await allocationsOf(daemon)).has(cid))
    }
  }

  it('cannot end a daemon by a forged verdict of the majority about its state', async () => {
    for (const daemon of honest) {
      const { stream, term } = await lead(daemon)
      await stream.send(forgedVerdict(term, DIGEST_EVERY_ENTRIES, 1))
    }
    await assertUnharmed()
  })

  it('cannot end a daemon by a snapshot that is none', async () => {
    const voters = daemons.map(({ id }) => id).sort()
    const base = { index: 1_000_000, term: 1, chain: 1, config: { voters, outgoing: [], learners: [] } }
    await serveSnapshot(attacker, base, Buffer.from('no snapshot'))
    for (const daemon of honest) {
      const { stream, term } = await lead(daemon)
      await stream.send(forgedOffer(term, base))
      await until(`${daemon.name} refuses the snapshot`, () => /snapshot-not-fetched/.test(daemon.log))
    }
    await assertUnharmed()
    for (const daemon of honest) {
      await daemon.stop('SIGKILL')
      await daemon.start().ready()
    }
    await assertUnharmed()
  })
})
