/**
 * Implements `TakedownApi.erase` on the peer that receives the request. It finds the pins and the entries of trees
 * that contain the block, and removes those entries. It then commits the erasure, which removes all claims on those
 * pins except the claims of trees. Finally it polls the members until their workers (`erasing.ts`) have wiped the
 * blocks.
 */

import { type AbortOptions, errorCode, errorMessage, slicesOf } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  checkDenial,
  type ErasureReport,
  type PeerIdString,
  type PeerProblem,
  type PinClaims,
  type TreeEntry
} from '@quorate/client/api'
import { builtInBytes, DAG_PB, inlineBytes, parseCid, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import type {
  DenialRequest,
  Denials,
  DenialsApi,
  EraseOptions,
  ErasureLog,
  Member,
  ReadBlocks,
  TakedownApi,
  TreesApi
} from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { RpcResponse } from '../../../cluster/rpc/methods.ts'
import { MAX_CIDS } from '../../../cluster/rpc/schemas.ts'
import { protectedMessage } from '../../../state/takedown/erase-writes.ts'
import { hashOfCid } from '../../../state/takedown/stored-denial.ts'
import { erasureMethods, MAX_REPORT_ENTRIES } from '../calls.ts'
import { denyGroup, groupOf, othersOf } from '../deny/denial-group.ts'
import { ERASE_HASH_TIMEOUT_MS } from '../deny/operations.ts'
import { blocksOfVariants, MAX_VARIANT_BLOCKS } from '../deny/variants.ts'
import { MAX_FORMS } from '../search/stored-forms.ts'
import { SILENCE_MS, withHeartbeat } from '../steps.ts'
import { BlockList } from './block-list.ts'
import { isOfTree, removeFromTrees } from './tree-removal.ts'
import { refuseUnsearched, type UnsearchedComponents } from './unsearched.ts'

/** Maximum number of variants in a request. Each variant needs a search through all pins. */
const MAX_GIVEN_VARIANTS = 64 + MAX_FORMS
/** How often the request removes entries from trees and searches again. The workers remove whatever is left then. */
const MAX_TREE_ROUNDS = 32
const ASK_MS = 10_000
/** How long to wait for a storing member. It is not trusted, and could report forever that it is still working. */
const STORING_WAIT_MS = 10_000

export interface EraseComponents extends UnsearchedComponents {
  readonly denials: Pick<Denials, 'blocks' | 'list' | 'add'>
  readonly variantsOf: DenialsApi['variants']
  readonly erasures: ErasureLog
  readonly search: TakedownApi['search']
  readonly trees: Pick<TreesApi, 'rewrite'>
  /** Reads blocks from the members that are currently reachable, without storing them on this peer. */
  readonly readBlocks: ReadBlocks
  readonly erasing: { progress(cid: CidString, index: number, signal: AbortSignal): Promise<Progress> }
}

const NO_NEWS: ErasureReport = { removed: [], erasedAt: [], outstanding: [], done: false }

/** A block that is to be erased, with its descendants and the pins that contain it. */
interface Target {
  readonly list: BlockList
  readonly found: ReadonlyMap<CidString, PinClaims>
  readonly files: readonly TreeEntry[]
}

export async function* erase(
  parts: EraseComponents,
  request: DenialRequest,
  {
    signal = new AbortController().signal,
    confirm,
    allowUnsearched = false,
    variants: given,
    hashTimeoutMs
  }: EraseOptions = {}
): AsyncGenerator<ErasureReport> {
  const { erasures } = parts
  const { cid } = request
  const call = { signal }
  if ((given?.length ?? 0) > MAX_GIVEN_VARIANTS)
    throw new BadRequestError(`the request has ${given?.length} variants, and the limit is ${MAX_GIVEN_VARIANTS}`)
  for (const one of [cid, ...(given ?? [])]) checkDenial({ ...request, cid: one, reason: request.reason || 'none' })
  if (inlineBytes(parseCid(cid)) !== undefined)
    throw new BadRequestError(`${cid} has no block, because its content is in the CID. Erase the folder that names it`)
  if (!hasBlock(cid)) throw new BadRequestError(`${cid} is the empty folder, which every peer knows`)
  const compute = (signal: AbortSignal) => parts.variantsOf(cid, { signal, hashTimeoutMs })
  const { cids, error } = given === undefined ? yield* withHeartbeat(compute, NO_NEWS, signal) : { cids: given }
  const listed = await groupOf(parts.denials, [cid, ...cids], call)
  const variants = othersOf(cid, [...cids, ...listed.map((entry) => entry.cid)]).filter(hasBlock)
  // Prepare the CID and all variants before changing anything, so that a protected pin stops the whole erasure.
  const targets: Target[] = []
  for (const one of [cid, ...variants]) targets.push(yield* prepare(parts, one, allowUnsearched, signal))
  const lists = targets.map(({ list }) => list)
  const unlisted = yield* withHeartbeat((signal) => listUnlinked(parts, lists, hashTimeoutMs, signal), NO_NEWS, signal)
  const variantsError = error ?? unlisted

  await confirm?.()
  const found = new Map(targets.flatMap((target) => [...target.found]))
  const roots = [...found.keys()]
  // Leave the path of the denial empty here. `denyGroup` stores it below. If the CID is already denied, its existing
  // path may be what links it to its variants, and `denyGroup` must still see that link.
  await erasures.begin({ ...request, path: '' }, roots.slice(0, MAX_CIDS), call)
  // Deny the variants before the content is removed. Variants are computed from the content. If this request were
  // interrupted after the removal, a repeated request could not compute them any more.
  await denyGroup(parts.denials, request, variants, call)
  for (const { list } of targets) await list.store(erasures, call)
  yield* clearTrees(parts, targets, signal)
  const indexes = new Map<CidString, number>()
  // The CID and each variant are erased by separate commands. The first one removes the pins of all of them. Variants
  // can share blocks, and a peer would otherwise keep such a block for a pin that the next command removes.
  for (const [at, { list }] of targets.entries())
    indexes.set(list.cid, await endClaims(erasures, list, at === 0 ? roots : [], false, call))
  const removed = [...found.values()]
    .map((root) => ({ ...root, claims: root.claims.filter((claim) => !isOfTree(claim)) }))
    .filter(({ claims, names }) => claims.length + names.length > 0)
  for (const batch of slicesOf(removed, MAX_CIDS)) yield { ...NO_NEWS, removed: batch }
  for await (const report of awaitPeers(parts, indexes, signal))
    yield { ...report, variants, ...(variantsError && { variantsError }) }
}

const hasBlock = (cid: CidString): boolean => builtInBytes(parseCid(cid)) === undefined

/**
 * Finds the pins that contain a block, and lists the block's descendants. It changes nothing.
 *
 * @throws {ApiError} `pin-protected` if a protected pin contains the block, or may contain it
 */
async function* prepare(
  parts: EraseComponents,
  cid: CidString,
  allowUnsearched: boolean,
  signal: AbortSignal
): AsyncGenerator<ErasureReport, Target> {
  const call = { signal }
  const { found, files, unasked } = yield* searchFor(parts, cid, signal)
  // Also look in the pinset for pins whose root is the block itself. The search misses such a pin if no reachable peer
  // has the block.
  for (const spelling of spellingsOf(cid).filter((other) => !found.has(other)))
    found.set(spelling, await parts.pins.claims(spelling, call))
  const protectedRoot = found.values().find(({ claims }) => claims.some(({ pin }) => pin.protected === true))
  if (protectedRoot !== undefined) throw new ApiError('pin-protected', protectedMessage(protectedRoot.cid))
  const list = await BlockList.read(parts.erasures, cid, call)
  // Refuse if a protected pin may contain the block but could not be searched. Skip that check if the block is already
  // erased, because the request then only reports the progress of the erasure.
  if (!allowUnsearched && list.erasedIndex === 0)
    yield* withHeartbeat((signal) => refuseUnsearched(parts, cid, unasked, { signal }), NO_NEWS, signal)
  if (!list.isComplete) await list.extend(parts.readBlocks, signal)
  return { list, found, files }
}

/**
 * Finds the blocks of each variant that the peers do not store completely, by hashing the content again. The peers may
 * still have some of these blocks, for example from an upload that was refused after `deny add`.
 *
 * @param lists - the blocks to erase, in one list for each CID. The function adds to the incomplete lists
 * @returns an error message if the content could not be read again
 */
async function listUnlinked(
  { readBlocks }: EraseComponents,
  lists: readonly BlockList[],
  timeoutMs: number | undefined,
  signal: AbortSignal
): Promise<string | undefined> {
  const partial = lists.filter(({ isComplete }) => !isComplete)
  const source = lists.find(({ isComplete, erasedIndex }) => isComplete && erasedIndex === 0)
  if (partial.length === 0 || source === undefined || source.count > MAX_VARIANT_BLOCKS) return undefined
  const { byVariant, error } = await blocksOfVariants(
    readBlocks,
    source.cid,
    timeoutMs ?? ERASE_HASH_TIMEOUT_MS,
    signal
  )
  for (const list of partial) list.include(byVariant.get(hashOfCid(list.cid)) ?? new Set())
  return error
}

async function* searchFor({ search }: EraseComponents, cid: CidString, signal: AbortSignal) {
  const found = new Map<CidString, PinClaims>()
  const files: TreeEntry[] = []
  let unasked: readonly PeerProblem[] = []
  const beganMs = performance.now()
  for await (const report of search(cid, { signal })) {
    unasked = report.unasked
    for (const root of report.found) found.set(root.cid, root)
    files.push(...(report.files ?? []))
    if (performance.now() - beganMs > SILENCE_MS) yield NO_NEWS
  }
  return { found, files, unasked }
}

/**
 * Removes the blocks from all trees, and reports the removed entries. It searches again until it finds none, because a
 * concurrent edit may have copied or moved an entry. A tree that cannot be changed does not stop the erasure. The
 * workers keep trying to change it, and its holders stay outstanding meanwhile.
 */
async function* clearTrees(
  parts: EraseComponents,
  targets: readonly Target[],
  signal: AbortSignal
): AsyncGenerator<ErasureReport> {
  const inTrees = targets.filter(({ files }) => files.length > 0)
  const failed = new Set<string>()
  let entries = inTrees.flatMap(({ files }) => files)
  for (let round = 0; entries.length > 0 && round < MAX_TREE_ROUNDS; round++) {
    const remove = (signal: AbortSignal) => removeFromTrees(parts.trees, entries, { signal })
    const { removed, failures } = yield* withHeartbeat(remove, NO_NEWS, signal)
    for (const owner of failures.keys()) failed.add(owner)
    for (const batch of slicesOf(removed, MAX_REPORT_ENTRIES)) yield { ...NO_NEWS, files: batch }
    entries = []
    for (const { list } of inTrees) {
      const { files } = yield* searchFor(parts, list.cid, signal)
      entries = entries.concat(files.filter(({ owner }) => !failed.has(owner)))
    }
  }
}

/**
 * Commits the erasure of a block, and removes all claims on the given roots.
 *
 * @returns the log index of the erasure, which is the block's new `erasedIndex`
 */
export async function endClaims(
  log: Pick<ErasureLog, 'end'>,
  { cid, isComplete }: BlockList,
  roots: readonly CidString[],
  isRepeat: boolean,
  call: AbortOptions
): Promise<number> {
  for (let at = 0; ; at += MAX_CIDS) {
    const index = await log.end(cid, roots.slice(at, at + MAX_CIDS), { isComplete, isRepeat, shards: [] }, call)
    if (at + MAX_CIDS >= roots.length) return index
  }
}

/**
 * Returns the CIDs under which this block is likely to be pinned: with its own codec, as dag-pb, as raw, and as CIDv0.
 */
function spellingsOf(text: CidString): CidString[] {
  const { multihash, code } = parseCid(text)
  const cids: CID[] = [code, DAG_PB, RAW].map((codec) => CID.createV1(codec, multihash))
  if (multihash.code === SHA2_256 && multihash.size === 32) cids.push(CID.createV1(DAG_PB, multihash).toV0())
  return [...new Set(cids.map(String))]
}

/**
 * Polls the members and yields their progress, until each has finished or failed.
 *
 * @param committed - for each CID, the log index at which this request has committed its erasure
 */
async function* awaitPeers(
  parts: EraseComponents,
  committed: ReadonlyMap<CidString, number>,
  signal: AbortSignal
): AsyncGenerator<ErasureReport> {
  // Wait for the latest erasure of the block, which may be newer than this request's. A peer that finds further pins
  // with the block commits the erasure again, and all peers must then wipe again.
  const indexOf = (cid: CidString): number => {
    const hash = hashOfCid(cid)
    const listed = parts.denials.blocks().find((block) => hashOfCid(block.cid) === hash)
    return Math.max(committed.get(cid)!, listed?.erasedIndex ?? 0)
  }
  const latestIndex = (): number => Math.max(...committed.keys().map(indexOf))
  const askAll = async (member: Member): Promise<Progress> => {
    for (const cid of committed.keys()) {
      const progress = await ask(parts, member, cid, indexOf(cid), signal)
      if (progress.state !== 'erased') return progress
    }
    return { state: 'erased', why: '' }
  }
  const members = parts.members.list()
  const beganMs = performance.now()
  const answers = new Map<PeerIdString, Progress & { readonly index: number }>()
  const isOpen = ({ id, storing }: Member): boolean => {
    const { state, index = 0 } = answers.get(id) ?? {}
    if (state === 'working') return storing === undefined || performance.now() - beganMs < STORING_WAIT_MS
    return state === undefined || (state === 'erased' && index < latestIndex())
  }
  for (let open = members; open.length > 0; ) {
    const index = latestIndex()
    await Promise.all(open.map(async (member) => answers.set(member.id, { ...(await askAll(member)), index })))
    open = members.filter(isOpen)
    const hasErased = (member: Member): boolean => answers.get(member.id)!.state === 'erased' && !open.includes(member)
    yield {
      removed: [],
      erasedAt: members.filter(hasErased).map(({ id }) => id),
      outstanding: members
        .filter((member) => !hasErased(member))
        .map(({ id, peername }) => ({ peer: id, peername, why: answers.get(id)!.why || 'it is still erasing' })),
      done: open.length === 0
    }
  }
}

async function ask(
  { id, rpc, erasing }: EraseComponents,
  member: Member,
  cid: CidString,
  index: number,
  signal: AbortSignal
): Promise<Progress> {
  if (member.id === id) return await erasing.progress(cid, index, signal)
  try {
    return await rpc.call(member.id, erasureMethods.progress, { cid, index }, { signal, timeoutMs: ASK_MS })
  } catch (error) {
    signal.throwIfAborted()
    const why = ['forbidden', 'unknown-method'].includes(String(errorCode(error)))
      ? 'it is starting, and erases when it can'
      : `it does not answer, and erases when it returns (${errorMessage(error)})`
    return { state: 'failed', why }
  }
}

export type Progress = RpcResponse<typeof erasureMethods.progress>
