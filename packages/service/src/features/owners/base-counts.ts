/**
 * Reads the reference counts of an owner's previous version, its *base*, from a holder. With them, `measure.ts`
 * measures a new version by its difference, also on a peer that holds neither version.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, PeerIdString } from '@quorate/client/api'
import type { LinkCounts } from '@quorate/ipfs'
import type { OwnerClaims } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { holdersOf } from '../../pins/holders.ts'
import type { PeerParts } from '../feature.ts'
import { MAX_COUNTED_NODES, ownerMethods } from './calls.ts'

const CALL_MS = 5000
/** Maximum number of other holders that are asked whether they have the counts. */
const MAX_ASKED = 5

/** Thrown when the counts cannot be used any further. The new version is then walked whole. */
export class NoCountsError extends Error {
  override readonly name = 'NoCountsError'
}

type Ask = (nodes: readonly CidString[]) => Promise<LinkCounts | undefined>
type NodeCounts = LinkCounts['nodes'][number]

/** The counts of one DAG. The questions of one turn of the event loop share a call. */
export class BaseCounts {
  readonly root: CidString
  readonly blocks: number
  readonly bytes: number
  readonly #ask: Ask
  #next: { readonly nodes: CidString[]; readonly answer: ReturnType<Ask> } | undefined

  private constructor(root: CidString, { blocks, bytes }: LinkCounts, ask: Ask) {
    this.root = root
    this.blocks = blocks
    this.bytes = bytes
    this.#ask = ask
  }

  /** Uses the first source that has the counts. Resolves to undefined if none has. */
  static open(root: CidString, sources: readonly Ask[]): Promise<BaseCounts | undefined> {
    const opening = sources.map(async (ask) => {
      const totals = await ask([])
      if (totals === undefined) throw new NoCountsError(`there are no counts of ${root}`)
      return new BaseCounts(root, totals, ask)
    })
    return Promise.any(opening).catch(() => undefined)
  }

  /** @throws {NoCountsError} */
  async of(cid: CID): Promise<NodeCounts> {
    if (this.#next === undefined || this.#next.nodes.length === MAX_COUNTED_NODES) {
      const nodes: CidString[] = []
      const answer = new Promise((resolve) => setImmediate(resolve)).then(() => {
        if (this.#next?.nodes === nodes) this.#next = undefined
        return this.#ask(nodes).catch(() => undefined)
      })
      this.#next = { nodes, answer }
    }
    const { nodes, answer } = this.#next
    const at = nodes.push(cid.toString()) - 1
    const counts = (await answer)?.nodes[at]
    if (counts === undefined) throw new NoCountsError(`the counts of ${this.root} are gone`)
    return counts
  }
}

/** Resolves to undefined unless the owner itself has pinned all of `base`, and a holder has its counts. */
export type BaseCountsOf = (
  owner: string,
  base: CidString | undefined,
  call: AbortOptions
) => Promise<BaseCounts | undefined>

/** Registers this member's handler for the counts, and returns the function that reads them from the holders. */
export function connectBaseCounts(
  { id, rpc, connector, members, pins }: Pick<PeerParts, 'id' | 'rpc' | 'connector' | 'members' | 'pins'>,
  claims: Pick<OwnerClaims, 'get'>
): BaseCountsOf {
  rpc.handle(ownerMethods.linkCounts, async ({ root, nodes }, { signal }) => ({
    counts: await connector.embedded?.linkCounts?.(root, nodes, { signal })
  }))
  return async (owner, root, call) => {
    if (root === undefined) return undefined
    const owned = await claims.get(owner, root, call)
    if (owned?.state !== 'pinned' || owned.pin.mode !== 'recursive') return undefined
    const own = await BaseCounts.open(root, [async (nodes) => connector.embedded?.linkCounts?.(root, nodes, call)])
    const pin = own === undefined ? await pins.get(root) : undefined
    if (pin === undefined) return own
    const holders = holdersOf(pin, members)
    const at =
      (peer: PeerIdString): Ask =>
      async (nodes) =>
        (await rpc.call(peer, ownerMethods.linkCounts, { root, nodes }, { ...call, timeoutMs: CALL_MS })).counts
    // Storing members are not asked, because they could lie.
    const others = members
      .list()
      .filter((one) => one.id !== id && one.status === 'alive' && one.storing === undefined && holders.includes(one.id))
    return await BaseCounts.open(
      root,
      others.slice(0, MAX_ASKED).map((one) => at(one.id))
    )
  }
}
