/**
 * Commits erasures on a server (`state/takedown/erase-ops.ts`), and works out which claims each erasure removes.
 */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type CidString, checkDenial, type Pin } from '@quorate/client/api'
import type { DenialRequest, ErasedBlocks, ErasureEnd, ErasureLog } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { listShards } from '../../../pins/shards/shard-list.ts'
import { claimOf, ownerClaimant, ownerOf, rootClaimant, UPLOAD } from '../../../state/pins/claims.ts'
import { SHARD_OF } from '../../../state/pins/marks.ts'
import { isPart } from '../../../state/pins/removed-pin.ts'
import type { ClaimRemoval } from '../../../state/takedown/erase-ops.ts'
import { protectedMessage } from '../../../state/takedown/erase-writes.ts'
import { hashOfCid, newDenial } from '../../../state/takedown/stored-denial.ts'
import type { PeerParts, ServerParts } from '../../feature.ts'
import { commitDenial } from '../deny/denial-log.ts'

/**
 * Maximum size of the claim removals in one command, which is half the size limit of a log entry.
 *
 * The limit is large so that a sharded root and all its shards are usually removed by one command. Shards are found by
 * following a chain of references from the root. An interruption between two commands would leave that chain broken,
 * and a repeated erasure might then not find the remaining shards.
 */
const COMMAND_CHARACTERS = 512 * 1024

type LocalErasuresComponents = Pick<PeerParts, 'connector'> &
  Pick<ServerParts, 'consensus' | 'state' | 'pins' | 'shards'>

interface Removals {
  readonly endings: ClaimRemoval[]
  /**
   * For each erased root, the shards that another root in the trash also needs. They are not erased, but move to the
   * trash, as they do after an ordinary unpin.
   */
  readonly shared: readonly (readonly [root: CidString, shards: readonly Pin[]])[]
}

export class LocalErasures implements ErasureLog {
  readonly #parts: LocalErasuresComponents

  constructor(components: LocalErasuresComponents) {
    this.#parts = components
  }

