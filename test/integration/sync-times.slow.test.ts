/** A `sync` that stores modes and times by default, on a destination that was synced without them. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { parseCid, UnixFsBlock } from '@quorate/ipfs/dag'
import { added, Destination, SMALL, seeded } from './sync-destination.ts'

for (const shape of [{}, { cidVersion: 1, rawLeaves: true }] as const)
  for (const hasCache of [true, false])
    it(`sends no file again to give it a time (${JSON.stringify({ ...shape, hasCache })})`, async () => {
      const peer = new Destination()
      const plainOptions = { ...SMALL, ...shape }
      const options = { ...plainOptions, rawLeaves: false, preserveMode: true, preserveMtime: true }
      const pathOf = (name: string) => join(peer.source, name)
      const sync = (request = {}) => peer.sync({ options, plainOptions, ...request })
      const forget = () => fs.rmSync(join(peer.folder, 'cache'), { recursive: true })
      const sentFiles = () =>
        peer.sent
          .map((cid) => new UnixFsBlock(parseCid(cid), peer.blocks.get(cid)!))
          .filter(({ type }) => type !== 'directory')
      const sizes = { a: 10, 'in/b': 900, 'in/large': 30_000, key: 20 }
      for (const [name, size] of Object.entries(sizes)) {
        peer.write(name, seeded(name).bytes(size))
        fs.chmodSync(pathOf(name), name === 'key' ? 0o600 : 0o644)
      }
      fs.symlinkSync('a', pathOf('link'))
      await peer.settle()
      peer.recordsJobs = false
      await peer.sync({ options: plainOptions })
      peer.recordsJobs = true

      if (!hasCache) forget()
      const first = await sync()
      assert.deepEqual([first.changed, first.readFiles, first.conflicts], [1, hasCache ? 1 : 5, undefined])
      assert.deepEqual(
        sentFiles().map(({ mode, size }) => [mode, size]),
        [[0o600, 20]]
      )
      assert.deepEqual([(await sync()).readFiles, peer.sent], [0, []])
      forget()
      assert.deepEqual([(await sync()).cid, peer.sent], [first.cid, []])

      // A lost block comes back as it was, because earlier versions need it too.
      const lost = [...peer.blocks].find(([, bytes]) =>
        Buffer.from(bytes).includes(fs.readFileSync(pathOf('in/b')))
      )![0]
      peer.blocks.delete(lost)
      assert.deepEqual([(await sync({ checksum: true })).cid, peer.blocks.has(lost)], [first.cid, true])

      fs.utimesSync(pathOf('a'), 1e9, 1e9)
      fs.renameSync(pathOf('in'), pathOf('out'))
      assert.deepEqual([(await sync()).moved, sentFiles()], [2, []])

      peer.write('a', seeded('other').bytes(10))
      fs.utimesSync(pathOf('a'), 1e9, 1e9)
      await sync()
      assert.deepEqual(
        sentFiles().map(({ mtime }) => mtime?.seconds),
        [1e9]
      )
      // Without `plainOptions`, as with -a, every file gets its time.
      assert.equal((await peer.sync({ options })).cid, await added(peer.source, options))
      fs.utimesSync(pathOf('out/large'), 1e9, 1e9)
      assert.deepEqual([(await sync()).touched, sentFiles().length], [1, 1])
    })
