/**
 * Provides the access tokens of the cluster. A server reads them from the replicated state, and a client receives them
 * from its server. Both can therefore check a token locally, and a revoked token is refused everywhere.
 * `http/src/authenticate.ts` checks tokens, and the routes under `/tokens` manage them.
 */

import { type AbortOptions, Deadline } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { AccessTokens, StoredToken } from '@quorate/ports'
import { clusterClock, idOfToken, isTokenOf } from '@quorate/rules'
import { createToken } from '../../state/access/access-token.ts'
import type { TokenTable } from '../../state/access/token-table.ts'

const CATCH_UP_MS = 2000

type Records = Pick<TokenTable, 'get' | 'has'> & { values(): Iterable<StoredToken> }

export interface TokenStore {
  /** Returns the token records by ID, or undefined while this node does not know them yet. */
  readonly records: () => Records | undefined
  /** Stores a new token. Resolves once this node can read the token. */
  readonly create: (record: StoredToken, options: AbortOptions) => Promise<void>
  readonly revoke: (id: string, options: AbortOptions) => Promise<void>
  /**
   * Spends the single-use token of an upload URL, like `AccessTokens.spend`. If it is missing, no upload URL is
   * accepted.
   */
  readonly spend?: (text: string, options: AbortOptions) => Promise<StoredToken | undefined>
  /** Brings the record of a token up to date. It can be left out if the records are never stale. */
  readonly refresh?: (id: string, options: AbortOptions) => Promise<unknown>
  /** Waits for all records that were committed before the call. It can be left out if the records are never stale. */
  readonly catchUp?: (options: AbortOptions) => Promise<unknown>
}

export interface ClusterTokens extends AccessTokens {
  /** The component that maintains the store must call this after the records have changed. */
  readonly changed: () => void
}

export function clusterTokens(store: TokenStore): ClusterTokens {
  const watchers = new Set<{ readonly id: string; readonly listener: () => void }>()
  const changed = (): void => {
    for (const { id, listener } of watchers) if (store.records()?.has(id) === false) listener()
  }
  /**
   * Throws `not-ready` while the records are unknown. An API caller would take any other error to mean that its token
   * is invalid, and would not retry.
   */
  const records = (): Records => {
    const known = store.records()
    if (known === undefined)
      throw new ApiError('not-ready', 'this peer does not know the access tokens yet: it has no connection to a server')
    return known
  }
  let running: Promise<void> = Promise.resolve()
  let next: Promise<void> | undefined
  /** A round that has already begun may miss the caller's token, so the caller waits for the next round. */
  function catchUp(): Promise<void> {
    next ??= running.then(async () => {
      next = undefined
      using deadline = new Deadline(CATCH_UP_MS, undefined)
      await store.catchUp?.({ signal: deadline.signal }).catch(() => undefined)
    })
    running = next
    return next
  }
  return {
    catchUp,
    get: (id) => records().get(id),
    list: () =>
      [...records().values()].filter(({ upload }) => upload === undefined).sort((a, b) => a.createdMs - b.createdMs),
    async create(request, options = {}) {
      const { text, record } = createToken(request, clusterClock.now())
      await store.create(record, options)
      return { ...record, token: text }
    },
    spend: async (text, options = {}) =>
      idOfToken(text) === undefined ? undefined : await store.spend?.(text, options),
    async revoke(id, options = {}) {
      if (!records().has(id)) await catchUp()
      if (!records().has(id)) throw new ApiError('token-not-found', `no access token has the ID ${JSON.stringify(id)}`)
      await store.revoke(id, options)
      changed()
    },
    onRevoked(id, listener) {
      const watcher = { id, listener }
      watchers.add(watcher)
      return () => void watchers.delete(watcher)
    },
    async refresh(id, options = {}) {
      await store.refresh?.(id, options)
      changed()
    },
    changed
  }
}

export interface SpendComponents {
  readonly tokens: () => Records
  readonly consensus: {
    readBarrier(options: AbortOptions): Promise<unknown>
    spendUpload(id: string, options: AbortOptions): Promise<boolean>
  }
}

/** Implements `AccessTokens.spend` on a server. A token with a wrong secret causes no write to the log. */
export async function spendOnServer(
  { tokens, consensus }: SpendComponents,
  text: string,
  options: AbortOptions
): Promise<StoredToken | undefined> {
  const id = idOfToken(text) ?? ''
  // The token may have just been created through another server, so catch up with the log first.
  if (!tokens().has(id)) await consensus.readBarrier(options)
  const record = tokens().get(id)
  if (record?.upload === undefined || !isTokenOf(text, record) || (record.expireAtMs ?? 0) <= clusterClock.now())
    return undefined
  return (await consensus.spendUpload(id, options)) ? record : undefined
}
