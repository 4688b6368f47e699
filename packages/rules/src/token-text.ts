/**
 * Checks the text of an access token against its stored record. The text has the form `quorate_<id>_<secret>`. The HTTP
 * listener uses these functions for each request, and `service/src/state/access/access-token.ts` uses them to create
 * tokens.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import type { StoredToken } from '@quorate/ports'

const TEXT = /^quorate_([0-9a-f]{12})_[A-Za-z0-9_-]{43}$/

/** Extracts the ID from the text of a token. Returns undefined if the text does not have the form of a token. */
export const idOfToken = (text: string): string | undefined => TEXT.exec(text)?.[1]

export type TokenLimits = Pick<StoredToken, 'owner' | 'names' | 'upload'>

/** Whether a token is restricted to an owner, to certain IPNS names, or to one upload. */
export const isLimited = ({ owner, names, upload }: TokenLimits): boolean => (owner ?? names ?? upload) !== undefined

/**
 * Computes the hash that is stored in a token's record. The hash also covers the token's restrictions. If a record ever
 * loses its restrictions, the token becomes invalid instead of unrestricted.
 */
export function hashToken(text: string, limits: TokenLimits): Buffer {
  const hash = createHash('sha256')
  if (isLimited(limits)) hash.update(JSON.stringify([limits.owner, limits.names, limits.upload !== undefined]))
  return hash.update(text).digest()
}

/**
 * Whether the text of a token matches a stored record. The comparison takes constant time, so its duration reveals
 * nothing about the secret.
 */
export const isTokenOf = (text: string, record: StoredToken): boolean =>
  timingSafeEqual(hashToken(text, record), record.hash)
