/** Finds the default history of the trees that this peer holds, and drops its oldest versions. See `disk-room.ts`. */

import { each, errorMessage, pauseOrThrow } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import { TreeEditError } from '@quorate/ipfs'
import { editInThread, type ThreadEditor } from '@quorate/ipfs/edit'
import { clusterClock } from '@quorate/rules'
import { holdersOf } from '../../pins/holders.ts'
import { lineageFor } from '../../state/pins/marks.ts'
import type { TreeRecord } from './calls.ts'
import { surveyPast, versionsIn } from './default-history.ts'
import type { TreeLink } from './link.ts'
import type { Peer } from './needs.ts'
import { forkRemoved, isSoft, removedRootOf } from './removed-files.ts'
import { timesIn } from './save-versions.ts'
import { TreeFiles } from './tree-files.ts'
import { readUnstored } from './tree-reader.ts'

const LOOK_UPS_AT_ONCE = 16
const MEASURE_MS = 5000
const POLL_MS = 20
/** Limits the memory of one round. The next round takes the versions that are left. */
const MAX_VERSIONS = 20_000
/** Limits on one change, which must stay well below `MAX_CHANGE_LENGTH`. */
const CHANGE = { versions: 500, characters: 100_000 } as const

export type HolderParts = Peer & { readonly link: TreeLink }

export interface HeldTree extends Pick<TreeRecord, 'tree' | 'root' | 'outerRoot'> {
  /** The root that contains the whole version, with its lineage and its time. */
  readonly top: CidString
  readonly lineage: string
  readonly timestampMs: number
  readonly totalBytes: number
  readonly removedBytes: number
  readonly softBytes: number
}

interface Candidate {
  readonly of: HeldTree
  readonly place: string
  readonly atMs: number
  /** The size in its link. Dropping the version frees at most this much. */
  readonly dagBytes: number
}

const filesOf = (parts: HolderParts, tree: string): TreeFiles =>
  new TreeFiles({ ...parts, refuseIfReadOnly: () => undefined }, tree)

/** Reads a past without storing any block, because this peer is full. */
async function withPast<T>(
  parts: HolderParts,
  { tree, root, outerRoot }: Pick<TreeRecord, 'tree' | 'root' | 'outerRoot'>,
  signal: AbortSignal,
  use: (removed: ThreadEditor, files: ThreadEditor) => Promise<T>
): Promise<T> {
  const read = (cid: CidString) => readUnstored(parts, cid, signal)
  using files = editInThread(root, { read, signal, now: () => clusterClock.now() }, tree)
  return await use(forkRemoved(files, await removedRootOf(files, outerRoot)), files)
}

/** Returns the sizes of the current version. The holders measure the operators' tree shortly after each change. */
async function measure(parts: HolderParts, tree: string, signal: AbortSignal) {
  const endMs = performance.now() + MEASURE_MS
  do {
    const { bytes, removedBytes } = await filesOf(parts, tree).state({ signal })
    if (bytes !== undefined && removedBytes !== undefined) return { totalBytes: bytes, removedBytes }
    await pauseOrThrow(POLL_MS, signal)
  } while (performance.now() < endMs)
  throw new Error('no holder has measured the tree')
}

async function sizesOf(parts: HolderParts, record: TreeRecord, signal: AbortSignal) {
  const { tree, bytes, removedBytes = 0, softBytes = 0 } = record
  if (tree !== '') return { totalBytes: bytes + softBytes, removedBytes, softBytes }
  const sizes = await measure(parts, tree, signal)
  // If the operators' past cannot be read, the other trees must still give way.
  const { firmBytes } = await withPast(parts, record, signal, async (removed) =>
    surveyPast(removed, await timesIn(removed, '/'))
  ).catch(() => ({ firmBytes: Infinity }))
  return { ...sizes, softBytes: Math.max(0, sizes.removedBytes - firmBytes) }
}

function noteSkipped({ loggerFor }: HolderParts, tree: string, error: unknown, signal: AbortSignal): void {
  signal.throwIfAborted()
  loggerFor('files').debug({ tree, error: errorMessage(error) }, 'the history of a tree cannot give way now')
}

/**
 * Lists the trees that this peer should hold, except those that cannot be read or measured. The list is empty if no
 * tree of the cluster has a past.
 */
