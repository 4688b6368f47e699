/**
 * The work that no copy between two peers can do without, in plain Node.js: reading, CRC-32 and TLS at the sender, and TLS, SHA-256, CRC-32, writing and
 * a sync at the receiver. `copy-cpu.ts` forks it once for each end, with `send FILE` or `receive FILE PORT`. The last message is the processor time in seconds.
 */

import { hash } from 'node:crypto'
import { once } from 'node:events'
import { closeSync, fdatasyncSync, openSync, readSync, writeSync } from 'node:fs'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { crc32 } from 'node:zlib'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { TlsIdentity } from '@quorate/wire/hosts'

const BLOCK_BYTES = 256 * 1024
const group = Buffer.alloc(16 * BLOCK_BYTES)
const [role, path, port] = process.argv.slice(2)
const identity = new TlsIdentity(await generateKeyPair('Ed25519'))
const file = openSync(path!, role === 'send' ? 'r' : 'w')
const before = process.cpuUsage()

function eachBlock(length: number, use: (block: Buffer) => unknown): void {
  for (let at = 0; at < length; at += BLOCK_BYTES) use(group.subarray(at, Math.min(length, at + BLOCK_BYTES)))
}

async function send(): Promise<void> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  process.send!((server.address() as AddressInfo).port)
  const socket = await identity.accept(((await once(server, 'connection')) as [Socket])[0], ['floor'])
  server.close()
  for (let length = readSync(file, group); length > 0; length = readSync(file, group)) {
    eachBlock(length, crc32)
    await new Promise((resolve) => socket.write(group.subarray(0, length), resolve))
  }
  await once(socket.end().resume(), 'close')
}

async function receive(): Promise<void> {
  const buffer = Buffer.alloc(64 * 1024)
  let filled = 0
  const store = (): void => {
    eachBlock(filled, (block) => [hash('sha256', block), crc32(block)])
    writeSync(file, group, 0, filled)
    fdatasyncSync(file)
    filled = 0
  }
  const callback = (length: number): boolean => {
    if (filled + length > group.length) store()
    filled += buffer.copy(group, filled, 0, length)
    return true
  }
  const target = { host: '127.0.0.1', port: Number(port), onread: { buffer, callback } }
  await once(await identity.dial(target, ['floor']), 'close')
  store()
}

await (role === 'send' ? send() : receive())
closeSync(file)
const { user, system } = process.cpuUsage(before)
process.send!((user + system) / 1e6, () => process.disconnect?.())
