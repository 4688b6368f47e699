/**
 * How long Node needs on this machine for the steps of a large upload that no peer can leave out. Three processes hash the file, checksum it and write it to
 * disk. The first one gets it over TCP, and sends it to the others with the cipher of Noise. There is no HTTP, no libp2p, no index and no consensus. Used by
 * `run.ts`.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { createCipheriv, createDecipheriv, hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeSync } from 'node:fs'
import { mkdtemp, open, rm } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'

const LOOPBACK = '127.0.0.1'
/** Only its cost matters here, so key and nonce are zeros. */
const CIPHER = ['chacha20-poly1305', Buffer.alloc(32), Buffer.alloc(12), { authTagLength: 16 }] as const
const SYNC_BYTES = 4 * 1024 * 1024

/** @returns the seconds of each run, until all three processes have the file on disk */
export async function bareCopySeconds(fileBytes: number, runs: number): Promise<number[]> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  const children: ChildProcess[] = []
  const start = async (...ports: number[]): Promise<number> => {
    const child = fork(import.meta.filename, [join(folder, String(children.length)), ...ports.map(String)])
    children.push(child)
    return (await once(child, 'message'))[0] as number
  }
  try {
    const port = await start(await start(), await start())
    const seconds: number[] = []
    while (seconds.length < runs) {
      const content = randomBytes(fileBytes)
      const startMs = performance.now()
      connect(port, LOOPBACK).end(content)
      await Promise.all(children.map((child) => once(child, 'message')))
      seconds.push((performance.now() - startMs) / 1000)
    }
    return seconds
  } finally {
    for (const child of children) child.kill()
    await rm(folder, { recursive: true, force: true })
  }
}

async function store(upload: Socket, path: string, otherPorts: readonly string[]): Promise<void> {
  await using file = await open(path, 'a')
  const others = otherPorts.map((port) => ({
    socket: connect(Number(port), LOOPBACK),
    cipher: createCipheriv(...CIPHER)
  }))
  const decipher = others.length === 0 ? createDecipheriv(...CIPHER) : undefined
  let synced = Promise.resolve()
  let unsyncedBytes = 0
  upload.on('data', (chunk: Buffer) => {
    const bytes = decipher?.update(chunk) ?? chunk
    hash('sha256', bytes)
    crc32(bytes)
    for (const { socket, cipher } of others) socket.write(cipher.update(bytes))
    unsyncedBytes += writeSync(file.fd, bytes)
    if (unsyncedBytes < SYNC_BYTES) return
    unsyncedBytes = 0
    synced = synced.then(() => file.datasync())
  })
  await once(upload, 'end')
  for (const { socket } of others) socket.end()
  await Promise.all([synced, file.datasync()])
}

if (import.meta.main) {
  const [path, ...otherPorts] = process.argv.slice(2)
  const server = createServer((upload) => void store(upload, path!, otherPorts).then(() => process.send!('stored')))
  server.listen(0, LOOPBACK, () => process.send!((server.address() as AddressInfo).port))
  process.on('disconnect', () => process.exit())
}
