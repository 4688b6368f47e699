/** The operations of the API on the list of denied content. */

import { errorCode } from '@quorate/base'
import { ApiError, variantOf } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Denials, DenialsApi, ReadBlocks } from '@quorate/ports'
import { resolvePath } from '../../../pins/requests/resolve-path.ts'
import { withSignsOfLife } from '../steps.ts'
import { denyGroup, groupOf, othersOf } from './denial-group.ts'
import { computeVariants } from './variants.ts'

/** A denial has one answer at its end, and reverse proxies usually wait 60 seconds for that. */
const DENY_HASH_TIMEOUT_MS = 45_000
/** An erasure destroys the content, so it cannot be repeated with more time. */
const ERASE_HASH_TIMEOUT_MS = 10 * 60_000

export interface DenialOperationsComponents {
  readonly denials: Denials
  /** It must follow paths through denied blocks. */
  readonly connector: Pick<IpfsConnector, 'resolve'>
  /** Reads from the members that answer now, and stores nothing. */
  readonly readBlocks: ReadBlocks
  /** @throws {ApiError} `read-only` if this peer must not change the cluster */
  readonly refuseFollower: () => void
}

export function denialOperations({
  denials,
  connector,
  readBlocks,
  refuseFollower
}: DenialOperationsComponents): DenialsApi {
  const api: DenialsApi = {
    isKnown: () => denials.isKnown(),
    blocks: () => denials.blocks(),
    watch: (listener) => denials.watch(listener),
    list: (call) => denials.list(call),
    async variants(cid, { hashTimeoutMs = ERASE_HASH_TIMEOUT_MS, signal = new AbortController().signal } = {}) {
      refuseFollower()
      const listed = await groupOf(denials, [cid], { signal })
      // An erasure has computed them before it removed the content.
      const isKnown = listed.length > 1 && listed.some(({ erased }) => erased)
      const { cids, error } = isKnown ? { cids: [] } : await computeVariants(readBlocks, cid, hashTimeoutMs, signal)
      const group = cids.length === 0 ? listed : await groupOf(denials, [cid, ...cids], { signal })
      return { cids: othersOf(cid, [...cids, ...group.map((entry) => entry.cid)]), ...(error && { error }) }
    },
    async *reportVariants(cid, call) {
      const compute = (signal: AbortSignal) => api.variants(cid, { ...call, signal })
      yield yield* withSignsOfLife(compute, { cids: [], working: true }, call.signal)
    },
    async add(request, { hashTimeoutMs = DENY_HASH_TIMEOUT_MS, confirm, ...call } = {}) {
      refuseFollower()
      // The CID itself is refused at once, because reading the content may take long.
      const denial = await denyGroup(denials, request, [], call)
      const { cids, error } = await api.variants(request.cid, { ...call, hashTimeoutMs })
      if (cids.length === denial.variants?.length) return { ...denial, ...(error && { variantsError: error }) }
      await confirm?.()
      if ((await groupOf(denials, [request.cid], call)).length === 0)
        throw new ApiError('denial-not-found', `${request.cid} was allowed again meanwhile`)
      try {
        return await denyGroup(denials, request, cids, call)
      } catch (cause) {
        // The list is full.
        if (errorCode(cause) !== 'bad-request') throw cause
        return { ...denial, variantsError: (cause as Error).message }
      }
    },
    async remove(cid, call = {}) {
      refuseFollower()
      const group = await groupOf(denials, [cid], call)
      const variants = othersOf(
        cid,
        group.map((entry) => entry.cid)
      )
      // The asked CID comes last, and the entry that the others name just before it, so that a repetition finds the rest.
      const rank = (other: string): number => Number(group.some((entry) => variantOf(entry) === other))
      for (const other of variants.toSorted((a, b) => rank(a) - rank(b))) await denials.remove(other, call)
      return { ...(await denials.remove(cid, call)), variants }
    },
    async find(path, purpose, call = {}) {
      refuseFollower()
      const all = (await Array.fromAsync(denials.list(call))).flat()
      const listed = all.findLast((denial) => denial.path === path && !variantOf(denial))
      // The list comes first, because the folders on the way may be gone. A name may lead to other content by now.
      if (listed !== undefined && (purpose === 'remove' || !path.startsWith('/ipns/'))) return listed.cid
      try {
        return await resolvePath(connector, path, call)
      } catch (error) {
        // After an erasure the name may lead nowhere, and the command is repeated to see the present state.
        if (listed?.erased !== true || call.signal?.aborted === true) throw error
        return listed.cid
      }
    }
  }
  return api
}
