/** Creates blocks for tests: raw blocks, nodes with links, and streams. */

import { createHash, randomBytes } from 'node:crypto'
import { encode as encodeCbor } from '@ipld/dag-cbor'
import { encode } from '@ipld/dag-pb'
import { bases } from 'multiformats/basics'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import type { IpfsBlock } from '../src/connector.ts'

export function block(bytes: Uint8Array, codec = 0x55): IpfsBlock {
  const digest = Digest.create(0x12, createHash('sha256').update(bytes).digest())
  return { cid: CID.createV1(codec, digest).toString(), bytes }
}

export const randomBlock = (length = 100): IpfsBlock => block(randomBytes(length))

/** Creates a node with these links and unique data. */
export function node(children: readonly IpfsBlock[], data: Uint8Array = randomBytes(8)): IpfsBlock {
  const links = children.map((child, i) => ({ Name: String(i), Hash: CID.parse(child.cid), Tsize: child.bytes.length }))
  return block(
    encode({ Data: data, Links: links.sort((a, b) => Buffer.compare(Buffer.from(a.Name), Buffer.from(b.Name))) }),
    0x70
  )
}

export interface Dag {
  readonly root: string
  readonly blocks: readonly IpfsBlock[]
}

/** Creates a root with `count` random leaves. */
export function randomDag(count: number, leafBytes = 1000): Dag {
  const leaves = Array.from({ length: count }, () => randomBlock(leafBytes))
  const root = node(leaves)
  return { root: root.cid, blocks: [...leaves, root] }
}

export async function* streamOf<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const collected: T[] = []
  for await (const item of items) collected.push(item)
  return collected
}

/** Two CIDs with the same multihash identify the same block, even if their version or codec differs. */
export const multihashOf = (cid: string): string => Buffer.from(CID.parse(cid).multihash.bytes).toString('hex')

export const length = (value: number): Buffer =>
  value < 128 ? Buffer.of(value) : Buffer.of((value & 0x7f) | 0x80, ...length(Math.floor(value / 128)))
export const section = (...parts: Uint8Array[]) => Buffer.concat([length(Buffer.concat(parts).length), ...parts])
export const archive = (roots: readonly string[], blocks: readonly { cid: string; bytes: Uint8Array }[], version = 1) =>
  Buffer.concat([
    section(encodeCbor({ version, roots: roots.map((root) => CID.parse(root)) })),
    ...blocks.map(({ cid, bytes }) => section(CID.parse(cid).bytes, bytes))
  ])

/** The bytes of a CID as text, in each base that has printable characters. */
export const inEachBase = (bytes: Uint8Array): string[] =>
  Object.values(bases).flatMap((base) => (base.name === 'identity' ? [] : base.encode(bytes)))
