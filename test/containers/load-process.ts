/** Sends the requests of `load.ts` from inside a test bed. It reads one command from each line of its input, and answers each with one line. */

import { randomBytes, randomInt } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { buffer } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Command, Counts, Phase, Targets, Verification } from './load.ts'

const WRITE_PAUSE_MS = 500
const READ_PAUSE_MS = 100
const REQUEST_TIMEOUT_MS = 60_000
const PROGRESS_TIMEOUT_MS = 300_000

const acknowledged: { readonly cid: string; readonly content: Buffer }[] = []
let targets: Targets
let running: { readonly phase: Phase; readonly ending: AbortController; readonly loops: Promise<unknown> }

const pick = <Item>(items: readonly Item[]): Item => items[randomInt(items.length)]!

/** Each request has its own connection, so that it goes wherever the name or the Service leads at that moment. */
async function send(url: string, auth?: string, upload?: Response): Promise<Buffer> {
  const body = upload && Buffer.from(await upload.arrayBuffer())
  const sent = request(url, {
    method: upload ? 'POST' : 'GET',
    headers: Object.fromEntries(upload?.headers ?? []),
    auth,
    agent: false,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS)
  })
  try {
    // An error after the header also fails the reading of the body.
    sent.on('error', () => {}).end(body)
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const answer = await buffer(response)
    const late = response.trailers['x-stream-error']
    if (response.statusCode !== 200 || late)
      throw new Error(`${response.statusCode} ${late ?? answer.subarray(0, 400)}`)
    return answer
  } catch (error) {
    const causes = error instanceof AggregateError ? error.errors : [error]
    throw new Error(`${url} at ${sent.socket?.remoteAddress ?? 'no address'}: ${causes.join(', ')}`)
  }
}

async function write(): Promise<void> {
  const content = randomBytes(randomInt(1_000, 20_000))
  const form = new FormData()
  form.set('file', new Blob([content]), `load-${acknowledged.length}`)
  const answer = String(await send(`${pick(targets.apis)}/add`, targets.credentials, new Response(form)))
  const { cid } = JSON.parse(answer.trim().split('\n').at(-1)!)
  if (typeof cid !== 'string') throw new Error(`the answer to an upload has no CID: ${answer}`)
  acknowledged.push({ cid, content })
}

async function read({ cid, content } = pick(acknowledged)): Promise<void> {
  const answer = await send(`${pick(targets.gateways)}/ipfs/${cid}`, targets.credentials)
  if (!answer.equals(content)) throw new Error(`the gateway returned other bytes for ${cid}`)
}

async function repeat(action: () => Promise<void>, counts: Counts, pauseMs: number, signal: AbortSignal) {
  while (!signal.aborted) {
    try {
      if (action === write || acknowledged.length > 0) {
        await action()
        counts.succeeded++
      }
    } catch (error) {
      counts.failures.push(`${new Date().toISOString()} ${error}`)
    }
    await delay(pauseMs)
  }
}

function begin(): void {
  const phase: Phase = { writes: { succeeded: 0, failures: [] }, reads: { succeeded: 0, failures: [] } }
  const ending = new AbortController()
  const loops = Promise.all([
    repeat(write, phase.writes, WRITE_PAUSE_MS, ending.signal),
    repeat(read, phase.reads, READ_PAUSE_MS, ending.signal)
  ])
  running = { phase, ending, loops }
}

async function progress(kind: keyof Phase, more: number): Promise<void> {
  const counts = running.phase[kind]
  const goal = counts.succeeded + more
  const deadline = performance.now() + PROGRESS_TIMEOUT_MS
  while (counts.succeeded < goal) {
    if (performance.now() > deadline)
      throw new Error(`${more} more ${kind} did not succeed. The last failure: ${counts.failures.at(-1)}`)
    await delay(READ_PAUSE_MS)
  }
}

async function verify(): Promise<Verification> {
  const pinset = String(await send(`${pick(targets.apis)}/allocations?consistency=linearizable`, targets.credentials))
  const lost: string[] = []
  for (const file of acknowledged) {
    if (!pinset.includes(`"${file.cid}"`)) lost.push(`${file.cid} is not in the pinset`)
    else await read(file).catch((error: unknown) => lost.push(String(error)))
  }
  return { acknowledged: acknowledged.length, lost }
}

async function obey(command: Command): Promise<unknown> {
  switch (command.type) {
    case 'use':
      targets = command.targets
      return undefined
    case 'begin':
      return begin()
    case 'progress':
      return Promise.all([progress('writes', command.writes), progress('reads', command.reads)])
    case 'end':
      running.ending.abort()
      await running.loops
      return running.phase
    case 'verify':
      return verify()
  }
}

for await (const line of createInterface(process.stdin)) {
  const result = await obey(JSON.parse(line)).then(
    (answer) => ({ answer }),
    (error: unknown) => ({ error: String(error) })
  )
  console.log(JSON.stringify(result))
}
process.exit()
