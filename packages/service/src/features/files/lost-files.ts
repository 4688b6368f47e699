/**
 * Finds the files of a tree that have lost a block on every holder. No version with such a file can get its copies, so
 * the tree cannot change until the file is gone. The leader's queue and `repair` search for them while they wait.
 */

import { type AbortOptions, orUndefined, pause } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import type { IpfsConnector, TreeEdit } from '@quorate/ipfs'
import { DAG_PB, inlineBytes, localBlock, NodeSet, PbNode, parseCid, UnixFsBlock, unpackCid } from '@quorate/ipfs/dag'
import { LOST_TREE_ADVICE } from '@quorate/rules'
import { nameOfPeer } from '../../cluster/peer-names.ts'
import { awaitedStatus } from '../../pins/copies/ask.ts'
import { holdersIn, onlyStores } from '../../pins/holders.ts'
import type { TreeRoots } from '../../state/trees/stored-tree.ts'
import type { PeerParts } from '../feature.ts'
import { MAX_LOST_FILES, treeMethods } from './calls.ts'
import { MissingCopiesError } from './copies.ts'

type Cid = ReturnType<typeof parseCid>

export interface LostFile {
  /** The path in the tree, or in its folder of removed files if `isRemoved`. */
  readonly path: string
  readonly isRemoved: boolean
  readonly cid: CidString
  /** The first of its blocks that is lost. */
  readonly block: CidString
  /** Set for a sharded folder that has lost one shard. The entries in its other shards can still be read. */
  readonly isPartial: boolean
}

/** A wait that is still running after this time starts the first search. The pauses then double. */
const FIRST_SEARCH_MS = 2000
export const SEARCH_MS = 600_000
/** Limits the memory of a search. No edit can name a deeper path. */
const MAX_DEPTH = 2100
/** A link takes more bytes than this. So a chunk whose DAG exceeds its content by less has no links. */
const LINK_BYTES = 34
const NAMED_FILES = 5
const ENDED = new Error('the wait has ended')

export function describeLoss({ path, block, isRemoved }: LostFile): string {
  const file = `${isRemoved ? 'the removed file ' : ''}${JSON.stringify(path)}`
  return `no holder has the block ${block} of ${isRemoved && path === '/' ? 'the folder of removed files' : file}`
}

export class LostFilesError extends MissingCopiesError {
  readonly files: readonly LostFile[]

  constructor(files: readonly LostFile[]) {
    const named = files.some(({ isRemoved }) => !isRemoved) ? files.filter(({ isRemoved }) => !isRemoved) : files
    const more = named.length > NAMED_FILES ? [`${named.length - NAMED_FILES} more files are damaged`] : []
    const causes = [...named.slice(0, NAMED_FILES).map(describeLoss), ...more].join(', and ')
    const remedy =
      'Upload the same content again, or remove all damaged files with `quorate-ctl files repair --remove-lost`'
    super(`nothing was changed, because ${causes}. ${remedy}`, [])
    this.files = files
  }
}

/** Returns the edits that remove these files, unless they have changed. */
export const removalsOf = (files: readonly LostFile[]): TreeEdit[] =>
  files.map(({ path, cid }) => ({ op: 'rm', path, ifCid: cid, force: true }))

/**
 * Lists the entries of a version that are incomplete on this node. It does not read the chunks of files.
 *
 * @param call - blocks for which `isErased` is true count as missing, even if they have not been wiped yet
 */
