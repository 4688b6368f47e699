/**
 * Replicates the access tokens to a client, in the stream of `follow-stream.ts`. The server sends all tokens when the
 * stream begins, and afterwards only changes. The tokens of upload URLs are never sent.
 */

import { ApiError } from '@quorate/client/api'
import type { AccessTokens, Pins, StoredToken } from '@quorate/ports'
import { clusterTokens } from '../cluster/access/cluster-tokens.ts'
import { type RpcResponse, rpcMethods } from '../cluster/rpc/methods.ts'
import { decodeTokenRecord, encodeTokenRecord } from '../state/access/access-token.ts'
import { type TokenChange, TokenTable } from '../state/access/token-table.ts'
import { awaitArrival } from './arrival.ts'
import { relay } from './relay.ts'
import type { ServerCalls } from './server-calls.ts'

/** Approximate total size of the token changes in one row. */
const ROW_BYTES = 64 * 1024

const ARRIVAL_PAUSE_MS = 2

export type TokenNews = Pick<RpcResponse<typeof rpcMethods.cluster.follow>[number], 'tokenChanges'>

/** Sends the tokens to one client. The server creates a sender for each stream. */
export class TokenSender {
  /** The table that the client will have after all changes in `#unsent` have been sent. */
  #told: TokenTable | undefined
  #unsent: Iterator<TokenChange> | undefined

  hasNews(tokens: TokenTable): boolean {
    return tokens !== this.#told || this.#unsent !== undefined
  }

  /** Returns the token fields for the next row of the stream. */
  take(tokens: TokenTable): TokenNews {
    if (!this.hasNews(tokens)) return {}
    const isFirst = this.#told === undefined
    if (this.#unsent === undefined) {
      this.#unsent = tokens.changesSince(this.#told ?? TokenTable.empty)
      this.#told = tokens
    }
    const added: Uint8Array[] = []
    const removed: string[] = []
    for (let bytes = 0; bytes < ROW_BYTES; ) {
      const step: IteratorResult<TokenChange> = this.#unsent.next()
      if (step.done === true) {
        this.#unsent = undefined
        break
      }
      const [id, record] = step.value
      if (record === undefined) {
        removed.push(id)
        bytes += id.length
      } else if (record.upload === undefined) {
        added.push(encodeTokenRecord(record))
        bytes += added.at(-1)!.length
      }
    }
    return { tokenChanges: { isFirst, added, removed, isLast: this.#unsent === undefined } }
  }
}

/** Builds the client's table of tokens from the rows of the stream. The table is not stored on disk. */
export class TokenReceiver {
  /** Undefined until a server has sent all tokens. */
  table: TokenTable | undefined
  /**
   * The tokens from the first rows of a new stream. Until the last of those rows arrives, requests are still checked
   * against the old table.
   */
  #arriving: StoredToken[] | undefined

  receive({ tokenChanges }: TokenNews): void {
    if (tokenChanges === undefined) return
    const added = tokenChanges.added.map(decodeTokenRecord)
    if (tokenChanges.isFirst) this.#arriving = []
    if (this.#arriving === undefined) {
      for (const id of tokenChanges.removed) this.forget(id)
      for (const record of added) this.table = this.table?.with(record)
      return
    }
    this.#arriving.push(...added)
    if (!tokenChanges.isLast) return
    this.table = TokenTable.of(this.#arriving)
    this.#arriving = undefined
  }

  forget(id: string): void {
    this.table = this.table?.without(id)
  }
}

/** Creates the access tokens of a client. Tokens are checked against the local table, and changed through a server. */
export function remoteTokens(
  calls: ServerCalls,
  pins: Pick<Pins, 'allFollowed'>,
  onlyStores: () => boolean
): { api: AccessTokens; receive(news: TokenNews): void } {
  const known = new TokenReceiver()
  const server = relay(rpcMethods.tokens, calls)
  const api = clusterTokens({
    records: () => known.table,
    catchUp: async (options) => onlyStores() || (await pins.allFollowed(options)),
    create: async (record, options) => {
      await server.create(record, options)
      // Only the stream may add a token here, because it never reports the removal of a token that it has not sent.
      const hasArrived = (): boolean => known.table?.has(record.id) === true
      if (record.upload === undefined) await awaitArrival(hasArrived, options.signal, ARRIVAL_PAUSE_MS)
    },
    revoke: async (id, options) => {
      await server.revoke(id, options)
      known.forget(id)
    },
    spend: server.spend,
    refresh: async (tokenId, options) => {
      const request = { consistency: 'default', after: 0, tokenId } as const
      // If no server answers, the request continues with the tokens that this client already knows.
      const answer = await calls.link
        .call('check a token', rpcMethods.pins.refresh, request, options)
        .catch(() => options.signal?.throwIfAborted())
      if (answer?.isRevoked === true) known.forget(tokenId)
    }
  })
  const list: AccessTokens['list'] = () => {
    if (!onlyStores()) return api.list()
    throw new ApiError('forbidden', 'this member only stores, and is not told the access tokens. Ask another member')
  }
  return {
    api: { ...api, list },
    receive(news) {
      known.receive(news)
      api.changed()
    }
  }
}
