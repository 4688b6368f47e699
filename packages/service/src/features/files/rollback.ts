/**
 * Finds the trees whose current version is lost, and takes such a tree back to the newest version that a peer still
 * has (decision 0085). Each peer keeps its last complete version (`pins/tracker/last-versions.ts`). Storing members are
 * not asked for theirs, because they could name any content.
 */

import { type AbortOptions, errorMessage } from '@quorate/base'
import { ApiError, BadRequestError, type CidString, type LostTree, type TreeRollback } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { RollbackOptions } from '@quorate/ports'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { awaitedStatus } from '../../pins/copies/ask.ts'
import { holdersOf } from '../../pins/holders.ts'
import type { LastVersion } from '../../pins/tracker/operation-store.ts'
import { lineageFor } from '../../state/pins/marks.ts'
import type { PeerParts } from '../feature.ts'
import { type TreeRecord, treeMethods } from './calls.ts'
import type { Change, Changed } from './change.ts'
import { cutAt, cutInSteps } from './cut-in-steps.ts'
import { type LeftOut, leftOutHere } from './left-out.ts'
import type { TreeLink } from './link.ts'
import { findLost, type LostFile, SEARCH_MS } from './lost-files.ts'
import { parsePlace } from './removed-files.ts'
import { openEditor } from './tree-reader.ts'

/** How long a peer may take to list its versions. `doctor` waits only a little longer. */
const LIST_MS = 3000
const NAMED_FILES = 5

export interface RollbackComponents
  extends Pick<PeerParts, 'id' | 'rpc' | 'members' | 'pins' | 'tracker' | 'connector' | 'denyList'> {
  readonly link: TreeLink
}

/** The last complete version of a lineage on one peer. */
type KeptVersion = LastVersion & { readonly peer: string }

type Doubts = NonNullable<TreeRollback['doubtful']>

interface Loss extends LostTree {
  readonly kept: KeptVersion
  /** The same peer's last complete outer root. */
  readonly outer: CidString | undefined
}

const nameOfTree = (tree: string): string => (tree === '' ? 'the tree of files' : `the tree of the owner ${tree}`)

const rollbackCommand = (tree: string): string => `quorate-ctl files rollback${tree === '' ? '' : ` --owner ${tree}`}`

/** Names the doubtful files, each once. */
function doubtsAmong(files: readonly LeftOut[]): Doubts {
  const doubts = files.flatMap(({ path, isRemoved, reason }) =>
    reason === 'doubtful' ? { path: (isRemoved ? parsePlace(path).inner || '/' : path).toWellFormed(), isRemoved } : []
  )
  return [...new Map(doubts.map((doubt) => [`${doubt.isRemoved}${doubt.path}`, doubt])).values()]
}

function undecided(doubtful: Doubts): Error {
  const named = doubtful.slice(0, NAMED_FILES).map(({ path }) => JSON.stringify(path))
  const more = doubtful.length > NAMED_FILES ? ` and ${doubtful.length - NAMED_FILES} more` : ''
  const doubt =
    doubtful.length === 0
      ? 'some purged files were not recorded, and may come back'
      : `it is unknown whether these were purged: ${named.join(', ')}${more}`
  return new BadRequestError(
    `nothing was rolled back, because ${doubt}. Decide with --doubtful keep or --doubtful drop (doubtful in the API)`
  )
}

export class Rollbacks {
  readonly #parts: RollbackComponents

  constructor(components: RollbackComponents) {
    this.#parts = components
  }

