import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { murmur3128 } from '@multiformats/murmur3'
import { importer } from 'ipfs-unixfs-importer'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { resolvePath } from '../../src/dag/unixfs.ts'

class Blocks {
  readonly #bytes = new Map<string, Uint8Array>()

  async put(cid: CID, bytes: Uint8Array): Promise<CID> {
    this.#bytes.set(cid.toString(), bytes)
    return cid
  }

  async find(path: string): Promise<string> {
    return String(await resolvePath(path, async (cid) => this.#bytes.get(`${cid}`)!, new AbortController().signal))
  }
}

const leaf = CID.parse('bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku')
/** Different names with the same hash. */
const sameHash = ['a file with a long name, as any.', 'eaaar name165161_SuV<?RXs-yB|pW-'] as const

/** @param branches - their number, as a varint */
async function directoryOf(names: readonly string[], branches: readonly number[]) {
  const blocks = new Blocks()
  // A UnixFS node of type 5 with an empty bit field, and Murmur3 as its hash function.
  const Data = Uint8Array.of(0x08, 5, 0x12, 1, 0, 0x28, 0x22, 0x30, ...branches)
  const bytes = encode({ Data, Links: [...names].sort().map((Name) => ({ Name, Hash: leaf, Tsize: 1 })) })
  const cid = CID.createV1(0x70, await sha256.digest(bytes))
  await blocks.put(cid, bytes)
  return { blocks, cid }
}

describe('a path', () => {
  it('ends at a file of any size, which has nothing below it', async () => {
    const blocks = new Blocks()
    const entries = [1, 600_000].map((bytes) => ({ path: `${bytes}`, content: Buffer.alloc(bytes) }))
    for await (const { cid } of importer(entries, blocks as never, { rawLeaves: false, reduceSingleLeafToSelf: true }))
      for (const below of ['x', 'x/y']) await assert.rejects(blocks.find(`${cid}/${below}`), { code: 'not-found' })
  })
})

describe('the search in a large directory', () => {
  it('finds all files, also in directories below', async () => {
    const blocks = new Blocks()
    const names = ['a/folder/b', ...Array.from({ length: 300 }, (_, at) => `a/file ${at}é`)]
    const entries = names.map((path) => ({ path, content: Buffer.from(path) }))
    const cids = new Map<string, string>()
    for await (const { path = '', cid } of importer(entries, blocks as never, { shardSplitThresholdBytes: 1 }))
      cids.set(path, cid.toString())
    for (const name of names) assert.equal(await blocks.find(`${cids.get('a')}/${name.slice(2)}`), cids.get(name))
    await assert.rejects(blocks.find(`${cids.get('a')}/file 300é`), { code: 'not-found' })
  })

  it('ends if names have the same hash', async () => {
    const [one, other] = await Promise.all(sameHash.map((name) => murmur3128.encode(Buffer.from(name))))
    assert.deepEqual(one, other)
    const { blocks, cid } = await directoryOf(
      sameHash.map((name) => `00${name}`),
      [0x80, 2]
    )
    await assert.rejects(blocks.find(`${cid}/index.html`), { code: 'not-found' })
  })

  it('refuses a directory whose tree has no branches', async () => {
    for (const branches of [0, 1, 3]) {
      const { blocks, cid } = await directoryOf(['0a', '0b'], [branches])
      await assert.rejects(blocks.find(`${cid}/index.html`), { name: 'IpfsRequestError', code: 'bad-request' })
    }
  })
})
