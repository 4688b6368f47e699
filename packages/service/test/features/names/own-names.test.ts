import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { it, type TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import type { Logger } from '@quorate/base'
import * as fc from 'fast-check'
import { NameReceiver, NameSender } from '../../../src/features/names/own/followed-names.ts'
import { LocalNames } from '../../../src/features/names/own/local-names.ts'
import { Republisher } from '../../../src/features/names/own/republisher.ts'
import { signed } from '../../../src/features/names/own/signing.ts'
import { verifyRecord } from '../../../src/features/names/resolve/ipns-record.ts'
import { blankKeys } from '../../../src/state/log/blank-keys.ts'
import { encodeOperation, type Operation } from '../../../src/state/log/ops.ts'
import { decodeOperation } from '../../../src/state/log/read-op.ts'
import { openPinsetState } from '../../../src/state/pinset-state.ts'
import { collect, commands, stream, temporaryFolder } from '../../state/fixtures.ts'

const [one, two] = ['/ipfs/bafkqaa3pnzsq', '/ipfs/bafkqaa3uo5xq']
const PROTOBUF = 'libp2p-protobuf-cleartext'

/** One server, with a real state and a network in memory. */
async function setUp(t: TestContext) {
  const state = await openPinsetState({ folder: await temporaryFolder(t) })
  let last = 0
  const commit = async (operation: Operation) => {
    const index = ++last
    const [result] = await state.apply(commands(index, [operation]), index)
    return { index, result: result! }
  }
  const network = new Map<string, Uint8Array>()
  const routing = {
    getNameRecords: async (id: string) => (network.has(id) ? [network.get(id)!] : []),
    putNameRecord: async (id: string, record: Uint8Array) => {
      const [known, given] = await Promise.all([network.get(id) ?? record, record].map((it) => verifyRecord(id, it)))
      if (given!.sequence >= known!.sequence) network.set(id, record)
    }
  }
  const nothing = async () => undefined
  const names = new LocalNames({
    state,
    consensus: { commit },
    routing,
    catchUp: nothing,
    refresh: nothing,
    announcements: async () => republisher.announcements()
  })
  const logger = { warn: () => undefined } as unknown as Logger
  const republisher: Republisher = new Republisher({ state, names, routing, isLeader: () => true, logger })
  const close = async () => {
    await republisher.stop()
    await state.close()
  }
  return { state, names, network, republisher, commit, [Symbol.asyncDispose]: close }
}

async function until(condition: () => boolean): Promise<void> {
  for (const endMs = performance.now() + 30_000; !condition(); await delay(5)) assert.ok(performance.now() < endMs)
}

it('concurrent changes of a name get different sequence numbers, and a snapshot has the last', async (t) => {
  await using peer = await setUp(t)
  const { id } = await peer.names.create('blog')
  await assert.rejects(peer.names.create('blog'), { code: 'name-exists' })
  const all = await Promise.all(Array.from({ length: 6 }, (_, n) => peer.names.publish('blog', `${one}/${n}`)))
  const sequences = all.map(({ published }) => published!.sequence).sort()
  assert.equal(new Set(sequences).size, 6)
  await assert.rejects(peer.names.publish('blog', two, { ifValue: one }), { code: 'name-changed' })

  const snapshot = await peer.state.snapshot()
  const chunks = await collect(snapshot.chunks(new AbortController().signal))
  await snapshot.close()
  await using copy = await setUp(t)
  await copy.state.restore(snapshot.index, stream(chunks))
  assert.deepEqual(await copy.names.saved(), await peer.names.saved())
  assert.equal((await verifyRecord(id, copy.state.names().get(id)!.published!.record)).sequence, sequences.at(-1))
})

it('keys go out and in again in both formats, and others are refused', async (t) => {
  await using peer = await setUp(t)
  for (const keyType of ['ed25519', 'rsa'] as const) {
    const { id } = await peer.names.create(keyType, { keyType })
    const pem = Buffer.from(await peer.names.exportKey(id, 'pem-pkcs8-cleartext'))
    const savedOnWindows = Buffer.from(`\ufeff${String(pem).replaceAll('\n', '\r\n')}`, 'utf16le')
    for (const file of [
      await peer.names.exportKey(id, PROTOBUF),
      pem,
      savedOnWindows,
      Buffer.from(String(pem).replaceAll('\n', '\r'))
    ]) {
      await peer.names.remove(keyType)
      assert.equal((await peer.names.importKey(keyType, file)).id, id)
    }
  }
  const damaged = await peer.names.exportKey('ed25519', PROTOBUF)
  damaged[10]! ^= 1
  await assert.rejects(peer.names.importKey('x', damaged), /it is damaged/)
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1024 })
  await assert.rejects(
    peer.names.importKey('x', Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' }))),
    /2048 to 8192/
  )
  const file = fc.tuple(fc.nat(3), fc.uint8Array({ maxLength: 100 }))
  const isRefused = ([type, bytes]: [number, Uint8Array]) =>
    assert.rejects(peer.names.importKey('x', Uint8Array.of(8, type, 18, bytes.length, ...bytes)), {
      code: 'bad-request'
    })
  await fc.assert(fc.property(file, isRefused))
})

