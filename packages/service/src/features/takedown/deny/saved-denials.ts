/**
 * Saves the list of denied content in a backup, and restores it, on a server. The format is defined in
 * `saved-denials.ts` of the client package.
 */

import type { AbortOptions } from '@quorate/base'
import { checkDenial, type Denial, denialsOfLine, linesOfDenials, variantOf } from '@quorate/client/api'
import { orBadRequest } from '@quorate/rules'
import { hashOfCid, newDenial, shownDenial } from '../../../state/takedown/stored-denial.ts'
import type { Server } from '../needs.ts'
import { commitDenial } from './denial-log.ts'

const WITHOUT_REASON = 'restored from a backup that was made without the reasons'
const MAX_NAMED = 10

type SavedDenialsComponents = Pick<Server, 'consensus' | 'state'>

/**
 * Returns the denials as lines of JSON. The reason, the author and the path are left out, because only admins may see
 * them and the role `read` can get these lines. The path of a variant is kept, because it only names another denied
 * CID.
 */
export function saveDenials({ state }: SavedDenialsComponents): string[] {
  const all = state.denials.all
    .values()
    .map((stored) => ({ ...shownDenial(stored), path: variantOf(stored) ? stored.path : '', reason: '', by: '' }))
  return linesOfDenials(all).map((line) => JSON.stringify(line))
}

/**
 * Parses and validates one saved line of denials.
 *
 * @throws {BadRequestError}
 */
export function readSavedDenials(line: unknown): readonly Denial[] {
  return orBadRequest('cannot read the denied content of the backup', () =>
    denialsOfLine(line).map(({ erased, ...saved }) => {
      const denial = { ...saved, reason: saved.reason || WITHOUT_REASON }
      checkDenial(denial)
      return { ...newDenial(denial, Math.max(0, Math.floor(saved.deniedAtMs))), erased }
    })
  )
}

/**
 * Restores the denials that are missing.
 *
 * Marking a block as erased makes the peers remove every pin that contains it, and nobody has confirmed that for this
 * cluster. So a denial is restored as erased only if the line lists its CID in `absent`, which means that no member has
 * the block (`features/backups/absent-blocks.ts`).
 *
 * @returns messages for the user
 */
export async function restoreDenials(
  parts: SavedDenialsComponents,
  line: { readonly absent?: unknown },
  call: AbortOptions
): Promise<readonly string[]> {
  const absent = new Set(Array.isArray(line.absent) ? line.absent : [])
  const here = ({ cid }: Denial) => parts.state.denials.all.get(hashOfCid(cid))
  const saved = readSavedDenials(line)
  const added = saved.filter((denial) => here(denial) === undefined)
  const denials = saved
    .map((denial) => ({ ...denial, erased: denial.erased && absent.has(denial.cid) }))
    .filter((denial) => here(denial) === undefined || (denial.erased && here(denial)?.erasedIndex === 0))
  if (denials.length > 0) await commitDenial(parts, { kind: 'deny-restore', denials }, call)
  const named = added.slice(0, MAX_NAMED).map(({ cid }) => cid)
  if (added.length > MAX_NAMED) named.push(`and ${added.length - MAX_NAMED} more`)
  return [
    ...(added.length === 0 ? [] : [`this content is denied again: ${named.join(', ')}`]),
    ...saved
      .filter((denial) => denial.erased && here(denial)?.erasedIndex === 0)
      .map(
        ({ cid }) => `${cid} was erased, but this cluster may have it. It is only denied: run quorate-ctl erase ${cid}`
      )
  ]
}
