/** `TakedownApi.erase`, on the peer that is asked: finds the claims, commits the erasure, and asks the members whether their worker has finished (`erasing.ts`). */

import { type AbortOptions, errorCode, errorMessage } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type CidString,
  checkDenial,
  type ErasureReport,
  type PeerIdString,
  type PeerProblem,
  type PinClaims
} from '@quorate/client/api'
import { DAG_PB, inlineBytes, parseCid, RAW, SHA2_256 } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import type { DenialRequest, Denials, EraseOptions, ErasureLog, Member, Members, TakedownApi } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import { MAX_CIDS } from '../rpc/schemas.ts'
import { protectedMessage } from '../state/erase-writes.ts'
import { hashOfCid } from '../state/stored-denial.ts'
import { BlockList, type ReadBlocks } from './block-list.ts'
import type { Erasing, Progress } from './erasing.ts'
import { stepsOf } from './steps.ts'
import { refuseUnsearched, type UnsearchedComponents } from './unsearched.ts'

/** An error before the first report gets its own HTTP status. */
const SILENCE_MS = 10_000
const ASK_MS = 10_000
/** A member that only stores could say for ever that it works. */
const STORING_PATIENCE_MS = 10_000

export interface EraseComponents extends UnsearchedComponents {
  readonly members: Members
  readonly denials: Pick<Denials, 'blocks'>
  readonly erasures: ErasureLog
  readonly search: TakedownApi['search']
  /** Reads from the members that answer now, and stores nothing. */
  readonly readBlocks: ReadBlocks
  readonly erasing: Pick<Erasing, 'progress'>
}

const NO_NEWS: ErasureReport = { removed: [], erasedAt: [], outstanding: [], done: false }

export async function* erase(
  parts: EraseComponents,
  request: DenialRequest,
  { signal = new AbortController().signal, confirm, allowUnsearched = false }: EraseOptions = {}
): AsyncGenerator<ErasureReport> {
  const { erasures } = parts
  const { cid } = request
  const call = { signal }
  checkDenial({ ...request, reason: request.reason || 'none' })
  if (inlineBytes(parseCid(cid)) !== undefined)
    throw new BadRequestError(`${cid} has no block, because its content is in the CID. Erase the folder that names it`)
  const found = new Map<CidString, PinClaims>()
  let unasked: readonly PeerProblem[] = []
  const beganMs = performance.now()
  for await (const report of parts.search(cid, call)) {
    unasked = report.unasked
    for (const root of report.found) found.set(root.cid, root)
    if (performance.now() - beganMs > SILENCE_MS) yield NO_NEWS
  }
  // No peer that is up may have the block of such a pin.
  for (const spelling of spellingsOf(cid).filter((other) => !found.has(other)))
    found.set(spelling, await parts.pins.claims(spelling, call))
  const protectedRoot = found.values().find(({ claims }) => claims.some(({ pin }) => pin.protected === true))
  if (protectedRoot !== undefined) throw new ApiError('pin-protected', protectedMessage(protectedRoot.cid))
  const list = await BlockList.read(erasures, cid, call)
  // For a block that is erased already, the command only shows the present state.
  if (!allowUnsearched && list.erasedIndex === 0) {
    for await (const _step of stepsOf((signal) => refuseUnsearched(parts, cid, unasked, { signal }), signal))
      if (performance.now() - beganMs > SILENCE_MS) yield NO_NEWS
  }
  if (!list.isComplete) await list.extend(parts.readBlocks, signal)

  await confirm?.()
  const roots = [...found.keys()]
  await erasures.begin(request, roots.slice(0, MAX_CIDS), call)
  await list.store(erasures, call)
  const index = await endClaims(erasures, list, roots, false, call)
  const removed = [...found.values()].filter(({ claims, names }) => claims.length + names.length > 0)
  for (let at = 0; at < removed.length; at += MAX_CIDS) yield { ...NO_NEWS, removed: removed.slice(at, at + MAX_CIDS) }
  yield* awaitPeers(parts, cid, index, signal)
}

/** @returns the `erasedIndex` afterwards */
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

/** The CIDs under which files with this block are usually pinned. */
function spellingsOf(text: CidString): CidString[] {
  const { multihash, code } = parseCid(text)
  const cids: CID[] = [code, DAG_PB, RAW].map((codec) => CID.createV1(codec, multihash))
  if (multihash.code === SHA2_256 && multihash.size === 32) cids.push(CID.createV1(DAG_PB, multihash).toV0())
  return [...new Set(cids.map(String))]
}

async function* awaitPeers(
  parts: EraseComponents,
  cid: CidString,
  committedIndex: number,
  signal: AbortSignal
): AsyncGenerator<ErasureReport> {
  const hash = hashOfCid(cid)
  // A peer that finds further pins erases again, and then all must.
  const latestIndex = (): number =>
    Math.max(committedIndex, parts.denials.blocks().find((block) => hashOfCid(block.cid) === hash)?.erasedIndex ?? 0)
  const members = parts.members.list()
  const beganMs = performance.now()
  const answers = new Map<PeerIdString, Progress & { readonly index: number }>()
  const isOpen = ({ id, storing }: Member): boolean => {
    const { state, index = 0 } = answers.get(id) ?? {}
    if (state === 'working') return storing === undefined || performance.now() - beganMs < STORING_PATIENCE_MS
    return state === undefined || (state === 'erased' && index < latestIndex())
  }
  for (let open = members; open.length > 0; ) {
    const index = latestIndex()
    await Promise.all(
      open.map(async (member) => answers.set(member.id, { ...(await ask(parts, member, cid, index, signal)), index }))
    )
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
    return await rpc.call(member.id, rpcMethods.erasures.progress, { cid, index }, { signal, timeoutMs: ASK_MS })
  } catch (error) {
    signal.throwIfAborted()
    const why = ['forbidden', 'unknown-method'].includes(String(errorCode(error)))
      ? 'it is starting, or runs a release that cannot erase. It erases when it can'
      : `it does not answer, and erases when it returns (${errorMessage(error)})`
    return { state: 'failed', why }
  }
}