export async function listIncomplete(
  connector: IpfsConnector,
  { root, outer }: TreeRoots,
  { isErased, ...call }: Required<AbortOptions> & { readonly isErased?: (cid: Cid) => boolean }
): Promise<LostFile[]> {
  const found: LostFile[] = []
  const intact = new NodeSet()
  const note = (names: readonly string[], entry: Cid, block: Cid): void => {
    const path = `/${names.slice(outer === undefined ? 0 : 1).join('/')}`
    const isRemoved = outer !== undefined && names[0] !== 'files'
    found.push({ path, isRemoved, cid: entry.toString(), block: block.toString(), isPartial: false })
  }

  /** Visits a block of the file or folder `entry`. @returns whether everything below the block is stored */
  async function visit(
    cid: Cid,
    entry: Cid,
    names: readonly string[],
    depth: number,
    isLeaf = false
  ): Promise<boolean> {
    call.signal.throwIfAborted()
    if (intact.has(cid) || depth > MAX_DEPTH) return true
    if (isErased?.(cid) === true) {
      note(names, entry, cid)
      return false
    }
    const isUnread = isLeaf || cid.code !== DAG_PB
    if (isUnread && (await connector.embedded?.hasStored?.(cid, call))) return true
    const bytes = inlineBytes(cid) ?? (await localBlock(connector, cid.toString(), call))
    if (bytes === undefined) note(names, entry, cid)
    if (bytes === undefined || isUnread) return bytes !== undefined
    const block = orUndefined(() => new UnixFsBlock(cid, bytes))
    const { type, blockSizes = [], links: node = new PbNode(bytes) } = block ?? {}
    let isIntact = true
    for (let at = 0; at < node.linkCount && found.length < MAX_LOST_FILES; at++) {
      const [child, name] = [unpackCid(node.link(at)), block?.entryName(at)]
      if (type !== 'directory') {
        const isChunk = at < blockSizes.length && node.size(at) - blockSizes[at]! < LINK_BYTES
        if (!(await visit(child, entry, names, depth + 1, isChunk))) return false
      } else if (name) isIntact = (await visit(child, child, [...names, name], depth + 1)) && isIntact
      else if (!(await visit(child, entry, names, depth + 1))) {
        isIntact = false
        const last = found.at(-1)!
        if (last.block === child.toString()) found[found.length - 1] = { ...last, isPartial: true }
      }
    }
    if (isIntact) intact.add(cid)
    return isIntact
  }
  const top = parseCid(outer ?? root)
  await visit(top, top, [], 0)
  // The state names both roots, so the files can be searched even if the outer root is lost.
  if (outer !== undefined && found[0]?.block === outer) await visit(parseCid(root), parseCid(root), ['files'], 1)
  return found
}

/** Returns those of the blocks that this node lacks. It rejects if they may still turn up on its disks. */
async function lackingOf(connector: IpfsConnector, blocks: readonly CidString[], call: AbortOptions) {
  const disks = (await connector.embedded?.disks?.(call)) ?? []
  if (disks.some(({ state }) => state === 'missing')) throw new Error('a disk is missing')
  if (await connector.embedded?.hasLostIndex?.(call)) {
    const check = (await connector.embedded!.workers(call)).find(({ name }) => name === 'index')
    if (check?.state !== 'idle' || check.finishedAtMs === undefined)
      throw new Error('the index of blocks was lost, and is still being rebuilt')
  }
  const lacking: CidString[] = []
  for (const cid of blocks) if ((await localBlock(connector, cid, call)) === undefined) lacking.push(cid)
  return lacking
}

/** Registers the handlers of the calls that a search makes to the holders. */
export function answerSearches({ rpc, connector }: Pick<PeerParts, 'rpc' | 'connector'>): void {
  rpc.handle(treeMethods.incomplete, async (roots, { signal }) => ({
    files: JSON.stringify(await listIncomplete(connector, roots, { signal }))
  }))
  rpc.handle(treeMethods.lacking, async ({ blocks }, { signal }) => ({
    blocks: await lackingOf(connector, blocks, { signal })
  }))
}

export interface LossSearch {
  /** The current version of the tree. Nothing is searched as long as one of the holders has all of it. */
  readonly current: TreeRoots
  /** The version to search. */
  readonly version: TreeRoots
  /** Every peer that may have blocks of either version. The first full member among them searches its copy. */
  readonly holders: readonly PeerIdString[]
}

