/** What anybody on the internet can send to the port of the embedded IPFS node, below the protocols of IPFS. */

import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { after, before, describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { dialRaw, type RawConnection } from '../../packages/wire/test/support/raw-connection.ts'
import { cleanUp, type Daemon, initPeers, until } from '../e2e/support/daemon.ts'

const MIB = 1024 * 1024
/** Version, type, flags, stream, length. */
const frame = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex')

const linuxOnly = { skip: process.platform !== 'linux' }
describe('a stranger who writes frames of yamux in messages of Noise', linuxOnly, () => attacks('noise'))
describe('a stranger who writes frames of yamux in records of TLS', linuxOnly, () => attacks('tls'))

function attacks(encryption: 'noise' | 'tls'): void {
  let daemon: Daemon
  before(async () => {
    daemon = (await initPeers(1))[0]!
    await daemon.start().ready()
    await until('the IPFS node listens', async () => (await daemon.client.id()).ipfs.addresses.length > 0)
  })
  after(() => cleanUp([daemon]))

  const connect = async (context: TestContext) =>
    dialRaw((await daemon.client.id()).ipfs.addresses[0]!, context, encryption)

  /** Ends early if the connection is closed. */
  async function flood(connection: RawConnection, chunk: Buffer, bytes: number): Promise<void> {
    for (let sent = 0; sent < bytes && connection.status === 'open'; sent += chunk.length) {
      connection.send(chunk)
      await nextTurn()
      await until('the peer reads', () => !connection.writableNeedsDrain || connection.status !== 'open', 60_000, 1)
    }
  }

  async function peakBytes(): Promise<number> {
    return 1024 * Number(/VmHWM:\s+(\d+)/.exec(await readFile(`/proc/${daemon.pid}/status`, 'utf8'))![1])
  }

  it('cannot fill the memory with one endless frame', async (context) => {
    const connection = await connect(context)
    const bytesBefore = await peakBytes()
    connection.send(frame('00 00 0000 00000063 ffffffff'))
    await flood(connection, Buffer.alloc(MIB), 600 * MIB)
    const growth = (await peakBytes()) - bytesBefore
    assert.ok(growth < 300 * MIB, `the peer took ${Math.round(growth / MIB)} MiB more`)
  })

  it('is disconnected if it sends pings and reads no answers', async (context) => {
    const connection = await connect(context)
    connection.pause()
    const bytesBefore = await peakBytes()
    const ping = frame('00 02 0001 00000000 00000001')
    await flood(connection, Buffer.alloc(5000 * ping.length, ping), 60 * MIB)
    const growth = (await peakBytes()) - bytesBefore
    assert.ok(growth < 300 * MIB, `the peer took ${Math.round(growth / MIB)} MiB more`)
    assert.notEqual(connection.status, 'open')
    assert.doesNotMatch(daemon.log, /has crashed/)
  })
}
