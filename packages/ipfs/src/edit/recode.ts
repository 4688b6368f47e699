/** Converts a document to another codec, or changes one link of a DAG-PB node. For 2 MiB that takes half a second. */

import { bytesOfName } from '@quorate/base/byte-names'
import type { Allowance } from '../dag/allowance.ts'
import { DAG_PB } from '../dag/cids.ts'
import { childOf, decodeDocument, encodeDocument, noLink } from '../dag/ipld-codecs.ts'
import { withAbsentFields } from '../dag/ipld-pb.ts'
import { IpldLink, type IpldMap, type IpldValue } from '../dag/ipld-value.ts'
import type { Link } from './edit-blocks.ts'

export interface Recoding {
  readonly bytes: Uint8Array
  /** The numbers of the codecs. */
  readonly from: number
  readonly to: number
  /** Selects a value, or the first link on its path. A DAG-PB node then has null for absent fields, as in Kubo. */
  readonly shown?: { readonly cid: string; readonly path: readonly string[] }
  /** Replaces the links of this name, or removes them. The name has one character for each byte. */
  readonly patch?: { readonly name: string; readonly link: Link | undefined }
}

/** @throws {IpfsRequestError} `bad-request`, `not-found` or `unsupported` */
export async function recode({ bytes, from, to, shown, patch }: Recoding, allowance: Allowance): Promise<Uint8Array> {
  using document = await decodeDocument(from, bytes, allowance)
  const node = document.value as IpldMap
  if (patch !== undefined) {
    const { name, link } = patch
    const links = (node.get('Links') as IpldMap[]).filter((old) => (old.get('Name') ?? '') !== name)
    const added = link && { Hash: new IpldLink(link.packedCid), Name: name, Tsize: BigInt(link.dagBytes) }
    if (added !== undefined) links.push(new Map<string, IpldValue>(Object.entries(added)))
    // Kubo writes a name and a size for every link, even if they are empty or zero.
    for (const one of links) one.set('Name', one.get('Name') ?? '').set('Tsize', one.get('Tsize') ?? 0n)
    node.set('Links', links)
  }
  if (shown === undefined) return encodeDocument(to, node)
  let value: IpldValue = from === DAG_PB ? withAbsentFields(node) : node
  for (const name of shown.path) {
    const child = childOf(value, bytesOfName(name).toString('latin1'))
    if (child === undefined) throw noLink(name, shown.cid)
    value = child
    if (value instanceof IpldLink) break
  }
  return encodeDocument(to, value)
}
