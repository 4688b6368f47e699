/** Seeded UnixFS DAGs that are valid, but costly for careless code. Used by tests, and by the benchmark `awkward`. */

import { hash } from 'node:crypto'
import type { IpfsBlock } from '../src/connector.ts'
import { packCid, parseCid } from '../src/dag/cids.ts'
import { encodeDirectory, encodeFile, type FilePart } from '../src/import/dag-pb.ts'
import { block } from './blocks.ts'

export interface AwkwardDag {
  /** A folder whose only entry, `top`, has the shape. */
  readonly root: string
  readonly top: string
  /** The path of a file from `root`, which is as deep as a path may be. */
  readonly file: string
  /** A chunk that occurs throughout the DAG, and in no other. */
  readonly chunk: string
  /** Children come before their parents. */
  readonly blocks: readonly IpfsBlock[]
}

type Part = FilePart & { readonly cid: string }
const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at))

export class DagMaker {
  readonly blocks = new Map<string, IpfsBlock>()
  readonly chunk: Part
  readonly #seed: string
  #count = 0

  constructor(seed: string) {
    this.#seed = seed
    this.chunk = this.leaf(seed)
  }

  /** A number from nine tenths of `most` up to `most`. */
  about(most: number): number {
    return most - (hash('sha256', `${this.#seed} ${this.#count++}`, 'buffer').readUInt32BE() % Math.ceil(most / 10))
  }

  add(bytes: Uint8Array, links: readonly FilePart[], fileBytes: number, codec = 0x70): Part {
    const made = block(bytes, codec)
    this.blocks.set(made.cid, made)
    const sum = links.reduce((total, link) => total + link.dagBytes, bytes.length)
    const dagBytes = Math.min(sum, Number.MAX_SAFE_INTEGER)
    return { cid: made.cid, name: '', packedCid: packCid(parseCid(made.cid)), dagBytes, fileBytes }
  }

  leaf(text: string): Part {
    return this.add(Buffer.from(text), [], text.length, 0x55)
  }

  file(parts: readonly Part[]): Part {
    const size = parts.reduce((sum, part) => sum + part.fileBytes, 0)
    return this.add(encodeFile(parts, size), parts, size)
  }

  /** The entries of an array are named by their positions. */
  folder(entries: Readonly<Record<string, Part>> | readonly Part[]): Part {
    const links = Object.entries(entries).map(([name, part]) => ({ ...part, name }))
    return this.add(encodeDirectory(links.sort((a, b) => (a.name < b.name ? -1 : 1))), links, 0)
  }
}

const nested = <T>(levels: number, first: T, wrap: (inner: T) => T): T => times(levels, () => 0).reduce(wrap, first)

/** Each returns its top, and the path of a file below it. `width` is the most links in one block. */
const SHAPES = {
  'wide file': (m, width) => [m.file([m.chunk, ...times(m.about(width), (at) => m.leaf(`${at}`))]), ''],
  'wide folder': (m, width) => [m.folder([m.chunk, ...times(m.about(width), (at) => m.leaf(`${at}`))]), '/0'],
  'wide folders in a row': (m, width) => {
    const wrap = (inner: Part) => m.folder([inner, ...times(m.about(width), () => m.chunk)])
    return [nested(4, m.chunk, wrap), '/0'.repeat(4)]
  },
  'deep file': (m, width) => [nested(m.about(width / 20), m.chunk, (inner) => m.file([inner, m.chunk])), ''],
  'deep folder': (m, width) => [
    nested(260 + m.about(width / 20), m.chunk, (inner) => m.folder([inner, m.chunk])),
    `${'/0'.repeat(250)}/1`
  ],
  'uneven file': (m) => {
    // The sizes follow the marks of a ruler, so no long run of parts has similar sizes.
    const sizes = [m.chunk]
    while (sizes.length < 12) sizes.push(m.file(times(8, () => sizes.at(-1)!)))
    return [m.file(times(m.about(4095), (at) => sizes[31 - Math.clz32((at + 1) & -(at + 1))]!)), '']
  },
  'sparse file': (m) => [nested(5, m.chunk, (inner) => m.file(times(m.about(174), () => inner))), ''],
  'file of empty parts': (m, width) => {
    const empty = nested(3, m.leaf(''), (inner) => m.file(times(m.about(width), () => inner)))
    return [m.file([m.chunk, empty, m.chunk]), '']
  },
  'folder copied into itself': (m) => {
    const entries = nested(m.about(40), [m.chunk, m.leaf('other')], (inner) => [...inner, m.folder(inner)])
    return [m.folder(entries), '/30/20/0']
  },
  'ladder of folders': (m) => {
    const levels = m.about(60)
    const rung = (inner: Part[]) => [m.folder(inner), m.folder(inner.toReversed())]
    return [m.folder(nested(levels, [m.chunk, m.leaf('other')], rung)), '/0'.repeat(levels + 1)]
  }
} satisfies Record<string, (maker: DagMaker, width: number) => [Part, string]>

export type Shape = keyof typeof SHAPES
export const shapes = Object.keys(SHAPES) as Shape[]

/** @param width - by default, as many links as fit into a block of 2 MiB */
export function awkwardDag(shape: Shape, seed: number, width = 37_000): AwkwardDag {
  const maker = new DagMaker(`${shape} ${seed}`)
  const [top, path] = SHAPES[shape](maker, width)
  const root = maker.folder({ top }).cid
  return { root, top: top.cid, file: `/top${path}`, chunk: maker.chunk.cid, blocks: [...maker.blocks.values()] }
}
