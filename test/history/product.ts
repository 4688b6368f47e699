/**
 * The product's code for one tree, over blocks in memory. It stands in for the leader's queue, the log and the other
 * peers, and deletes every block as soon as no version needs it.
 */

import { newShareId } from '@quorate/client'
import { EMPTY_FOLDER, IpfsRequestError, type TreeEdit } from '@quorate/ipfs'
import { builtInBytes, parseCid } from '@quorate/ipfs/dag'
import { block } from '../../packages/ipfs/test/blocks.ts'
import { decodePlain, type PlainNode, plainFolder } from '../../packages/ipfs/test/plain-unixfs.ts'
import { type Change, decodeChange, refusalFor } from '../../packages/service/src/features/files/change.ts'
import { type Retention, retentionOf } from '../../packages/service/src/features/files/default-history.ts'
import { openDraft } from '../../packages/service/src/features/files/draft.ts'
import { withPurged } from '../../packages/service/src/features/files/purged-files.ts'
import { Rollbacks } from '../../packages/service/src/features/files/rollback.ts'
import { TreeFiles } from '../../packages/service/src/features/files/tree-files.ts'
import { openEditor } from '../../packages/service/src/features/files/tree-reader.ts'
import { removeFromTrees } from '../../packages/service/src/features/takedown/erase/tree-removal.ts'
import { entriesContaining } from '../../packages/service/src/features/takedown/search/tree-entries.ts'
import { lineageFor } from '../../packages/service/src/state/pins/marks.ts'
import { type File, isFolder, type Node, nodesOf } from './nodes.ts'
import type { Saved } from './reference.ts'

const { signal } = new AbortController()

interface Version {
  readonly root: string
  readonly outer?: string | undefined
  readonly timestampMs: number
}

export class Product {
  current: Version = { root: EMPTY_FOLDER, timestampMs: 0 }
  /** The last complete version of a holder that is stopped. */
  older: Version | undefined
  /** The tree's own retention period. */
  keepMs: number | undefined = 0
  readCount = 0
  purged: Uint8Array | undefined
  readonly blocks = new Map<string, Uint8Array>()
  readonly erased = new Set<string>()
  readonly shares: { cid: string; metadata: Record<string, string>; content: string }[] = []
  readonly files: TreeFiles
  readonly parts: ConstructorParameters<typeof TreeFiles>[0]
  readonly #decoded = new Map<string, PlainNode>()
  readonly #nodes = new Map<string, Node>()
  #revision = 0

  constructor() {
    const getBlock = async (cid: string): Promise<Uint8Array> => {
      this.readCount++
      const bytes = this.blocks.get(cid) ?? builtInBytes(parseCid(cid))
      return bytes ?? Promise.reject(new IpfsRequestError(`no block ${cid}`, 'not-found'))
    }
    const read = async (cid: unknown) => ({ cid, bytes: await getBlock(String(cid)).catch(() => undefined) })
    const isErased = (cid: unknown): string => (this.erased.has(String(cid)) ? 'erased' : 'allowed')
    this.parts = {
      id: 'self',
      connector: { getBlock },
      blocks: { read: (_purpose: string, cids: unknown[]) => cids.map(read) },
      denyList: { get: () => ({ isEmpty: this.erased.size === 0, block: isErased }) },
      refuseIfReadOnly: () => undefined,
      members: { list: () => [{ id: 'self', status: 'alive', holdsPins: true }] },
      pins: { get: async () => ({ allocations: ['self'] }) },
      api: { pins: { searchPins: async () => ({ pins: this.shares }) } },
      tracker: { status: async () => ({ status: 'pinning' }), versions: { complete: () => this.#lastVersions() } },
      link: {
        read: async () => this.#record,
        purged: async () => this.purged,
        change: ({ change }: { change: string }) => this.#commit(decodeChange(change)).catch(refusalFor)
      }
    } as never
    this.files = new TreeFiles(this.parts, '')
  }

  get #retention(): Retention {
    return retentionOf({ keepMs: this.keepMs } as never, 0, true)
  }

  get #record() {
    const { root, outer: outerRoot } = this.current
    return { tree: '', root, outerRoot, revision: this.#revision, ...this.#retention }
  }

  *#lastVersions() {
    const { root, outer, timestampMs } = this.older!
    yield { lineage: lineageFor('', false), cid: root, timestampMs }
    if (outer !== undefined) yield { lineage: lineageFor('', true), cid: outer, timestampMs }
  }

