/** Permission checks that the REST API and the IPFS proxy make before they publish an IPNS name. */

import { type AbortOptions, fallbackOn } from '@quorate/base'
import { ApiError, formatDuration, type RecordTimes } from '@quorate/client/api'
import type { OwnNames } from '@quorate/ports'
import { idIn, LONGEST_MS, withoutOwner } from '@quorate/rules'
import type { Sender } from '../authenticate.ts'

/**
 * Whether the sender may use the name with this label. False only if the sender's token is limited to a list of names
 * that does not include the label.
 */
export const mayUseName = (sender: Sender | undefined, label: string): boolean => sender?.names?.includes(label) ?? true

/**
 * Checks that the sender's token may use an IPNS name.
 *
 * @param names - the names as the sender sees them
 * @param which - the label of the name, or the IPNS name in any of its encodings
 * @returns the identifier to use for the rest of the request. For a token that is limited to certain names this is the
 *   label, because the permission belongs to the label and ends if the name is renamed
 * @throws {ApiError} `forbidden` if the token may not use the name, whether or not the name exists
 */
export async function allowedName(
  names: Pick<OwnNames, 'get'>,
  sender: Sender | undefined,
  which: string,
  call: AbortOptions
): Promise<string> {
  if (sender?.names === undefined || (mayUseName(sender, which) && idIn(withoutOwner(which)) === undefined))
    return which
  const found = await names.get(which, call).catch(fallbackOn('name-not-found'))
  if (found !== undefined && mayUseName(sender, found.label)) return found.label
  throw new ApiError('forbidden', `${sender.name} may only publish and roll back ${sender.names.join(', ')}`)
}

/**
 * Checks that a sender who is not an admin requests no longer TTL or lifetime for an IPNS record than `LONGEST_MS`.
 *
 * @returns options to pass on when publishing. `isLimited` applies the same limits to a TTL or lifetime that is
 *   inherited from the previous record
 * @throws {ApiError} `role-missing` if a limit is exceeded
 */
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

/** Refuses a request for the private keys of IPNS names if it comes from another datacenter. */
export function refuseKeysToDatacenter(sender: Sender | undefined): void {
  if (sender?.datacenter !== undefined)
    throw new ApiError('forbidden', 'keys are not sent to another datacenter. Ask a peer of the one that has them')
}
