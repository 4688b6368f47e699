/**
 * Finds the trees whose current version is lost, and takes such a tree back to the newest version that a peer still
 * has (decision 0085). Each peer keeps its last complete version (`pins/tracker/last-versions.ts`). Storing members are
 * not asked for theirs, because they could name any content.
 */

import type { AbortOptions } from '@quorate/base'
import { ApiError, BadRequestError, type CidString, type LostTree, type TreeRollback } from '@quorate/client/api'
import type { TreeEdit } from '@quorate/ipfs'
import { localBlock, parseCid } from '@quorate/ipfs/dag'
import type { RollbackOptions } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { awaitedStatus } from '../../pins/copies/ask.ts'
import { holderIds, holdersOf } from '../../pins/holders.ts'
import type { LastVersion } from '../../pins/tracker/operation-store.ts'
import { lineageFor } from '../../state/pins/marks.ts'
import type { PeerParts } from '../feature.ts'
import { type LeftOutRequest, MAX_LOST_FILES, type TreeRecord, treeMethods } from './calls.ts'
import type { Change, Changed } from './change.ts'
import type { TreeLink } from './link.ts'
import { findLost, type LostFile, listIncomplete, SEARCH_MS } from './lost-files.ts'
import { decodePurgedFiles, isPurgedBy, parseRemovedPath, purgedIn } from './purged-files.ts'
import { placeOf, RemovedFiles } from './removed-files.ts'
import { openEditor } from './tree-reader.ts'

/** How long a peer may take to list its versions. `doctor` waits only a little longer. */
const LIST_MS = 3000

export interface RollbackComponents
  extends Pick<PeerParts, 'id' | 'rpc' | 'members' | 'pins' | 'tracker' | 'connector' | 'denyList'> {
  readonly link: TreeLink
}

/** The last complete version of a lineage on one peer. */
type KeptVersion = LastVersion & { readonly peer: string }

/** A path that a rollback leaves out. With `isRemoved`, it is a path in the folder of removed files. */
interface LeftOut {
  readonly path: string
  readonly isRemoved: boolean
  readonly reason: TreeRollback['leftOut'][number]['reason']
}

interface Loss extends LostTree {
  readonly kept: KeptVersion
  /** The same peer's last complete outer root. */
  readonly outer: CidString | undefined
}

const nameOfTree = (tree: string): string => (tree === '' ? 'the tree of files' : `the tree of the owner ${tree}`)

const rollbackCommand = (tree: string): string => `quorate-ctl files rollback${tree === '' ? '' : ` --owner ${tree}`}`

/** Whether `path` is `folder`, or is inside it. */
const isWithin = (path: string, folder: string): boolean => folder === '/' || `${path}/`.startsWith(`${folder}/`)

export class Rollbacks {
  readonly #parts: RollbackComponents

  constructor(components: RollbackComponents) {
    this.#parts = components
  }

