/**
 * Tells whether all peers accept encrypted download URLs (decision 0103). A feature level would cover only the servers,
 * so each node announces it in a gossip tag.
 */

import type { Member } from '@quorate/ports'

export const SEALED_URLS_TAG = { urls: '2' } as const

type Known = Pick<Member, 'id' | 'status' | 'tags' | 'storing'>

/**
 * A failed node counts, because it may still answer callers. A storing member does not: it knows no tokens, and must
 * not be able to make the URLs readable.
 *
 * @param members - the members in the state. A member is there, and answers requests, before gossip tells of it
 */
export function acceptSealedUrls(gossiped: readonly Known[], members: readonly Known[]): boolean {
  const ids = new Set(gossiped.map(({ id }) => id))
  const others = members.filter(({ id, status }) => !ids.has(id) && status === 'alive')
  const accepts = ({ status, storing, tags }: Known): boolean =>
    status === 'left' || storing !== undefined || tags.urls !== undefined
  return gossiped.every(accepts) && others.every(accepts)
}
