/** The steps of `far.ts` that run inside a host: `node far-host.ts STEP ARGUMENT…`. Each measuring step prints its figures as JSON. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { basename, dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'

const PORT = 7000
const API = 'http://127.0.0.1:9094'
const POLL_MS = 25

async function run(program: string, args: readonly string[], input?: Socket, output?: Socket): Promise<void> {
  const child = spawn(program, args, { stdio: [input ?? 'ignore', output ?? 'ignore', 'inherit'] })
  // The child has its own descriptor.
  for (const socket of [input, output]) socket?.destroy()
  const [code] = await once(child, 'exit')
  if (code !== 0) throw new Error(`${program} ${args.join(' ')} ended with ${code}`)
}

async function ask(path: string, method = 'GET'): Promise<string> {
  const response = await fetch(`${API}${path}`, { method })
  const text = await response.text()
  if (!response.ok) throw new Error(`${method} ${path} was answered with ${response.status}: ${text}`)
  return text
}

const steps: Record<string, (argument: string) => Promise<unknown>> = {
  /** Sends a file or folder to the first caller. */
  async send(path) {
    const server = createServer({ pauseOnConnect: true }).listen(PORT, () => console.log('listening'))
    const [socket] = await once(server, 'connection')
    server.close()
    await run('tar', ['-cf', '-', '-b', '512', '-C', dirname(path), `./${basename(path)}`], undefined, socket)
  },
  /** The clock starts when the connection is open. Opening it takes one round trip. */
  async receive(host) {
    mkdirSync('copy')
    const dialedMs = performance.now()
    const socket = connect(PORT, host).pause()
    await once(socket, 'connect')
    const startMs = performance.now()
    await run('tar', ['-xf', '-', '-b', '512', '-B', '-C', 'copy'], socket)
    await run('sync', ['-f', 'copy'])
    return { seconds: (performance.now() - startMs) / 1000, roundTripMs: startMs - dialedMs }
  },
  /** Pins on all peers, and waits until this one holds the content. */
  async pin(cid) {
    if ((await ask(`/pins/${cid}?local=true`)).includes('"status":"pinned"')) throw new Error(`${cid} is here already`)
    const startMs = performance.now()
    await ask(`/pins/${cid}?replication=-1`, 'POST')
    while (!(await ask(`/pins/${cid}?local=true`)).includes('"status":"pinned"')) await delay(POLL_MS)
    return { seconds: (performance.now() - startMs) / 1000 }
  }
}

const [step = '', argument = ''] = process.argv.slice(2)
console.log(JSON.stringify(await steps[step]!(argument)))
