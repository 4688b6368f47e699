/** One server with the name `blog`, its versions, and a name that can be followed. */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { type ContentState, defaultPinOptions } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import { identity } from 'multiformats/hashes/identity'
import { LocalFollows } from '../../../src/features/names/follow/local-follows.ts'
import { LocalNames } from '../../../src/features/names/own/local-names.ts'
import { LocalVersions } from '../../../src/features/names/versions/local-versions.ts'
import { SeriesWriter } from '../../../src/features/names/versions/series-writer.ts'
import { openServer } from '../../pins/single-server.ts'

export const [a, b, c, d] = [1, 2, 3, 4].map((byte) =>
  CID.createV1(0x55, identity.digest(Uint8Array.of(byte))).toString()
) as [string, string, string, string]
export const PATH = '/ipns/example.org'

export async function openWithSeries(t: TestContext) {
  const server = await openServer(t)
  const { state, pins, consensus, shards } = server
  const nothing = async (): Promise<void> => {}
  const names = new LocalNames({
    state,
    consensus,
    catchUp: nothing,
    refresh: nothing,
    routing: undefined,
    announcements: async () => new Map()
  })
  const writer = new SeriesWriter({ state, pins, consensus, shards })
  const cluster = { hasLevel: true, content: 'present' as ContentState }
  const versions = new LocalVersions(writer, names, {
    keepsRemoved: () => false,
    remembers: () => cluster.hasLevel,
    content: { finder: () => async () => [{ content: cluster.content, peers: [] }] }
  })
  const record = { root: a, sequence: 1n }
  const resolve = async () => ({
    root: record.root,
    segments: [],
    ttlMs: 0,
    sequences: new Map([['key', record.sequence]])
  })
  const follows = new LocalFollows({
    writer,
    names: { resolve },
    connector: { resolve: () => assert.fail() },
    measure: () => assert.fail()
  })
  await names.create('blog')
  return {
    ...server,
    cluster,
    names,
    versions,
    follows,
    record,
    async publish(cid: string, keep = 1, name = 'blog') {
      await versions.stage(name, cid, defaultPinOptions)
      return await versions.switchTo(name, { cid, keep, isRollback: false }, { by: 'test' })
    },
    async moveTo(root: string, sequence: bigint) {
      Object.assign(record, { root, sequence })
      await follows.update(follows.get(PATH)!, {})
    }
  }
}
