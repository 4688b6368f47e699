import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { KnownPeers } from '../../../src/embedded/routing/known-peers.ts'
import { temporaryFolder } from '../embedded-node.ts'

describe('KnownPeers', () => {
  it('keeps its peers as long as one bootstrap node stays the same', async (t) => {
    const folder = await temporaryFolder()
    t.after(() => rm(folder, { recursive: true }))
    const path = join(folder, 'peers.json')
    const peers = ['/ip4/127.0.0.1/tcp/1']
    await new KnownPeers(path, ['a', 'b']).save(peers)
    const loaded = async (bootstrap: readonly string[]): Promise<string[]> => {
      const known = new KnownPeers(path, bootstrap)
      await known.load()
      return known.addresses.map(String)
    }
    assert.deepEqual([await loaded(['c', 'b']), await loaded(['c']), await loaded([])], [peers, [], []])
  })
})
