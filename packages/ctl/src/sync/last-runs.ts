/**
 * What this machine remembers of its runs to one destination, whatever their source was. It tells a run whether
 * somebody else has changed the destination, and whether a newer run has overtaken it (decision 0101).
 */

import { randomUUID } from 'node:crypto'
import { posix } from 'node:path'
import type { SyncBase } from '@quorate/client'
import type { Context } from '../context.ts'
import { CacheFile } from './cache.ts'
import { isNamed } from './job.ts'
import type { LocalFolder } from './local-folder.ts'

/** The limit of each list in the file. The oldest items are dropped. */
const MAX_ITEMS = 32

interface Run {
  readonly id: string
  readonly source: string
  readonly startedAtMs: number
  /** What it was about to store. */
  readonly cid: string
}

/** Several jobs can share a cache. Releases up to 0.26 do not record whose a version is. */
interface Writer {
  readonly job: string
  readonly source: string
}

/** What a run without an answer was about to store, and in place of which `base`. */
interface Pending {
  readonly id: string
  readonly cid: string
  readonly base: string | undefined
  readonly writer?: Writer
}

interface Destination {
  /** The ID of the tree. A new cluster has none at first, and then the caller's address stands in for it. */
  readonly key: string
  readonly isTree: boolean
  /** The run that has reached its switch last. */
  readonly latest?: Run
  /** What the last successful run has stored. */
  readonly stored?: string
  readonly writer?: Writer
  /** The oldest comes first. */
  readonly pending: readonly Pending[]
  /** The mounts of each source. */
  readonly mounts: readonly (readonly [source: string, mounts: readonly string[]])[]
}

/** The names, separated by slashes, and the CIDs of the entries of each folder. A folder's path ends with a slash. */
type Version = Map<string, readonly [names: string, cids: readonly string[]]>

function versionOf(
  local: LocalFolder,
  foreign: ReadonlySet<string>,
  folder = local.root,
  into: Version = new Map()
): Version {
  const { names, cids } = folder
  const own =
    foreign.size === 0 ? cids : cids.map((cid, at) => (foreign.has(local.pathOf(folder, names[at]!)) ? '' : cid))
  into.set(local.pathOf(folder, ''), [names.join('/'), own])
  for (const inner of folder.folders.values()) versionOf(local, foreign, inner, into)
  return into
}

export class LastRuns {
  /** The files in which this run keeps somebody else's change. They must remain conflicts for the next run. */
  foreign: ReadonlySet<string> = new Set()
  readonly #run: Omit<Run, 'source' | 'cid'>
  readonly #file: CacheFile<readonly Destination[]>
  readonly #version: CacheFile<Version>
  readonly #blank: Destination
  readonly #job: string

  /** @param address - stands for the peers and the credentials of the caller */
  constructor(
    context: Pick<Context, 'warn' | 'io'>,
    { path, address, job, startedAtMs }: Readonly<Record<'path' | 'address' | 'job', string> & { startedAtMs: number }>,
    { tree }: SyncBase
  ) {
    const clean = posix.resolve(path)
    this.#job = job
    this.#run = { id: randomUUID(), startedAtMs }
    this.#blank = { key: tree ?? address, isTree: tree !== undefined, pending: [], mounts: [] }
    this.#file = new CacheFile(context, ['runs', clean])
    this.#version = new CacheFile(context, ['version', clean, this.#blank.key])
  }

  /** The run that has reached its switch last, unless it is this one. */
  get rival(): (Run & { readonly isNewer: boolean }) | undefined {
    const { latest } = this.#own()
    if (latest === undefined || latest.id === this.#run.id) return undefined
    // A start in the future means that the clock was set back.
    return { ...latest, isNewer: latest.startedAtMs > this.#run.startedAtMs && latest.startedAtMs <= Date.now() }
  }

  mountsOf(source: string): readonly string[] | undefined {
    return this.#related()
      .flatMap(({ mounts }) => mounts)
      .findLast(([one]) => one === source)?.[1]
  }

  /** Whether a run of this job has left this CID in the destination. */
  hasStored(cid: string, source: string): boolean {
    return this.#related()
      .flatMap(({ stored, writer, pending }) => [{ cid: stored, writer }, ...pending])
      .some((one) => one.cid === cid && this.#isSameJob(one.writer, source))
  }

  /** Returns a look-up of the CID that each file had in this job's last version, or undefined if that is unknown. */
  readVersion(source: string): ((path: string) => string | undefined) | undefined {
    const { stored, writer } = this.#own()
    const version = stored !== undefined && this.#isSameJob(writer, source) ? this.#version.read() : undefined
    if (version === undefined) return undefined
    const positions = new Map<string, Map<string, number>>()
    return (path) => {
      if (version.has(`${path}/`)) return undefined
      const folder = path.slice(0, path.lastIndexOf('/') + 1)
      const [names = '', cids = []] = version.get(folder) ?? []
      if (!positions.has(folder)) positions.set(folder, new Map(names.split('/').map((name, at) => [name, at])))
      return cids[positions.get(folder)!.get(path.slice(folder.length)) ?? -1] || undefined
    }
  }

  /** A job without a name stays the same if it gets another token, another host name, or a name. */
  #isSameJob(writer: Writer | undefined, source: string): boolean {
    return writer === undefined || writer.job === this.#job || (writer.source === source && !isNamed(writer.job))
  }

  /** Returns what to record for a version, so that `hasStored` is false if it has the changes of others. */
  #recordOf(cid: string): string {
    return this.foreign.size === 0 ? cid : `${cid} with foreign files`
  }

  /** Must precede the switch, so that a run that is killed or loses its answer is not taken for somebody else. */
  async announce(source: string, cid: string, base: string | undefined): Promise<void> {
    await this.#update(({ pending }) => ({
      latest: { ...this.#run, source, cid },
      pending: [
        ...pending,
        { id: this.#run.id, cid: this.#recordOf(cid), base, writer: { job: this.#job, source } }
      ].slice(-MAX_ITEMS)
    }))
  }

  async confirm(source: string, cid: string, local: LocalFolder, mounts: readonly string[]): Promise<void> {
    const { stored, pending } = this.#own()
    const at = pending.findLastIndex(({ id }) => id === this.#run.id)
    // A later run has already confirmed its own version.
    if (at < 0) return
    await Promise.all([
      this.#update((old) => ({
        stored: this.#recordOf(cid),
        writer: { job: this.#job, source },
        // If this run has changed nothing, the request of an earlier run can still succeed.
        pending: pending.filter((one, index) => index > at || (one.base === cid && one.cid !== cid)),
        mounts: [...old.mounts.filter(([one]) => one !== source), [source, mounts] as const].slice(-MAX_ITEMS)
      })),
      (stored === cid && this.#version.exists()) || this.#version.write(versionOf(local, this.foreign))
    ])
  }

  #own(all = this.#file.read()): Destination {
    return all?.find(({ key }) => key === this.#blank.key) ?? this.#blank
  }

  /** Without the ID of a tree, another address may lead to the same destination. */
  #related(): Destination[] {
    const { key, isTree } = this.#blank
    return (this.#file.read() ?? []).filter((one) => one.key === key || !one.isTree || !isTree)
  }

  async #update(change: (old: Destination) => Partial<Destination>): Promise<void> {
    const all = this.#file.read() ?? []
    const old = this.#own(all)
    await this.#file.write([...all.filter((one) => one !== old), { ...old, ...change(old) }].slice(-MAX_ITEMS))
  }
}
