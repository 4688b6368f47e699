/**
 * What the manual promises for one tree of files. This knows nothing of the service. Each root of a tree is also an
 * `Entry` with a claim, so the rules for copies, faults and reports apply to it as they do to any pin.
 */

import type { Entry } from './model.ts'
import type { Peer } from './peer.ts'

/** The files at one path of a tree, by the rest of their paths. A single file has the key ''. */
export type Content = ReadonlyMap<string, Buffer>

export interface StoredFile {
  readonly bytes: Buffer
  /** The keys of its blocks, and those of the folders above it. */
  readonly keys: ReadonlySet<string>
}

/** Under which promise a file is removed. The default history is `soft`: it gives way when a quota or a disk needs the room. */
export type Retention = 'none' | 'soft' | 'firm'

const sizeOf = (root: Entry | undefined): number =>
  root?.item.blocks.reduce((sum, { bytes }) => sum + bytes.length, 0) ?? 0

export class Tree {
  /** Undefined for the operators' tree. */
  readonly owner: string | undefined
  /** By path. No path is below another one. */
  readonly contents = new Map<string, Content>()
  /** The newest version of each path that the history must keep. */
  readonly removed = new Map<string, Content>()
  /** The paths whose newest version may give way. */
  readonly soft = new Set<string>()
  /** Whether the history may have soft versions, and firm ones, including those that `removed` does not know. */
  readonly mayHave = { soft: false, firm: false }
  /** The minimum number of copies. `Infinity`: all peers. Undefined until the first change. */
  copies: number | undefined
  isPublic = false
  /** Undefined while the tree is the empty folder. */
  root: Entry | undefined
  /** The folder that has both the root and the removed files. */
  outer: Entry | undefined
  /** The files that were last found below the outermost root, by their paths in it. */
  stored: ReadonlyMap<string, StoredFile> = new Map()
  /** The folders that were last found below the root. */
  folders: ReadonlySet<string> = new Set()
  /** The outermost root that each peer had pinned when it was last stopped. */
  readonly held = new Map<Peer, { readonly root: Entry; readonly startCount: number }>()
  /** The roots from `held` that must survive, because their peers were still down when a fault destroyed the current version. */
  readonly lastVersions = new Map<Peer, Entry>()
  /** Only in a backup that was made during writes: the versions that the tree had meanwhile. The backup has one of them. */
  candidates: readonly Tree[] = []
  /** The new path of each file that was renamed, by its old path. */
  readonly #renamed = new Map<string, string>()
  readonly #retention: 'soft' | 'firm'

  constructor(owner: string | undefined, retention: 'soft' | 'firm') {
    this.owner = owner
    this.#retention = retention
    this.mayHave[retention] = true
  }

  get name(): string {
    return this.owner === undefined ? "the operators' tree" : `the tree of ${this.owner}`
  }

  get roots(): Entry[] {
    return [this.root, this.outer].filter((entry) => entry !== undefined)
  }

  /** By their whole paths. */
  get files(): Map<string, Buffer> {
    return new Map(
      [...this.contents].flatMap(([path, content]) =>
        [...content].map(([rest, bytes]) => [path + rest, bytes] as const)
      )
    )
  }

  /** The size of its distinct blocks, including those of removed files. */
  get bytes(): number {
    return sizeOf(this.roots.at(-1))
  }

  /** What it counts for a quota: all but the default history. */
  get counted(): { least: number; most: number } {
    const [present, { soft, firm }] = [sizeOf(this.root), this.mayHave]
    return { least: soft ? present : this.bytes, most: firm ? this.bytes : present }
  }

