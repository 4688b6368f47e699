import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, it } from 'node:test'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../src/connector.ts'
import { isLeafCodec } from '../../src/dag/links.ts'
import { Pace } from '../../src/embedded/store/pace.ts'
import { DagSearch } from '../../src/search/dag-search.ts'
import type { PinRoot } from '../../src/types.ts'
import { block, multihashOf, node, randomBlock, streamOf } from '../blocks.ts'
import { embeddedNode, temporaryFolder } from '../embedded/embedded-node.ts'
import { randomOf } from '../embedded/store/churn.ts'

const folder = await temporaryFolder()
after(() => rm(folder, { recursive: true }))

const recursive = ({ cid }: { cid: string }): PinRoot => ({ cid, mode: 'recursive' })

it('agrees with a plain walk of random DAGs with gaps, and reads no node twice, with little memory', async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const random = randomOf(seed)
    const all: IpfsBlock[] = []
    const stored = new Map<string, Uint8Array>()
    const containing = new Set<IpfsBlock>()
    const pick = (): IpfsBlock => all[Math.floor(random() * all.length)]!
    for (let at = 0; at < 300; at++) {
      const children = at < 40 ? [] : Array.from({ length: 1 + random() * 5 }, pick)
      const made = at < 20 ? randomBlock() : node(children)
      const isStored = random() < 0.9
      if (isStored) stored.set(made.cid, made.bytes)
      if (at === 3 * seed || (isStored && children.some((child) => containing.has(child)))) containing.add(made)
      all.push(made)
    }
    const reads: string[] = []
    const read = async (cid: CID): Promise<Uint8Array | undefined> => {
      if (stored.has(`${cid}`)) reads.push(`${cid}`)
      return stored.get(`${cid}`)
    }
    const blocks = { read, isLeaf: isLeafCodec, pace: new Pace() }
    await using search = new DagSearch(all[3 * seed]!.cid, blocks, { folder, memoryBytes: 1024 })
    const roots = all.toReversed()
    const found = [
      ...(await search.among(roots.slice(0, 50).map(recursive))),
      ...(await search.among(roots.slice(50).map(recursive)))
    ]
    assert.deepEqual(
      found,
      roots.filter((root) => containing.has(root)).map(({ cid }) => cid)
    )
    assert.equal(new Set(reads).size, reads.length)
  }
})

it('finds a block in the embedded node by its hash, and in a direct pin only as the root', async (t) => {
  const { connector, remove } = await embeddedNode()
  t.after(remove)
  const file = node([randomBlock()])
  const site = node([node([file])])
  const inner = node([file])
  const [root, malformed] = [node([inner]), block(Buffer.from('no protobuf'), 0x70)]
  ;(await connector.putBlocks(streamOf([site, inner, root, malformed]))).release()
  const asRaw = block(file.bytes)
  const asV0 = { cid: CID.parse(file.cid).toV0().toString() }
  assert.equal(multihashOf(asRaw.cid), multihashOf(asV0.cid))

  await using search = await connector.embedded!.openSearch!(asRaw.cid)
  assert.deepEqual(await search.among([site, malformed, root, block(root.bytes)].map(recursive)), [root.cid])
  assert.deepEqual(await search.among([root, asV0].map(({ cid }) => ({ cid, mode: 'direct' }))), [asV0.cid])
})
