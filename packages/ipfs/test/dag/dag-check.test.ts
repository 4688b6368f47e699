/** Checks of a DAG whose versions replace each other. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as dagPb from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { DAG_PB, RAW } from '../../src/dag/cids.ts'
import { DagChecks } from '../../src/dag/dag-check.ts'

const stored = new Map<string, Uint8Array>()
async function put(code: number, bytes: Uint8Array): Promise<CID> {
  const cid = CID.createV1(code, await sha256.digest(bytes))
  stored.set(cid.toString(), bytes)
  return cid
}
const leaf = (text: string) => put(RAW, Buffer.from(text))
const folder = (...links: CID[]) => put(DAG_PB, dagPb.encode({ Links: links.map((Hash) => ({ Hash })) }))

const checks = new DagChecks()
/** Checks a root whose pin has ended. */
async function check(root: CID, isVersion: boolean, continues?: CID) {
  const read: string[] = []
  const result = await checks.check(
    { cid: root.toString(), mode: 'recursive', isVersion, continues: continues?.toString() },
    {
      async readIntact(cid) {
        read.push(cid.toString())
        return stored.get(cid.toString())
      },
      heldMode: () => undefined,
      signal: new AbortController().signal
    }
  )
  return { ...result, read: read.sort() }
}

it('accepts a whole version whose pin has ended, but no other content without a pin', async () => {
  const root = await folder(await leaf('whole'))
  assert.deepEqual([(await check(root, true)).isWhole, (await check(root, false)).isWhole], [true, false])
})

it('continues with a successor, and reads only what it has not found intact', async () => {
  const [shared, hidden] = [await leaf('shared'), await leaf('hidden')]
  const [collected, changed] = [await folder(hidden), await folder(hidden, shared)]
  const [older, newer] = [await folder(shared, collected), await folder(shared, changed)]
  stored.delete(collected.toString())
  assert.partialDeepStrictEqual(await check(older, true), { isWhole: false, isReplaced: true })
  const read = [newer, changed, hidden].map(String).sort()
  assert.deepEqual(await check(newer, true, older), { isWhole: true, detail: '', read })

  await check(older, true)
  stored.delete(hidden.toString())
  assert.equal((await check(newer, true, older)).isWhole, false)
})
