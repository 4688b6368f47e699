import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { addDefaultsOf, type Denial, defaultAddOptions, groupDenials } from '@quorate/client/api'
import type { ImportOptions } from '@quorate/ipfs'
import { DAG_PB, parseCid, RAW, unpackCid } from '@quorate/ipfs/dag'
import { importFiles } from '@quorate/ipfs/import'
import type { Denials, ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { denialOperations } from '../../../src/features/takedown/deny/operations.ts'
import { blocksOfVariants, computeVariants } from '../../../src/features/takedown/deny/variants.ts'
import { hashOfCid } from '../../../src/state/takedown/stored-denial.ts'

const DEFAULTS = [
  {},
  { cidVersion: 1, rawLeaves: true },
  addDefaultsOf('unixfs-v1-2025'),
  { layout: 'trickle' },
  { layout: 'trickle', cidVersion: 1, rawLeaves: true }
] as const
const { signal } = new AbortController()

/** A text is the target of a link, and null a folder. */
type Files = Readonly<Record<string, Buffer | string | null>>

function cluster() {
  const blocks = new Map<string, Uint8Array>()
  async function add(files: Files, options: Partial<ImportOptions> = {}): Promise<string> {
    const entries = Object.entries(files).map(
      ([path, content]) =>
        ({
          path,
          type: content === null ? 'directory' : typeof content === 'string' ? 'symlink' : 'file',
          content: ReadableStream.from([Buffer.from(content ?? '')])
        }) as const
    )
    const events = importFiles(ReadableStream.from(entries), { ...defaultAddOptions, ...options })
    let root = ''
    for await (const event of events) {
      if ('output' in event) root = event.output.cid!
      else blocks.set(hashOfCid(event.block.cid), event.block.bytes)
    }
    return root
  }
  const read: ReadBlocks = async function* (cids) {
    for (const cid of cids) yield { cid, bytes: blocks.get(hashOfCid(String(cid))) }
  }
  return { blocks, add, read, variants: (cid: string, ms = 60_000) => computeVariants(read, cid, ms, signal) }
}

describe('the variants of a CID', () => {
  const small = randomBytes(100)
  const longNames = Array.from({ length: 1100 }, (_, at) => [`d/${'n'.repeat(230)}${at}`, small])
  const inputs: Record<string, Files> = {
    'a small file': { a: small },
    'a file of several chunks': { a: randomBytes(1_200_000) },
    'a folder': {
      'd/😀': small,
      'd/\uffee': small,
      'd/\udce4': small,
      'd/e/f': randomBytes(300_000),
      'd/none': null,
      'd/link': 'e',
      'd/0': Buffer.alloc(0)
    },
    'a sharded folder': Object.fromEntries(longNames)
  }
  for (const [what, files] of Object.entries(inputs)) {
    it(`are the CIDs that uploads give ${what}`, async () => {
      const expected = await Array.fromAsync(DEFAULTS, (options) => cluster().add(files, options))
      for (const options of [
        DEFAULTS[0],
        DEFAULTS[1],
        { layout: 'trickle', chunker: 'size-50000', fileMode: 0o600 } as const
      ]) {
        const { add, variants } = cluster()
        const cid = await add(files, options)
        assert.deepEqual(await variants(cid), { cids: [...new Set(expected)].filter((other) => other !== cid) })
      }
    })

    it(`consist of the blocks that uploads of ${what} store`, async () => {
      const { add, read } = cluster()
      const { byVariant } = await blocksOfVariants(read, await add(files), 60_000, signal)
      for (const options of DEFAULTS) {
        const other = cluster()
        const root = hashOfCid(await other.add(files, options))
        const computed = Array.from(byVariant.get(root)!, (packed) => hashOfCid(String(unpackCid(packed))))
        assert.deepEqual(new Set([root, ...computed]), new Set(other.blocks.keys()))
      }
    })
  }

  it('do not depend on the codec with which the block is named', async () => {
    const { add, variants } = cluster()
    const [node, leaf] = [await add({ a: small }), await add({ a: small }, DEFAULTS[1])]
    const spelled = (codec: number, cid: string): string => String(CID.createV1(codec, parseCid(cid).multihash))
    const written = [await add({ a: small }, DEFAULTS[3]), await add({ a: small }, DEFAULTS[4])]
    assert.deepEqual(
      [await variants(spelled(RAW, node)), await variants(spelled(DAG_PB, leaf))],
      [{ cids: [leaf, ...written] }, { cids: [node, ...written] }]
    )
  })

  it('are unknown if a block is missing or the time is up, and none for empty content', async () => {
    const { add, blocks, variants } = cluster()
    const cid = await add({ a: Buffer.alloc(30_000_000) })
    assert.match((await variants(cid, 1)).error!, /longer than 1ms/)
    assert.equal((await variants(cid, 1)).isIncomplete, true)
    blocks.delete(blocks.keys().next().value!)
    assert.match((await variants(cid)).error!, /no peer that is up has the block Qm/)
    assert.deepEqual((await variants(await add({ a: Buffer.alloc(0) }))).cids, [])
  })
})

it('keeps the denials of one content together, also if a request is interrupted and repeated', async () => {
  const { add, read } = cluster()
  const files = { a: randomBytes(300_000) }
  const cids = await Array.fromAsync([...DEFAULTS, { chunker: 'size-1000' }, { chunker: 'size-2000' }], (options) =>
    add(files, options)
  )
  const list = new Map<string, Denial>()
  let writesLeft = 0
  const denials = {
    list: () => ReadableStream.from([[...list.values()]]),
    async add(request) {
      if (writesLeft-- === 0) throw new Error('killed')
      const path = request.path || (list.get(request.cid)?.path ?? '')
      return list.set(request.cid, { ...request, path, deniedAtMs: 0, erased: false }).get(request.cid)!
    },
    async remove(cid) {
      if (writesLeft-- === 0) throw new Error('killed')
      const denial = list.get(cid)!
      list.delete(cid)
      return denial
    }
  } satisfies Partial<Denials> as unknown as Denials
  const api = denialOperations({
    findForms: async () => ({ cids: [] }),
    denials,
    readBlocks: read,
    pins: {} as never,
    connector: { resolve: async () => '' },
    refuseIfReadOnly: () => undefined
  })
  async function interrupted(request: () => Promise<Denial>): Promise<Denial> {
    for (let tries = 0; tries < 20; tries++) {
      writesLeft = 1
      const denial = await request().catch(() => undefined)
      if (denial !== undefined) return denial
    }
    throw new Error('the repetitions make no progress')
  }
  for (const last of cids) {
    for (const [at, cid] of [...cids.slice(-2), cids[1]!, last].entries()) {
      const path = at % 2 === 0 ? `/ipns/a.example/${at}` : ''
      await interrupted(() => api.add({ cid, path, reason: `notice ${at}`, by: 'a' }))
      assert.equal(groupDenials([...list.values()]).length, 1)
    }
    assert.deepEqual(
      [...list.values()].map(({ reason }) => reason),
      Array(new Set(cids).size).fill('notice 3')
    )
    await interrupted(() => api.remove(last))
    assert.equal(list.size, 0)
  }
})
