/**
 * Finds the public pins that share blocks with a private tree, for `doctor`. A pin from before the cluster had private
 * content may be a snapshot that nobody meant to publish, so all of its blocks are searched. A later pin was published
 * on purpose, unless it renews such a snapshot. It is therefore reported only if its root is a folder of a tree.
 */

import { type AbortOptions, Deadline, errorMessage, orUndefined, pause, Tasks } from '@quorate/base'
import { isPrivate, MAX_PUBLISHED_PINS, type Pin, type PublishedPin, type PublishedPins } from '@quorate/client/api'
import {
  DAG_PB,
  inlineBytes,
  isEmptyBlock,
  isLeafCodec,
  MultihashSet,
  NodeSet,
  packCid,
  packedLinksOf,
  parseCid,
  readNode,
  unpackCid
} from '@quorate/ipfs/dag'
import type { BlockReader, Members } from '@quorate/ports'
import type { VisibilitySurvey } from '../../pins/copies/visibility-survey.ts'
import { OPERATORS, ownerClaimant, ownerOf } from '../../state/pins/claims.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

type Cid = ReturnType<typeof parseCid>

export const publishedLimits = {
  /** How long a request waits. `doctor` waits six seconds for the answer. */
  waitMs: 3000,
  /** How long the search continues after its request. */
  searchMs: 600_000,
  /** How long the result of such a search is kept for the next request. */
  keepMs: 3_600_000,
  /** The most blocks in each of the three sets and on the stack of a walk, which together take about 100 MB. */
  blocks: 500_000
}
const BLOCKS_AT_ONCE = 256

export interface PublishedSearchComponents {
  readonly state: Pick<PinsetState, 'policy' | 'trees' | 'list' | 'get' | 'claims' | 'owners'>
  readonly blocks: BlockReader
  readonly members: Pick<Members, 'list'>
  readonly survey: Pick<VisibilitySurvey, 'of'>
}

/** Runs one search at a time. */
export class PublishedSearches {
  readonly #parts: PublishedSearchComponents
  readonly #tasks = new Tasks()
  /** The search whose result no request has got yet. */
  #last: { readonly search: Search; readonly ended: AbortSignal; readonly beganAtMs: number } | undefined

  constructor(components: PublishedSearchComponents) {
    this.#parts = components
  }

