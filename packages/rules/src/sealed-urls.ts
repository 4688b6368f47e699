/**
 * Tells whether all peers accept encrypted download URLs (decision 0103). A feature level would cover only the servers,
 * so each node announces it in a gossip tag.
 */

import type { GroupMember } from '@quorate/client/api'

export const SEALED_URLS_TAG = { urls: '2' } as const

/**
 * A failed member counts, because it may still answer callers. A storing member does not: it knows no tokens, and must
 * not be able to make the URLs readable.
 */
export const acceptSealedUrls = (members: readonly GroupMember[]): boolean =>
  members.every(({ status, storing, tags }) => status === 'left' || storing !== undefined || tags.urls !== undefined)
