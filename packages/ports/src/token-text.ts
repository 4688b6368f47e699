/**
 * Checks the text of an access token against its stored record. The text is `quorate_<id>_<secret>`. The HTTP listener
 * uses these functions for each request, and `state/access-token.ts` of the service uses them to create tokens.
 */

import { createHash, timingSafeEqual } from 'node:crypto'
import type { StoredToken } from './access.ts'

const TEXT = /^quorate_([0-9a-f]{12})_[A-Za-z0-9_-]{43}$/

/** The ID of a token; undefined if the text has not the form of one. */
export const idOfToken = (text: string): string | undefined => TEXT.exec(text)?.[1]

export type TokenLimits = Pick<StoredToken, 'owner' | 'names' | 'upload'>

export const isLimited = ({ owner, names, upload }: TokenLimits): boolean => (owner ?? names ?? upload) !== undefined

/** The hash that the record of a token stores. It covers the limits, so a record that has lost them matches no text. */
export function hashToken(text: string, limits: TokenLimits): Buffer {
  const hash = createHash('sha256')
  if (isLimited(limits)) hash.update(JSON.stringify([limits.owner, limits.names, limits.upload !== undefined]))
  return hash.update(text).digest()
}

/** Whether the record is that of the token. The duration reveals nothing about the secret. */
export const isTokenOf = (text: string, record: StoredToken): boolean =>
  timingSafeEqual(hashToken(text, record), record.hash)
