/**
 * A plain model of a tree and its past. It keeps every version whole, and says what each command must keep and remove
 * (`docs/reference/trees.md`). It imports nothing from the product. `demands.ts` says what the answers must contain.
 */

import {
  at,
  copyOf,
  type File,
  filesOf,
  isFolder,
  isSame,
  isWithin,
  join,
  lacks,
  type Node,
  nodesOf,
  relative,
  withNode,
  without
} from './nodes.ts'

/** A removed version, or the result of a sync. */
export interface Saved {
  readonly isResult: boolean
  readonly path: string
  readonly atMs: number
  readonly untilMs: number
  /** Set by the reference if it was saved under the default period, and so may give way. */
  readonly isSoft?: boolean
  readonly node: Node
}

/** A file that a purge has taken out of the past, and that the tree did not have at the same path. */
export interface PurgedFile extends File {
  readonly path: string
  readonly from: Saved
  /** Whether the tree still had the content, and whether it still had this very file, at any path. */
  readonly hadCopy: boolean
  readonly wasAlive: boolean
}

export interface Purge {
  readonly atMs: number
  readonly top: string
  /** The entries that it has deleted as a whole, and the past that it has left. */
  readonly whole: readonly Saved[]
  readonly left: readonly Saved[]
  readonly files: readonly PurgedFile[]
}

/** The rename of a file, with the versions that it has taken along, and those that it has copied out of saved folders. */
interface Rename {
  readonly from: string
  readonly to: string
  readonly file: Node
  readonly atMs: number
  readonly moved: readonly Saved[]
  readonly copied: readonly Saved[]
}

export const nameOf = ({ isResult, path, atMs }: Saved): string => `${isResult ? 'result' : 'version'} ${path} ${atMs}`
export const inside = ({ path, node }: Saved, inner: string): Node | undefined =>
  isWithin(inner, path) ? at(node, relative(path, inner)) : undefined

export class Reference {
  tree: Node = new Map()
  past: Saved[] = []
  readonly purges: Purge[] = []
  nowMs = 1_800_000_000_000
  keepMs = 0
  /** Whether the period is the default one. Every other period is a firm promise. */
  isDefault = false
  #renames: Rename[] = []
  readonly #limits: { readonly newestVersions: number; readonly judgedFiles: number }

  constructor(limits: { readonly newestVersions: number; readonly judgedFiles: number }) {
    this.#limits = limits
  }

