/** The API operations on the list of denied content. */

import { Deadline, errorCode } from '@quorate/base'
import {
  ApiError,
  type CidString,
  readLinkId,
  readSharePath,
  sharedCid,
  type Variants,
  variantOf
} from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { Denials, DenialsApi } from '@quorate/ports'
import { resolvePath } from '../../../pins/requests/resolve-path.ts'
import type { FindForms } from '../search/stored-forms.ts'
import { withHeartbeat } from '../steps.ts'
import { denyGroup, groupOf, othersOf } from './denial-group.ts'
import { pathBelowShare, type SharedContentComponents } from './shared-content.ts'
import { computeVariants } from './variants.ts'

/**
 * Default time limit for computing the variants of a denied CID. The request sends nothing until it is done, and
 * reverse proxies usually time out after 60 seconds.
 */
const DENY_HASH_TIMEOUT_MS = 45_000
/**
 * Default time limit for computing the variants before an erasure. It is long, because the erasure destroys the content
 * and the computation cannot be repeated afterwards.
 */
export const ERASE_HASH_TIMEOUT_MS = 10 * 60_000

export interface DenialOperationsComponents extends SharedContentComponents {
  readonly denials: Denials
  /** The unwrapped IPFS node, because paths must be resolved through denied blocks too. */
  readonly connector: Pick<IpfsConnector, 'resolve'>
  readonly findForms: FindForms
  /** Throws an `ApiError` with the code `read-only` if this peer must not change the cluster. */
  readonly refuseIfReadOnly: () => void
}

export function denialOperations({
  denials,
  connector,
  readBlocks,
  pins,
  findForms,
  refuseIfReadOnly
}: DenialOperationsComponents): DenialsApi {
  async function compute(cid: CidString, timeoutMs: number, signal: AbortSignal): Promise<Variants> {
    using deadline = new Deadline(timeoutMs, signal)
    const computed = await computeVariants(readBlocks, cid, timeoutMs, signal)
    if (deadline.signal.aborted) return computed
    const stored = await findForms([cid, ...computed.cids], timeoutMs, deadline.signal)
    signal.throwIfAborted()
    return { ...stored, ...computed, cids: [...computed.cids, ...stored.cids] }
  }
  const api: DenialsApi = {
    isKnown: () => denials.isKnown(),
    blocks: () => denials.blocks(),
    watch: (listener) => denials.watch(listener),
    list: (call) => denials.list(call),
    async variants(cid, { hashTimeoutMs = ERASE_HASH_TIMEOUT_MS, signal = new AbortController().signal } = {}) {
      refuseIfReadOnly()
      const listed = await groupOf(denials, [cid], { signal })
      // If the content was erased, its variants were computed and listed before it was removed. Only the stored
      // forms may be missing, because earlier releases did not look for them.
      const isKnown = listed.length > 1 && listed.some(({ erased }) => erased)
      const { cids, error, isIncomplete }: Variants = isKnown
        ? await findForms(
            listed.map((entry) => entry.cid),
            hashTimeoutMs,
            signal
          )
        : await compute(cid, hashTimeoutMs, signal)
      const group = cids.length === 0 ? listed : await groupOf(denials, [cid, ...cids], { signal })
      return {
        cids: othersOf(cid, [...cids, ...group.map((entry) => entry.cid)]),
        ...(error && { error, isIncomplete })
      }
    },
    async *reportVariants(cid, call) {
      const compute = (signal: AbortSignal) => api.variants(cid, { ...call, signal })
      yield yield* withHeartbeat(compute, { cids: [], working: true }, call.signal)
    },
    async add(request, { hashTimeoutMs = DENY_HASH_TIMEOUT_MS, confirm, ...call } = {}) {
      refuseIfReadOnly()
      // Deny the CID itself first, because reading the content to compute its variants may take a long time.
      const denial = await denyGroup(denials, request, [], call)
      const { cids, error, isIncomplete } = await api.variants(request.cid, { ...call, hashTimeoutMs })
      const failure = error && { variantsError: error, isIncomplete }
      if (cids.length === denial.variants?.length) return { ...denial, ...failure }
      await confirm?.()
      if ((await groupOf(denials, [request.cid], call)).length === 0)
        throw new ApiError('denial-not-found', `${request.cid} was allowed again meanwhile`)
      try {
        return { ...(await denyGroup(denials, request, cids, call)), ...failure }
      } catch (cause) {
        // `bad-request` means that the list is full. The CID itself is denied, so report only that its variants are
        // not.
        if (errorCode(cause) !== 'bad-request') throw cause
        return { ...denial, variantsError: (cause as Error).message, isIncomplete: true }
      }
    },
    async remove(given, call = {}) {
      refuseIfReadOnly()
      // A backup or an earlier release may have denied the ID of a share itself.
      const isOfShare = sharedCid(given) !== given && (await groupOf(denials, [given], call)).length === 0
      const shared = readLinkId(given) ? await api.find(`/share/${given}`, 'remove', call) : given
      const cid = isOfShare ? sharedCid(given) : shared
      const group = await groupOf(denials, [cid], call)
      const variants = othersOf(
        cid,
        group.map((entry) => entry.cid)
      )
      // Remove the requested CID last, and the entry that the others link to just before it. If the removal is
      // interrupted, repeating it then still finds the remaining entries.
      const rank = (other: string): number => Number(group.some((entry) => variantOf(entry) === other))
      for (const other of variants.toSorted((a, b) => rank(a) - rank(b))) await denials.remove(other, call)
      return { ...(await denials.remove(cid, call)), variants }
    },
    async find(path, purpose, call = {}) {
      refuseIfReadOnly()
      const all = (await Array.fromAsync(denials.list(call))).flat()
      const listed = all.findLast((denial) => denial.path === path && !variantOf(denial))
      // Prefer the CID stored in the list, because the folders along the path may be gone. When adding, an `/ipns/`
      // path is resolved again, because the name may point to other content by now.
      if (listed !== undefined && (purpose === 'remove' || !path.startsWith('/ipns/'))) return listed.cid
      try {
        const share = readSharePath(path)
        return await resolvePath(
          connector,
          share ? await pathBelowShare({ readBlocks, pins }, share, call.signal) : path,
          call
        )
      } catch (error) {
        // After an erasure, the name may not resolve any more. Fall back to the stored CID, because operators repeat
        // the command to see its progress.
        if (listed?.erased !== true || call.signal?.aborted === true) throw error
        return listed.cid
      }
    }
  }
  return api
}
