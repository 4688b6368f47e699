/** The API operations that report the size of the peers' IPFS repositories, and run garbage collection on them. */

import { Deadline, errorMessage, pauseOrThrow } from '@quorate/base'
import { BadRequestError, type CidString, type PeerIdString } from '@quorate/client/api'
import type { RepoGcOptions } from '@quorate/ipfs'
import type { ContentApi, RepoGcResult } from '@quorate/ports'
import type { ClusterStatus } from '../../pins/status/cluster-status.ts'
import type { Holders } from './holders.ts'
import { inTurns } from './in-turns.ts'

/**
 * Maximum number of deleted blocks in one part of a garbage collection's result. The result is streamed in parts, so
 * that it is never all in memory.
 */
const KEYS_PER_PART = 1000
/**
 * Maximum number of buffered parts. While the response lists the blocks of one peer, the other peers continue until the
 * buffer is full.
 */
const WAITING_PARTS = 250
const PROBE_INTERVAL_MS = 2000
/** The garbage collection on a peer is aborted if the peer does not respond to a probe within this time. */
const SILENCE_MS = 20_000

type Nodes = Pick<Holders, 'collectGarbage' | 'repoStat'>
type RepositoryApi = Pick<ContentApi, 'repoGc' | 'repoStat'>

export interface RepositoriesComponents {
  readonly status: Pick<ClusterStatus, 'holders'>
  readonly holders: Nodes
}

export const repositoryOperations = ({ status, holders }: RepositoriesComponents): RepositoryApi => ({
  /**
   * Runs garbage collection on all peers concurrently, or only on this peer if `local` is set. The results are grouped
   * by peer, and peers that finish first are listed first.
   */
  async *repoGc({ local, collectUnknown }, call = {}) {
    // `collectUnknown` confirms that blocks of unknown origin may be deleted. The operator must check and confirm that
    // for each peer separately.
    if (collectUnknown === true && !local)
      throw new BadRequestError('collect-unknown applies to one peer: use it with local, at that peer')
    const ended = new AbortController()
    const signal = AbortSignal.any([ended.signal, ...(call.signal ? [call.signal] : [])])
    const sources = status.holders(local).map((peer) => collect(holders, peer, { collectUnknown, signal }))
    try {
      yield* inTurns(sources, WAITING_PARTS)
    } finally {
      ended.abort()
    }
  },

  async repoStat(call = {}) {
    const stats = await Promise.allSettled(status.holders(false).map(({ id }) => holders.repoStat(id, call)))
    const found = stats.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    return {
      repoSizeBytes: found.reduce((sum, { repoSizeBytes }) => sum + repoSizeBytes, 0),
      storageMaxBytes: found.reduce((sum, { storageMaxBytes }) => sum + storageMaxBytes, 0)
    }
  }
})

/** Runs garbage collection on one peer. It never throws, and reports a failure in the `error` of the last part. */
async function* collect(
  holders: Nodes,
  { id, peername }: { readonly id: PeerIdString; readonly peername: string },
  options: RepoGcOptions & { readonly signal: AbortSignal }
): AsyncGenerator<RepoGcResult> {
  const ended = new AbortController()
  const signal = AbortSignal.any([options.signal, ended.signal])
  untilSilent(holders, id, signal).then(
    () => ended.abort(new Error(`its IPFS node has not answered for ${SILENCE_MS / 1000} s`)),
    () => undefined
  )
  const keys: CidString[] = []
  let error = ''
  try {
    for await (const { cid } of holders.collectGarbage(id, { ...options, signal })) {
      if (keys.push(cid) === KEYS_PER_PART) yield { peer: id, peername, keys: keys.splice(0), error }
    }
  } catch (reason) {
    error = errorMessage(ended.signal.reason ?? reason)
  } finally {
    ended.abort()
  }
  yield { peer: id, peername, keys, error }
}

/**
 * Resolves when the peer stops responding. A garbage collection may send nothing for hours, so this probes the peer
 * with `repoStat` requests in the meantime. An error response also shows that the peer is alive.
 */
async function untilSilent(holders: Nodes, peer: PeerIdString, signal: AbortSignal): Promise<void> {
  for (;;) {
    await pauseOrThrow(PROBE_INTERVAL_MS, signal)
    using deadline = new Deadline(SILENCE_MS, signal, () => new Error('no answer'))
    await holders.repoStat(peer, { signal: deadline.signal, timeoutMs: 2 * SILENCE_MS }).catch(() => undefined)
    signal.throwIfAborted()
    if (deadline.signal.aborted) return
  }
}
