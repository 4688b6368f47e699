/** What a client can put into an upload or a pin to stop a peer, or to break what all peers answer. Each case succeeded once. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { absentCid, allocationsOf } from '../e2e/support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../e2e/support/daemon.ts'
import { leaderOf, statusOf } from '../e2e/support/leader.ts'

let daemons: readonly Daemon[] = []
let leader: Daemon
before(async () => {
  daemons = await bootstrapCluster(3)
  leader = await leaderOf(daemons)
})
after(() => cleanUp(daemons))

/** A multipart form with one small file for each path. */
function uploadOf(paths: readonly string[]): RequestInit {
  const parts = paths.map(
    (path) => `--b\r\nContent-Disposition: form-data; name="file"; filename="${path}"\r\n\r\nx\r\n`
  )
  return {
    method: 'POST',
    headers: { 'Content-Type': 'multipart/form-data; boundary=b' },
    body: `${parts.join('')}--b--\r\n`
  }
}

/** The longest time that a peer took to answer while `work` went on. */
async function longestSilenceMs(daemon: Daemon, work: Promise<unknown>): Promise<number> {
  let longestMs = 0
  let done = false
  const ended = work.finally(() => {
    done = true
  })
  while (!done) {
    const startMs = performance.now()
    await fetch(`${daemon.api}/version`, { signal: AbortSignal.timeout(60_000) })
    longestMs = Math.max(longestMs, performance.now() - startMs)
  }
  await ended
  return longestMs
}

describe('an upload of 21 KB with paths of 1,000 directories', () => {
  const upload = uploadOf(Array.from({ length: 10 }, (_, at) => `${at}${'/a'.repeat(1_000)}`))

  for (const query of ['', '?stream-channels=false', '?wrap-with-directory=true']) {
    it(`is refused by /add${query} with 400, and neither stops the leader nor deposes it`, async () => {
      const { term } = await standingOf(leader)
      let answer: { status: number; message?: string } | undefined
      const work = fetch(`${leader.api}/add${query}`, upload).then(async (response) => {
        const body = await response.text()
        answer = { status: response.status, ...(response.ok ? {} : (JSON.parse(body) as { message: string })) }
      })
      const silenceMs = await longestSilenceMs(leader, work)
      assert.ok(silenceMs < 5_000, `the leader did not answer for ${Math.round(silenceMs)} ms`)
      assert.equal((await standingOf(leader)).term, term)
      assert.equal(answer?.status, 400)
      assert.match(answer?.message ?? '', /1001 levels deep/)
    })
  }
})

async function standingOf(daemon: Daemon): Promise<{ term: number }> {
  const standing = (await statusOf(daemon)).find(({ id }) => id === daemon.id)
  assert.ok(standing !== undefined)
  return standing
}

describe('a pin that cannot be shown', () => {
  const refused = [
    {
      why: 'its expiry is past the year 9999',
      target: `/pins/${absentCid()}?${new URLSearchParams({ 'expire-at': '9999-12-31T23:59:59-23:59' })}`
    },
    // CID version 1, codec raw, and a digest of 250 bytes (a varint of two bytes) that is the content itself.
    { why: 'its CID has 250 bytes', target: `/pins/f015500fa01${'61'.repeat(250)}` }
  ]

  for (const { why, target } of refused) {
    it(`because ${why} is refused with 400, and the lists of all peers stay whole`, async () => {
      const sound = absentCid()
      await leader.client.pin(sound)
      const { status } = await fetch(leader.api + target, { method: 'POST' })
      for (const daemon of daemons) {
        await until(`${daemon.name} has ${sound}`, async () => (await allocationsOf(daemon)).has(sound))
        for await (const { cid, peerMap } of daemon.client.statusAll()) {
          for (const [peer, copy] of Object.entries(peerMap))
            assert.notEqual(copy.status, 'cluster_error', `${daemon.name} says of ${cid} at ${peer}: ${copy.error}`)
        }
      }
      assert.equal(status, 400)
    })
  }
})

it('300 searches at a time for pins with the largest metadata do not fill the memory of a peer', async () => {
  const metadata = { filler: 'x'.repeat(65_000) }
  const pins = Array.from({ length: 100 }, () => ({ cid: absentCid(), metadata }))
  for await (const { error } of leader.client.pinMany(pins)) assert.equal(error, '')
  const before = await leader.memoryBytes()
  // All pins in each answer would be 2 GB.
  const searches = Array.from({ length: 300 }, async () => {
    const response = await fetch(`${leader.api}/pins/search?limit=1000`)
    const page = (await response.json()) as { readonly pins: readonly unknown[]; readonly next?: string }
    assert.ok(page.pins.length > 0 && page.next !== undefined)
  })
  await Promise.all(searches)
  const grownBytes = (await leader.memoryBytes()) - before
  assert.ok(grownBytes < 500_000_000, `the memory grew by ${grownBytes} bytes`)
})

it('100 uploads of 5 MB at a time do not cut the leader off from its followers, and all succeed', async () => {
  const pieces = Array.from({ length: 80 }, () => randomBytes(64 * 1024))
  async function* contentOf(number: number): AsyncGenerator<Uint8Array> {
    for (const piece of pieces) {
      const own = Buffer.from(piece)
      own.writeUInt32LE(number)
      yield own
    }
  }
  // The uploads share the peer and all end late, so a deadline for each would judge the speed of the machine.
  const client = createClient({ baseUrl: leader.api })
  const upload = async (number: number): Promise<void> => {
    for await (const _output of client.add([{ path: 'file', content: contentOf(number) }]));
  }
  const { term } = await standingOf(leader)
  await Promise.all(Array.from({ length: 100 }, (_, at) => upload(at)))
  assert.equal((await standingOf(leader)).term, term)
})
