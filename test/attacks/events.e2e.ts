/** What readers of the events can do to a running peer: thousands of streams, readers that never read, and absurd requests. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { absentCid } from '../e2e/support/content.ts'
import { cleanUp, type Daemon, initPeers, until } from '../e2e/support/daemon.ts'
import { isFullSize } from '../e2e/support/tier.ts'

const STREAMS = 1_000
const MAX_STREAMS = 256
/** Of 100 pins and 6.5 MB each. The peer keeps 16 MiB of events. */
const BATCHES = isFullSize ? 60 : 10

describe('the events of a peer', () => {
  let daemons: readonly Daemon[] = []
  let daemon: Daemon
  const sockets: Socket[] = []
  before(async () => {
    daemons = await initPeers(1)
    daemon = daemons[0]!
    await daemon.start().ready()
  })
  after(async () => {
    for (const socket of sockets) socket.destroy()
    await cleanUp(daemons)
  })

  /** Asks for the events on a connection of its own. @returns the socket after the first bytes of the answer, paused */
  async function open(query = ''): Promise<{ readonly socket: Socket; readonly head: string }> {
    const socket = connect(daemon.apiPort, '127.0.0.1')
    socket.on('error', () => undefined)
    sockets.push(socket)
    socket.write(`GET /events${query} HTTP/1.1\r\nHost: localhost\r\n\r\n`)
    const [chunk] = (await once(socket, 'data')) as [Buffer]
    socket.pause()
    return { socket, head: chunk.toString() }
  }

  const statusOf = ({ head }: { readonly head: string }): number => Number(head.slice(9, 12))

  it(`go to at most ${MAX_STREAMS} readers, and the API still answers the others`, async () => {
    const answers = await Promise.all(Array.from({ length: STREAMS }, () => open()))
    const count = (status: number): number => answers.filter((answer) => statusOf(answer) === status).length
    assert.deepEqual([count(200), count(503)], [MAX_STREAMS, STREAMS - MAX_STREAMS])
    await daemon.client.version()
    for (const { socket } of answers) socket.destroy()
    await until('the places are free', async () => statusOf(await open()) === 200)
  })

  it('wait for no reader, and fill no memory for those that never read, with the largest metadata', async () => {
    const readers = await Promise.all(Array.from({ length: 100 }, () => open('?types=pin')))
    const before = await daemon.memoryBytes()
    // Each reader misses all batches. The pinset itself stays small.
    const metadata = { filler: 'x'.repeat(65_000) }
    const pins = Array.from({ length: 100 }, () => ({ cid: absentCid(), metadata }))
    for (let batch = 0; batch < BATCHES; batch++) {
      for await (const { error } of daemon.client.pinMany(pins)) assert.equal(error, '')
    }
    const grownBytes = (await daemon.memoryBytes()) - before
    assert.ok(grownBytes < 1_000_000_000, `the memory grew by ${grownBytes} bytes`)
    const [slow] = readers
    let text = ''
    slow!.socket.on('data', (chunk: Buffer) => {
      text += chunk.toString()
    })
    slow!.socket.resume()
    const isOver = (): boolean => text.includes('event: restored') || slow!.socket.closed
    await until('the slow reader is told that it missed something, or is disconnected', isOver)
  })

  it('are refused for absurd requests, or begin now', async () => {
    const refused = [
      '?types=nonsense',
      `?types=${'pin,'.repeat(500)}x`,
      '?after=-5',
      '?after=1e9',
      `?after=${'9'.repeat(30)}`
    ]
    for (const query of refused) assert.equal(statusOf(await open(query)), 400, query)
    for (const query of ['?types=', '?after=9007199254740991', '?after=0&types=restored'])
      assert.equal(statusOf(await open(query)), 200, query)
    const answer = await fetch(`${daemon.api}/events`, { headers: { 'Last-Event-ID': '-1; drop table' } })
    assert.equal(answer.status, 200)
    await answer.body?.cancel()
    await daemon.client.version()
  })
})