/** Returns the files that all holders lack. It rejects if a holder does not answer, because that one may have them. */
export async function findLost(
  parts: Pick<PeerParts, 'id' | 'rpc' | 'tracker' | 'connector' | 'members'>,
  { current, version: { root, outer }, holders }: LossSearch,
  signal: AbortSignal
): Promise<readonly LostFile[]> {
  const { id, rpc, connector, members } = parts
  const call = { signal, timeoutMs: SEARCH_MS }
  const statusOf = awaitedStatus(parts, current.outer ?? current.root)
  const answers = await Promise.all(holders.map((peer) => statusOf(peer, signal)))
  const searcher = holders.find((peer) => members.list().some((one) => one.id === peer && !one.storing))
  if (searcher === undefined || answers.some(({ status }) => status === 'pinned')) return []
  let files: readonly LostFile[] =
    searcher === id
      ? await listIncomplete(connector, { root, outer }, call)
      : JSON.parse((await rpc.call(searcher, treeMethods.incomplete, { root, outer }, call)).files)
  for (const peer of holders) {
    const blocks = files.map(({ block }) => block)
    const lacking = new Set(
      peer === id
        ? await lackingOf(connector, blocks, call)
        : (await rpc.call(peer, treeMethods.lacking, { blocks }, call)).blocks
    )
    files = files.filter(({ block }) => lacking.has(block))
  }
  return files
}

/**
 * Like `findLost`, but it also asks the other full members that hold pins. Repair moves a tree away from a peer that is
 * down even if that peer has the only copy, and the state does not record former holders.
 *
 * @param arriving - blocks that are on their way to the holders, and so are not lost
 * @throws {MissingCopiesError} if only a peer that is down may have a file. It must then not be given up
 */
export async function findLostEverywhere(
  parts: Parameters<typeof findLost>[0] & { readonly isAlive: (peer: PeerIdString) => boolean },
  search: LossSearch,
  arriving: ReadonlySet<CidString>,
  signal: AbortSignal
): Promise<readonly LostFile[]> {
  const others = holdersIn(parts.members).flatMap(({ id, storing }) => (storing === undefined ? id : []))
  const peers = new Set([...search.holders, ...others])
  const { up = [], down = [] } = Object.groupBy(peers, (peer) => (parts.isAlive(peer) ? 'up' : 'down'))
  // Only a holder fetches the tree, so the copy of another peer does not show what is missing.
  if (!search.holders.some((peer) => up.includes(peer) && !onlyStores(parts.members, peer))) return []
  const found = await findLost(parts, { ...search, holders: up }, signal)
  const lost = found.filter(({ block }) => !arriving.has(block))
  if (lost.length === 0 || down.length === 0) return lost
  const names = down.map((peer) => nameOfPeer(peer)).join(', ')
  throw new MissingCopiesError(
    `nothing was changed, because ${describeLoss(lost[0]!)}, unless it is one that is down: ${names}. ${LOST_TREE_ADVICE}. ` +
      'To give up a peer that will not return, run `quorate-ctl peers rm --allow-loss`',
    []
  )
}

/**
 * Runs a wait for copies, and ends it early if it is hopeless.
 *
 * @throws {LostFilesError} if `find` returns any file before the wait has succeeded
 * @throws {MissingCopiesError} if `find` throws one. Its other errors are ignored
 */
export async function unlessLost<T>(
  wait: (signal: AbortSignal) => Promise<T>,
  find: (signal: AbortSignal) => Promise<readonly LostFile[]>,
  outer: AbortSignal
): Promise<T> {
  const [ended, failed] = [new AbortController(), new AbortController()]
  const signal = AbortSignal.any([outer, ended.signal])
  const search = async (): Promise<void> => {
    for (let ms = FIRST_SEARCH_MS; await pause(ms, failed.signal); ms *= 2) {
      const files = await find(signal).catch((error: unknown) =>
        error instanceof MissingCopiesError ? Promise.reject(error) : []
      )
      if (files.length > 0) throw new LostFilesError(files)
    }
  }
  const [waiting, searching] = [wait(signal), search()]
  try {
    return await Promise.race([waiting, searching.then(() => waiting)])
  } catch (error) {
    // A search that is under way may still find the cause.
    failed.abort(ENDED)
    if (error instanceof MissingCopiesError) await searching
    throw error
  } finally {
    failed.abort(ENDED)
    ended.abort(ENDED)
  }
}
