/**
 * Sends generated frames on the two consensus protocols, as a member. Peers believe members, so the log of this cluster is worthless afterwards. But
 * its daemon must keep running, and never keep its clients waiting for more than a second.
 *
 * `QUORATE_GENERATED_FRAMES` and `QUORATE_SEED` have the same meaning as in `generated-frames.e2e.ts`.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { Entry } from '../../packages/raft/src/core/types.ts'
import { encodeBase, encodeMessage } from '../../packages/raft/src/transport/codec.ts'
import { BULK_PROTOCOL } from '../../packages/raft/src/transport/libp2p-transport.ts'
import { encodeChunkRequest } from '../../packages/raft/src/transport/manifest-codec.ts'
import { encodeEntriesRequest, encodeOfferRequest } from '../../packages/raft/src/transport/repair-codec.ts'
import { ForgedMessages } from '../../packages/raft/test/support/forged-messages.ts'
import { rpcMethods } from '../../packages/service/src/cluster/rpc/methods.ts'
import { creditFrame, frameHead, requestHead } from '../../packages/wire/src/rpc/rpc-frames.ts'
import { cleanUp, Daemon, secret } from '../e2e/support/daemon.ts'
import { Random } from '../nemesis/random.ts'
import { Attacker } from './support/attacker.ts'
import { readLog, readReport, sayHello } from './support/forged-consensus.ts'
import { noise, withFault } from './support/generated.ts'

const FRAMES = Number(process.env.QUORATE_GENERATED_FRAMES ?? 1_000)
const SEED = Number(process.env.QUORATE_SEED ?? 1)
const FRAMES_IN_BATCH = 200
const MAX_ANSWER_MS = 1_000

const clusterSecret = secret()

describe('a daemon that gets generated frames of a member', () => {
  let daemon: Daemon
  let attacker: Attacker
  let name: string
  let log: readonly Entry[] = []

  before(async () => {
    daemon = await Daemon.init({ name: 'attacked', env: { CLUSTER_SECRET: clusterSecret } })
    await daemon.start().ready()
    attacker = await Attacker.open({ secret: clusterSecret })
    const incarnation = '2'.repeat(32)
    name = `${attacker.id}#${incarnation}`
    await attacker.callRpc(daemon, rpcMethods.cluster.join, {
      datacenter: 'dc1',
      ...{ peername: 'attacker', addresses: ['/ip4/127.0.0.1/tcp/1'], session: '1'.repeat(32), incarnation }
    })
    await sayHello(attacker, daemon, name)
    log = await readLog(attacker, daemon)
    assert.ok(log.length > 0)
  })
  after(async () => {
    await attacker[Symbol.asyncDispose]()
    await cleanUp([daemon])
  })

  /** Sends batches of frames, each with its own seed. After each batch, checks that the daemon answers in time. */
  async function sendAll(sendBatch: (random: Random) => Promise<void>): Promise<void> {
    for (let sent = 0; sent < FRAMES; sent += FRAMES_IN_BATCH) {
      // A busy machine is sometimes slow. A frame that costs too much is slow every time.
      const answerMs: number[] = []
      do {
        await sendBatch(new Random(SEED * 1_000_003 + sent))
        const startMs = performance.now()
        await daemon.client.version()
        answerMs.push(performance.now() - startMs)
      } while (answerMs.at(-1)! > MAX_ANSWER_MS && answerMs.length < 4)
      assert.ok(answerMs.at(-1)! <= MAX_ANSWER_MS, `after frame ${sent} it took ${answerMs.map(Math.round)} ms`)
    }
    assert.doesNotMatch(daemon.log, /The node halts/)
  }

  it(`goes on after calls for its log and its snapshots`, () =>
    sendAll(async (random) => {
      const number = (): number => random.pick([0, 1, random.below(20), 2 ** 32 - 1])
      const config = { voters: [name], outgoing: [], learners: [] }
      const requests = {
        'snapshot.manifest': () => encodeBase({ index: number(), term: 1, chain: number(), config }),
        'snapshot.chunk': () => encodeChunkRequest({ snapshotId: random.pick(['', '..', '0-0']), chunk: number() }),
        'log.report': () => new Uint8Array(0),
        'log.entries': () => {
          const { index: to, chain } = random.pick(log)
          return encodeEntriesRequest({ from: number(), to, chain })
        },
        'snapshot.offer': () => encodeOfferRequest(number())
      }
      let stream = await attacker.openStream(daemon, BULK_PROTOCOL)
      for (let i = 0; i < FRAMES_IN_BATCH; i++) {
        if (stream.closed) stream = await attacker.openStream(daemon, BULK_PROTOCOL)
        const id = random.below(1_000)
        const [method, payload] = random.pick(Object.entries(requests))
        const frame = Buffer.concat([requestHead(id, random.pick([0, 65_536, 2 ** 32 - 1]), method), payload()])
        const kind = random.below(10)
        if (kind === 0) await stream.send(noise(random))
        else if (kind <= 2) await stream.send(withFault(random, frame))
        else if (kind === 3) await stream.send(creditFrame(id, random.pick([0, 1, 2 ** 32 - 1])))
        else if (kind === 4) await stream.send(frameHead(random.below(9), id))
        else await stream.send(frame)
      }
      stream.abort()
    }))

  it('goes on after messages of consensus', async () => {
    let term = 0
    const known = () => {
      const { index } = log.at(-1)!
      return { term, lastIndex: index, commitIndex: index, placeAt: (at: number) => log[at - log[0]!.index] }
    }
    const forged = new ForgedMessages(SEED, [name, daemon.id, 'x'], known, name)
    await sendAll(async (random) => {
      let stream = await sayHello(attacker, daemon, name)
      // False values must be close to the correct ones, because others are refused early.
      term = (await readReport(attacker, daemon)).term
      log = await readLog(attacker, daemon).then((entries) => (entries.length > 0 ? entries : log))
      for (let i = 0; i < FRAMES_IN_BATCH; i++) {
        if (stream.closed) stream = await sayHello(attacker, daemon, name)
        const frame = Buffer.concat(encodeMessage(forged.next()))
        // An invalid message ends the stream.
        await stream.send(random.below(50) === 0 ? withFault(random, frame) : frame)
      }
    })
    assert.match(daemon.log, /bad-append|second-leader/)
  })
})
