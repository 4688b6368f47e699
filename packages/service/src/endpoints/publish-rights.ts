/** What the REST API and the IPFS proxy check before they publish a name. */

import { ApiError, formatDuration, type RecordTimes } from '@quorate/client/api'
import type { Sender } from '../http/authenticate.ts'

const HOUR_MS = 3_600_000

/** A record cannot be recalled. With longer times, its value would stay in the caches of others after an admin has replaced it. */
const LONGEST_MS = { ttl: HOUR_MS, lifetime: 7 * 24 * HOUR_MS } as const

/** @throws {ApiError} `role-missing` */
export function checkRecordTimes(sender: Sender | undefined, { ttlMs = 0, lifetimeMs = 0 }: RecordTimes): void {
  if (sender?.role === 'admin') return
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
}
