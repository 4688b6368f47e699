/** The operations of the API that measure and collect the repositories of all peers. */

import { type AbortOptions, errorMessage } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { RepoStat } from '@quorate/ipfs'
import type { ClusterStatus } from '../pins/status/cluster-status.ts'
import type { ContentApi, RepoGcResult } from '../ports.ts'
import type { Holders } from './holders.ts'

/** The deleted blocks of a collection are passed on in parts of this many, so that they are never all in memory. */
const KEYS_PER_PART = 1000

export interface RepositoriesComponents {
  readonly status: Pick<ClusterStatus, 'holders'>
  readonly holders: Holders
}

export class Repositories implements Pick<ContentApi, 'repoGc' | 'repoStat'> {
  readonly #parts: RepositoriesComponents

  constructor(components: RepositoriesComponents) {
    this.#parts = components
  }

  async *repoGc({ local }: { local: boolean }, call: AbortOptions = {}): AsyncIterable<RepoGcResult> {
    for (const { id, peername } of this.#parts.status.holders(local)) {
      const keys: CidString[] = []
      let error = ''
      try {
        for await (const { cid } of this.#parts.holders.collectGarbage(id, call)) {
          if (keys.push(cid) === KEYS_PER_PART) yield { peer: id, peername, keys: keys.splice(0), error }
        }
      } catch (reason) {
        error = errorMessage(reason)
      }
      yield { peer: id, peername, keys, error }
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
