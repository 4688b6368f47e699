/** The operations of the API that measure and collect the repositories of all peers. */

import { type AbortOptions, Deadline, errorMessage, pauseOrThrow } from '@quorate/base'
import { BadRequestError, type CidString, type PeerIdString } from '@quorate/client/api'
import type { RepoGcOptions, RepoStat } from '@quorate/ipfs'
import type { ContentApi, RepoGcResult } from '@quorate/ports'
import type { ClusterStatus } from '../../pins/status/cluster-status.ts'
import type { Holders } from './holders.ts'
import { inTurns } from './in-turns.ts'

/** The deleted blocks of a collection are passed on in parts of this many, so that they are never all in memory. */
const KEYS_PER_PART = 1000
/** While the answer lists one peer, the others continue until this many of their parts wait. */
const WAITING_PARTS = 250
const PROBE_INTERVAL_MS = 2000
/** The collection of a peer is given up if it does not answer a question within this time. */
const SILENCE_MS = 20_000

interface RepoGcRequest {
  readonly local: boolean
  readonly collectUnknown?: boolean | undefined
}

export interface RepositoriesComponents {
  readonly status: Pick<ClusterStatus, 'holders'>
  readonly holders: Pick<Holders, 'collectGarbage' | 'repoStat'>
}

export class Repositories implements Pick<ContentApi, 'repoGc' | 'repoStat'> {
  readonly #parts: RepositoriesComponents

  constructor(components: RepositoriesComponents) {
    this.#parts = components
  }

  /** All peers collect at once. The answer lists them in the order in which they end. */
  async *repoGc({ local, collectUnknown }: RepoGcRequest, call: AbortOptions = {}): AsyncIterable<RepoGcResult> {
    // The operator must have looked at each peer.
    if (collectUnknown === true && !local)
      throw new BadRequestError('collect-unknown applies to one peer: use it with local, at that peer')
    const ended = new AbortController()
    const signal = AbortSignal.any([ended.signal, ...(call.signal ? [call.signal] : [])])
    const sources = this.#parts.status.holders(local).map((peer) => this.#collect(peer, { collectUnknown, signal }))
    try {
      yield* inTurns(sources, WAITING_PARTS)
    } finally {
      ended.abort()
    }
  }

  /** Never throws. */
  async *#collect(
    { id, peername }: { readonly id: PeerIdString; readonly peername: string },
    options: RepoGcOptions & { readonly signal: AbortSignal }
  ): AsyncGenerator<RepoGcResult> {
    const ended = new AbortController()
    const signal = AbortSignal.any([options.signal, ended.signal])
    this.#untilSilent(id, signal).then(
      () => ended.abort(new Error(`its IPFS node has not answered for ${SILENCE_MS / 1000} s`)),
      () => undefined
    )
    const keys: CidString[] = []
    let error = ''
    try {
      for await (const { cid } of this.#parts.holders.collectGarbage(id, { ...options, signal })) {
        if (keys.push(cid) === KEYS_PER_PART) yield { peer: id, peername, keys: keys.splice(0), error }
      }
    } catch (reason) {
      error = errorMessage(ended.signal.reason ?? reason)
    } finally {
      ended.abort()
    }
    yield { peer: id, peername, keys, error }
  }

  /** A collection may send nothing for hours, so this asks the peer another question meanwhile. An error is an answer too. */
  async #untilSilent(peer: PeerIdString, signal: AbortSignal): Promise<void> {
    for (;;) {
      await pauseOrThrow(PROBE_INTERVAL_MS, signal)
      using deadline = new Deadline(SILENCE_MS, signal, () => new Error('no answer'))
      await this.#parts.holders
        .repoStat(peer, { signal: deadline.signal, timeoutMs: 2 * SILENCE_MS })
        .catch(() => undefined)
      signal.throwIfAborted()
      if (deadline.signal.aborted) return
    }
  }

  async repoStat(call: AbortOptions = {}): Promise<RepoStat> {
    const { status, holders } = this.#parts
    const stats = await Promise.allSettled(status.holders(false).map(({ id }) => holders.repoStat(id, call)))
    const found = stats.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
    return {
      repoSizeBytes: found.reduce((sum, { repoSizeBytes }) => sum + repoSizeBytes, 0),
      storageMaxBytes: found.reduce((sum, { storageMaxBytes }) => sum + storageMaxBytes, 0)
    }
  }
}
