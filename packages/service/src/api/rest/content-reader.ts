/**
 * Resolves a content path for one request of the REST API, and provides the blocks below it. It applies the rules that
 * all routes for reading content share: the deny list, the read budget, and that nothing is fetched from the IPFS
 * network on an owner's behalf.
 */

import type { ServerResponse } from 'node:http'
import { BoundedMap } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type ContentPath,
  formatContentPath,
  PinNotFoundError,
  parseContentPath
} from '@quorate/client/api'
import { BlockLocator } from '@quorate/gateway'
import { codeOf, type DeniedPathsComponents, readBudget, readingAlong, refusePath } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import {
  type Allowance,
  type BlockSource,
  followPath,
  givingUp,
  noting,
  parseCid,
  ReadGuard,
  readableBlocks,
  withoutFetching
} from '@quorate/ipfs/dag'
import type { CatCall, ClusterPeer } from '@quorate/ports'
import { ASK_AFTER_MS, isLostBlock, lostBlockError, replacedBlockError } from '@quorate/rules'
import type { CID } from 'multiformats/cid'

/** How often a read that waits for a block checks whether that block belongs to a lost tree. */
const CHECK_MS = 2500
const MAX_TREE_ROOTS = 20_000

const treeKey = (root: string, owner = ''): string => `${root}/${owner}`

export interface ContentReaderComponents extends DeniedPathsComponents {
  readonly peer: Pick<ClusterPeer, 'blocks' | 'pins'>
  readonly connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>
}

/** One request's share of the read budget, and a signal that also aborts when the budget ends the request. */
export interface Admitted {
  readonly allowance: Allowance
  readonly signal: AbortSignal
}

export interface ReadRequest {
  readonly path: string
  /** The owner for whom the request reads, or undefined for an operator. */
  readonly owner: string | undefined
  /**
   * True if the cluster is known to store the content, as it does a tree. A block that no member sends then means that
   * the holders are down, which a caller must not mistake for a path that does not exist.
   */
  readonly isStored?: boolean
  /**
   * What the request does with the end of the path. `entry` needs a file, a folder or a whole document. `block` and
   * `car` also accept a path to a value inside a document. `car` sends the blocks that lead to the end of the path too.
   */
  readonly reads: 'entry' | 'block' | 'car'
  readonly response: ServerResponse
  readonly signal: AbortSignal
}

export interface OpenContent extends Admitted {
  /** The `/ipfs/` path, after any IPNS name has been resolved. */
  readonly path: ContentPath
  readonly cid: CID
  /** For a CAR file, the blocks that were read to get from the root of the path to `cid`. */
  readonly above: readonly CID[]
  readonly blocks: BlockSource
  /** Returns the same blocks for reads that should give up earlier than the request. */
  blocksUntil(signal: AbortSignal): BlockSource
  /** @throws {ApiError} `content-denied` if a denylist file denies the path that these names form below the folder */
  refuseEntry(...names: string[]): void
}

export class ContentReader {
  readonly #parts: ContentReaderComponents
  /**
   * The versions of trees whose `/ipfs/` paths this peer has given to callers. `cat`, `get` and the web page read
   * through such a path, and once the version has been replaced, the pinset cannot tell that only members ever had it.
   * Each owner has separate entries, so that no owner learns what is in the tree of somebody else.
   */
  readonly #treeRoots = new BoundedMap<string, true>(MAX_TREE_ROOTS)
  /** Reads a block from the other members, without storing it. */
  readonly elsewhere: NonNullable<CatCall['elsewhere']>

  constructor(parts: ContentReaderComponents, stopping: AbortSignal) {
    this.#parts = parts
    const locator = new BlockLocator(parts.peer.blocks, stopping)
    this.elsewhere = (cid, signal) => locator.get(parseCid(cid), signal)
  }

  /** Notes that the root of an `/ipfs/` path is a version of a tree, or of one of its folders. */
  noteTree(path: string, owner: string | undefined): void {
    this.#treeRoots.set(treeKey(parseContentPath(path).root, owner), true)
  }

  /** Whether a path is known to lead into a version of a tree, which only `open` gives up when it is collected. */
  isOfTree(path: string, owner: string | undefined): boolean {
    return this.#treeRoots.has(treeKey(parseContentPath(path).root, owner))
  }

  /** Opens the request's share of the read budget, and waits for its turn if the budget is short. */
  async admit(path: string, response: ServerResponse, outer: AbortSignal): Promise<Admitted> {
    const allowance = readBudget.open(response)
    const signal = AbortSignal.any([outer, allowance.controller.signal])
    allowance.root = path
    if (readBudget.isShort) await readBudget.enter(allowance, signal)
    return { allowance, signal }
  }