  /** Returns a copy, as a backup has it. */
  saved(): Tree {
    const { copies, isPublic, root, outer } = this
    const lists = { contents: new Map(this.contents), removed: new Map(this.removed), soft: new Set(this.soft) }
    const state = { copies, isPublic, root, outer, mayHave: { ...this.mayHave } }
    return Object.assign(new Tree(this.owner, this.#retention), state, lists)
  }

  /** A saved tree replaces an empty one. Beside other files, it gets a folder of its own. */
  restore({ root, outer, contents, removed, soft, mayHave, files }: Tree): void {
    if (this.root === undefined) for (const [path, content] of contents) this.contents.set(path, content)
    else if (root !== undefined && root !== this.root) this.contents.set(`/restored-${root.item.cid.slice(-8)}`, files)
    // If both have removed files, the model does not know which versions are the newest.
    if (outer !== undefined) this.removed.clear()
    if (this.outer === undefined) for (const [path, content] of removed) this.#note(path, content, soft.has(path))
    this.mayHave.firm ||= mayHave.firm
  }

  /** The versions follow a rename. The model does not know whether they are newer than those of the new path. */
  move(from: string, to: string): void {
    const [content, isOverwrite] = [this.contents.get(from)!, this.contents.has(to)]
    this.contents.delete(from)
    this.put(to, content)
    this.removed.delete(from)
    if (!isOverwrite) this.removed.delete(to)
    if (content.has('')) this.#renamed.set(from, to)
  }

  /** Replaces or deletes what is at a path. */
  put(path: string, content: Content | undefined, retention: Retention = this.#retention): void {
    const old = this.contents.get(path)
    if (content === undefined) this.contents.delete(path)
    else this.contents.set(path, content)
    this.mayHave.firm ||= retention === 'firm'
    if (old !== undefined && retention !== 'none') this.#save(path, old, content, retention === 'soft')
    // For a minute, a renamed file that is deleted becomes a version of a new file under its old name.
    for (const pair of this.#renamed)
      if (pair.includes(path) && this.contents.has(pair[0]) && !this.contents.has(pair[1]))
        for (const one of pair) this.removed.delete(one)
  }

  #save(path: string, old: Content, content: Content | undefined, isSoft: boolean): void {
    // The manual does not say whether a version is kept if nothing of it was lost, as after an append.
    const survives = ([rest, bytes]: [string, Buffer]) => content?.get(rest)?.subarray(0, bytes.length).equals(bytes)
    if ([...old].every(survives)) this.removed.delete(path)
    else this.#note(path, old, isSoft)
  }

  #note(path: string, version: Content, isSoft: boolean): void {
    this.removed.set(path, version)
    if (isSoft) this.soft.add(path)
    else this.soft.delete(path)
  }

  /** Forgets the soft versions that have given way. @param found - the files below the outer root, by their paths in it */
  giveWay(found: ReadonlyMap<string, StoredFile>): void {
    const kept = [...found].flatMap(([place, { bytes }]) => {
      const [, path, rest] = /^\/removed\/\d+\/([^/]+)\/\d+(.*)$/.exec(place) ?? []
      return path === undefined ? [] : { path: decodeURIComponent(path), rest, bytes }
    })
    for (const path of this.soft) {
      const isKept = ([rest, bytes]: [string, Buffer]): boolean =>
        kept.some((one) => one.path === path && one.rest === rest && one.bytes.equals(bytes))
      if (this.removed.get(path)?.entries().every(isKept) === false) this.removed.delete(path)
    }
  }

  /** Drops the files that have one of these blocks, or are in a folder that is one of them. */
  erase(keys: ReadonlySet<string>): void {
    this.held.clear()
    this.lastVersions.clear()
    const isHit = (file: StoredFile | undefined): boolean => file?.keys.isDisjointFrom(keys) === false
    const prefix = this.outer === undefined ? '' : '/files'
    for (const [path, content] of this.contents) {
      const left = [...content].filter(([rest]) => !isHit(this.stored.get(prefix + path + rest)))
      this.contents.set(path, new Map(left))
    }
    const erased = [...this.stored.values()].filter(isHit)
    for (const [path, content] of this.removed)
      if (content.values().some((bytes) => erased.some((file) => file.bytes.equals(bytes)))) this.removed.delete(path)
    this.stored = new Map([...this.stored].filter(([, file]) => !isHit(file)))
  }
}