it('a restore exceeds what was published after the backup, and an import what the network has', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
  await using old = await setUp(t)
  const { id } = await old.names.create('blog')
  await old.names.publish('blog', one)
  const [saved] = await old.names.saved()
  const later = (await old.names.publish('blog', two)).published!
  t.mock.timers.tick(1_000)
  await using peer = await setUp(t)
  assert.deepEqual([await peer.names.restore(saved!), await peer.names.restore(saved!)], ['restored', 'present'])
  assert.ok((await peer.names.get('blog')).published!.sequence > later.sequence)

  const foreign = await signed(peer.state.names().get(id)!, { ...later, sequence: 2n ** 60n })
  peer.network.set(id, foreign.published!.record)
  await peer.names.remove('blog')
  const { published } = await peer.names.importKey('blog', saved!.key)
  assert.deepEqual([published?.value, published?.sequence], [two, 2n ** 60n + 1n])
})

it('the leader renews a record after half of its lifetime, and reports a newer one of somebody else', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() })
  await using peer = await setUp(t)
  const { id } = await peer.names.create('blog')
  const before = (await peer.names.publish('blog', one)).published!
  t.mock.timers.tick(before.lifetimeMs / 2)
  peer.republisher.start()
  await peer.names.create('other')
  const current = () => peer.state.names().get(id)!.published!
  await until(() => current().expiresAtMs > before.expiresAtMs && peer.network.get(id) === current().record)
  assert.deepEqual([current().value, current().sequence], [one, before.sequence])

  const foreign = await signed(peer.state.names().get(id)!, { ...before, sequence: 2n ** 60n })
  await until(() => peer.republisher.status().state === 'idle')
  peer.network.set(id, foreign.published!.record)
  await peer.names.publish('blog', two)
  await until(() => peer.republisher.status().state === 'failing')
  assert.match((await peer.names.list())[0]!.announcement!.error!, /Somebody else/)
  assert.equal((await peer.names.publish('blog', two)).published!.sequence, 2n ** 60n + 1n)
})

it('a client gets many records in several rows, and forgets a removed name', async (t) => {
  await using peer = await setUp(t)
  const { id } = await peer.names.create('blog')
  await peer.names.publish('blog', one)
  const name = peer.state.names().get(id)!
  let many = new Map(Array.from({ length: 70 }, (_, n) => [`id${n}`, { ...name, id: `id${n}` }]))
  const [sender, receiver] = [
    new NameSender({ names: () => many, watchNames: () => () => undefined }),
    new NameReceiver()
  ]
  let rows = 0
  for (; sender.hasNews(); rows++) receiver.receive(sender.take())
  assert.deepEqual([rows, receiver.published('id69')?.value], [3, one])
  many = new Map([...many].slice(0, 69))
  receiver.receive(sender.take())
  assert.deepEqual([receiver.published('id68')?.value, receiver.published('id69')], [one, undefined])
})

it('a flight record loses the keys of names, and keeps its checksums', async (t) => {
  await using peer = await setUp(t)
  for (const keyType of ['ed25519', 'rsa'] as const) {
    const { id } = await peer.names.create(keyType, { keyType })
    const name = peer.state.names().get(id)!
    const payload = encodeOperation({ kind: 'name-create', name })
    const blanked = blankKeys(payload)
    assert.equal(crc32(blanked, 7), crc32(payload, 7))
    const operation = decodeOperation(blanked)
    assert.ok(operation.kind === 'name-create')
    assert.deepEqual(operation.name.key.subarray(0, -4), new Uint8Array(name.key.length - 4))
  }
})