  /** @throws {ApiError} `content-not-found` if the path does not exist, or `content-denied` */
  async open(request: ReadRequest): Promise<OpenContent> {
    const { denyList, connector } = this.#parts
    const spellings = await this.#resolveName(parseContentPath(request.path), request.signal)
    const path = spellings.at(-1)!
    const { allowance, signal } = await this.admit(request.path, request.response, request.signal)
    const plain = new ReadGuard(denyList)
    // A rule in a denylist file can allow one path below a denied root. That exception does not apply to a CAR file,
    // because a CAR file also contains the blocks that lead to the path.
    const guard = request.reads === 'car' ? plain : plain.along(path)
    const node = guard === plain ? connector : readingAlong(connector, path)
    const { pins, blocks: members } = this.#parts.peer
    const isByCid = request.isStored !== true
    const key = treeKey(path.root, request.owner)
    let isOfTree = !isByCid || this.#treeRoots.has(key)
    if (isOfTree) this.#treeRoots.set(key, true)
    // Without a server, a client cannot read the pinset, and the holders are probably down too.
    const isUnpinned = (): Promise<boolean> =>
      pins.claims(path.root, { signal }).then(
        ({ claims }) => claims.length === 0,
        (error: unknown) => error instanceof PinNotFoundError
      )
    const elsewhere: typeof this.elsewhere = async (cid, until) => {
      const bytes = await this.elsewhere(cid, until).catch((error: unknown) => {
        throw isByCid || codeOf(error) !== 'ipfs-timeout' ? error : lostBlockError(cid)
      })
      if (bytes !== undefined || !isOfTree) return bytes
      if (await isUnpinned()) throw members.skipsMembers?.() ? lostBlockError(cid) : replacedBlockError(cid, isByCid)
      if (isByCid) return undefined
      throw lostBlockError(cid)
    }
    const whyHopeless: Parameters<typeof givingUp>[3] = async (cid, waitedMs, call) => {
      const isGone = await isUnpinned()
      if (!isGone && isByCid) {
        // A former root of a tree may have been pinned since, with a provider outside the cluster.
        const claims = await pins.claims(path.root, call).then(
          (found) => found.claims.filter(({ holder }) => holder !== 'trash' && holder !== 'owner-trash'),
          () => []
        )
        if (claims.length > 0) isOfTree = claims.some(({ holder }) => holder === 'tree')
      }
      if (isOfTree && !(await isLostBlock(node, cid, waitedMs, call))) return undefined
      if (isOfTree) {
        if (!isGone || members.skipsMembers?.()) return lostBlockError(cid)
        // A member that has just gone down still counts as alive, so only an answer from all members is proof.
        return await this.elsewhere(cid, call.signal).then(
          (bytes) => (bytes === undefined ? replacedBlockError(cid, isByCid) : lostBlockError(cid)),
          () => lostBlockError(cid)
        )
      }
      // The path may come from another peer, or name any other content that has been collected.
      const isOutOfReach = isGone && waitedMs >= ASK_AFTER_MS && (await node.embedded?.isOutOfReach?.(cid, call))
      const message = `no peer has the block ${cid}, and ${path.root} is not pinned. If it was a folder of a tree, the folder has changed. Download it again`
      return isOutOfReach ? new ApiError('content-not-found', message) : undefined
    }
    const blocksUntil = (until: AbortSignal): BlockSource => {
      const source =
        request.owner !== undefined
          ? withoutFetching(node, elsewhere, until)
          : givingUp(node, until, CHECK_MS, whyHopeless)
      return readableBlocks(source, until, undefined, allowance, guard)
    }
    const blocks = blocksUntil(signal)
    const above: CID[] = []
    const onPath = request.reads === 'car' ? noting(blocks, above) : blocks
    const walked = await followPath(parseCid(path.root), path.segments, onPath)
    const cid = walked.cids.at(-1)!
    guard.check(cid)
    if (walked.rest.length > 0 && request.reads === 'entry')
      throw new BadRequestError(`${formatContentPath(path)} is a value inside ${cid}, and not a link. Ask for that CID`)
    const refuseEntry = (...names: string[]): void => {
      for (const spelling of spellings) refusePath(denyList?.get(), spelling, names)
    }
    return { path, cid, above, blocks, blocksUntil, refuseEntry, allowance, signal }
  }

  /**
   * Returns the path as it reads with each IPNS name in a chain of names, and finally as an `/ipfs/` path. A denylist
   * file may deny any of these.
   */
  async #resolveName(asked: ContentPath, signal: AbortSignal): Promise<ContentPath[]> {
    const { denyList, names } = this.#parts
    const spellings: ContentPath[] = []
    const add = (start: ContentPath, below = asked.segments): void => {
      refusePath(denyList?.get(), start, below)
      spellings.push({ ...start, segments: [...start.segments, ...below] })
    }
    if (asked.namespace !== 'ipns') add({ ...asked, namespace: 'ipfs' }, [])
    else if (names === undefined) throw new ApiError('content-not-found', 'this peer does not resolve IPNS names')
    else {
      add(asked, [])
      const { root, segments } = await names.resolve(asked.root, { signal, isFresh: true, onName: (name) => add(name) })
      add({ namespace: 'ipfs', root, segments })
    }
    return spellings
  }
}
