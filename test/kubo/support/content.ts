/** The content that the generated commands read. Kubo makes it, and the other nodes import its blocks. */

import { type Call, linesOf, must, type Part } from './rpc.ts'

export interface Content {
  /** The CIDs of DAGs that every node has. */
  readonly roots: readonly string[]
  /** Some of the roots, for fixed cases. `tree` and `json` contain `file`, and `cbor` contains all three. */
  readonly named: Readonly<Record<'tree' | 'treeOfVersion1' | 'inlineTree' | 'file' | 'json' | 'cbor', string>>
  /** Paths without `/ipfs/`, and the roots. */
  readonly paths: readonly string[]
  /** The paths of UnixFS files. */
  readonly files: readonly string[]
  readonly folders: readonly string[]
  /** Paths into DAG-CBOR and DAG-JSON. */
  readonly values: readonly string[]
  /** A CAR file of each root. */
  readonly cars: readonly Buffer[]
}

/** The mutable folder of Kubo that has a copy of each UnixFS root, because its `files/ls` and `files/read` know no `/ipfs/`. */
export const COPIES = '/copies/'
export const FOLDER = 'application/x-directory'
const counted = (count: number): string => Array.from({ length: count }, (_, at) => at).join(' ')

const TREE: readonly Part[] = [
  { path: 't', type: FOLDER },
  { path: 't/a.txt', content: 'alpha' },
  { path: 't/dated', content: 'dated', stat: 'mode=0640&mtime=1700000000' },
  { path: 't/empty', content: '' },
  { path: 't/hollow', type: FOLDER },
  { path: 't/link', type: 'application/symlink', content: 'a.txt' },
  { path: 't/long', content: counted(150) },
  { path: 't/sub', type: FOLDER },
  { path: 't/sub/again.txt', content: 'alpha' },
  { path: 't/sub/é +%.txt', content: 'beta' },
  { path: 't/zeros', content: '0'.repeat(256) }
]

const LAYOUTS: readonly Record<string, string>[] = [
  { chunker: 'size-64' },
  { chunker: 'size-32', 'cid-version': '1', trickle: 'true', 'max-file-links': '3', 'preserve-mode': 'true' },
  { chunker: 'size-100', 'cid-version': '1', 'max-directory-links': '2', 'max-hamt-fanout': '8', inline: 'true' }
]

export async function makeContent(kubo: number, others: readonly number[]): Promise<Content> {
  const last = async (call: Call) => linesOf(await must(kubo, call)).at(-1)!
  const add = async (parts: readonly Part[], options: Record<string, string>): Promise<string> =>
    String((await last({ command: 'add', parts, options: { ...options, pin: 'false' } })).Hash)
  const put = async (value: unknown, codec: string): Promise<string> => {
    const parts = [{ path: '', content: JSON.stringify(value) }]
    const { Cid } = await last({ command: 'dag/put', parts, options: { 'store-codec': codec } })
    return (Cid as { '/': string })['/']
  }
  const trees: string[] = []
  for (const layout of LAYOUTS) trees.push(await add(TREE, layout))
  const file = await add([{ path: 'f', content: 'alpha' }], {})
  const raw = await add([{ path: 'f', content: 'a raw block' }], { 'raw-leaves': 'true' })
  const json = await put({ file: { '/': file }, list: [1, 'two', null, { '/': raw }] }, 'dag-json')
  const bytes = { '/': { bytes: 'AQID' } }
  const cbor = await put({ inner: { '/': json }, tree: { '/': trees[0] }, a: { b: [1.5, -7, bytes] } }, 'dag-cbor')
  const plain = await put({ Data: bytes, Links: [{ Hash: { '/': file }, Name: 'x', Tsize: 13 }] }, 'dag-pb')

  const roots = [...trees, file, raw, json, cbor, plain]
  const cars = await Promise.all(roots.map((root) => must(kubo, { command: 'dag/export', args: [root] })))
  const parts = cars.map((content) => ({ path: '', content }))
  for (const port of others) await must(port, { command: 'dag/import', parts, options: { 'pin-roots': 'false' } })
  await must(kubo, { command: 'files/mkdir', args: [`${COPIES}empty`], options: { parents: 'true' } })
  for (const root of [...trees, file, raw])
    await must(kubo, { command: 'files/cp', args: [`/ipfs/${root}`, COPIES + root] })

  const inTrees = (isWanted: (part: Part) => boolean): string[] =>
    trees.flatMap((root) => TREE.filter(isWanted).map(({ path }) => root + path.slice(1)))
  const files = [file, raw, ...inTrees(({ type }) => type === undefined)]
  const values = [
    ...['', '/a', '/a/b/0', '/a/b/2', '/inner', '/inner/list/1', '/inner/list/3', '/tree'].map((path) => cbor + path),
    ...['', '/file', '/list'].map((path) => json + path)
  ]
  const folders = inTrees(({ type }) => type === FOLDER)
  const named = { tree: trees[0]!, treeOfVersion1: trees[1]!, inlineTree: trees[2]!, file, json, cbor }
  return { roots, named, cars, files, folders, values, paths: [...roots, ...inTrees(() => true), ...values] }
}
