/** Builds UnixFS DAGs byte by byte, so that they can also be malformed, and serves them as a peer would. */

import { hash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import { ByteWriter } from '@quorate/base'
import { CID } from 'multiformats/cid'
import { create as digest } from 'multiformats/hashes/digest'
import { type Answer, FakePeer, json } from './harness.ts'

export interface Dag {
  readonly cid: CID
  readonly block: Buffer
  readonly children: readonly Dag[]
  /** The bytes of a file. */
  readonly size: number
}

export interface Extra {
  readonly mode?: number
  readonly mtime?: readonly [seconds: number, nanoseconds: number]
  readonly hash?: 'sha512' | 'identity'
}

export type Entries = readonly (readonly [name: string | Buffer, Dag])[]

const varint = (value: number): Uint8Array => new ByteWriter(8).varint(value).finish()
const number = (tag: number, value: number): Buffer => Buffer.concat([varint(tag), varint(value)])
const field = (tag: number, bytes: Uint8Array): Buffer => Buffer.concat([number(tag, bytes.length), bytes])

function cidOf(codec: number, block: Buffer, extra: Extra): CID {
  if (extra.hash === 'identity') return CID.createV1(codec, digest(0, block))
  return CID.createV1(codec, digest(extra.hash ? 0x13 : 0x12, hash(extra.hash ?? 'sha256', block, 'buffer')))
}

export function raw(content: string | Buffer, extra: Extra = {}, codec = 0x55): Dag {
  const block = Buffer.from(content)
  return { cid: cidOf(codec, block, extra), block, children: [], size: block.length }
}

function node(fields: Buffer[], entries: Entries, extra: Extra, size = 0): Dag {
  if (extra.mode !== undefined) fields.push(number(0x38, extra.mode))
  if (extra.mtime !== undefined) {
    const nanoseconds = Buffer.from([0x15, 0, 0, 0, 0])
    nanoseconds.writeUInt32LE(extra.mtime[1], 1)
    fields.push(field(0x42, Buffer.concat([number(0x08, extra.mtime[0]), nanoseconds])))
  }
  const links = entries.map(([name, { cid, block }]) =>
    field(0x12, Buffer.concat([field(0x0a, cid.bytes), field(0x12, Buffer.from(name)), number(0x18, block.length)]))
  )
  const block = Buffer.concat([...links, field(0x0a, Buffer.concat(fields))])
  return { cid: cidOf(0x70, block, extra), block, children: entries.map(([, child]) => child), size }
}

export function file(content: string | Buffer, parts: readonly Dag[] = [], extra: Extra = {}): Dag {
  const data = Buffer.from(content)
  const size = parts.reduce((sum, part) => sum + part.size, data.length)
  const sizes = parts.map((part) => number(0x20, part.size))
  const entries = parts.map((part) => ['', part] as const)
  return node([number(0x08, 2), field(0x12, data), number(0x18, size), ...sizes], entries, extra, size)
}

export const folder = (entries: Entries, extra: Extra = {}): Dag => node([number(0x08, 1)], entries, extra)
export const shard = (entries: Entries): Dag => node([number(0x08, 5), number(0x30, 256)], entries, {})
export const symlink = (target: string, extra: Extra = {}): Dag =>
  node([number(0x08, 4), field(0x12, Buffer.from(target))], [], extra)

/** Yields the blocks in depth-first order, beginning with the block to which the link indexes `from` lead. */
function* blocksOf(dag: Dag, from: readonly number[]): Generator<Dag> {
  if (from.length === 0 && dag.cid.multihash.code !== 0) yield dag
  const [first = 0, ...rest] = from
  for (const [at, child] of dag.children.entries()) if (at >= first) yield* blocksOf(child, at === first ? rest : [])
}

export interface Serving {
  /** The content of the name `blog`, and of every CID. A test may replace it. */
  root: Dag
  /** The path below the root that the peer serves, and the blocks that it sends as proof for that path. */
  readonly below?: { readonly path: string; readonly blocks: readonly Dag[] }
  /** Called before each block. Returns the bytes to send, or how the answer ends. */
  send?: ((dag: Dag) => Buffer | 'break' | 'end') | undefined
}

export const ipnsName = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'

export function serve(serving: Serving, ...later: readonly Dag[]): Promise<FakePeer> {
  const { below } = serving
  const car: Answer = async (request, response) => {
    const from = new URL(request.url!, 'http://peer').searchParams.get('from')?.split('.').map(Number)
    const write = (bytes: Buffer): Promise<unknown> =>
      new Promise((resolve) => response.write(Buffer.concat([varint(bytes.length), bytes]), resolve))
    await write(Buffer.from('header'))
    const proof = below?.blocks ?? [serving.root]
    for (const dag of from === undefined ? proof : blocksOf(proof.at(-1)!, from)) {
      const block = (from && serving.send?.(dag)) ?? dag.block
      if (block === 'break' || response.destroyed) return void response.socket?.end()
      if (block === 'end') break
      await write(Buffer.concat([dag.cid.bytes, block]))
      // A DAG may be practically endless, and only the event loop can report that the client has left.
      await setImmediate()
    }
    response.end()
  }
  const pathOf = ({ cid }: Dag): string => `/ipfs/${cid}${below?.path ?? ''}`
  const name = { label: 'blog', name: ipnsName, id: '', key_type: 'ed25519', created: '2026-01-01T00:00:00Z' }
  return FakePeer.start({
    ...Object.fromEntries([serving.root, ...later].map((dag) => [`GET ${pathOf(dag)}`, car])),
    'GET /names': json(JSON.stringify(name)),
    'GET /ls': (request, response) => {
      const entry = { name: '', cid: String(serving.root.cid), type: 'unknown', size: 0 }
      return json(JSON.stringify({ path: pathOf(serving.root), entry, entries: [] }))(request, response)
    }
  })
}
