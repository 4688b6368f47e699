/** Runs steps on the product and on the reference, and compares them after each one. */

import type { TreeRollback } from '@quorate/client'
import { historyLimits } from '../../packages/service/src/features/files/history-limits.ts'
import { Random } from '../nemesis/random.ts'
import {
  Broken,
  checkGivingWay,
  checkList,
  checkPurge,
  checkRollback,
  demand,
  type Older,
  type Row,
  sourceOf
} from './demands.ts'
import {
  at,
  copyOf,
  filesOf,
  isFolder,
  isSame,
  isWithin,
  type Node,
  namesOf,
  nodesOf,
  textOf,
  withNode,
  without
} from './nodes.ts'
import { Product } from './product.ts'
import { inside, nameOf, Reference, type Saved } from './reference.ts'
import type { Step } from './steps.ts'

const DEFAULT_KEEP_MS = 30 * 86_400_000
const DEFAULT_LIMITS = structuredClone(historyLimits)

/**
 * Lowers about half of the limits so far that a few files reach them. Add a limit at the end and draw no number for it,
 * so that the seeds in scripts keep their meaning.
 */
function lowLimits(seed: number): Partial<typeof historyLimits> {
  const random = new Random(seed)
  const limits = {
    newestVersions: 1,
    judgedFiles: 1,
    memoryBytes: { operators: 400 + random.below(3000), owner: 0 },
    stepBytes: 1 + random.below(200),
    restoreBytes: 1 + random.below(1000),
    recordedFiles: random.below(3),
    purgedEntries: 2 + random.below(8),
    namedPlaces: 1,
    repeatedEntries: random.below(4),
    leftOutBytes: { files: random.below(500), removed: random.below(1000) },
    sortedVersions: 1 + (seed % 3)
  }
  return Object.fromEntries(Object.entries(limits).filter(() => random.below(2) === 0))
}

const describe = (past: readonly Saved[]): Set<string> =>
  new Set(past.map((saved) => `${nameOf(saved)} until ${saved.untilMs} ${textOf(saved.node)}`))

export class Comparison {
  readonly product = new Product()
  readonly reference = new Reference(historyLimits)
  /** The answers to the last purge, and to the description of the last rollback. */
  purged: Awaited<ReturnType<Product['files']['purge']>> | undefined
  plan: TreeRollback | undefined
  readonly #shares: [string, Node][] = []
  readonly #erased: string[] = []
  #older: Older | undefined
  #isLow = false

