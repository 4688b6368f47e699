/** Tests reading a snapshot in the format of ipfs-cluster-service 1.1, which this file creates byte by byte. */

import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import type { Pin } from '@quorate/client/api'
import { base32upper } from 'multiformats/bases/base32'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import { main } from '../../src/cli/main.ts'
import { findIpfsClusterSnapshot, readIpfsClusterSnapshot } from '../../src/state/import/ipfs-cluster-snapshot.ts'
import { collect, temporaryFolder, testCid, testPin } from './fixtures.ts'

const peer = '12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust'
const origin = `/ip4/127.0.0.1/tcp/4001/p2p/${peer}`

function varint(value: bigint | number): number[] {
  const bytes: number[] = []
  let rest = BigInt(value)
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80)
  return [...bytes, Number(rest)]
}
const numberField = (field: number, value: number): number[] => (value === 0 ? [] : [field << 3, ...varint(value)])
const signedField = (field: number, value: number): number[] =>
  numberField(field, value < 0 ? -2 * value - 1 : 2 * value)
const bytesField = (field: number, value: Iterable<number>): number[] => {
  const bytes = [...value]
  return [(field << 3) | 2, ...varint(bytes.length), ...bytes]
}
const textField = (field: number, text: string): number[] => (text === '' ? [] : bytesField(field, Buffer.from(text)))

function protobufPin(pin: Pin): number[] {
  const options = [
    ...signedField(1, pin.replicationFactorMin),
    ...signedField(2, pin.replicationFactorMax),
    ...textField(3, pin.name),
    ...(pin.pinUpdate === undefined ? [] : bytesField(7, CID.parse(pin.pinUpdate).bytes)),
    ...numberField(8, (pin.expireAtMs ?? 0) / 1000),
    ...pin.origins.flatMap((address) => bytesField(9, multiaddr(address).bytes)),
    ...Object.entries(pin.metadata).flatMap(([key, value]) =>
      bytesField(10, [...textField(1, key), ...textField(2, value)])
    )
  ]
  return [
    ...bytesField(1, CID.parse(pin.cid).bytes),
    ...numberField(2, 1),
    ...pin.allocations.flatMap((id) => bytesField(3, base58btc.baseDecode(id))),
    ...signedField(4, pin.maxDepth),
    ...bytesField(6, options),
    ...numberField(7, pin.timestampMs / 1000)
  ]
}

/** Encodes bytes as a MessagePack string, as Go's codec does by default. */
function messagePack(value: Uint8Array): Uint8Array {
  if (value.length < 32) return Buffer.concat([Buffer.of(0xa0 | value.length), value])
  return Buffer.concat([Buffer.of(0xda, value.length >> 8, value.length & 0xff), value])
}

const entryOf = (pin: Pin): Uint8Array =>
  Buffer.concat([
    Buffer.of(0x82),
    messagePack(Buffer.from('k')),
    messagePack(Buffer.from(base32upper.baseEncode(CID.parse(pin.cid).bytes))),
    messagePack(Buffer.from('v')),
    messagePack(Uint8Array.from(protobufPin(pin)))
  ])

async function writeSnapshot(raft: string, id: string, index: number, pins: readonly Pin[]): Promise<string> {
  const folder = join(raft, 'snapshots', id)
  await mkdir(folder, { recursive: true })
  const state = Buffer.concat(pins.map(entryOf))
  await writeFile(join(folder, 'state.bin'), state)
  await writeFile(join(folder, 'meta.json'), JSON.stringify({ ID: id, Index: index, Term: 2, Size: state.length }))
  return folder
}

const pins = [
  testPin(1),
  testPin(2, { maxDepth: 0, mode: 'direct', name: 'é'.repeat(200), metadata: { a: 'b', c: '' } }),
  testPin(4, {
    replicationFactorMin: 1,
    replicationFactorMax: 2,
    allocations: [peer],
    origins: [origin],
    expireAtMs: 1_900_000_000_000,
    pinUpdate: testCid(1)
  })
]

describe('the snapshot of an IPFS Cluster peer', () => {
  it('is the newest one, with unchanged pins', async (t) => {
    const raft = await temporaryFolder(t)
    await writeSnapshot(raft, '2-9-1700000000000', 9, [testPin(5)])
    await writeSnapshot(raft, '2-10-1700000000001', 10, pins)
    await mkdir(join(raft, 'snapshots', '2-11-1700000000002.tmp'))
    const snapshot = await findIpfsClusterSnapshot(raft)
    assert.equal(snapshot?.index, 10)
    assert.deepEqual((await collect(readIpfsClusterSnapshot(snapshot!))).flat(), pins)
  })

  it('is read in pieces, even if it is large', async (t) => {
    const raft = await temporaryFolder(t)
    const many = Array.from({ length: 10_000 }, (_, at) => testPin(at, { name: 'x'.repeat(100) }))
    await writeSnapshot(raft, '1-1-1', 1, many)
    const snapshot = await findIpfsClusterSnapshot(raft)
    const lists = await collect(readIpfsClusterSnapshot(snapshot!))
    assert.ok(lists.length > 1)
    assert.deepEqual(lists.flat(), many)
  })

  it('is refused if it is truncated', async (t) => {
    const raft = await temporaryFolder(t)
    const folder = await writeSnapshot(raft, '1-1-1', 1, pins)
    const whole = Buffer.concat(pins.map(entryOf))
    for (const state of [whole.subarray(0, -1), whole.subarray(0, entryOf(pins[0]!).length), Buffer.from('nonsense')]) {
      await writeFile(join(folder, 'state.bin'), state)
      const snapshot = await findIpfsClusterSnapshot(raft)
      await assert.rejects(collect(readIpfsClusterSnapshot(snapshot!)), { name: 'PinFileError' })
    }
  })

  it('may be missing', async (t) => {
    assert.equal(await findIpfsClusterSnapshot(await temporaryFolder(t)), undefined)
  })

  it('is exported with a warning if pins expire, because IPFS Cluster may have made that up', async (t) => {
    const folder = await temporaryFolder(t)
    const err: string[] = []
    const io = { env: {}, stdin: Readable.from([]), out: () => undefined, err: (text: string) => void err.push(text) }
    const run = (...words: string[]): Promise<number> => main(['-c', folder, ...words], io, () => assert.fail())
    assert.equal(await run('init', '--force'), 0)
    const raft = join(folder, 'raft')
    await writeSnapshot(raft, '1-1-1', 1, pins)
    await writeFile(join(raft, 'raft.db'), '')
    assert.equal(await run('state', 'export'), 0)
    assert.match(err.join(''), /Warning: 1 pins expire, the first at 2030-03-17T17:46:40\.000Z/)
  })
})