  async #commit(change: Change) {
    const stored = { id: '', current: this.current } as never
    using draft = await openDraft({ ...this.parts, ...this.#retention }, stored, signal)
    const batch = { lost: [] }
    const isCommitted = await draft.apply(change, batch)
    if (isCommitted) {
      const { root, outer, blocks, purged } = await draft.finish(batch)
      for (const { cid, bytes } of blocks) this.blocks.set(cid, bytes)
      if (purged.length > 0) this.purged = withPurged(this.purged, purged)
      this.current = { root, outer, timestampMs: Date.now() }
      this.#revision++
    }
    return { root: this.current.root, revision: this.#revision, isCommitted }
  }

  send(change: Change): ReturnType<TreeFiles['send']> {
    return this.files.send(change, { signal })
  }

  /** Stores a file that has one block. */
  leaf(content: string): { cid: string; dagBytes: number; fileBytes: number } {
    const { cid, bytes } = block(Buffer.from(content))
    this.blocks.set(cid, bytes)
    return { cid, dagBytes: bytes.length, fileBytes: bytes.length }
  }

  /** Builds a folder from the one that the tree has at a path, so that unchanged files keep their CIDs. */
  async build(node: Node, path: string): Promise<string> {
    const edits = nodesOf(node, '/').map(([inner, child]): TreeEdit => {
      if (isFolder(child)) return { op: 'mkdir', path: inner, parents: true }
      const kept = child.content.endsWith('+') && this.cidAt(this.current.root, path + inner)
      return { op: 'put', path: inner, ...(kept ? { cid: kept } : this.leaf(child.content)) }
    })
    return await this.edited(undefined, edits)
  }

  /** Stores the folder that edits make of a folder of the tree, or of the empty folder. */
  async edited(path: string | undefined, edits: readonly TreeEdit[]): Promise<string> {
    const start = path === undefined ? undefined : this.cidAt(this.current.root, path)
    using editor = openEditor(this.parts.connector, start ?? EMPTY_FOLDER, signal)
    await editor.apply(edits)
    const { root, blocks } = await editor.finish()
    for (const { cid, bytes } of blocks) this.blocks.set(cid, bytes)
    return root.cid
  }

  /** Stores a folder of files, whatever their names. */
  folderOf(contents: Readonly<Record<string, string>>): string {
    const files = Object.entries(contents).map(
      ([name, text]) => [name, { ...this.leaf(text), bytes: Buffer.from(text) }] as const
    )
    const { cid, bytes } = plainFolder(new Map(files))
    this.blocks.set(cid, bytes)
    return cid
  }

  share(path: string): void {
    const content = this.cidAt(this.current.root, path)!
    this.shares.push({ cid: newShareId(content), metadata: { 'quorate-share': path }, content })
  }

  /** Does what the worker `trees` does. */
  async expire(): Promise<void> {
    const names = this.#linksAt('/removed').map(({ name }) => name)
    const removed = names
      .filter((name) => Number(name) <= Date.now())
      .map((name) => ({ op: 'rm', path: `/${name}`, force: true }) as const)
    if (removed.length > 0) await this.send({ removed, isRewrite: true, isExpiry: true })
  }

  async erase(content: string): Promise<void> {
    const { cid } = block(Buffer.from(content))
    const trees = {
      list: async () => [this.#record],
      rewrite: (_tree: string, { files, removed }: Record<'files' | 'removed', readonly TreeEdit[]>) =>
        this.send({ edits: files, removed, isRewrite: true })
    }
    const among = async (roots: readonly { cid: string }[]) =>
      roots.map((root) => root.cid).filter((root) => this.#below([root]).has(cid))
    const init = { trees, connector: this.parts.connector, search: { among }, block: cid, signal }
    for (let found = await Array.fromAsync(entriesContaining(init)); found.length > 0; ) {
      for (const error of (await removeFromTrees(trees, found, { signal })).failures.values()) throw error
      found = await Array.fromAsync(entriesContaining(init))
    }
    this.erased.add(cid)
  }

  /** Destroys the current version. Returns false if the stopped holder has all of its blocks. */
  lose(): boolean {
    const kept = this.#below([this.older!.root, this.older!.outer, ...this.shares.map(({ content }) => content)])
    if (kept.has(this.current.root) || [this.current.root, this.older!.root].includes(EMPTY_FOLDER)) return false
    for (const cid of this.blocks.keys()) if (!kept.has(cid)) this.blocks.delete(cid)
    return true
  }

  rollBack(options: { to?: string; doubtful?: 'keep' | 'drop' }): ReturnType<Rollbacks['rollBack']> {
    return new Rollbacks(this.parts).rollBack('', { ...options, signal }, (change) => this.send(change))
  }

  /** Collects garbage. @throws if the tree needs a block that is gone */
  collect(): void {
    const needed = this.#below([this.current.root, this.current.outer])
    for (const cid of needed) if (cid !== EMPTY_FOLDER && !this.blocks.has(cid)) throw new Error(`${cid} is gone`)
    const kept = this.#below([this.older?.root, this.older?.outer, ...this.shares.map(({ content }) => content)])
    for (const cid of this.blocks.keys()) if (!needed.has(cid) && !kept.has(cid)) this.blocks.delete(cid)
  }

  #decode(cid: string): PlainNode {
    if (!this.#decoded.has(cid))
      this.#decoded.set(cid, decodePlain({ cid, bytes: this.blocks.get(cid) ?? builtInBytes(parseCid(cid))! }))
    return this.#decoded.get(cid)!
  }

  #below(roots: readonly (string | undefined)[]): Set<string> {
    const all = new Set(roots.filter((root) => root !== undefined))
    for (const cid of all) for (const link of this.#decode(cid).links) all.add(link.cid)
    return all
  }

  cidAt(top: string | undefined, path: string): string | undefined {
    const step = (cid: string | undefined, name: string) =>
      cid && this.#decode(cid).isFolder ? this.#decode(cid).links.find((link) => link.name === name)?.cid : undefined
    return path.split('/').filter(Boolean).reduce(step, top)
  }

  #linksAt(path: string): PlainNode['links'] {
    const cid = this.cidAt(this.current.outer, path)
    return cid === undefined ? [] : this.#decode(cid).links
  }

  /** Decodes content with the libraries, and not with the product's code. The files have no IDs. */
  nodeOf(cid: string): Node {
    if (!this.#nodes.has(cid)) {
      const { isFolder, data, links } = this.#decode(cid)
      const children = links.map(({ name, cid }) => [name, this.nodeOf(cid)] as const)
      const content = Buffer.from(data).toString() + children.map(([, part]) => (part as File).content).join('')
      this.#nodes.set(cid, isFolder ? new Map(children) : { content, id: 0 })
    }
    return this.#nodes.get(cid)!
  }

  /** The size of a DAG, in which a block counts once for each link to it. */
  #sizeOf(cid: string): number {
    const { length } = this.blocks.get(cid) ?? builtInBytes(parseCid(cid))!
    return this.#decode(cid).links.reduce((sum, link) => sum + this.#sizeOf(link.cid), length)
  }

  /** Decodes the folder of removed files. */
  past(): (Saved & { readonly bytes: number })[] {
    return this.#linksAt('/removed').flatMap((bucket) =>
      this.#decode(bucket.cid).links.flatMap((folder) =>
        this.#decode(folder.cid).links.map(({ name, cid }) => ({
          isResult: bucket.name.endsWith('.5'),
          path: decodeURIComponent(folder.name),
          atMs: Number(name),
          untilMs: Math.floor(Number(bucket.name)),
          node: this.nodeOf(cid),
          bytes: this.#sizeOf(cid)
        }))
      )
    )
  }
}