  /** Implements `TreesApi.published`. */
  async published({ signal }: AbortOptions = {}): Promise<PublishedPins> {
    if (this.#last === undefined || performance.now() - this.#last.beganAtMs > publishedLimits.keepMs) {
      const [search, ended] = [new Search(this.#parts), new AbortController()]
      this.#last = { search, ended: ended.signal, beganAtMs: performance.now() }
      this.#tasks.run((stopping) => search.run(stopping).finally(() => ended.abort()))
    }
    const { search, ended } = this.#last
    await pause(publishedLimits.waitMs, AbortSignal.any([ended, ...(signal ? [signal] : [])]))
    signal?.throwIfAborted()
    if (ended.aborted && this.#last?.search === search) this.#last = undefined
    const unfinished = ended.aborted ? search.failure : 'the search continues. Ask again in ten minutes'
    // A pin may have been withdrawn since a long search has found it.
    const present = await Promise.all(search.found.map(({ cid }) => this.#parts.state.get(cid)))
    const pins = search.found.filter((_, at) => present[at] !== undefined && !isPrivate(present[at]))
    return { pins, unfinished: search.hasOldPins ? unfinished : '' }
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }
}

class Search {
  readonly found: PublishedPin[] = []
  hasOldPins = false
  /** Why the search is incomplete. Empty if it is complete. */
  failure = ''
  readonly #parts: PublishedSearchComponents
  readonly #beganAtMs: number

  constructor(components: PublishedSearchComponents) {
    this.#parts = components
    this.#beganAtMs = components.state.policy()?.beganAtMs ?? Infinity
  }

  /** Never rejects. */
  async run(stopping: AbortSignal): Promise<void> {
    const roots = [...this.#parts.state.trees().values()].flatMap(({ current, isPublic }) =>
      current === undefined || isPublic ? [] : parseCid(current.outer ?? current.root)
    )
    using long = new Deadline(publishedLimits.searchMs, stopping)
    try {
      let hasPins = false
      for await (const { timestampMs } of roots.length === 0 ? [] : this.#publicPins(long.signal)) {
        hasPins = true
        this.hasOldPins = timestampMs < this.#beganAtMs
        if (this.hasOldPins) break
      }
      // Without old pins, the result is not worth a long walk.
      using short = new Deadline(publishedLimits.waitMs, long.signal)
      if (hasPins) await this.#search(roots, this.hasOldPins ? long.signal : short.signal)
    } catch (error) {
      this.failure = long.signal.aborted ? 'the search has reached its time limit' : errorMessage(error)
    }
  }

  async *#publicPins(signal: AbortSignal): AsyncGenerator<Pin> {
    for await (const pin of this.#parts.state.list({ signal }))
      if (!isPrivate(pin) && (pin.type === 'pin' || pin.type === 'meta-pin')) yield pin
  }

  async #search(roots: readonly Cid[], signal: AbortSignal): Promise<void> {
    const exposed = await this.#exposedBlocks(roots, signal)
    /** The nodes below which no block is exposed. */
    let clean = new NodeSet()
    const reaches = async (root: Cid): Promise<boolean> => {
      for await (const cids of this.#walk([root], clean, signal)) {
        if (!cids.some((cid) => exposed.has(cid))) continue
        clean = new NodeSet()
        return true
      }
      return false
    }
    for await (const { cid } of exposed.size === 0 ? [] : this.#publicPins(signal)) {
      const root = parseCid(cid)
      // Other claimants, such as names and mirrors, publish on purpose or follow another datacenter.
      for (const { claimant, pin } of (await this.#parts.state.claims(cid))?.claims ?? []) {
        const owner = ownerOf(claimant) ?? ''
        if (isPrivate(pin) || claimant !== (owner === '' ? OPERATORS : ownerClaimant(owner))) continue
        const isOld = pin.timestampMs < this.#beganAtMs
        const isShared = exposed.has(root)
          ? isOld || (await this.#isFolder(root, signal))
          : isOld && pin.mode === 'recursive' && (await reaches(root))
        if (!isShared) continue
        if (this.found.length === MAX_PUBLISHED_PINS) throw new Error(`more than ${MAX_PUBLISHED_PINS} pins were found`)
        const named = owner === '' ? pin : (await this.#parts.state.owners.pin(owner, cid))?.pin
        this.found.push({ cid, name: named?.name ?? '', owner, isOld })
      }
    }
  }

  /** Returns the blocks of the trees that are public on a member, or may be. */
  async #exposedBlocks(roots: readonly Cid[], signal: AbortSignal): Promise<MultihashSet> {
    const { survey, members } = this.#parts
    const exposed = new MultihashSet()
    const holders = members.list().filter(({ holdsPins, storing }) => holdsPins && storing === undefined).length
    const look = async (cid: Cid): Promise<void> => {
      if (inlineBytes(cid) !== undefined || isEmptyBlock(cid)) return
      const { visibility, answered } = await survey.of(cid.toString(), { signal })
      // A member that is down, or has Kubo, cannot say which blocks it gives away.
      if (visibility === 'public' || answered.size < holders) exposed.add(cid)
    }
    for await (const cids of this.#walk(roots, new NodeSet(), signal)) {
      await Promise.all(cids.map(look))
      if (exposed.size < publishedLimits.blocks) continue
      this.failure = `only the first ${publishedLimits.blocks} blocks of the trees were compared`
      break
    }
    return exposed
  }

  /** Yields the blocks of DAGs in groups, without the nodes in `seen`. It does not read raw blocks. */
  async *#walk(roots: readonly Cid[], seen: NodeSet, signal: AbortSignal): AsyncGenerator<readonly Cid[]> {
    const stack = roots.map(packCid)
    while (stack.length > 0) {
      signal.throwIfAborted()
      if (seen.size > publishedLimits.blocks) seen.clear()
      const cids = stack
        .splice(-BLOCKS_AT_ONCE)
        .map(unpackCid)
        .filter((cid) => isLeafCodec(cid) || seen.add(cid))
      yield cids
      const nodes = cids.filter((cid) => !isLeafCodec(cid))
      for await (const { cid, bytes } of this.#read(nodes, signal)) {
        if (bytes === undefined) this.failure = `no member has sent the block ${cid}`
        else if (stack.length > publishedLimits.blocks) this.failure = `the folders around ${cid} are too large`
        else for (const link of orUndefined(() => packedLinksOf(cid, bytes)) ?? []) stack.push(link)
      }
    }
  }

  async *#read(cids: readonly Cid[], signal: AbortSignal): ReturnType<BlockReader['read']> {
    const stored: Cid[] = []
    for (const cid of cids) {
      const bytes = inlineBytes(cid)
      if (bytes === undefined) stored.push(cid)
      else yield { cid, bytes }
    }
    if (stored.length > 0) yield* this.#parts.blocks.read('walk', stored, signal)
  }

  async #isFolder(cid: Cid, signal: AbortSignal): Promise<boolean> {
    for await (const { bytes } of cid.code === DAG_PB ? this.#read([cid], signal) : []) {
      const node = bytes && (await readNode({ read: async () => bytes }, cid))
      return node !== undefined && !(node instanceof Uint8Array) && node.type === 'directory'
    }
    return false
  }
}
