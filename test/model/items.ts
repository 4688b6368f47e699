/**
 * The content that sequences add. An item is an input with an encoding, such as `a` or `ab:v1`. Inputs share blocks and shards.
 *
 * A peer outside of the tested cluster cuts each item into blocks, so that the model knows them without reading the copies that it judges.
 */

import { createHash } from 'node:crypto'
import type { AddOptions, AddSource } from '@quorate/client'
import { collect, multihashOf } from '../../packages/ipfs/test/blocks.ts'
import { Daemon, freePort } from '../e2e/support/daemon.ts'

const CHUNK_BYTES = 262_144
const bytesOf = (label: string, outputLength: number): Buffer =>
  createHash('shake256', { outputLength }).update(label).digest()

/** `a` is a little more than the smallest shard, and `ab` is `a` with more bytes. */
const ab = bytesOf('a', 5 * CHUNK_BYTES + 1000)
const a = ab.subarray(0, 4 * CHUNK_BYTES + 1000)
const tiny = bytesOf('tiny', 60)

/** The files of each input, by their paths. */
export const INPUTS: Readonly<Record<string, Readonly<Record<string, Buffer>>>> = {
  a: { a },
  ab: { ab },
  chunk: { chunk: a.subarray(0, CHUNK_BYTES) },
  tiny: { tiny },
  folder: { 'folder/a': a, 'folder/sub/tiny': tiny }
}

/** Later versions of `a`, with a few more bytes. Sequences rarely add them, so a pin that replaces `a` has to wait for a part of its content. */
export const VERSIONS: Readonly<Record<string, Readonly<Record<string, Buffer>>>> = {
  a2: { a2: ab.subarray(0, a.length + 5) },
  a3: { a3: ab.subarray(0, a.length + 10) }
}

/** A folder with so many long names that it is sharded, and with enough blocks for a table of counts. */
const wide = (name: string): Record<string, Buffer> =>
  Object.fromEntries(
    Array.from({ length: 960 }, (_, at) => [`${name}/${'n'.repeat(245)}${at}`, bytesOf(at ? `${at % 320}` : name, 20)])
  )

/** Two versions of that folder, which differ in one file. Only one feature has them. */
const WIDE: typeof INPUTS = { wide: wide('wide'), wide2: wide('wide2') }

/** Small files that are uploaded at the same time. */
export const SMALL: typeof INPUTS = Object.fromEntries(
  ['s1', 's2', 's3', 's4', 's5'].map((name) => [name, { [name]: bytesOf(name, 10_000) }])
)

/** An item that sequences pin, and never add. */
export const UNFETCHABLE = 'unfetchable'

const ALL_INPUTS: typeof INPUTS = {
  ...INPUTS,
  ...VERSIONS,
  ...WIDE,
  ...SMALL,
  [UNFETCHABLE]: { [UNFETCHABLE]: bytesOf(UNFETCHABLE, 60) }
}

export const ENCODINGS: Readonly<Record<string, Partial<AddOptions>>> = {
  v1: { cidVersion: 1, rawLeaves: true },
  v1pb: { cidVersion: 1, rawLeaves: false },
  raw: { rawLeaves: true },
  small: { chunker: 'size-131072' },
  /** Enough blocks for a table of counts. Only one feature has it. */
  fine: { chunker: 'size-2048' },
  rabin: { chunker: 'rabin' },
  trickle: { layout: 'trickle' },
  sha512: { cidVersion: 1, hash: 'sha2-512' },
  profile: { profile: 'unixfs-v1-2025' },
  wrapped: { wrapWithDirectory: true }
}

export interface Block {
  readonly cid: string
  /** The multihash in hex. CIDs with the same key are the same block. */
  readonly key: string
  readonly bytes: Buffer
}

export interface Item {
  readonly name: string
  readonly cid: string
  readonly sources: readonly AddSource[]
  readonly encoding: Partial<AddOptions>
  /** The root comes first. */
  readonly blocks: readonly Block[]
  /** The content of each file, by its path below `/ipfs/`. */
  readonly files: ReadonlyMap<string, Buffer>
}

