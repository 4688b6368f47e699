/** What the REST API and the IPFS proxy check before they publish a name. */

import { ApiError, formatDuration, type RecordTimes } from '@quorate/client/api'
import type { Sender } from '../http/authenticate.ts'
import { LONGEST_MS } from '../state/stored-name.ts'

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
