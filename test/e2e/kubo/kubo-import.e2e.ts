/** `quorate-ctl add` gives the CIDs of a real Kubo, in both profiles. Kubo runs offline, without a daemon. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { Daemon } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const seeded = (length: number, seed: string): Buffer =>
  createHash('shake256', { outputLength: length }).update(seed).digest()

describe('quorate-ctl add', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let peer: Daemon
  let top: string

  /** A folder with 1024 links of 256 bytes each, and `more` bytes. @param overhead - the bytes of a link without its name */
  function folderAtLimit(name: string, overhead: number, more: number): void {
    mkdirSync(join(top, name))
    for (let at = 0; at < 1024; at++) {
      const path = join(top, name, `${at}`.padEnd(255 - overhead + (at === 0 ? more : 0), '-'))
      writeFileSync(Buffer.concat([Buffer.from(path), Buffer.of(0xe9)]), 'x')
    }
  }

  before(async () => {
    kubo = await Kubo.init()
    peer = (await Daemon.init({ name: 'peer' })).start()
    top = join(kubo.folder, 'files')
    mkdirSync(join(top, 'empty'), { recursive: true })
    let folder = Buffer.from(top)
    for (let at = 0; at < 40; at++) {
      const name = seeded(6, `name ${at}`).map((byte) => (byte === 0 || byte === 0x2f ? 0xff : byte))
      const path = Buffer.concat([folder, Buffer.from('/é'), name])
      if (at % 10 === 9) {
        mkdirSync(path)
        folder = path
      } else if (at % 3 === 0) symlinkSync(Buffer.from(name), path)
      else writeFileSync(path, seeded(at, 'content'))
    }
    writeFileSync(join(top, 'large'), seeded(2_200_000, 'large'))
    for (const more of [0, 1]) {
      folderAtLimit(`names and CIDs ${more}`, 34, more)
      // The block also has 4 bytes of data.
      folderAtLimit(`whole block ${more}`, 46, more - 4)
    }
    await peer.ready()
  })
  after(() => Promise.all([kubo?.remove(), peer?.remove()]))

  async function compare(path: string, profile: string, ...words: string[]): Promise<void> {
    await kubo.ipfs('config', 'profile', 'apply', profile)
    const ours = await peer.ctl('add', '-rQ', '--no-pin', `--profile=${profile}`, ...words, path)
    assert.equal(ours.stdout.trim(), await kubo.ipfs('--offline', 'add', '-rQn', ...words, path), ours.stderr)
  }

  for (const profile of ['unixfs-v0-2015', 'unixfs-v1-2025']) {
    it(`takes any bytes in names, and shards the same folders, in ${profile}`, () => compare(top, profile))
  }

  it('makes the same levels in a file of many chunks', async () => {
    await compare(join(top, 'large'), 'unixfs-v1-2025', '--chunker=size-1000')
  })

  it('keeps the bytes of names with another hash function', () => compare(top, 'unixfs-v1-2025', '--hash=sha2-512'))
})