  /** Registers the handlers of the calls that ask this peer about its versions. */
  answer(): void {
    const { rpc, tracker } = this.#parts
    rpc.handleStream(treeMethods.versions, (_, { signal }) => tracker.versions.complete({ signal }))
    rpc.handle(treeMethods.leftOut, async (request, { signal }) => {
      const { files, isUnrecorded } = await leftOutHere(this.#parts, request, signal)
      return { files: JSON.stringify(files), isUnrecorded }
    })
  }

  /** Implements `TreesApi.lost`. */
  async *lost(signal: AbortSignal): AsyncGenerator<LostTree> {
    const [records, versions] = await Promise.all([this.#parts.link.list({ signal }), this.#versions(signal)])
    for (const record of records) {
      const loss = await this.#lossOf(record, versions, signal)
      if (loss !== undefined) yield loss
    }
  }

  /**
   * Refuses to give up lost files while an older version may have them. The next change would release that version.
   * A version that is pinned for another reason is safe.
   */
  async refuseToGiveUp(
    record: Pick<TreeRecord, 'tree' | 'root'>,
    lost: readonly LostFile[],
    signal: AbortSignal
  ): Promise<void> {
    const versions = (await this.#versions(signal, true)).get(lineageFor(record.tree, false)) ?? []
    const older = versions.find(({ cid }) => cid !== record.root)
    if (older === undefined || (await this.#parts.pins.get(older.cid))?.mode === 'recursive') return
    using editor = openEditor(this.#parts.connector, older.cid, signal)
    let isInOlder = false
    // A file that has not changed since is lost in the older version too.
    const differs = ({ path, cid }: LostFile): Promise<boolean> =>
      editor.linkAt(path).then(
        (link) => link !== undefined && link.cid !== cid,
        () => true
      )
    for (const file of lost) isInOlder ||= !file.isRemoved && (await differs(file))
    if (!isInOlder) return
    throw new BadRequestError(
      `nothing was removed, because ${nameOfPeer(older.peer)} has an older version of the tree, ${older.cid}, which would be lost too. ` +
        `An admin can go back to it with \`${rollbackCommand(record.tree)}\`. To remove the lost files instead, first keep it with \`pin add ${older.cid}\``
    )
  }

  /** Implements `TreesApi.rollBack`. */
  async rollBack(
    tree: string,
    { to, doubtful: decision, signal }: RollbackOptions & Required<AbortOptions>,
    send: (change: Change) => Promise<Changed>
  ): Promise<TreeRollback> {
    const { link } = this.#parts
    const record = await link.read(tree, true, { signal })
    const purged = await link.purged(tree, { signal })
    const loss = await this.#lossOf(record, await this.#versions(signal), signal)
    if (loss === undefined)
      throw new BadRequestError(
        `${nameOfTree(tree)} cannot be rolled back: either its current version ${record.root} is not lost, or no peer that is up has an older one`
      )
    const { kept, outer, older } = loss
    if (to !== undefined && to !== kept.cid)
      throw new ApiError(
        'file-changed',
        `the newest version of ${nameOfTree(tree)} that exists is ${kept.cid}, not ${to}`
      )
    const { files, isUnrecorded } = await this.#judge(kept, outer, purged, signal)
    const doubtful = doubtsAmong(files)
    const gone = files.filter(({ reason }) => reason !== 'doubtful' || decision === 'drop')
    const isWhole = (isRemoved: boolean) => gone.some((file) => file.path === '/' && file.isRemoved === isRemoved)
    if (isWhole(false)) throw new BadRequestError(`all of ${kept.cid} is purged, erased, damaged or doubtful`)
    const leftOut = files.flatMap(({ path, isRemoved, reason }) =>
      isRemoved || reason === 'doubtful' ? [] : { path: path.toWellFormed(), reason }
    )
    const { root, revision } = record
    const plan = { owner: tree, root, revision, older, silent: loss.silent, leftOut, doubtful, isUnrecorded }
    if (to === undefined) return { ...plan, isDone: false }
    if (decision === undefined && (isUnrecorded || doubtful.length > 0)) throw undecided(doubtful)

    const from = { root: kept.cid, outer: isWhole(true) ? undefined : outer, replaces: root }
    const edits = gone.filter(({ isRemoved }) => !isRemoved).map(({ path }) => cutAt(path))
    const ofPast = gone.filter(({ isRemoved }) => isRemoved && from.outer !== undefined)
    // No version with a missing block gets its copies. The other places may be too many for one change.
    const { missing = [], later = [] } = Object.groupBy(ofPast, ({ reason }) =>
      reason === 'erased' || reason === 'damaged' ? 'missing' : 'later'
    )
    let first: Change | undefined = { from, edits, placed: [kept.peer] }
    let done: Changed | undefined
    const step = async (removed: Change['removed'] = []): Promise<void> => {
      const all = [...(first === undefined ? [] : missing.map(({ path }) => cutAt(path))), ...removed]
      done = await send({ ...first, removed: all, isRewrite: true })
      first = undefined
    }
    await cutInSteps(
      later.map(({ path }) => path),
      step
    ).catch((cause: unknown) => {
      if (done === undefined) throw cause
      const problem = `the tree was rolled back, but its removed files still include purged ones: ${errorMessage(cause)}`
      throw new ApiError(codeOf(cause), `${problem}. Purge them again`, { cause })
    })
    if (done === undefined) await step()
    return { ...plan, root: done!.root, revision: done!.revision, isDone: true }
  }

  /** Asks the peer that has a version what a rollback to it must leave out. */
  async #judge(
    { peer, cid: root, timestampMs }: KeptVersion,
    outer: CidString | undefined,
    purged: Uint8Array | undefined,
    signal: AbortSignal
  ): ReturnType<typeof leftOutHere> {
    const { id, rpc } = this.#parts
    const request = { root, outer, timestampMs, purged, decides: true } as const
    if (peer === id) return await leftOutHere(this.#parts, request, signal)
    const { files, isUnrecorded } = await rpc.call(peer, treeMethods.leftOut, request, { signal, timeoutMs: SEARCH_MS })
    return { files: JSON.parse(files), isUnrecorded }
  }

  /**
   * Returns the versions that the full members keep, by lineage and newest first.
   *
   * @param needsAll - whether it fails if a member that is up does not answer
   */
  async #versions(signal: AbortSignal, needsAll = false): Promise<ReadonlyMap<string, readonly KeptVersion[]>> {
    const { id, rpc, members, tracker } = this.#parts
    const ask = async (peer: string): Promise<KeptVersion[]> => {
      const versions =
        peer === id
          ? tracker.versions.complete({ signal })
          : rpc.stream(peer, treeMethods.versions, null, { signal, timeoutMs: LIST_MS })
      return await Array.fromAsync(versions, (version) => ({ ...version, peer })).catch((cause: unknown) => {
        if (!needsAll) return []
        const message = `nothing was removed, because ${nameOfPeer(peer)} may have an older version of the tree`
        throw new ApiError('not-ready', `${message}, and does not answer: ${errorMessage(cause)}`, { cause })
      })
    }
    const asked = members.list().filter(({ status, storing }) => status === 'alive' && storing === undefined)
    const all = (await Promise.all(asked.map((member) => ask(member.id)))).flat()
    signal.throwIfAborted()
    return Map.groupBy(
      all.sort((a, b) => b.timestampMs - a.timestampMs),
      ({ lineage }) => lineage
    )
  }

  /** Returns undefined unless the live peers lack blocks of the current version, and one has an older version. */
  async #lossOf(
    { tree, root }: TreeRecord,
    versions: ReadonlyMap<string, readonly KeptVersion[]>,
    signal: AbortSignal
  ): Promise<Loss | undefined> {
    const { members, pins } = this.#parts
    // A peer that has lost its disk still names the current version, so that does not show that the version exists.
    const kept = versions.get(lineageFor(tree, false))?.find(({ cid }) => cid !== root)
    if (kept === undefined) return undefined
    const pin = await pins.get(root)
    if (pin === undefined) return undefined
    const holders = holdersOf(pin, members)
    const statusOf = awaitedStatus(this.#parts, root)
    const asked = await Promise.all(
      members.list().map(async (member) => {
        const answer = member.status === 'alive' ? await statusOf(member.id, signal).catch(() => undefined) : undefined
        return { ...member, copy: answer?.status }
      })
    )
    if (asked.some(({ copy }) => copy === 'pinned')) return undefined
    // A holder comes first and so does the search, because it has fetched every block that is still available.
    const searched = asked
      .filter(({ copy, storing }) => copy !== undefined && storing === undefined)
      .sort((a, b) => Number(holders.includes(b.id)) - Number(holders.includes(a.id)))
    const search = { current: { root }, version: { root }, holders: searched.map((member) => member.id) }
    const files = await findLost(this.#parts, search, signal)
    if (files.length === 0) return undefined
    const outer = versions.get(lineageFor(tree, true))?.find(({ peer }) => peer === kept.peer)?.cid
    const silent = asked.filter(({ copy, holdsPins }) => copy === undefined && holdsPins).map((member) => member.id)
    const older = { root: kept.cid, timestampMs: kept.timestampMs, peer: kept.peer }
    return { owner: tree, root, older, silent, kept, outer: outer === kept.cid ? undefined : outer }
  }
}