  /**
   * What is saved now is kept for the retention period, and until the end of that eighth of the period. The default
   * history lasts a millisecond longer, so it never shares a bucket with firm versions.
   */
  get #promise(): Pick<Saved, 'untilMs' | 'isSoft'> {
    const stepMs = Math.max(1000, Math.ceil(this.keepMs / 8))
    const endMs = Math.ceil((this.nowMs + this.keepMs) / stepMs) * stepMs
    return { untilMs: endMs + Number(this.isDefault), isSoft: this.isDefault }
  }

  /** Oldest first. */
  #of(path: string, isResult: boolean): Saved[] {
    return this.past.filter((one) => one.path === path && one.isResult === isResult).sort((a, b) => a.atMs - b.atMs)
  }

  #drop(saved: Saved | undefined): void {
    this.past = this.past.filter((one) => one !== saved)
  }

  #renew(result: Saved): void {
    this.past = this.past.map((one) => (one === result ? { ...one, ...this.#promise } : one))
  }

  /** A move takes the versions along, and copies those that the saved folders above the old path have. */
  move(from: string, to: string): void {
    const node = at(this.tree, from)!
    this.replace(to, node)
    this.set(from, undefined)
    if (this.keepMs === 0) return
    const versions = this.past.filter(({ isResult }) => !isResult).sort((a, b) => a.atMs - b.atMs)
    const moved = versions
      .filter(({ path }) => (isFolder(node) ? isWithin(path, from) : path === from))
      .flatMap((saved) => this.#relocate(saved, to + saved.path.slice(from.length)))
    const above = versions.filter(({ path }) => path !== from && isWithin(from, path))
    const copied: Saved[] = []
    let newer = node
    for (const saved of above.sort((a, b) => b.atMs - a.atMs || a.path.length - b.path.length)) {
      const older = inside(saved, from)
      if (older === undefined) break
      if (!isSame(older, newer) && !isSame(older, new Map()))
        copied.push(...this.#insert({ ...saved, path: to, atMs: saved.atMs - 1, node: older }, -1))
      newer = older
    }
    const rename = { from, to, file: node, atMs: this.nowMs, moved, copied }
    if (!isFolder(node)) this.#renames = [...this.#renames.filter((one) => one.from !== from), rename]
  }

  /** Call it after a path was written or deleted. A rename whose old name has a file again was a step of a save. */
  settle(path: string): void {
    for (const { from, to, file, atMs, moved, copied } of this.keepMs === 0 ? [] : this.#renames) {
      const [successor, renamed] = [at(this.tree, from), at(this.tree, to)]
      if (![from, to].includes(path) || this.nowMs - atMs > 60_000 || !successor || isFolder(successor)) continue
      const deleted = renamed === undefined ? this.#of(to, false).findLast((one) => one.atMs >= atMs) : undefined
      if (!isSame(renamed ?? deleted?.node, file)) continue
      for (const saved of copied) this.#drop(this.#at(saved))
      for (const saved of moved.flatMap((one) => this.#at(one) ?? [])) this.#relocate(saved, from)
      if (deleted === undefined) continue
      this.#drop(deleted)
      this.#insert({ ...deleted, path: from, atMs: this.nowMs, ...this.#promise }, 1, true)
      this.#limitVersions(from)
    }
  }

  #at(place: Saved): Saved | undefined {
    return this.past.find((one) => nameOf(one) === nameOf(place) && one.untilMs === place.untilMs)
  }

  #relocate(saved: Saved, path: string): Saved[] {
    this.#drop(saved)
    return this.#insert({ ...saved, path }, 1)
  }

  /** Adds a version at the nearest free time in one direction, unless it is there already. */
  #insert(saved: Saved, stepMs: number, isNew = false): Saved[] {
    const other = this.#at(saved)
    if (!isNew && isSame(other?.node, saved.node)) return []
    const isTaken = this.past.some(
      (one) =>
        !one.isResult &&
        one.atMs === saved.atMs &&
        one.untilMs === saved.untilMs &&
        (inside(one, saved.path) ?? inside(saved, one.path))
    )
    if (isTaken) return this.#insert({ ...saved, atMs: saved.atMs + stepMs }, stepMs, isNew)
    this.past.push(saved)
    return [saved]
  }

  /** An append, which saves nothing. */
  set(path: string, node: Node | undefined): void {
    this.tree = withNode(this.tree, path, node)!
  }

  /** Deletes or overwrites a path, and saves what was there. */
  replace(path: string, node: Node | undefined, isSync = false): void {
    const old = at(this.tree, path)
    const isReplaced = old !== undefined && !isSame(old, node) && !(path === '/' && isSame(old, new Map()))
    if (!isSame(old, node)) this.set(path, node)
    if (this.keepMs === 0 && isReplaced) this.#dropResults(path)
    if (this.keepMs === 0) return
    const latest = this.#of(path, true).at(-1)
    if (isSync && !isSame(latest?.node, node)) {
      if (isReplaced && isSame(latest?.node, old)) this.#renew(latest!)
      this.past.push({ isResult: true, path, atMs: this.nowMs, ...this.#promise, node: at(this.tree, path)! })
    }
    if (!isReplaced || isSame(old, new Map())) return
    this.past.push({ isResult: false, path, atMs: this.nowMs, ...this.#promise, node: old })
    this.#limitVersions(path)
  }

  /** Without a retention period, the result of a sync ends as soon as something in or around it is replaced. */
  #dropResults(path: string): void {
    for (const folder of new Set(this.past.map((one) => one.path))) {
      const [result, version] = [this.#of(folder, true).at(-1), this.#of(folder, false).at(-1)]
      const isCurrent = result !== undefined && result.atMs >= (version?.atMs ?? 0)
      if (isCurrent && (isWithin(path, folder) || isWithin(folder, path))) this.#drop(result)
    }
  }

  /** A version goes if every file that would be lost with it has a first version and enough newer ones. */
  #limitVersions(path: string): void {
    const { newestVersions, judgedFiles } = this.#limits
    const inBucket = (isResult: boolean) =>
      this.#of(path, isResult).filter(({ untilMs }) => untilMs === this.#promise.untilMs)
    const recent = inBucket(false).slice(-newestVersions - 2)
    if (recent.length < newestVersions + 2) return
    const [surplus, next] = [recent[1]!, recent[2]!]
    const lost = differences(surplus.node, next.node, '/')
    const isBusy = (inner: string): boolean => {
      const forms = recent.map(({ node }) => at(node, inner))
      if (isFolder(forms[1]) || forms[2] === undefined) return false
      return inner === '/' || forms.every((form, n) => form !== undefined && (n === 0 || !isSame(form, forms[n - 1])))
    }
    const isSurplus = lost.length > 0 && lost.length <= judgedFiles && lost.every(isBusy)
    if (!isSurplus && !isSame(surplus.node, next.node)) return
    this.#drop(surplus)
    const result = inBucket(true).findLast(({ atMs }) => atMs < surplus.atMs)
    if (isSame(result?.node, surplus.node)) this.#drop(result)
  }

  /** Lets the past expire. The result of a sync stays for as long as the tree has it. */
  expire(): void {
    for (const saved of this.past.filter(({ untilMs, isResult }) => untilMs + Number(isResult) <= this.nowMs)) {
      const isCurrent = saved === this.#of(saved.path, true).at(-1) && isSame(saved.node, at(this.tree, saved.path))
      if (isCurrent && this.keepMs > 0) this.#renew(saved)
      else this.#drop(saved)
    }
  }

  /** Takes out what has given way, and returns it. A firm version never does. `checkGivingWay` judges the choice. */
  giveWay(isGone: (saved: Saved) => boolean): Saved[] {
    const gone = this.past.filter((saved) => saved.isSoft && isGone(saved))
    for (const saved of gone) this.#drop(saved)
    return gone
  }

  /** Returns the newest saved entry that has something else than the tree at a path. */
  newestOf(path: string): Saved | undefined {
    const present = at(this.tree, path)
    const all = this.past.toSorted((a, b) => b.atMs - a.atMs || Number(b.isResult) - Number(a.isResult))
    const differs = (saved: Saved): boolean => {
      const node = inside(saved, path)
      return node !== undefined && (saved.isResult ? lacks(this.tree, path, node) : !isSame(node, present))
    }
    return all.find(differs) ?? all.find((one) => one.path === path && !one.isResult)
  }

  /** A version leaves the past when it is restored, unless other files have their history in it. */
  restore(saved: Saved, path: string, to: string): void {
    const isTaken = saved.path === path && this.#of(path, true).length === 0
    if (isTaken) this.#drop(saved)
    this.replace(to, isTaken ? saved.node : copyOf(inside(saved, path)!))
  }

  /** Whether a plain restore of a path brings back its entries one by one, and not the version `newest`. */
  isScattered(path: string, newest: Saved | undefined, isForced: boolean): boolean {
    const node = newest && inside(newest, path)
    if (newest === undefined || (!isForced && isFolder(at(this.tree, path)))) return true
    if (!isFolder(node) || (isForced && node.size > 0)) return false
    const below = this.past.filter((one) => !one.isResult && one.path !== path && isWithin(one.path, path))
    return below.some(({ atMs }) => node.size === 0 || atMs > newest.atMs + Number(newest.isResult))
  }

  /**
   * Returns what the restore of a folder puts into the tree, and what it skips. Each path gets its newest version, or
   * with `isRewind` its first one since the time.
   */
  planRestore(top: string, sinceMs: number, isRewind: boolean): { puts: [string, Node][]; skipped: string[] } {
    const versions = this.past
      .filter(({ isResult, atMs }) => !isResult && atMs >= sinceMs)
      .sort((a, b) => (isRewind ? a.atMs - b.atMs : b.atMs - a.atMs) || a.path.length - b.path.length)
    const layers = versions.map(({ path, node }) => at(withNode(undefined, path, node), top))
    const [puts, skipped] = [[] as [string, Node][], [] as string[]]
    const visit = (path: string, wanted: Node | undefined): void => {
      const present = at(this.tree, path)
      if (wanted === undefined || isSame(wanted, present)) return
      if (isFolder(wanted) && isFolder(present)) for (const [name, child] of wanted) visit(join(path, name), child)
      else if (present === undefined || isRewind) puts.push([path, wanted])
      else skipped.push(path)
    }
    visit(top, layers.reduce(overlay, undefined))
    return { puts, skipped }
  }

  /** Puts back entries. A version may leave the past only if the tree then has all of it. */
  restoreAll(puts: readonly [string, Node][], isTaken: (saved: Saved) => boolean): void {
    const tree = puts.reduce((top, [path, node]) => withNode(top, path, node)!, this.tree)
    const isBack = ({ path, node }: Saved) => nodesOf(node, path).every(([inner, child]) => !lacks(tree, inner, child))
    this.past = this.past.filter((saved) => saved.isResult || !isTaken(saved) || !isBack(saved))
    for (const [path, node] of puts) this.replace(path, copyOf(node))
  }

  /** The last sync up to a time whose destination contains a path. */
  syncedAt(path: string, atMs: number): Saved | undefined {
    const results = this.past.filter((one) => one.isResult && one.atMs <= atMs && isWithin(path, one.path))
    return results.sort((a, b) => b.atMs - a.atMs)[0]
  }

  purge(top: string): Purge {
    const live = filesOf(this.tree, '/').map(([, file]) => file)
    const files = this.past.flatMap((from) =>
      filesOf(from.node, from.path)
        .filter(([path, file]) => isWithin(path, top) && lacks(this.tree, path, file))
        .map(([path, file]) => ({
          ...file,
          path,
          from,
          hadCopy: live.some(({ content }) => content === file.content),
          wasAlive: live.some(({ id }) => id === file.id)
        }))
    )
    const whole = this.past.filter(
      ({ path, isResult, node }) => isWithin(path, top) && !(isResult && isSame(node, at(this.tree, path)))
    )
    this.past = this.past.filter((one) => !whole.includes(one))
    this.#cut((path, node) => isWithin(path, top) && lacks(this.tree, path, node))
    this.purges.push({ atMs: this.nowMs, top, whole, left: [...this.past], files })
    return this.purges.at(-1)!
  }

  /** Deletes every file that begins with this content, because an appended file has the block of its earlier form. */
  erase(content: string): void {
    const isErased = (_path: string, node: Node): boolean => !isFolder(node) && node.content.startsWith(content)
    this.tree = without(this.tree, '/', isErased)!
    this.#cut(isErased)
  }

  #cut(isGone: (path: string, node: Node) => boolean): void {
    this.past = this.past.flatMap((saved) => {
      const node = without(saved.node, saved.path, isGone)
      return node === undefined ? [] : { ...saved, node }
    })
  }
}

/** Adds the entries of `second` that `first` has no place for yet. */
function overlay(first: Node | undefined, second: Node | undefined): Node | undefined {
  if (!isFolder(first) || !isFolder(second)) return first ?? second
  const names = new Set([...first.keys(), ...second.keys()])
  return new Map(Array.from(names, (name) => [name, overlay(first.get(name), second.get(name))!]))
}

/** Returns the outermost paths at which `newer` lacks what `older` has. */
function differences(older: Node, newer: Node | undefined, path: string): string[] {
  if (isSame(older, newer)) return []
  if (!isFolder(older) || !isFolder(newer)) return [path]
  return [...older].flatMap(([name, child]) => differences(child, newer.get(name), join(path, name)))
}
