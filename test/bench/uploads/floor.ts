/**
 * The work that no replicated upload can do without, in plain Node.js. A process receives the file by HTTP and hashes
 * it. It and the next processes append the file to a file of their own and sync that, and then it answers. Concurrent
 * uploads share a sync. There is no consensus, no encryption and no index. Used by `run.ts`.
 */

import { fork } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, open, rm } from 'node:fs/promises'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'

type Store = (bytes: Buffer) => Promise<void>

export async function startFloor(count: number, copies: number): Promise<{ apis: string[] } & AsyncDisposable> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  const children = Array.from({ length: count }, (_, at) => fork(import.meta.filename, [join(folder, String(at))]))
  const portsOfAll = () => Promise.all(children.map(async (child) => ((await once(child, 'message')) as [number])[0]))
  const ports = await portsOfAll()
  for (const [at, child] of children.entries()) child.send([...ports, ...ports].slice(at + 1, at + copies))
  return {
    apis: (await portsOfAll()).map((port) => `http://127.0.0.1:${port}`),
    async [Symbol.asyncDispose]() {
      await Promise.all(children.map((child) => child.kill() && once(child, 'exit')))
      await rm(folder, { recursive: true })
    }
  }
}

async function onDisk(path: string): Promise<Store> {
  const file = await open(path, 'a')
  let waiting: Buffer[] = []
  let written = Promise.resolve()
  return (bytes) => {
    if (waiting.push(bytes) > 1) return written
    written = written.then(async () => {
      const group = waiting
      waiting = []
      await file.writev(group)
      await file.datasync()
    })
    return written
  }
}

/** A message is a length and the bytes. The answer is one byte for each message, in order. */
function atOtherProcess(port: number): Store {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  const waiting: (() => void)[] = []
  socket.on('data', ({ length }: Buffer) => {
    for (const resolve of waiting.splice(0, length)) resolve()
  })
  return (bytes) =>
    new Promise((resolve) => {
      const head = Buffer.alloc(4)
      head.writeUInt32BE(bytes.length)
      waiting.push(resolve)
      socket.write(Buffer.concat([head, bytes]))
    })
}

async function report(server: Server): Promise<void> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  process.send!((server.address() as AddressInfo).port)
}

async function serve(path: string): Promise<void> {
  const store = await onDisk(path)
  const copyServer = createServer({ noDelay: true }, (socket) => {
    let unread = Buffer.alloc(0)
    socket.on('error', () => undefined)
    socket.on('data', (data: Buffer) => {
      unread = Buffer.concat([unread, data])
      while (unread.length >= 4 && unread.length >= 4 + unread.readUInt32BE()) {
        const bytes = unread.subarray(4, 4 + unread.readUInt32BE())
        unread = unread.subarray(4 + bytes.length)
        hash('sha256', bytes)
        void store(bytes).then(() => socket.write('.'))
      }
    })
  })
  await report(copyServer)
  const [ports] = (await once(process, 'message')) as [number[]]
  const holders = [store, ...ports.map(atOtherProcess)]
  await report(
    createHttpServer((request, response) => {
      void buffer(request).then(async (bytes) => {
        const cid = hash('sha256', bytes)
        await Promise.all(holders.map((keep) => keep(bytes)))
        response.end(JSON.stringify([{ cid }]))
      })
    })
  )
}

if (import.meta.main) await serve(process.argv[2]!)
