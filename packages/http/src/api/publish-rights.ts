/** What the REST API and the IPFS proxy check before they publish a name. */

import { type AbortOptions, errorCode } from '@quorate/base'
import { ApiError, formatDuration, type RecordTimes } from '@quorate/client/api'
import { idIn, LONGEST_MS, type OwnNames, withoutOwner } from '@quorate/ports'
import type { Sender } from '../authenticate.ts'

/** Whether a token that is limited to some names has this one. True for all other senders. */
export const mayUseName = (sender: Sender | undefined, label: string): boolean => sender?.names?.includes(label) ?? true

/**
 * Checks a name, in any spelling, against the limit of the sender's token.
 *
 * @param names - as the sender sees them
 * @returns how to ask for the name from here on. For a limited token that is the label, because the right ends when the name is renamed
 * @throws {ApiError} `forbidden`, whether or not the name exists
 */
export async function allowedName(
  names: Pick<OwnNames, 'get'>,
  sender: Sender | undefined,
  which: string,
  call: AbortOptions
): Promise<string> {
  if (sender?.names === undefined || (mayUseName(sender, which) && idIn(withoutOwner(which)) === undefined))
    return which
  const found = await names.get(which, call).catch((error: unknown) => {
    if (errorCode(error) !== 'name-not-found') throw error
  })
  if (found !== undefined && mayUseName(sender, found.label)) return found.label
  throw new ApiError('forbidden', `${sender.name} may only publish and roll back ${sender.names.join(', ')}`)
}

/** @returns the option of the publication that also limits the times of the last record @throws {ApiError} `role-missing` */
export function checkRecordTimes(
  sender: Sender | undefined,
  { ttlMs = 0, lifetimeMs = 0 }: RecordTimes = {}
): { readonly isLimited?: true } {
  if (sender?.role === 'admin') return {}
  for (const [name, ms] of [
    ['ttl', ttlMs],
    ['lifetime', lifetimeMs]
  ] as const) {
    if (ms <= LONGEST_MS[name]) continue
    const limit = formatDuration(LONGEST_MS[name])
    throw new ApiError(
      'role-missing',
      `a ${name} of ${formatDuration(ms)} needs the role admin. Others may set ${limit}`
    )
  }
  return { isLimited: true }
}

/** Refuses a request for the keys of names if it comes from another datacenter. */
export function refuseKeysToDatacenter(sender: Sender | undefined): void {
  if (sender?.datacenter !== undefined)
    throw new ApiError('forbidden', 'keys are not sent to another datacenter. Ask a peer of the one that has them')
}
