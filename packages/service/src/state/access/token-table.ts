/**
 * Keeps the cluster's access tokens and upload URLs in memory, and defines how log commands change them. Called by
 * `pin-batch.ts`.
 *
 * A table is immutable, so readers can keep using the old table until a batch is written. Each table is split into 256
 * parts. A change copies only the affected parts, and comparing two tables skips the parts that they share.
 */

import { crc32 } from 'node:zlib'
import type { StoredToken } from '@quorate/ports'
import { isLimited } from '@quorate/rules'
import type { Refused } from '../log/ops.ts'
import { tokenLimits } from './access-token.ts'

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

/** The ID of a changed token and its new record. The record is undefined if the token was removed. */
export type TokenChange = readonly [id: string, record: StoredToken | undefined]

export class TokenTable {
  static readonly empty: TokenTable = new TokenTable(NO_PARTS, NO_PARTS, { plain: 0, limited: 0, uploads: 0 })

  readonly counts: Readonly<Record<Kind, number>>
  readonly #byId: Parts<StoredToken>
  /** The records, grouped by kind and owner. */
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

  /**
   * Returns the records of one kind and one owner. It returns the same array until one of these records changes.
   *
   * @param owner - the name of the owner, or undefined for the operators
   */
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

  /**
   * Returns a table with the record added or removed. This method uses `private` instead of `#`. With a `#` method, the
   * compiler would refer to the class through an alias that is still unset when `empty` is initialized.
   */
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

/** Maximum number of unused upload URLs for each owner, and for the operators. */
export const MAX_UPLOADS_OF_OWNER = 1000
/**
 * When the cluster is at its limit of upload URLs, one command removes up to this many expired URLs of other owners.
 */
const SWEPT_AT_ONCE = 500

const hasIssuer = (tokens: TokenTable, { upload }: StoredToken): boolean =>
  upload?.issuer === undefined || tokens.has(upload.issuer)

/** Returns the table with a new token or upload URL added, or the refusal. */
export function addToken(tokens: TokenTable, record: StoredToken): TokenTable | Refused {
  const kind = kindOf(record)
  if (kind === 'uploads') return addUpload(tokens, record)
  if (tokens.counts[kind] < tokenLimits[kind]) return tokens.with(record)
  const message = `cannot create a token: there are already ${tokenLimits[kind]}. Revoke some first`
  return { code: 'TOO_MANY_TOKENS', message }
}

/**
 * Adds an upload URL, and removes URLs that have expired or whose issuing token was revoked. The state has no clock, so
 * the creation time of the new URL serves as the current time.
 */
function addUpload(before: TokenTable, record: StoredToken): TokenTable | Refused {
  if (!hasIssuer(before, record)) return { code: 'TOKEN_REVOKED', message: 'unauthorized: invalid token' }
  const hasEnded = (other: StoredToken): boolean =>
    other.upload !== undefined && ((other.expireAtMs ?? 0) <= record.createdMs || !hasIssuer(before, other))
  const ended = before.group('uploads', record.owner).filter(hasEnded)
  if (ended.length === 0 && before.counts.uploads >= tokenLimits.uploads) {
    // Sort, so that all peers remove the same URLs. The order of a table depends on when the peer loaded it.
    const all = [...before.values().filter(hasEnded)].sort((a, b) => (a.id < b.id ? -1 : 1))
    ended.push(...all.slice(0, SWEPT_AT_ONCE))
  }
  const tokens = ended.reduce((table, { id }) => table.without(id), before)
  const open = tokens.group('uploads', record.owner).length
  if (open < MAX_UPLOADS_OF_OWNER && tokens.counts.uploads < tokenLimits.uploads) return tokens.with(record)
  const reason = open < MAX_UPLOADS_OF_OWNER ? 'the cluster has too many' : `there are already ${open}`
  return { code: 'TOO_MANY_TOKENS', message: `cannot create an upload URL: ${reason} that are unused and still valid` }
}

/** Returns the table without an upload URL that is being used, or a refusal if the URL is not valid. */
export function spendUpload(tokens: TokenTable, id: string): TokenTable | Refused {
  const record = tokens.get(id)
  if (record?.upload !== undefined && hasIssuer(tokens, record)) return tokens.without(id)
  return { code: 'TOKEN_REVOKED', message: `the upload URL ${id} was used, or its token was revoked` }
}
