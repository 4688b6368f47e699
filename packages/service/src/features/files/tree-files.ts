/** Implements the operations on one tree, in the same way on servers and clients. `link.ts` hides the difference. */

import { randomUUID } from 'node:crypto'
import {
  type AbortOptions,
  Deadline,
  errorCode,
  errorMessage,
  FairSlots,
  fallbackOn,
  pauseOrThrow
} from '@quorate/base'
import { listShares } from '@quorate/client'
import {
  type AddedOutput,
  type AddOptions,
  BadRequestError,
  type CidString,
  ConsensusUnavailableError,
  defaultPinSearch
} from '@quorate/client/api'
import type { AddEntry, TreeEdit, WriteOptions } from '@quorate/ipfs'
import { DeniedBlockError, inlineBytes, isLeafCodec, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import { importWriteData, splitPath } from '@quorate/ipfs/edit'
import { addFiles, BlockQueue, isTopEntry } from '@quorate/ipfs/import'
import type {
  EditsFor,
  FilesApi,
  LockRequest,
  LockRights,
  OwnedContent,
  RemovedFile,
  RestoreFileOptions,
  TreeCopies,
  TreeState,
  TreeUploadOptions,
  TreeVersion
} from '@quorate/ports'
import { holdersOf, notInKubo } from '../../pins/holders.ts'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import { resolvePath } from '../../pins/requests/resolve-path.ts'
import { digestOf } from '../../state/trees/last-syncs.ts'
import { rootsOf, type TreeRoots } from '../../state/trees/stored-tree.ts'
import type { TreeRecord } from './calls.ts'
import { broughtBy, type Change, type Changed, encodeChange, resultOf } from './change.ts'
import { MissingCopiesError } from './copies.ts'
import { Folders } from './folders.ts'
import { History } from './history.ts'
import { memoryFor } from './history-limits.ts'
import type { TreeLink } from './link.ts'
import {
  describeLoss,
  findLostEverywhere,
  type LostFile,
  LostFilesError,
  removalsOf,
  unlessLost
} from './lost-files.ts'
import type { Peer } from './needs.ts'
import { purge } from './purge.ts'
import { cleanPath } from './removed-files.ts'
import { RemovedList } from './removed-list.ts'
import { searchRemoved } from './removed-search.ts'
import { restoreRemoved } from './restore-removed.ts'
import { Rollbacks } from './rollback.ts'
import { MAX_SENT_BYTES, peekWrite } from './small-writes.ts'
import { inTurn, openEditor, readBlock, readUnstored } from './tree-reader.ts'
import { SMALL, Upload } from './upload.ts'

/** How long the operators' copy waits for a block of its source, which may have to be found on the public network. */
const SOURCE_MS = 60_000
/** A look-up that has waited longer reads the root again, because the blocks of a replaced version may be deleted. */
const FRESH_MS = 20
/** How long a client without a majority waits for a server to name the last version that it knows. */
const LAST_KNOWN_MS = 3000
/** How long the holders get to unpin a version whose history was dropped, before a refused write is tried again. */
const UNPIN_MS = 2000
const REPLACED_POLL_MS = 250
/** A request keeps the list of a folder's versions in memory, so each owner gets only a few at a time. */
const histories = new FairSlots(Number.POSITIVE_INFINITY, 4)
/** A purge compares folders for as long as it runs, so only a few owners purge at a time. */
const purges = new FairSlots(4, 1)

export interface TreeFilesComponents extends Peer {
  readonly link: TreeLink
}

type AddCall = NonNullable<Parameters<FilesApi['add']>[3]>
type AddOutput = ReturnType<FilesApi['add']> extends AsyncIterable<infer Output> ? Output : never

const signalOf = ({ signal }: AbortOptions): AbortSignal => signal ?? new AbortController().signal
const versionOf = ({ root, revision }: TreeVersion): TreeVersion => ({ root, revision })

export class TreeFiles implements FilesApi {
  readonly #parts: TreeFilesComponents
  readonly #tree: string
  readonly #rights: LockRights

  /** @param tree - the name of an owner, or '' for the operators' tree */
  constructor(components: TreeFilesComponents, tree: string, rights: LockRights = {}) {
    this.#parts = components
    this.#tree = tree
    this.#rights = rights
  }

  withRights(rights: LockRights): TreeFiles {
    return new TreeFiles(this.#parts, this.#tree, rights)
  }

  get #owned(): OwnedContent | undefined {
    return this.#tree === '' ? undefined : this.#parts.api.ofOwner(this.#tree).content.owned
  }

  /** Takes a change to the leader, and returns its result. */
  async send(change: Change, call: AbortOptions): Promise<Changed> {
    this.#parts.refuseIfReadOnly()
    const { revision, outerRoot } = await this.#parts.link.read(this.#tree, false, call)
    try {
      return await this.#sendOnce(change, revision, call)
    } catch (error) {
      if (errorCode(error) !== 'disk-full' || outerRoot === undefined) throw error
      // The change that drops history for this one may have waited behind it. An empty change waits for that.
      const after = await this.#sendOnce({ isRewrite: true }, revision, call).catch(() => undefined)
      if (after === undefined || after.revision === revision) throw error
      return await this.#sendOnce(change, after.revision, call).catch(async (again: unknown) => {
        if (errorCode(again) !== 'disk-full') throw again
        await pauseOrThrow(UNPIN_MS, signalOf(call))
        return await this.#sendOnce(change, after.revision, call)
      })
    }
  }

  async #sendOnce(change: Change, since: number, call: AbortOptions): Promise<Changed> {
    const { link } = this.#parts
    const text = encodeChange({ ...change, ...this.#rights })
    const request = { id: randomUUID(), since, isRepeat: false, tree: this.#tree, change: text }
    return resultOf(await link.change(request, call))
  }

  async version(call: AbortOptions = {}): Promise<TreeVersion> {
    return versionOf(await this.#parts.link.read(this.#tree, true, call))
  }

  async state(call: AbortOptions = {}): Promise<TreeState> {
    const { link, pins, members, api } = this.#parts
    const { tree, outerRoot, softBytes = 0, ...stored } = await link.read(this.#tree, true, call)
    const { isPublic = false, givesWay = false, removedBytes = outerRoot ? undefined : 0 } = stored
    const record = { ...stored, bytes: stored.bytes + softBytes, removedBytes, isPublic, givesWay }
    if (record.revision === 0) return { ...record, holders: [] }
    const pin = await pins.get(record.root)
    // If the root has been replaced meanwhile, its pin is gone. The holders of the next version are then the best
    // answer.
    const all = pin ? holdersOf(pin, members) : (await link.plan(tree, call)).holders
    if (tree !== '') {
      // Further holders would reveal that somebody else has pinned the same CID.
      return { ...record, holders: record.replicationFactorMax < 0 ? all : all.slice(0, record.replicationFactorMax) }
    }
    const cids = rootsOf({ root: record.root, outer: outerRoot })
    const sizes = (await Array.fromAsync(api.sizes.list({ cids, filter: undefined }, call))).flat()
    const [present, bytes] = [cids[0], cids.at(-1)].map((cid) => sizes.find(({ pin }) => pin.cid === cid)?.bytes)
    const isMeasured = present !== undefined && bytes !== undefined
    return { ...record, holders: all, bytes, removedBytes: isMeasured ? bytes - present : removedBytes }
  }

  async resolve(path: string, call: AbortOptions = {}): Promise<string> {
    const names = splitPath(path)
    const pathIn = ({ root }: TreeVersion): string => ['/ipfs', root, ...names].join('/')
    try {
      return pathIn(await this.version(call))
    } catch (cause) {
      if (errorCode(cause) !== 'consensus-unavailable') throw cause
      using deadline = new Deadline(LAST_KNOWN_MS, call.signal)
      const last = await this.#parts.link.read(this.#tree, false, { signal: deadline.signal }).catch(() => undefined)
      if (last === undefined || last.revision === 0) throw cause
      const advice = `To read the last known version, which may be out of date, use the path ${pathIn(last)}`
      throw new ConsensusUnavailableError(`${errorMessage(cause).replace(/\.$/, '')}. ${advice}`, { cause })
    }
  }

  async edit(edits: readonly TreeEdit[], call: AbortOptions = {}): Promise<TreeVersion> {
    const [cid] = broughtBy(edits)
    if (cid !== undefined) throw new BadRequestError(`an edit cannot link ${cid} without fetching it: copy it instead`)
    return versionOf(await this.send({ edits }, call))
  }

  async setCopies({ replicationFactorMin, replicationFactorMax }: TreeCopies, call: AbortOptions = {}) {
    return versionOf(await this.send({ copies: { replicationFactorMin, replicationFactorMax } }, call))
  }

  upload(call: TreeUploadOptions = {}): Promise<Upload> {
    return this.#upload(this.#owned, call)
  }

  /** @param owned - counts the blocks that are passed to the upload's `put` */
  async #upload(owned: OwnedContent | undefined, call: TreeUploadOptions): Promise<Upload> {
    const { replacedBytes = 0, isPart = false, name } = call
    const [tree, signal] = [this.#tree, signalOf(call)]
    this.#parts.refuseIfReadOnly()
    const planned = await this.#parts.link.plan(tree, { signal, isPublic: name !== undefined })
    // The parts of a name's version are public, like the version.
    const placement = name === undefined ? planned : { ...planned, isPublic: true }
    if (planned.isWithheld === true && this.#parts.connector.kubo !== undefined)
      throw notInKubo('have an admin make the tree public with `files public on`')
    const send = (change: Change): Promise<Changed> => this.send(change, { signal })
    // A small upload may overwrite as much as it adds, so only the switch can tell whether it fits the quota.
    const treeBytes = owned === undefined ? 0 : (await this.#parts.link.read(tree, false, { signal })).bytes
    const spareBytes = name === undefined ? Math.min(treeBytes, replacedBytes) : replacedBytes
    const freeBytes = isPart ? spareBytes : Math.max(spareBytes, Math.min(treeBytes, SMALL.bytes))
    const counting = await owned?.upload(freeBytes, { signal, isPart })
    return new Upload(this.#parts, { tree, placement, owned: counting, send, spareBytes, name, signal })
  }

  /** Returns the format in which to import the data of a write, and the size of what the write replaces. */
  async #formatOf(options: WriteOptions, call: AbortOptions) {
    const { connector, denyList } = this.#parts
    return await this.lookInto(async (root) => {
      using editor = openEditor(connector, root, signalOf(call), (cid) => refuseDenied(denyList, cid), this.#tree)
      const format = await editor.writeFormat(options)
      const replaced = options.truncate && !format.isNew ? await editor.linkAt(options.path) : undefined
      return { ...format, replacedBytes: replaced?.dagBytes ?? 0 }
    }, call)
  }

  /** Returns 0 if the path cannot be read. The edit then reports the cause. */
  async #sizeAt(path: string, call: AbortOptions): Promise<number> {
    const { connector, denyList } = this.#parts
    return await this.lookInto(async (root) => {
      using editor = openEditor(connector, root, signalOf(call), (cid) => refuseDenied(denyList, cid), this.#tree)
      return (await editor.linkAt(path))?.dagBytes ?? 0
    }, call).catch(() => 0)
  }

  async lookInto<T>(look: (root: CidString) => Promise<T>, call: AbortOptions = {}): Promise<T> {
    const first = await this.version(call)
    const sinceMs = performance.now()
    return await inTurn(this.#tree, async () => {
      call.signal?.throwIfAborted()
      const isOld = performance.now() - sinceMs > FRESH_MS
      return await look((isOld ? await this.#parts.link.read(this.#tree, false, call) : first).root)
    })
  }

  async write(
    content: AsyncIterable<Uint8Array>,
    options: WriteOptions,
    { after = [], ...call }: NonNullable<Parameters<FilesApi['write']>[2]> = {}
  ): Promise<TreeVersion> {
    await using peeked = await peekWrite(content)
    if (peeked.bytes !== undefined && (await this.#mayLeaderImport(call))) {
      const small = { ...options, base64: peeked.bytes.toString('base64') }
      // Without its content, the change may still fit into a full queue.
      const changed = await this.send({ small, edits: after }, call).catch(fallbackOn('rate-limited'))
      // A write without an effect has stored nothing. It goes on, because writing a file again repairs its copies.
      if (changed?.isCommitted || (changed && !(await this.#mayStore(call)))) return versionOf(changed)
    }
    this.#parts.refuseIfReadOnly()
    const { replacedBytes, ...format } = await this.#formatOf(options, call)
    using upload = await this.#upload(this.#owned, { ...call, replacedBytes })
    const blocks = new BlockQueue()
    const putting = upload.put(blocks)
    putting.catch((error: unknown) => blocks.fail(error))
    const importing = importWriteData(peeked.content, format, (block) => blocks.push(block)).finally(() => blocks.end())
    // Both must end before the upload is disposed of.
    await Promise.allSettled([putting, importing])
    const [, data] = await Promise.all([putting, importing])
    return await upload.commitImport([data.cid], [{ ...options, op: 'write', data }, ...after])
  }

  async #mayStore(call: AbortOptions): Promise<boolean> {
    const { connector, link } = this.#parts
    return connector.kubo === undefined || (await link.read(this.#tree, false, call)).isPublic === true
  }

  async #mayLeaderImport(call: AbortOptions): Promise<boolean> {
    // The leader may not have this peer's denylist files.
    if (this.#parts.denyFiles.statuses().length > 0) return false
    if (this.#tree === '') return true
    // This throws if the owner may not upload at the moment.
    using _room = await this.#owned?.upload(0, call)
    const { bytes, quotaBytes } = await this.#parts.api.owners.get(this.#tree, call)
    // Near its quota, an owner's content must be counted while it arrives, so that refused writes cannot fill a disk.
    return quotaBytes === 0 || bytes + MAX_SENT_BYTES <= quotaBytes
  }

  async copy(source: string, editsFor: EditsFor, call: AbortOptions = {}): Promise<TreeVersion & { cid: CidString }> {
    const { refusing, denyList } = this.#parts
    const owned = this.#owned
    using upload = await this.#upload(undefined, call)
    const cid = await (owned?.resolve(source, call) ?? resolvePath(refusing, source, call))
    refuseDenied(denyList, cid)
    const edits = editsFor(cid)
    await using open = new AsyncDisposableStack()
    const isForeign = await this.#parts.pins.mayReveal(cid, call)
    const claim = async (bytes: number) => open.use(await upload.claim([cid], bytes, isForeign)).list
    // What an owner has added without a pin counts for its quota already. That claim ends with the copy.
    const isCounted = owned !== undefined && (await upload.isKept(cid))
    if (owned === undefined) await this.#checkSource(cid, signalOf(call))
    const list =
      owned === undefined || isCounted
        ? await claim(0)
        : open.use(await owned.measure({ cid, mode: 'recursive' }, claim, call)).value
    return { ...(await upload.commitKept(list, edits, isCounted ? [cid] : [])), cid }
  }

  /** Checks that the root of the operators' content can be fetched, and that no block below it is denied. */
  async #checkSource(root: CidString, signal: AbortSignal): Promise<void> {
    const { connector, denyList } = this.#parts
    const read = async (cid: ReturnType<typeof parseCid>, own: AbortSignal): Promise<Uint8Array> =>
      inlineBytes(cid) ?? (await readBlock(connector, cid.toString(), own, SOURCE_MS))
    await read(parseCid(root), signal)
    if (denyList.get().isEmpty) return
    const visit: Parameters<typeof walkDag>[0]['visit'] = async (cid, own) => {
      refuseDenied(denyList, cid.toString())
      return isLeafCodec(cid) ? undefined : await read(cid, own)
    }
    await walkDag({ root: parseCid(root), seen: new NodeSet(), visit, reread: read, signal })
  }

  async *add(
    entries: AsyncIterable<AddEntry>,
    options: AddOptions,
    editsFor: Parameters<FilesApi['add']>[2],
    { replaces, ...call }: AddCall = {}
  ): AsyncGenerator<AddOutput> {
    const { onlyHash, shard, nocopy, format, noPin } = options
    // Inlined content is part of a CID, which can reach the log, and which no erasure removes.
    const inline = options.inline === true
    const unfit = { 'only-hash': onlyHash === true, shard, nocopy, inline, 'format=car': format === 'car' }
    const [name] = Object.entries(unfit).find(([, isSet]) => isSet) ?? []
    if (name !== undefined) throw new BadRequestError(`an upload with ${name} cannot be added to a tree`)
    const { api } = this.#parts
    const owned = noPin ? this.#owned : undefined
    const replacedBytes = owned === undefined || replaces === undefined ? 0 : await this.#sizeAt(replaces, call)
    using upload = await this.#upload(owned, { ...call, replacedBytes })
    const { content } = this.#tree === '' ? api : api.ofOwner(this.#tree)
    const top: { name: string; cid: CidString }[] = []
    let last: AddOutput | undefined
    for await (const output of noPin
      ? this.#import(upload, entries, options, call)
      : content.add(entries, options, call)) {
      if (last !== undefined) yield last
      last = output
      if (isTopEntry(output)) top.push({ name: output.name, cid: output.cid! })
    }
    const [roots, edits] = [top.map(({ cid }) => cid), editsFor(top)]
    if (noPin) await upload.commitImport(roots, edits)
    else {
      // The pins count for the quota already, but their holders need not be those of the tree.
      await using claim = await upload.claim(roots, 0)
      await upload.commitKept(claim.list, edits)
    }
    if (last !== undefined) yield last
  }

  async *#import(
    upload: Upload,
    entries: AsyncIterable<AddEntry>,
    options: AddOptions,
    { onBlock, ...call }: AddCall
  ): AsyncGenerator<AddedOutput> {
    const { denyList, features } = this.#parts
    const outputs = addFiles({
      entries,
      options,
      denyList,
      signal: signalOf(call),
      onBlock: onBlock && (({ bytes }) => onBlock(bytes.length)),
      // The upload protects the blocks until it is disposed of.
      connector: { putBlocks: (blocks, own) => upload.put(blocks, own).then(() => ({ release: () => undefined })) }
    })
    try {
      for await (const output of outputs) yield { ...output, allocations: [] }
    } catch (error) {
      if (error instanceof DeniedBlockError)
        await features.hooks.onRefused({ cid: error.cid.toString(), bytes: error.bytes })
      throw error
    }
  }

  async repair({
    removeLost = false,
    ...call
  }: AbortOptions & { readonly removeLost?: boolean | undefined } = {}): Promise<readonly string[]> {
    const { link, refuseIfReadOnly } = this.#parts
    refuseIfReadOnly()
    const first = await link.read(this.#tree, true, call)
    if (first.revision === 0) return []
    const { causes, lost } = await this.#checkWhileCurrent(first, signalOf(call))
    if (lost.length > 0) {
      // The rest of a folder that has lost one shard can still be read, so only the user may remove it.
      if (!removeLost || lost.some(({ isPartial, isRemoved }) => isPartial && !isRemoved)) return lost.map(describeLoss)
      await new Rollbacks(this.#parts).refuseToGiveUp({ tree: this.#tree, root: first.root }, lost, signalOf(call))
      const [edits, removed] = [false, true].map((is) => removalsOf(lost.filter(({ isRemoved }) => isRemoved === is)))
      await this.send({ edits, removed, isRewrite: true }, call)
      return lost.map((file) => `${describeLoss(file)}, so it was removed`)
    }
    const { root, outerRoot, revision } = await link.read(this.#tree, true, call)
    if (revision === first.revision) return causes
    // The version was replaced and unpinned during its check, so the result says nothing. Keep the next one pinned.
    using upload = await this.#upload(undefined, call)
    await using claim = await upload.claim([outerRoot ?? root], 0)
    return (await this.#check({ root: claim.list }, signalOf(call))).causes
  }

  /** Like `#check`, but finds nothing if the version is replaced meanwhile. The holders may never pin it then. */
  async #checkWhileCurrent({ root, outerRoot, revision }: TreeRecord, outer: AbortSignal) {
    const ended = new AbortController()
    const signal = AbortSignal.any([outer, ended.signal])
    const whenReplaced = async () => {
      do await pauseOrThrow(REPLACED_POLL_MS, signal)
      while ((await this.#parts.link.read(this.#tree, false, { signal })).revision <= revision)
      return { causes: [], lost: [] }
    }
    const checking = this.#check({ root, outer: outerRoot }, signal)
    return await Promise.race([checking, whenReplaced().catch(() => checking)]).finally(() => ended.abort())
  }

  /** Makes the holders check and repair their copies of a version, and finds the files that none of them can supply. */
  async #check(current: TreeRoots, outer: AbortSignal) {
    const { copies, pins, members } = this.#parts
    const top = current.outer ?? current.root
    const repair = async (signal: AbortSignal) => (await (await copies.repairer([top], { signal }))())?.causes ?? []
    const isAlive = (peer: string): boolean =>
      members.list().some(({ id, status }) => id === peer && status === 'alive')
    const find = async (signal: AbortSignal): Promise<readonly LostFile[]> => {
      const pin = await pins.get(top)
      const holders = pin === undefined ? [] : holdersOf(pin, members)
      const search = { current, version: current, holders }
      return await findLostEverywhere({ ...this.#parts, isAlive }, search, new Set(), signal)
    }
    try {
      const causes = await unlessLost(repair, find, outer)
      return { causes, lost: causes.length === 0 ? [] : await find(outer).catch(() => []) }
    } catch (error) {
      if (error instanceof LostFilesError) return { causes: [], lost: error.files }
      if (error instanceof MissingCopiesError) return { causes: [error.message], lost: [] }
      throw error
    }
  }

  async #history(call: AbortOptions): Promise<History & Disposable> {
    using turn = new DisposableStack()
    if (this.#tree !== '') turn.defer(await histories.acquire(this.#tree))
    const history = new History(this.#parts, await this.#parts.link.read(this.#tree, true, call), signalOf(call))
    const held = turn.move()
    return Object.assign(history, { [Symbol.dispose]: () => held.dispose() })
  }

  locks(request: LockRequest, call: AbortOptions = {}): ReturnType<FilesApi['locks']> {
    if (request.op !== 'list') this.#parts.refuseIfReadOnly()
    return this.#parts.link.locks(this.#tree, request, call)
  }

  async keepMs(call: AbortOptions = {}): Promise<number> {
    return (await this.#parts.link.read(this.#tree, false, call)).keepMs
  }

  async *removed(
    path: string,
    call: NonNullable<Parameters<FilesApi['removed']>[1]> = {}
  ): AsyncGenerator<RemovedFile> {
    using history = await this.#history(call)
    const rows = new RemovedList(history, this.#tree, cleanPath(path), signalOf(call))
    yield* call.search === undefined ? rows : searchRemoved(history, this.#tree, rows, call.search, signalOf(call))
  }

  async versions(path: string, call: AbortOptions = {}): ReturnType<History['versions']> {
    using history = await this.#history(call)
    return await history.versions(cleanPath(path))
  }

  async lastSync(path: string, cid: CidString, call: AbortOptions = {}): ReturnType<FilesApi['lastSync']> {
    const { lastSync } = await this.#parts.link.read(this.#tree, false, { ...call, destination: digestOf(path) })
    return lastSync && { job: lastSync.job, isUnchanged: lastSync.result === digestOf(cid) }
  }

  async syncedAt(path: string, atMs: number, call: AbortOptions = {}): ReturnType<History['syncedAt']> {
    using history = await this.#history(call)
    return await history.syncedAt(cleanPath(path), atMs)
  }

  async restore(path: string, options: RestoreFileOptions, call: AbortOptions = {}): ReturnType<FilesApi['restore']> {
    using history = await this.#history(call)
    const tree = this.#tree
    const open = (root: CidString) => openEditor(this.#parts.connector, root, signalOf(call), undefined, tree)
    const send = (change: Change): Promise<Changed> => this.send(change, call)
    const keepMs = () => this.keepMs(call)
    return await restoreRemoved({ tree, history, keepMs, openEditor: open, send }, cleanPath(path), options)
  }

  async purge(path: string, call: AbortOptions = {}): ReturnType<FilesApi['purge']> {
    const [parts, tree, top] = [this.#parts, this.#tree, cleanPath(path)]
    parts.refuseIfReadOnly()
    using turn = new DisposableStack()
    if (tree !== '') turn.defer(await purges.acquire(tree))
    const [record, memoryBytes] = [await parts.link.read(tree, true, call), memoryFor(tree)]
    const open = (signal: AbortSignal, isBrief: boolean): History => {
      const folders = isBrief ? new Folders((cid) => readUnstored(parts, cid, signal), signal, memoryBytes) : undefined
      return new History(parts, record, signal, folders)
    }
    const shares = (signal: AbortSignal) => {
      const { pins } = tree === '' ? parts.api : parts.api.ofOwner(tree)
      return listShares({ searchPins: (search) => pins.searchPins({ ...defaultPinSearch, ...search }, { signal }) })
    }
    return await purge({ open, shares, send: (change) => this.send(change, call), memoryBytes }, top, signalOf(call))
  }
}