/** Returns all values, or eight of them if there are many. A large item would otherwise take seconds in each check. */
export function sampleOf<T>(values: Iterable<T>): T[] {
  const all = [...values]
  return all.length <= 32 ? all : all.filter((_, at) => at % Math.ceil(all.length / 8) === 0)
}

/** Returns one CID of each block. */
export const distinct = (blocks: readonly Block[]): Block[] => [...new Map(blocks.map((it) => [it.key, it])).values()]

const known = new Map<string, Item>()
/** The results of `variantKeys`. */
const variants = new Map<string, string[]>()

export class Items {
  readonly #peer: Daemon
  readonly #proxyPort: number

  private constructor(peer: Daemon, proxyPort: number) {
    this.#peer = peer
    this.#proxyPort = proxyPort
  }

  static async start(): Promise<Items> {
    const port = await freePort()
    const env = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    return new Items((await Daemon.init({ name: 'encoder', env })).start(), port)
  }

  async get(name: string): Promise<Item> {
    if (!known.has(name)) known.set(name, await this.#encode(name))
    return known.get(name)!
  }

  /** The keys of the roots that its sources get with the default settings, which an erasure covers too. */
  async variantKeys({ name, sources, encoding: { wrapWithDirectory = false } }: Item): Promise<string[]> {
    const input = `${name.split(':')[0]} ${wrapWithDirectory}`
    if (variants.has(input)) return variants.get(input)!
    const added = (encoding: Partial<AddOptions> = {}) =>
      collect(this.#peer.client.add(sources, { ...encoding, wrapWithDirectory }))
    const { v1, profile, trickle } = ENCODINGS
    const all = await Promise.all([{}, v1, profile, trickle, { ...v1, ...trickle }].map(added))
    const keys = all.map((outputs) => multihashOf(outputs.at(-1)!.cid!))
    variants.set(input, keys)
    return keys
  }

  stop(): Promise<void> {
    return this.#peer.remove()
  }

  async #encode(name: string): Promise<Item> {
    const [input = '', encodingName] = name.split(':')
    const encoding = encodingName === undefined ? {} : ENCODINGS[encodingName]
    const contents = ALL_INPUTS[input]
    if (contents === undefined || encoding === undefined) throw new Error(`There is no item "${name}"`)
    const sources = Object.entries(contents).map(([path, content]) => ({ path, content }))
    await this.#peer.ready()
    const cid = (await collect(this.#peer.client.add(sources, encoding))).at(-1)!.cid!
    const refs = String(await this.#call(`refs?recursive=true&unique=true&arg=${cid}`)).match(/(?<="Ref":")\w+/g)
    const blocks: Block[] = []
    for (const each of [cid, ...(refs ?? [])])
      blocks.push({ cid: each, key: multihashOf(each), bytes: await this.#call(`block/get?arg=${each}`) })
    const below = (path: string): string => (encoding.wrapWithDirectory ? `/${path}` : path.slice(input.length))
    const files = new Map(sources.map(({ path, content }) => [cid + below(path), content]))
    return { name, cid, sources, encoding, blocks, files }
  }

  async #call(command: string): Promise<Buffer> {
    const response = await fetch(`http://127.0.0.1:${this.#proxyPort}/api/v0/${command}`, { method: 'POST' })
    if (!response.ok) throw new Error(`${command} failed: ${await response.text()}`)
    return Buffer.from(await response.arrayBuffer())
  }
}

let shared: Promise<Items> | undefined

/** The items of this process. End their peer with `stopItems`. */
export function sharedItems(): Promise<Items> {
  shared ??= Items.start()
  return shared
}

export async function stopItems(): Promise<void> {
  const items = await shared
  shared = undefined
  await items?.stop()
}

/** Filters words for the names of items that have not been encoded yet. */
export function unknownItems(words: readonly string[]): string[] {
  const inputs = Object.keys(ALL_INPUTS)
  return [...new Set(words)].filter((word) => inputs.includes(word.split(':')[0]!) && !known.has(word))
}

/** Encodes items, and stops the peer again. After that, `sharedItems` serves only the known items. */
export async function learnItems(names: readonly string[]): Promise<void> {
  shared = Items.start()
  const items = await shared
  for (const name of names) await items.variantKeys(await items.get(name))
  await items.stop()
}
