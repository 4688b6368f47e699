/** A peer that knows the secret of the cluster, and lies about the members. A daemon and an honest node listen to it. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { encodeMessage } from '../../packages/gossip/src/codec.ts'
import type { MemberRecord, Message, Update } from '../../packages/gossip/src/core/types.ts'
import { type Gossip, openGossip } from '../../packages/gossip/src/index.ts'
import { signRecord } from '../../packages/gossip/src/signed-record.ts'
import { newKey, type PrivateKey } from '../../packages/gossip/test/support/node.ts'
import type { RawStream } from '../../packages/raft/test/support/raw-stream.ts'
import { cleanUp, Daemon, run, secret, until } from '../e2e/support/daemon.ts'
import { Random } from '../nemesis/random.ts'
import { Attacker } from './support/attacker.ts'
import { noise, withFault } from './support/generated.ts'

const PROTOCOL = '/quorate/gossip/1'
const clusterSecret = secret()
const log = { debug: () => {}, info: () => {}, warn: () => {} }

const news = (updates: readonly Update[]): Message => ({ body: { type: 'news' }, tableHash: 0, updates })
const recordOf = (record: MemberRecord): Update => ({ type: 'record', record, ageSeconds: 0 })

describe('a daemon whose members are lied about', () => {
  let daemon: Daemon
  let honestHost: Attacker
  let honest: Gossip
  let attacker: Attacker
  let attackerKey: PrivateKey
  /** The first record of the honest node is not older. */
  let publishedMs = 0

  before(async () => {
    daemon = await Daemon.init({ name: 'attacked', env: { CLUSTER_SECRET: clusterSecret } })
    await daemon.start().ready()
    const honestKey = await newKey()
    honestHost = await Attacker.open({ secret: clusterSecret, privateKey: honestKey })
    publishedMs = Date.now() - 100
    honest = await openGossip({
      libp2p: honestHost.libp2p,
      privateKey: honestKey,
      self: {
        name: 'honest',
        role: 'client',
        datacenter: 'dc1',
        addresses: honestHost.libp2p.getMultiaddrs().map(String),
        tags: { colour: 'green' }
      },
      log
    })
    assert.deepEqual(await honest.join([daemon.address]), { joined: 1, failures: [] })
    attackerKey = await newKey()
    attacker = await Attacker.open({ secret: clusterSecret, privateKey: attackerKey })
  })
  after(async () => {
    await honest.close()
    for (const host of [honestHost, attacker]) await host[Symbol.asyncDispose]()
    await cleanUp([daemon])
  })

  /** What the attacker says about itself. */
  const describeAttacker = (changes: Partial<MemberRecord> = {}, key = attackerKey): Promise<MemberRecord> =>
    signRecord(
      {
        incarnation: Date.now(),
        processId: 1,
        name: 'attacker',
        role: 'client',
        datacenter: 'dc1',
        addresses: [],
        tags: {},
        departure: 'none',
        ...changes
      },
      key
    )

  /** Opens a stream with a greeting that has this record. */
  async function greet(record: MemberRecord): Promise<RawStream> {
    const stream = await attacker.openStream(daemon, PROTOCOL)
    await stream.send(Buffer.concat([Buffer.of(1), record.signed]))
    await until('the greeting was judged', () => stream.received.length > 0 || stream.closed)
    return stream
  }

  /** The honest node as the daemon lists it. */
  async function listed(
    id = honestHost.id
  ): Promise<{ name: string; status: string; colour: string | undefined } | undefined> {
    for await (const { id: memberId, name, status, tags } of daemon.client.members()) {
      if (memberId === id) return { name, status, colour: tags.colour }
    }
    return undefined
  }
  const unharmed = { name: 'honest', status: 'alive', colour: 'green' }

  it('does not greet a peer that presents itself as another one', async () => {
    const other = await describeAttacker({}, await newKey())
    const stream = await greet(other)
    assert.match(Buffer.from(stream.received[0] ?? []).toString(), /the description of the node is not its own/)
  })

  it('does not greet a peer with the name of a live member, and says who has it', async () => {
    const stream = await greet(await describeAttacker({ name: 'Honest' }))
    const answer = Buffer.from(stream.received[0] ?? []).toString()
    assert.match(answer, new RegExp(`the node name Honest is used by ${honestHost.id} at /ip4/127.0.0.1/tcp/`))
  })

  it('ends the stream of a peer that changes what another member said', async () => {
    const stream = await greet(await describeAttacker())
    const other = await newKey()
    const record = await describeAttacker({ name: 'original' }, other)
    const forged = Uint8Array.from(record.signed)
    forged[forged.indexOf('o'.charCodeAt(0))]! ^= 1
    await stream.send(encodeMessage(news([recordOf({ ...record, signed: forged })])))
    await until('the stream is over', () => stream.closed)
    assert.equal(await listed(record.peerId), undefined)
  })

  it('keeps a running member, whatever it is accused of', async () => {
    const stream = await greet(await describeAttacker())
    let contradictions = 0
    const stop = honest.follow((peerId) => {
      if (peerId === honestHost.id) contradictions++
    })
    for (const forced of [false, 'left', 'pruned'] as const) {
      const before = contradictions
      const hasContradicted = async (): Promise<boolean> => {
        if (contradictions > before) return true
        // The attacker guesses the incarnation, which is the time of the last record. Too high ones must have no effect.
        const incarnations = [
          2 ** 48 - 1,
          ...Array.from({ length: Date.now() + 100 - publishedMs }, (_, i) => publishedMs + i)
        ]
        while (incarnations.length > 0) {
          const accusations = incarnations.splice(-400).map((incarnation): Update => {
            const accusation = { peerId: honestHost.id, incarnation, accusers: ['a', 'b', 'c'], closed: true, forced }
            return { type: 'accusation', accusation, ageSeconds: 2 ** 32 - 1 }
          })
          await stream.send(encodeMessage(news(accusations)))
        }
        return false
      }
      // The daemon drops an accusation if it does not have the member's latest record yet, so the attacker repeats it.
      await until('the member has contradicted', hasContradicted, undefined, 1000)
      await until('the daemon knows it', async () => (await listed())?.status === 'alive')
    }
    stop()
    assert.deepEqual(await listed(), unharmed)
    stream.abort()
  })

  it('leaves a member its name when another one publishes the same', async () => {
    const stream = await greet(await describeAttacker())
    await stream.send(
      encodeMessage(news([recordOf(await describeAttacker({ name: 'honest', incarnation: Date.now() + 1 }))]))
    )
    await until(
      'the attacker is renamed',
      async () => (await listed(attacker.id))?.name === `honest~${attacker.id.slice(-6)}`
    )
    assert.deepEqual(await listed(), unharmed)
    stream.abort()
  })

  it('lists a metric of a member for that member, and never for another one', async () => {
    const member = await Daemon.init({ name: 'member', env: { CLUSTER_SECRET: clusterSecret } })
    try {
      await member.start(['--bootstrap', daemon.address]).ready()
      await member.stop()
      const tool = fileURLToPath(new URL('forge-metric.mjs', import.meta.url))
      const send = (as: string, value: string) =>
        run(
          [process.execPath, tool],
          [
            ...['--config', member.folder, '--connect', daemon.address, '--as', as],
            ...['--name', 'forged', '--value', value, '--ttl', '600', '--seconds', '1']
          ]
        )
      const listedMetrics = async () =>
        (await daemon.client.metrics('forged')).map(({ peer, value }) => ({ peer, value }))
      const honestly = await send(member.id, 'honest')
      assert.equal(honestly.code, 0, honestly.stderr)
      assert.deepEqual(await listedMetrics(), [{ peer: member.id, value: 'honest' }])
      await send(daemon.id, 'forged')
      assert.ok((await listedMetrics()).every(({ peer }) => peer === member.id))
    } finally {
      await cleanUp([member])
    }
  })

  it('goes on after a thousand members that do not exist', async () => {
    const stream = await greet(await describeAttacker({ incarnation: Date.now() + 2 }))
    for (let i = 0; i < 1000; i += 100) {
      const keys = await Promise.all(Array.from({ length: 100 }, () => newKey()))
      const records = await Promise.all(
        keys.map((key, k) => describeAttacker({ name: `forged-${i + k}`, addresses: ['/ip4/127.0.0.1/tcp/1'] }, key))
      )
      await stream.send(encodeMessage(news(records.map(recordOf))))
    }
    await until('the daemon has read them', async () => {
      for await (const { name } of daemon.client.members()) if (name === 'forged-999') return true
      return false
    })
    assert.deepEqual(await listed(), unharmed)
    await honest.setTags({ colour: 'blue' })
    await until('the daemon still listens to the honest node', async () => (await listed())?.colour === 'blue')
    stream.abort()
  })

  it('goes on after generated messages', async () => {
    const random = new Random(Number(process.env.QUORATE_SEED ?? 1))
    const own = await describeAttacker({ incarnation: Date.now() + 3 })
    const valid = [
      news([recordOf(own)]),
      { body: { type: 'ping', sequence: 1 }, tableHash: 0, updates: [] },
      { body: { type: 'probe-request', target: honestHost.id }, tableHash: 0, updates: [] },
      { body: { type: 'summary', buckets: Array(64).fill(0) }, tableHash: 0, updates: [] },
      {
        body: { type: 'digest', buckets: [1, 2], entries: [{ peerId: own.peerId, incarnation: 1, claim: 1 }] },
        tableHash: 0,
        updates: []
      },
      { body: { type: 'want', peerIds: [honestHost.id, own.peerId] }, tableHash: 0, updates: [] }
    ] satisfies Message[]
    let stream = await greet(own)
    for (let i = 0; i < Number(process.env.QUORATE_GENERATED_FRAMES ?? 1000); i++) {
      if (stream.closed) stream = await greet(own)
      const frame = encodeMessage(random.pick(valid))
      const kind = random.below(10)
      if (kind === 0) await stream.send(noise(random))
      else if (kind === 1) await stream.sendBytes(noise(random, 64))
      else await stream.send(kind < 6 ? withFault(random, frame) : frame)
    }
    stream.abort()
    await until('the daemon still listens to the honest node', async () => (await listed())?.status === 'alive')
    assert.match(daemon.log, /READY/)
    assert.ok(daemon.pid !== undefined, 'the daemon runs')
  })
})
