/** Generates valid UnixFS that no importer would write, together with the content that it stands for. */

import { hash } from 'node:crypto'
import { ByteWriter } from '@quorate/base'
import { carHeader, DAG_PB, RAW, sectionHead } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import type { Random } from '../../nemesis/random.ts'

const varint = (value: number) => new ByteWriter().varint(value).finish()
const integer = (field: number, value: number) => Buffer.concat([varint(8 * field), varint(value)])
const nested = (field: number, ...parts: Uint8Array[]) =>
  new ByteWriter()
    .varint(8 * field + 2)
    .bytes(Buffer.concat(parts))
    .finish()

/** A folder whose links are not sorted, and whose first name occurs a second time. `files` has the entries that count. */
export function oddFolder(random: Random) {
  const sections: Uint8Array[] = []
  function store(codec: number, bytes: Uint8Array): CID {
    const cid = CID.createV1(codec, create(0x12, hash('sha256', bytes, 'buffer')))
    sections.push(sectionHead(cid, bytes), bytes)
    return cid
  }
  function node(fields: Uint8Array[], links: { cid: CID; name?: string }[]): CID {
    const encoded = links.map(({ cid, name }) =>
      nested(2, nested(1, cid.bytes), ...(name ? [nested(2, Buffer.from(name))] : []), integer(3, 1))
    )
    const data = nested(1, ...fields)
    return store(
      DAG_PB,
      Buffer.concat(
        random.pick([
          [...encoded, data],
          [data, ...encoded]
        ])
      )
    )
  }
  function file(levels: number): { cid: CID; content: string } {
    const parts = Array.from({ length: levels && random.pick([1, 2, 4]) }, () => file(random.pick([0, levels - 1])))
    const own = levels > 0 ? '' : `<${sections.length}>`.repeat(random.pick([1, 3, 70]))
    const content = own + parts.map((part) => part.content).join('')
    if (levels === 0 && random.pick([true, false])) return { cid: store(RAW, Buffer.from(own)), content }
    const sizes = parts.map((part) => part.content.length)
    const packed = sizes.splice(random.pick([0, 1, sizes.length]))
    const fields = [
      integer(1, 2),
      nested(2, Buffer.from(own)),
      integer(3, content.length),
      Buffer.concat([...sizes.map((size) => integer(4, size)), nested(4, ...packed.map(varint))]),
      random.pick([integer(7, 0o640), nested(8, integer(1, 1e9)), integer(99, 2 ** 50), nested(20, varint(1))])
    ]
    return { cid: node(random.pick([fields, fields.toReversed()]), parts), content }
  }
  const files = ['z', 'é', 'a'].map((name, levels) => ({ name, ...file(levels + 1) }))
  const root = node([integer(1, 1)], [...files, { name: 'z', ...file(0) }])
  return { root: root.toString(), files, car: Buffer.concat([carHeader(root), ...sections]) }
}