export async function heldTrees(parts: HolderParts, signal: AbortSignal): Promise<readonly HeldTree[]> {
  const { id, link, pins, members } = parts
  const records = await link.list({ signal })
  const held: HeldTree[] = []
  if (records.every(({ outerRoot }) => outerRoot === undefined)) return held
  const look = async (listed: TreeRecord): Promise<void> => {
    let record = listed
    let pin = await pins.get(record.outerRoot ?? record.root)
    // A tree that has changed meanwhile has no pin on that root.
    for (let tries = 0; pin === undefined && tries < 3; tries++) {
      record = await link.read(listed.tree, true, { signal })
      pin = await pins.get(record.outerRoot ?? record.root)
    }
    if (pin === undefined || !holdersOf(pin, members).includes(id)) return
    const { tree, root, outerRoot } = record
    const version = { top: pin.cid, lineage: lineageFor(tree, outerRoot !== undefined), timestampMs: pin.timestampMs }
    held.push({ tree, root, outerRoot, ...version, ...(await sizesOf(parts, record, signal)) })
  }
  await each(records, LOOK_UPS_AT_ONCE, (one) =>
    look(one).catch((error) => noteSkipped(parts, one.tree, error, signal))
  )
  return held
}

/** Lists the oldest versions of all trees, oldest first. They all have the same expiry. */
async function oldestVersions(parts: HolderParts, trees: readonly HeldTree[], signal: AbortSignal) {
  let oldest: Candidate[] = []
  let firstExpiryMs = Infinity
  for (const of of trees)
    await withPast(parts, of, signal, async (removed, files) => {
      for (const expiryMs of new Set((await timesIn(removed, '/')).filter(isSoft).map(Math.floor))) {
        if (expiryMs > firstExpiryMs) return
        const found = await Array.fromAsync(
          // A bucket that is malformed or too large to list gives way as a whole.
          await versionsIn(removed, files, expiryMs).then(
            ({ versions }) => versions.slice(0, MAX_VERSIONS),
            (error) => (error instanceof TreeEditError ? [{ place: `/${expiryMs}`, atMs: 0 }] : Promise.reject(error))
          ),
          async (one) => ({ ...one, of, dagBytes: (await removed.linkAt(one.place))?.dagBytes ?? 0 })
        )
        if (found.length === 0) continue
        const all = expiryMs < firstExpiryMs ? found : oldest.concat(found)
        oldest = all.sort((a, b) => a.atMs - b.atMs).slice(0, MAX_VERSIONS)
        firstExpiryMs = expiryMs
      }
    }).catch(() => signal.throwIfAborted())
  return oldest
}

/**
 * Drops the oldest versions of the trees, until they have shrunk by `bytes` or their oldest buckets are gone. The trees
 * are measured after each step, because the version of a sync frees only a small part of its size.
 *
 * The changes name their versions. So if several holders are full at the same time, they all drop the same ones. A
 * tree that cannot commit is left out.
 *
 * @param onStep - called after each change
 * @returns the trees that have changed
 */
export async function dropHeldHistory(
  parts: HolderParts,
  trees: readonly HeldTree[],
  bytes: number,
  { signal, onStep }: { readonly signal: AbortSignal; readonly onStep: () => void }
): Promise<readonly HeldTree[]> {
  const withHistory = trees.filter(({ softBytes }) => softBytes > 0)
  const versions = await oldestVersions(parts, withHistory, signal)
  const freed = new Map<HeldTree, number>()
  for (let [at, left] = [0, bytes]; at < versions.length && left > 0; ) {
    const step: Candidate[] = []
    let [sum, characters] = [0, 0]
    while (at < versions.length && sum < left && step.length < CHANGE.versions && characters < CHANGE.characters) {
      const version = versions[at++]!
      step.push(version)
      sum += version.dagBytes
      characters += version.place.length
    }
    for (const [held, some] of Map.groupBy(step, ({ of }) => of)) {
      const removed = some.map(({ place }) => ({ op: 'rm', path: place, force: true }) as const)
      try {
        await filesOf(parts, held.tree).send({ removed, isRewrite: true }, { signal })
        onStep()
        freed.set(held, 0)
        freed.set(held, Math.max(0, held.removedBytes - (await measure(parts, held.tree, signal)).removedBytes))
      } catch (error) {
        noteSkipped(parts, held.tree, error, signal)
        // The next round sees what the changes so far have freed.
        if (freed.size > 0) return [...freed.keys()]
        const others = withHistory.filter((one) => one !== held)
        return await dropHeldHistory(parts, others, bytes, { signal, onStep })
      }
    }
    left = freed.values().reduce((rest, one) => rest - one, bytes)
  }
  return [...freed.keys()]
}