  async begin(request: DenialRequest, roots: readonly CidString[], call: AbortOptions): Promise<void> {
    checkDenial({ ...request, reason: request.reason || 'none' })
    const [endings] = split((await this.#endingsOf(roots, [], call)).endings)
    await commitDenial(
      this.#parts,
      { kind: 'erase-begin', denial: newDenial(request, clusterClock.now()), endings },
      call
    )
  }

  async addBlocks(erased: CidString, blocks: readonly Uint8Array[], call: AbortOptions): Promise<void> {
    await commitDenial(this.#parts, { kind: 'erase-list', erased, blocks }, call)
  }

  async end(
    erased: CidString,
    roots: readonly CidString[],
    { shards, ...how }: ErasureEnd,
    call: AbortOptions
  ): Promise<number> {
    // Shards that were imported are at first claimed by the operators instead of by their roots. Transfer those claims
    // to the roots now. Otherwise removing a root's claims would leave its shards pinned.
    if (roots.length > 0) await this.#parts.shards.settle(call)
    const { endings: all, shared } = await this.#endingsOf(roots, shards, call)
    for (const endings of split(all)) await commitDenial(this.#parts, { kind: 'erase', erased, endings, ...how }, call)
    for (const [root, list] of shared) await this.#parts.shards.finish(root, list, { ...call, by: 'erase' })
    // The peers may have wiped while those shards were still pinned, so they must look again.
    if (shared.length > 0)
      await commitDenial(this.#parts, { kind: 'erase', erased, endings: [], ...how, isRepeat: true }, call)
    return this.#parts.state.denials.all.get(hashOfCid(erased))?.erasedIndex ?? 0
  }

  async *listed(cid: CidString, call: AbortOptions): AsyncGenerator<ErasedBlocks> {
    const { denials } = this.#parts.state
    const { erasedIndex = 0, isComplete = false, chunkCount = 0 } = denials.all.get(hashOfCid(cid)) ?? {}
    yield { erasedIndex, isComplete, blocks: [] }
    for (let number = 0; number < chunkCount; number++) {
      call.signal?.throwIfAborted()
      const blocks = await denials.chunk(cid, number)
      if (blocks === undefined) throw new ApiError('denial-not-found', `${cid} was allowed again meanwhile`)
      yield { erasedIndex, isComplete, blocks }
    }
  }

  /**
   * Lists the claims that an erasure must remove for the roots in `found`.
   *
   * @throws {ApiError} `pin-protected`
   */
  async #endingsOf(found: readonly CidString[], uploaded: readonly CidString[], call: AbortOptions): Promise<Removals> {
    const { state, pins } = this.#parts
    await pins.refresh('linearizable', call)
    const roots = new Set(found)
    const { endings, shared } = await this.#withSharded(roots, uploaded, call)
    for (const cid of roots) {
      const { claims = [] } = (await state.claims(cid)) ?? {}
      for (const owner of new Set(claims.flatMap(({ claimant }) => ownerOf(claimant) ?? [])))
        endings.push({ cid, claimant: ownerClaimant(owner) })
      endings.push({ cid })
    }
    // The claims above do not reveal every owner of a root. An owner may have only a pending request for it, an entry
    // in the trash, or unpinned content that the members have not deleted yet. Scan the owners' records for these three
    // cases.
    for (const part of roots.size === 0 ? [] : (['request', 'removed', 'left'] as const))
      for await (const page of state.owners.having(part, call))
        for (const { cid, owner } of page) if (roots.has(cid)) endings.push({ cid, claimant: ownerClaimant(owner) })
    for (const cid of new Set(endings.map((ending) => ending.cid)))
      if ((await state.withEntry(cid)).pin?.protected === true)
        throw new ApiError('pin-protected', protectedMessage(cid))
    return { endings, shared }
  }

  /**
   * Extends an erasure to whole sharded content. If one of `roots` is a shard, the sharded root that it belongs to is
   * added to `roots`.
   *
   * @param uploaded - the shards of an upload that was refused
   * @returns the removals for the other shards of the sharded roots. Those shards must be removed too, because they may
   *   contain descendants of the erased block
   */
  async #withSharded(roots: Set<CidString>, uploaded: readonly CidString[], call: AbortOptions): Promise<Removals> {
    const { state, shards } = this.#parts
    const endings = uploaded.map((cid): ClaimRemoval => ({ cid, claimant: UPLOAD }))
    /** The sharded roots whose shards must be purged from the trash, including roots that are not pinned any more. */
    const marks = new Set<string | undefined>()
    // Roots that are added to the set during this loop are visited too.
    for (const cid of roots) {
      const [claimed, { entry }] = [await state.claims(cid), await state.withEntry(cid)]
      for (const { type, metadata } of [claimed?.pin ?? [], entry?.pin ?? []].flat())
        if (type !== 'pin') marks.add(type === 'meta-pin' ? cid : metadata[SHARD_OF])
      if (claimed === undefined || !isPart(claimed.pin)) continue
      for (const root of await shards.rootsOf(claimed, call)) roots.add(root)
      for (const shard of (claimOf(claimed, UPLOAD) && (await this.#shardsOf(claimed.pin, call))) ?? [])
        endings.push({ cid: shard.cid, claimant: UPLOAD })
    }
    if (marks.size + endings.length === 0) return { endings, shared: [] }
    const lists: [root: CidString, shards: readonly Pin[] | undefined][] = []
    for await (const page of state.trashPages(call))
      for (const { pin, removedAtMs } of page) {
        if (pin.type === 'meta-pin') lists.push([pin.cid, await this.#shardsOf(pin, { ...call, removedAtMs })])
        // Uploading the same content again gives a root new shards, and the old shards move to the trash. No root
        // references the old shards any more, so find them by the metadata key `SHARD_OF`, which names their root.
        const mark = isPart(pin) ? pin.metadata[SHARD_OF] : undefined
        if (mark !== undefined && marks.has(mark)) endings.push({ cid: pin.cid, claimant: UPLOAD })
      }
    for (const [root, list] of lists) if (list?.some(({ cid }) => roots.has(cid))) roots.add(root)
    for (const root of roots) {
      const { pin } = await state.withEntry(root)
      if (pin?.type === 'meta-pin') lists.push([root, await this.#shardsOf(pin, call)])
    }
    const others = lists.filter(([root]) => !roots.has(root))
    // `others` are the sharded roots in the trash that are not being erased. If the shard list of one of them cannot be
    // read, it is unknown which shards that root needs. Only a list that IPFS Cluster has made can be unreadable, and
    // such shards lack the metadata key `SHARD_OF`. So in that case, every shard without this key is kept.
    const isInDoubt = others.some(([, list]) => list === undefined)
    for (const [root, list = []] of lists.filter(([root]) => roots.has(root)))
      for (const { cid, metadata } of list)
        if (!isInDoubt || SHARD_OF in metadata) endings.push({ cid, claimant: rootClaimant(root) })
    const needed = new Set(others.flatMap(([, list = []]) => list.map(({ cid }) => cid)))
    const shared = lists
      .map(([root, list = []]) => [root, list.filter(({ cid }) => needed.has(cid))] as const)
      .filter(([root, list]) => roots.has(root) && list.length > 0)
    return { endings: endings.filter(({ cid }) => !needed.has(cid)), shared }
  }

  async #shardsOf(root: Pin, call: Parameters<typeof listShards>[2]): Promise<readonly Pin[] | undefined> {
    try {
      return (await listShards(root, this.#parts, call)).shards
    } catch {
      call.signal?.throwIfAborted()
      return undefined
    }
  }
}

/** Returns one list for each command. There is always at least one list. */
function split(endings: readonly ClaimRemoval[]): [ClaimRemoval[], ...ClaimRemoval[][]] {
  const lists: [ClaimRemoval[], ...ClaimRemoval[][]] = [[]]
  let characters = 0
  for (const ending of endings) {
    const length = ending.cid.length + (ending.claimant?.length ?? 0)
    if (characters + length > COMMAND_CHARACTERS) {
      lists.push([])
      characters = 0
    }
    lists.at(-1)!.push(ending)
    characters += length
  }
  return lists
}
