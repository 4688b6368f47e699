/**
 * The leader is killed while other peers forward writes to it. The session of a write shows whether it took effect before its answer was lost. So the
 * forwarding peer can repeat the write through the next leader, and its client notices nothing. In particular, an unpin that succeeded at the first
 * try must not be answered with 404 at the second.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'

const WRITES = 240
/** The leader is killed after this many answers, so that the other writes are in all stages. */
const ANSWERS_BEFORE_KILL = 40
const ROUNDS = 2

let daemons: readonly Daemon[] = []

/** Sends one request, without a retry. */
async function ask(daemon: Daemon, method: 'POST' | 'DELETE', cid: string): Promise<number> {
  const answer = await fetch(`${daemon.api}/pins/${cid}`, { method })
  await answer.arrayBuffer()
  return answer.status
}

describe('the crash of the leader', () => {
  before(async () => {
    daemons = await bootstrapCluster(3)
  })
  after(() => cleanUp(daemons))

  it('does not affect clients that pin and unpin through the other peers', async (t) => {
    const cids = Array.from({ length: WRITES }, absentCid)
    const statuses = await Promise.all(cids.map((cid, at) => ask(daemons[at % 3]!, 'POST', cid)))
    assert.deepEqual(new Set(statuses), new Set([200]))
    let present = new Set(cids)
    for (let round = 0; round < ROUNDS; round++) {
      const leader = await leaderOf(daemons)
      const others = daemons.filter((daemon) => daemon !== leader)
      const leaving = [...present]
      const coming = Array.from({ length: WRITES }, absentCid)
      let answers = 0
      const enough = Promise.withResolvers<void>()
      const write = async (method: 'POST' | 'DELETE', cid: string, at: number): Promise<number> => {
        const status = await ask(others[at % others.length]!, method, cid)
        if (++answers === ANSWERS_BEFORE_KILL) enough.resolve()
        return status
      }
      // Pins and unpins alternately, all at once.
      const sent = leaving.flatMap((cid, at) => [write('DELETE', cid, at), write('POST', coming[at]!, at + 1)])
      await enough.promise
      const open = sent.length - answers
      await leader.stop('SIGKILL')
      assert.ok(open > 0, 'the kill came too late to hit anything')
      const seen = await Promise.all(sent)
      t.diagnostic(`${open} writes were under way when the leader of round ${round + 1} was killed`)
      assert.deepEqual(new Set(seen), new Set([200]))
      present = new Set(coming)
      // A write is answered when the peer that was asked has it. The other peer may have it a moment later.
      for (const daemon of others) assert.deepEqual(await allocationsOf(daemon, 'linearizable'), present)
      leader.start()
      await leader.ready()
    }
    // An unpin of a missing pin is still answered with 404.
    assert.equal(await ask(daemons[0]!, 'DELETE', absentCid()), 404)
  })

  it('does not affect a client that pins thousands of CIDs in one request', async () => {
    const leader = await leaderOf(daemons)
    const others = daemons.filter((daemon) => daemon !== leader)
    const cids = Array.from({ length: 4_000 }, absentCid)
    const answered = Promise.withResolvers<void>()
    async function* pins(): AsyncGenerator<{ cid: string }> {
      for (const [at, cid] of cids.entries()) {
        // Half of the pins are sent after the crash, and some of the others are in progress.
        if (at === cids.length / 2) {
          await answered.promise
          await leader.stop('SIGKILL')
        }
        yield { cid }
      }
    }
    let answers = 0
    for await (const { line, cid, error } of others[0]!.client.pinMany(pins())) {
      answered.resolve()
      assert.deepEqual([line, cid, error], [++answers, cids[line - 1], ''])
    }
    assert.equal(answers, cids.length)
    const present = await allocationsOf(others[0]!)
    assert.deepEqual(
      cids.filter((cid) => !present.has(cid)),
      []
    )
  })
})