  /** Registers the handlers of the calls that ask this peer about its versions. */
  answer(): void {
    const { rpc, tracker } = this.#parts
    rpc.handleStream(treeMethods.versions, (_, { signal }) => tracker.versions.complete({ signal }))
    rpc.handle(treeMethods.leftOut, async (request, { signal }) => ({
      files: JSON.stringify(await this.#leftOutHere(request, signal))
    }))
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
    const versions = (await this.#versions(signal)).get(lineageFor(record.tree, false)) ?? []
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
    { to, signal }: RollbackOptions & Required<AbortOptions>,
    send: (change: Change) => Promise<Changed>
  ): Promise<TreeRollback> {
    const { id, rpc, link } = this.#parts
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
    const instead = `To save its files yourself, keep it with \`pin add ${kept.cid}\`, and run \`files repair --remove-lost\``
    if (decodePurgedFiles(purged).forgottenMs > kept.timestampMs)
      throw new BadRequestError(`too many files were purged since ${kept.cid} to leave them all out. ${instead}`)
    const request = { root: kept.cid, outer, timestampMs: kept.timestampMs, purged }
    const files: LeftOut[] =
      kept.peer === id
        ? await this.#leftOutHere(request, signal)
        : JSON.parse((await rpc.call(kept.peer, treeMethods.leftOut, request, { signal, timeoutMs: SEARCH_MS })).files)
    const isWhole = (isRemoved: boolean) => files.some((file) => file.path === '/' && file.isRemoved === isRemoved)
    if (isWhole(false)) throw new BadRequestError(`all of ${kept.cid} was purged, erased or damaged`)
    const leftOut = files
      .filter(({ isRemoved }) => !isRemoved)
      .map(({ path, reason }) => ({ path: path.toWellFormed(), reason }))
    const { root, revision } = record
    const plan = { owner: tree, root, revision, older, silent: loss.silent, leftOut }
    if (to === undefined) return { ...plan, isDone: false }
    const editsOf = (isRemoved: boolean): TreeEdit[] =>
      files.filter((file) => file.isRemoved === isRemoved).map(({ path }) => ({ op: 'rm', path, force: true }))
    const from = { root: kept.cid, outer: isWhole(true) ? undefined : outer, replaces: root }
    const removed = from.outer === undefined ? [] : editsOf(true)
    const done = await send({ from, edits: editsOf(false), removed, placed: [kept.peer], isRewrite: true })
    return { ...plan, root: done.root, revision: done.revision, isDone: true }
  }

  /** Returns the versions that the full members keep, by lineage and newest first. */
  async #versions(signal: AbortSignal): Promise<ReadonlyMap<string, readonly KeptVersion[]>> {
    const { id, rpc, members, tracker } = this.#parts
    const ask = async (peer: string): Promise<KeptVersion[]> => {
      const versions =
        peer === id
          ? tracker.versions.complete({ signal })
          : rpc.stream(peer, treeMethods.versions, null, { signal, timeoutMs: LIST_MS })
      return await Array.fromAsync(versions, (version) => ({ ...version, peer })).catch(() => [])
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
    const holders = holdersOf(pin, holderIds(members))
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

  /** Lists what must not come back from this peer's version, and what cannot. */
  async #leftOutHere(
    { root, outer, timestampMs, ...request }: LeftOutRequest,
    signal: AbortSignal
  ): Promise<LeftOut[]> {
    const { connector, denyList } = this.#parts
    const purged = decodePurgedFiles(request.purged)
    const read = async (cid: CidString): Promise<Uint8Array> =>
      (await localBlock(connector, cid, { signal })) ?? Promise.reject(new Error(`block ${cid} is not on this peer`))
    const isErased = (cid: CID): boolean => denyList.get().block(cid) === 'erased'
    const incomplete = async (top: CidString | undefined): Promise<LeftOut[]> => {
      const lost = await listIncomplete(connector, { root, outer: top }, { signal, isErased })
      if (lost.length >= MAX_LOST_FILES) throw new Error(`${root} has more than ${MAX_LOST_FILES} damaged files`)
      return lost
        .filter(({ isRemoved }) => isRemoved === (top !== undefined))
        .map(({ path, isRemoved, block }) => ({
          path,
          isRemoved,
          reason: isErased(parseCid(block)) ? 'erased' : 'damaged'
        }))
    }
    const files = await incomplete(undefined)
    for (const path of await purgedIn(read, { root, timestampMs }, purged, signal))
      files.push({ path, isRemoved: false, reason: 'purged' })
    const ofRemoved = outer === undefined ? [] : await incomplete(outer)
    // The removed files can be listed only if the folders above their versions are whole.
    if (ofRemoved.some(({ path }) => Number.isNaN(parseRemovedPath(path).removedAtMs)))
      files.push({ path: '/', isRemoved: true, reason: 'damaged' })
    else {
      files.push(...ofRemoved)
      const isPurged = isPurgedBy(purged)
      for await (const versions of new RemovedFiles(connector, outer, signal).below('/'))
        for (const file of versions.filter(isPurged))
          files.push({ path: placeOf(file), isRemoved: true, reason: 'purged' })
    }
    // In this order, the paths inside a folder follow it directly.
    const keyOf = ({ path, isRemoved }: LeftOut): string => `${isRemoved}${path.replaceAll('/', '\0')}`
    const outermost: LeftOut[] = []
    for (const file of files.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))) {
      const last = outermost.at(-1)
      if (last?.isRemoved !== file.isRemoved || !isWithin(file.path, last.path)) outermost.push(file)
    }
    return outermost
  }
}
