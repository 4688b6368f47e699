/**
 * Uploads while peers are killed and restarted: what was acknowledged is on every peer at the end, and memory does not grow.
 * Peers are killed only in the first half, because a restart would hide a leak.
 *
 * The benchmark `killed-uploads` sets `QUORATE_UPLOAD_MB`.
 */

import assert from 'node:assert/strict'
import { createCipheriv, createHash } from 'node:crypto'
import { after, before, describe, it } from 'node:test'
import { buildPrograms } from '../../tools/build-programs.ts'
import { readContent, untilStatus } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../support/daemon.ts'

/** More than the limit of memory, and enough for a kill of each peer. */
const MEGABYTES = Number(process.env.QUORATE_UPLOAD_MB ?? 640)
const FILE_MB = 20
const CHUNK_BYTES = 250_000
const CHUNKS = (FILE_MB * 1_000_000) / CHUNK_BYTES
const FILES = Math.ceil(MEGABYTES / FILE_MB)
const FILES_BETWEEN_KILLS = 6
/** No peer may take more memory of its own at any time, however much was uploaded. */
const MEMORY_LIMIT_MB = 500
const PATIENCE_MS = 120_000

/** The bytes of a file, which are different for each number and always the same. */
function* chunksOf(number: number): Generator<Buffer> {
  const cipher = createCipheriv('aes-128-ctr', String(number).padStart(16, '0'), Buffer.alloc(16))
  const zeros = Buffer.alloc(CHUNK_BYTES)
  for (let part = 0; part < CHUNKS; part++) yield cipher.update(zeros)
}

const hashOf = (chunks: Iterable<Buffer>): string => {
  const hash = createHash('sha256')
  for (const chunk of chunks) hash.update(chunk)
  return hash.digest('hex')
}

describe(`${FILES} uploads of ${FILE_MB} MB while peers are killed`, () => {
  let daemons: readonly Daemon[] = []
  const cids: string[] = []
  before(async () => {
    // The limit is for the programs that users install. A peer that runs from the sources needs over 100 MB more.
    buildPrograms()
    daemons = await bootstrapCluster(3, { env: { CLUSTER_EMBEDDED_STORAGEMAX: `${2 * MEGABYTES}MB` } })
  })
  after(() => cleanUp(daemons))

  /** @param atHalf - runs when half of the file is sent */
  async function upload(number: number, atHalf: () => Promise<void>): Promise<string> {
    async function* content(): AsyncGenerator<Buffer> {
      let part = 0
      for (const chunk of chunksOf(number)) {
        if (part++ === CHUNKS / 2) await atHalf()
        yield chunk
      }
    }
    let root: string | undefined
    for await (const { cid } of daemons[0]!.client.add([{ path: `file${number}`, content: content() }])) root = cid
    assert.ok(root !== undefined)
    return root
  }

  it('are all acknowledged, although another peer dies in the middle of some', async (t) => {
    const largest: number[] = []
    for (let number = 0; number < FILES; number++) {
      const isKill = number < FILES / 2 && number % FILES_BETWEEN_KILLS === FILES_BETWEEN_KILLS / 2
      // In turn: another peer during an upload, and the peer that was asked right after its answer.
      const kill = Math.floor(number / FILES_BETWEEN_KILLS)
      const victim = isKill ? daemons[kill % 2 === 0 ? 1 + ((kill / 2) % 2) : 0]! : undefined
      const cid = await upload(number, async () => {
        if (victim !== undefined && victim !== daemons[0]) await victim.stop('SIGKILL')
      })
      cids.push(cid)
      const running = daemons.filter(({ pid }) => pid !== undefined)
      const sizes = await Promise.all(running.map((daemon) => daemon.memoryBytes()))
      largest.push(Math.max(...sizes) / 1_000_000)
      if (victim === undefined) continue
      await victim.stop('SIGKILL')
      await victim.start().ready(PATIENCE_MS)
    }
    const quarters = [0, 1, 2, 3].map((at) =>
      Math.max(...largest.slice(Math.floor((at * FILES) / 4), Math.ceil(((at + 1) * FILES) / 4)))
    )
    t.diagnostic(`largest memory of a peer in each quarter: ${quarters.map((mb) => mb.toFixed()).join(', ')} MB`)
    assert.equal(new Set(cids).size, FILES)
    assert.ok(Math.max(...quarters) < MEMORY_LIMIT_MB, `a peer takes more than ${MEMORY_LIMIT_MB} MB`)
  })

  it('are pinned on each peer, and complete', async () => {
    for (const [number, cid] of cids.entries()) {
      await untilStatus(daemons, cid, 'pinned', PATIENCE_MS)
      // Each peer checks the hash of each block that it stores, so one peer is enough to check the whole file.
      const daemon = daemons[number % daemons.length]!
      assert.equal(
        hashOf([await readContent(daemon, cid)]),
        hashOf(chunksOf(number)),
        `file ${number} at ${daemon.name}`
      )
    }
  })
})
