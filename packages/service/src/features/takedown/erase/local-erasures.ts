/**
 * Commits erasures on a server (`state/erase-ops.ts`), and works out which claims each erasure removes. Clients reach
 * it through `remote-erasures.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type CidString, checkDenial, type Pin } from '@quorate/client/api'
import { clusterClock, type DenialRequest, type ErasedBlocks, type ErasureEnd, type ErasureLog } from '@quorate/ports'
import { listShards } from '../../../pins/shards/shard-list.ts'
import { claimOf, ownerClaimant, ownerOf, rootClaimant, UPLOAD } from '../../../state/claims.ts'
import type { ClaimRemoval } from '../../../state/erase-ops.ts'
import { protectedMessage } from '../../../state/erase-writes.ts'
import { SHARD_OF } from '../../../state/marks.ts'
import { isPart } from '../../../state/removed-pin.ts'
import { hashOfCid, newDenial } from '../../../state/stored-denial.ts'
import type { PeerParts, ServerParts } from '../../feature.ts'
import { commitDenial, requireDenials } from '../deny/denial-log.ts'

/**
 * Size limit for the claims in one command, which is half the limit of a log entry. It is large so that a root and its
 * shards are usually removed in the same command, because each shard links to the next.
 */
const COMMAND_CHARACTERS = 512 * 1024

type LocalErasuresComponents = Pick<PeerParts, 'connector'> &
  Pick<ServerParts, 'raft' | 'consensus' | 'state' | 'pins' | 'shards'>

export class LocalErasures implements ErasureLog {
  readonly #parts: LocalErasuresComponents

  constructor(components: LocalErasuresComponents) {
    this.#parts = components
  }

  async begin(request: DenialRequest, roots: readonly CidString[], call: AbortOptions): Promise<void> {
    checkDenial({ ...request, reason: request.reason || 'none' })
    const [endings] = await this.#endingsOf(roots, [], call)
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
    // Settle the shards first. Until then, imported shards are claimed by the operators instead of by their roots.
    if (roots.length > 0) await this.#parts.shards.settle(call)
    for (const endings of await this.#endingsOf(roots, shards, call))
      await commitDenial(this.#parts, { kind: 'erase', erased, endings, ...how }, call)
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
   * Lists the claims that must be removed for the roots that were found.
   *
   * @returns the removals, split into one list for each command. There is always at least one list
   * @throws {ApiError} `pin-protected`
   */
  async #endingsOf(
    found: readonly CidString[],
    uploaded: readonly CidString[],
    call: AbortOptions
  ): Promise<[ClaimRemoval[], ...ClaimRemoval[][]]> {
    const { raft, state, pins } = this.#parts
    await pins.refresh('linearizable', call)
    requireDenials(raft)
    const roots = new Set(found)
    const endings = await this.#withSharded(roots, uploaded, call)
    for (const cid of roots) {
      const { claims = [] } = (await state.claims(cid)) ?? {}
      for (const owner of new Set(claims.flatMap(({ claimant }) => ownerOf(claimant) ?? [])))
        endings.push({ cid, claimant: ownerClaimant(owner) })
      endings.push({ cid })
    }
    // Scan for owners that have only a pending pin, a trash entry or leftover content, because the cluster's pin does
    // not name them.
    for (const part of roots.size === 0 ? [] : (['request', 'removed', 'left'] as const))
      for await (const page of state.owners.having(part, call))
        for (const { cid, owner } of page) if (roots.has(cid)) endings.push({ cid, claimant: ownerClaimant(owner) })
    for (const cid of new Set(endings.map((ending) => ending.cid)))
      if ((await state.withEntry(cid)).pin?.protected === true)
        throw new ApiError('pin-protected', protectedMessage(cid))
    return split(endings)
  }

  /**
   * Handles sharded content. If one of `roots` is a shard, the sharded root that it belongs to is added to `roots`.
   *
   * @param uploaded - the shards of an upload that was refused
   * @returns the removals for the remaining shards of those roots, which may contain descendants of the erased block
   */
  async #withSharded(
    roots: Set<CidString>,
    uploaded: readonly CidString[],
    call: AbortOptions
  ): Promise<ClaimRemoval[]> {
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
    if (marks.size + endings.length === 0) return []
    const lists: [root: CidString, shards: readonly Pin[] | undefined][] = []
    for await (const page of state.trashPages(call))
      for (const { pin, removedAtMs } of page) {
        if (pin.type === 'meta-pin') lists.push([pin.cid, await this.#shardsOf(pin, { ...call, removedAtMs })])
        // Find shards by their `SHARD_OF` mark, because no root lists a shard that a later upload of the same content
        // has replaced.
        const mark = isPart(pin) ? pin.metadata[SHARD_OF] : undefined
        if (mark !== undefined && marks.has(mark)) endings.push({ cid: pin.cid, claimant: UPLOAD })
      }
    for (const [root, list] of lists) if (list?.some(({ cid }) => roots.has(cid))) roots.add(root)
    for (const root of roots) {
      const { pin } = await state.withEntry(root)
      if (pin?.type === 'meta-pin') lists.push([root, await this.#shardsOf(pin, call)])
    }
    const others = lists.filter(([root]) => !roots.has(root))
    // If the shard list of another root is unreadable, that root might need any shard without a mark, so those shards
    // stay. Only lists made by IPFS Cluster can be unreadable, and their shards have no mark.
    const isInDoubt = others.some(([, list]) => list === undefined)
    for (const [root, list = []] of lists.filter(([root]) => roots.has(root)))
      for (const { cid, metadata } of list)
        if (!isInDoubt || SHARD_OF in metadata) endings.push({ cid, claimant: rootClaimant(root) })
    // Leave out a shard that another root in the trash also lists. The leader moves it to the trash, as after any other
    // removal.
    const needed = new Set(others.flatMap(([, list = []]) => list.map(({ cid }) => cid)))
    return endings.filter(({ cid }) => !needed.has(cid))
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
