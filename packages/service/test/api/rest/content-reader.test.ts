import assert from 'node:assert/strict'
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { IpfsRequestError } from '@quorate/ipfs'
import { ContentReader, type ContentReaderComponents } from '../../../src/api/rest/content-reader.ts'
import { testCid } from '../../state/fixtures.ts'

const PATH = `/ipfs/${testCid(1)}`

/** Returns a reader for a cluster in which nothing is pinned, and no member that is up has a block. */
function emptyCluster(context: TestContext, isMemberDown: boolean) {
  const { signal } = context
  const parts = {
    peer: {
      pins: { claims: async () => ({ claims: [] }) },
      blocks: { read: () => [], skipsMembers: () => isMemberDown }
    },
    connector: { getBlock: () => Promise.reject(new IpfsRequestError('missing', 'not-found')) }
  }
  const reader = new ContentReader(parts as unknown as ContentReaderComponents, signal)
  reader.noteTree(PATH, 'alice')
  return async (owner: string) => {
    const response = new ServerResponse(new IncomingMessage(new Socket()))
    context.after(() => response.emit('close'))
    const { blocks, cid } = await reader.open({ path: PATH, owner, reads: 'block', response, signal })
    return await blocks.read(cid)
  }
}

describe('a missing block of a version of a tree', () => {
  it('means that the folder has changed only if no member is down', async (context) => {
    await assert.rejects(emptyCluster(context, false)('alice'), /the folder has changed/)
    await assert.rejects(emptyCluster(context, true)('alice'), { code: 'ipfs-timeout' })
  })

  it('does not tell another owner that it was in a tree', async (context) => {
    await assert.rejects(emptyCluster(context, false)('bob'), /Pin the content first/)
  })
})
