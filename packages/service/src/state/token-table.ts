/**
 * The access tokens and upload URLs of the cluster in memory, and what the commands of the log do to them. Called by `pin-batch.ts`.
 *
 * A table never changes, so readers use the old one until a batch is written. A change copies only a small part, and the comparison of two tables skips
 * the parts that they share.
 */

import { crc32 } from 'node:zlib'
import { isLimited, type StoredToken } from '@quorate/ports'
import { tokenLimits } from './access-token.ts'
import type { Refused } from './ops.ts'

const PARTS = 256
type Parts<V> = readonly ReadonlyMap<string, V>[]
const NO_PARTS: Parts<never> = Array.from({ length: PARTS }, () => new Map<string, never>())

const partOf = (key: string): number => crc32(key) % PARTS

function changed<V>(parts: Parts<V>, key: string, value: V | undefined): Parts<V> {
  const part = new Map(parts[partOf(key)])
  if (value === undefined) part.delete(key)
  else part.set(key, value)
  return parts.with(partOf(key), part)
}

type Kind = keyof typeof tokenLimits
const kindOf = (record: StoredToken): Kind => (record.upload ? 'uploads' : isLimited(record) ? 'limited' : 'plain')

/** A record that was added or replaced, or undefined for one that was removed. */
export type TokenChange = readonly [id: string, record: StoredToken | undefined]

export class TokenTable {
  static readonly empty: TokenTable = new TokenTable(NO_PARTS, NO_PARTS, { plain: 0, limited: 0, uploads: 0 })

  readonly counts: Readonly<Record<Kind, number>>
  readonly #byId: Parts<StoredToken>
  /** By kind and owner. */
  readonly #groups: Parts<readonly StoredToken[]>

  private constructor(byId: Parts<StoredToken>, groups: Parts<readonly StoredToken[]>, counts: Record<Kind, number>) {
    this.#byId = byId
    this.#groups = groups
    this.counts = counts
  }

  static of(records: Iterable<StoredToken>): TokenTable {
    const byId = NO_PARTS.map(() => new Map<string, StoredToken>())
    const groups = NO_PARTS.map(() => new Map<string, StoredToken[]>())
    const counts = { ...TokenTable.empty.counts }
    for (const record of records) byId[partOf(record.id)]!.set(record.id, record)
    for (const record of byId.flatMap((part) => [...part.values()])) {
      const key = groupKey(kindOf(record), record.owner)
      const part = groups[partOf(key)]!
      if (part.get(key)?.push(record) === undefined) part.set(key, [record])
      counts[kindOf(record)]++
    }
    return new TokenTable(byId, groups, counts)
  }

  get size(): number {
    return this.counts.plain + this.counts.limited + this.counts.uploads
  }

  get(id: string): StoredToken | undefined {
    return this.#byId[partOf(id)]!.get(id)
  }

  has(id: string): boolean {
    return this.get(id) !== undefined
  }

  *values(): Generator<StoredToken> {
    for (const part of this.#byId) yield* part.values()
  }

  /** The same array until one of them changes. @param owner - undefined: those of the operators */
  group(kind: Kind, owner?: string): readonly StoredToken[] {
    const key = groupKey(kind, owner)
    return this.#groups[partOf(key)]!.get(key) ?? NONE
  }

  with(record: StoredToken): TokenTable {
    return this.without(record.id).changedBy(record, true)
  }

  without(id: string): TokenTable {
    const record = this.get(id)
    return record === undefined ? this : this.changedBy(record, false)
  }

  /** With a `#`, the compiler would name the class by an alias that it sets only after `empty`. */
  private changedBy(record: StoredToken, isAdded: boolean): TokenTable {
    const kind = kindOf(record)
    const before = this.group(kind, record.owner)
    const group = isAdded ? [...before, record] : before.filter((other) => other !== record)
    return new TokenTable(
      changed(this.#byId, record.id, isAdded ? record : undefined),
      changed(this.#groups, groupKey(kind, record.owner), group.length === 0 ? undefined : group),
      { ...this.counts, [kind]: this.counts[kind] + (isAdded ? 1 : -1) }
    )
  }

  *changesSince(older: TokenTable): Generator<TokenChange> {
    if (older === this) return
    for (const [at, part] of this.#byId.entries()) {
      const before = older.#byId[at]!
      if (before === part) continue
      for (const id of before.keys()) if (!part.has(id)) yield [id, undefined]
      for (const [id, record] of part) if (before.get(id) !== record) yield [id, record]
    }
  }
}

const NONE: readonly StoredToken[] = []
const groupKey = (kind: Kind, owner = ''): string => `${kind} ${owner}`

/** The open upload URLs of one owner, or of the operators. */
export const MAX_UPLOADS_OF_OWNER = 1000
/** How many expired upload URLs of others one command removes when the cluster has too many. */
const SWEPT_AT_ONCE = 500

const hasIssuer = (tokens: TokenTable, { upload }: StoredToken): boolean =>
  upload?.issuer === undefined || tokens.has(upload.issuer)

/** The table with a new token or upload URL. */
export function addToken(tokens: TokenTable, record: StoredToken): TokenTable | Refused {
  const kind = kindOf(record)
  if (kind === 'uploads') return addUpload(tokens, record)
  if (tokens.counts[kind] < tokenLimits[kind]) return tokens.with(record)
  const message = `cannot create a token: there are already ${tokenLimits[kind]}. Revoke some first`
  return { code: 'TOO_MANY_TOKENS', message }
}

/** Also removes upload URLs that have ended. The state has no clock, so it goes by the time of the new one. */
function addUpload(before: TokenTable, record: StoredToken): TokenTable | Refused {
  if (!hasIssuer(before, record)) return { code: 'TOKEN_REVOKED', message: 'unauthorized: invalid token' }
  const hasEnded = (other: StoredToken): boolean =>
    other.upload !== undefined && ((other.expireAtMs ?? 0) <= record.createdMs || !hasIssuer(before, other))
  const ended = before.group('uploads', record.owner).filter(hasEnded)
  if (ended.length === 0 && before.counts.uploads >= tokenLimits.uploads) {
    // Sorted, because the order of a table depends on when the peer has loaded it.
    const all = [...before.values().filter(hasEnded)].sort((a, b) => (a.id < b.id ? -1 : 1))
    ended.push(...all.slice(0, SWEPT_AT_ONCE))
  }
  const tokens = ended.reduce((table, { id }) => table.without(id), before)
  const open = tokens.group('uploads', record.owner).length
  if (open < MAX_UPLOADS_OF_OWNER && tokens.counts.uploads < tokenLimits.uploads) return tokens.with(record)
  const reason = open < MAX_UPLOADS_OF_OWNER ? 'the cluster has too many' : `there are already ${open}`
  return { code: 'TOO_MANY_TOKENS', message: `cannot create an upload URL: ${reason} that are unused and still valid` }
}

/** The table without an upload URL that is used now. */
export function spendUpload(tokens: TokenTable, id: string): TokenTable | Refused {
  const record = tokens.get(id)
  if (record?.upload !== undefined && hasIssuer(tokens, record)) return tokens.without(id)
  return { code: 'TOKEN_REVOKED', message: `the upload URL ${id} was used, or its token was revoked` }
}