  /** @returns false if the step does not apply */
  async run([kind, path = '/', ...more]: readonly string[]): Promise<boolean> {
    const { product, reference } = this
    const [present, [other = '']] = [at(reference.tree, path), more]
    reference.nowMs += 10
    switch (kind) {
      case 'limits':
        this.#isLow = path !== 'default'
        Object.assign(historyLimits, this.#isLow ? lowLimits(Number(path)) : {})
        return true
      case 'keep':
        reference.isDefault = path === 'default'
        product.keepMs = reference.isDefault ? undefined : Number(path)
        reference.keepMs = product.keepMs ?? DEFAULT_KEEP_MS
        return true
      case 'free':
        return await this.#giveWay(Number(path), Number(other))
      case 'wait':
        reference.nowMs += Number(path)
        return await this.#expire()
      case 'write': {
        if (isFolder(present) || !this.#canPut(path) || this.#erased.includes(other)) return false
        await product.send({ edits: [{ op: 'put', path, ...product.leaf(other), parents: true, overwrite: 'file' }] })
        reference.replace(path, copyOf({ content: other, id: 0 }))
        reference.settle(path)
        return true
      }
      case 'append':
        if (present === undefined || isFolder(present) || present.content === '') return false
        await product.send({ edits: [{ op: 'write', path, offset: present.content.length, data: product.leaf('+') }] })
        reference.set(path, { ...present, content: `${present.content}+` })
        reference.settle(path)
        return true
      case 'mkdir':
        if (present !== undefined || !this.#canPut(path)) return false
        await product.send({ edits: [{ op: 'mkdir', path, parents: true }] })
        reference.set(path, new Map())
        return true
      case 'rm':
        if (present === undefined) return false
        await product.send({ edits: [{ op: 'rm', path, recursive: true }] })
        reference.replace(path, undefined)
        reference.settle(path)
        return true
      case 'mv': {
        const hasParent = isFolder(at(reference.tree, namesOf(other).slice(0, -1).join('/')))
        if (present === undefined || !hasParent || isWithin(other, path) || isFolder(at(reference.tree, other)))
          return false
        await product.send({ edits: [{ op: 'mv', from: path, path: other }] })
        reference.move(path, other)
        reference.settle(other)
        return true
      }
      case 'cp':
        if (present === undefined || !this.#canPut(other) || filesOf(present, '/').length > 8) return false
        await product.send({ edits: [{ op: 'cp', from: path, path: other, parents: true, overwrite: 'any' }] })
        reference.replace(other, copyOf(present))
        reference.settle(other)
        return true
      case 'sync':
        return await this.#sync(path, more)
      case 'share':
        if (present === undefined) return false
        product.share(path)
        this.#shares.push([path, present])
        return true
      case 'restore':
        return await this.#restore(path, other, more[1] ?? '')
      case 'undo': {
        // Use the time of a saved version, so that some versions lie before it and some after.
        const times = reference.past.map(({ atMs }) => atMs).sort()
        const sinceMs = other === 'all' ? undefined : (times[Number(other) % times.length] ?? 1)
        const isForced = more[1] === 'force'
        if (sinceMs !== undefined || reference.isScattered(path, reference.newestOf(path), isForced))
          return await this.#restoreFolder(path, sinceMs, isForced)
        return (isForced || present === undefined) && (await this.#restore(path, 'newest', '', isForced))
      }
      case 'purge': {
        this.purged = await product.files.purge(path)
        const purge = reference.purge(path)
        this.compareStates()
        checkPurge(reference, purge, this.#shares, this.purged, this.#isLow)
        return true
      }
      case 'erase':
        if (this.#shares.length > 0) return false
        await product.erase(path)
        reference.erase(path)
        this.#erased.push(path)
        return true
      case 'stop':
        product.older = product.current
        this.#older = { atMs: product.current.timestampMs, tree: reference.tree, past: [...reference.past] }
        return true
      case 'rollback':
        return this.#older !== undefined && product.lose() && (await this.#rollBack(this.#older, path === 'drop'))
      default:
        throw new Error(`there is no step "${kind}"`)
    }
  }

  /** Replaces `@N` and `!N` by a path. */
  readonly resolve = (word: string): string => {
    const { tree, past } = this.reference
    if (!/^[@!]\d/.test(word)) return word
    const nodes = word[0] === '@' ? nodesOf(tree, '/') : past.flatMap(({ node, path }) => nodesOf(node, path))
    const paths = [...new Set(nodes.map(([path]) => path))].filter((path) => path !== '/').sort()
    return paths[Number(word.slice(1)) % paths.length] ?? '/a'
  }

  /** Whether no file is in the place of a folder above a path. */
  #canPut(path: string): boolean {
    return !filesOf(this.reference.tree, '/').some(([file]) => file !== path && isWithin(path, file))
  }

  async #expire(): Promise<true> {
    await this.product.expire()
    this.reference.expire()
    return true
  }

  async #giveWay(bytes: number, count: number): Promise<true> {
    const { product, reference } = this
    const placeOf = (saved: Saved): string => `${nameOf(saved)} ${saved.untilMs}`
    const sizes = () => new Map(product.past().map((saved) => [placeOf(saved), saved.bytes]))
    const before = sizes()
    await product.send({ freeBytes: bytes, freeCount: count, isRewrite: true })
    const left = sizes()
    const gone = reference.giveWay((saved) => !left.has(placeOf(saved)))
    checkGivingWay(
      reference,
      gone,
      { bytes, count },
      (saved) => before.get(placeOf(saved))!,
      historyLimits.sortedVersions
    )
    return true
  }

  /** @param changes - each is `PATH=CONTENT` or `PATH=-`, relative to the folder */
  async #sync(path: string, changes: readonly string[]): Promise<boolean> {
    const { product, reference } = this
    if (!this.#canPut(path)) return false
    const present = at(reference.tree, path)
    let node: Node = isFolder(present) ? present : new Map()
    for (const [inner = '', content = ''] of changes.map((change) => change.split('=')))
      if (content === '-' ? at(node, inner) !== undefined : !this.#erased.includes(content))
        node = withNode(node, inner, content === '-' ? undefined : copyOf({ content, id: 0 }))!
    const cid = await product.build(node, path)
    await product.send({ edits: [{ op: 'put', path, cid, parents: true, overwrite: 'any' }], synced: path })
    reference.replace(path, node, true)
    return true
  }

  /** Restores the newest version of a path, or the row with a number from the list of that path. */
  async #restore(top: string, which: string, elsewhere: string, overwrite = true): Promise<boolean> {
    const { product, reference } = this
    const row = which === 'newest' ? undefined : await this.list(top).then((rows) => rows[Number(which) % rows.length])
    const [path, saved] = row === undefined ? [top, reference.newestOf(top)] : [row.path, sourceOf(reference, row)]
    const to = elsewhere || path
    if (row === undefined && to === path && reference.isScattered(path, saved, overwrite))
      return await this.#restoreFolder(path, undefined, overwrite)
    const node = saved && inside(saved, path)
    if (!this.#canPut(to) || (to === '/' && !isFolder(node)) || filesOf(node, '/').length > 8) return false
    const options = { to, overwrite, removedAtMs: row?.removedAtMs }
    const restored = await product.files.restore(path, options).then(
      ({ restored }) => product.nodeOf(restored.cid),
      (error) => (error.code === 'not-found' ? undefined : Promise.reject(error))
    )
    demand(isSame(restored, node), 'wrong-restore', () => `${path} gives ${textOf(restored)}, not ${textOf(node)}`)
    if (saved !== undefined) reference.restore(saved, path, to)
    return saved !== undefined
  }

  async #restoreFolder(top: string, sinceMs: number | undefined, overwrite: boolean): Promise<boolean> {
    const { product, reference } = this
    if (!this.#canPut(top)) return false
    const isRewind = overwrite && sinceMs !== undefined
    const { puts, skipped } = reference.planRestore(top, sinceMs ?? 0, isRewind)
    const answer = await product.files.restore(top, { sinceMs, overwrite }).catch(({ code }) => String(code))
    if (answer === 'too-large' && this.#isLow) return false
    const wouldLose = reference.keepMs === 0 && puts.some(([path]) => at(reference.tree, path) !== undefined)
    const isRefused = wouldLose || puts.length === 0 || (overwrite && !isRewind && skipped.length > 0)
    const expected = isRefused ? (wouldLose || skipped.length > 0 ? 'exists' : 'not-found') : `skips ${skipped.sort()}`
    const found = typeof answer === 'string' ? answer : `skips ${answer.entries?.skipped.toSorted()}`
    demand(found === expected, 'wrong-restore', () => `${top} gives "${found}", not "${expected}"`)
    if (isRefused) return false
    const left = new Set(product.past().map(nameOf))
    reference.restoreAll(puts, (saved) => !left.has(nameOf(saved)))
    return true
  }

  async #rollBack(stopped: Older, wantsDrop: boolean): Promise<true> {
    const { product, reference } = this
    const isErased = (_path: string, node: Node): boolean =>
      !isFolder(node) && this.#erased.some((content) => node.content.startsWith(content))
    const past = stopped.past.flatMap((saved) => {
      const node = without(saved.node, saved.path, isErased)
      return node === undefined ? [] : { ...saved, node }
    })
    const older = { ...stopped, tree: without(stopped.tree, '/', isErased)!, past }
    const plan = await product.rollBack({})
    this.plan = plan
    const to = plan.older.root
    const isAsked = plan.isUnrecorded === true || Boolean(plan.doubtful?.length)
    if (isAsked) {
      const isRefused = await product.rollBack({ to }).then(
        () => false,
        ({ code }) => code === 'bad-request'
      )
      demand(isRefused, 'undecided-rollback', () => 'it has run without a decision')
    }
    const isDropping = wantsDrop && isAsked
    await product.rollBack({ to, ...(isAsked && { doubtful: isDropping ? 'drop' : 'keep' }) })
    const after = { tree: product.nodeOf(product.current.root), past: product.past() }
    checkRollback(reference, older, after, plan, isDropping, !this.#isLow)
    // The reference takes only removals from the product, so the next comparison finds anything that was added.
    reference.tree = without(older.tree, '/', (path) => at(after.tree, path) === undefined)!
    reference.past = older.past.flatMap((saved) => {
      const back = after.past.find((one) => nameOf(one) === nameOf(saved))
      const node = back && without(saved.node, saved.path, (path) => inside(back, path) === undefined)
      return node === undefined ? [] : { ...saved, node }
    })
    this.#older = product.older = undefined
    return await this.#expire()
  }

  async list(top: string): Promise<Row[]> {
    const { product, reference } = this
    const rows = await Array.fromAsync(product.files.removed(top), (row) => ({ ...row, node: product.nodeOf(row.cid) }))
    checkList(reference, top, rows, this.#isLow)
    return rows
  }

  compareStates(): void {
    const { product, reference } = this
    const tree = product.nodeOf(product.current.root)
    demand(isSame(tree, reference.tree), 'tree-differs', () => `${textOf(tree)}, not ${textOf(reference.tree)}`)
    const [found, expected] = [describe(product.past()), describe(reference.past)]
    const [surplus, missing] = [[...found.difference(expected)], [...expected.difference(found)]]
    demand(surplus.length + missing.length === 0, 'past-differs', () => `it has [${surplus}], and lacks [${missing}]`)
    product.collect()
  }

  /** Compares the commands that only read, for one path. */
  async compareReads(path: string, atMs: number): Promise<void> {
    const { product, reference } = this
    await this.list(path)
    const synced = await product.files.syncedAt(path, atMs).then(
      ({ cid }) => product.nodeOf(cid),
      (error) => (error.code === 'not-found' ? undefined : Promise.reject(error))
    )
    demand(isSame(synced, reference.syncedAt(path, atMs)?.node), 'wrong-sync', () => `${path} gives ${textOf(synced)}`)
    const forms = reference.past.map((saved) => (isWithin(saved.path, path) ? saved.node : inside(saved, path)))
    const expected = new Set([at(reference.tree, path), ...forms].map(textOf)).difference(
      new Set(['nothing', '{}', '""'])
    )
    const found = (await product.files.versions(path)).map(({ cid }) => textOf(product.nodeOf(cid)))
    const isEqual = found.length === expected.size && expected.isSubsetOf(new Set(found))
    demand(isEqual, 'wrong-versions', () => `${path} has [${found}], not [${[...expected]}]`)
  }
}

export interface Outcome {
  /** The steps that have applied, including one that has failed. */
  readonly steps: readonly Step[]
  readonly failure?: Broken
}

/** Sequences must run one at a time, because they replace the clock and the limits of the process. */
export async function compare(steps: readonly Step[], comparison = new Comparison()): Promise<Outcome> {
  const [applied, { now }] = [[] as Step[], Date]
  Date.now = () => comparison.reference.nowMs
  try {
    for (const step of steps) {
      const words = step.split(' ').map(comparison.resolve)
      applied.push(words.join(' '))
      if (!(await comparison.run(words))) {
        applied.pop()
        continue
      }
      comparison.compareStates()
      await comparison.list('/')
      // The choice depends only on the step, so it stays the same while other steps are taken out.
      const names = namesOf(words.findLast((word) => word.startsWith('/'))?.replace(/=.*/, '') ?? '')
      const path = `/${[...(words[0] === 'sync' ? namesOf(words[1]!) : []), ...names].join('/')}`
      for (const top of new Set([path, `/${namesOf(path)[0] ?? 'a'}`]))
        await comparison.compareReads(top, Date.now() - 15 * (path.length % 3))
    }
    return { steps: applied }
  } catch (error) {
    return { steps: applied, failure: error instanceof Broken ? error : new Broken('error', (error as Error).stack!) }
  } finally {
    Date.now = now
    Object.assign(historyLimits, DEFAULT_LIMITS)
  }
}

/** Takes steps out of a sequence for as long as it fails in the same way. */
export async function shrink(failed: Outcome): Promise<Outcome> {
  for (let at = failed.steps.length - 1; at >= 0; at--) {
    const shorter = await compare(failed.steps.toSpliced(at, 1))
    if (shorter.failure?.kind === failed.failure!.kind) return await shrink(shorter)
  }
  return failed
}
