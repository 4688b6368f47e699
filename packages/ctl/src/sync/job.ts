/** The name by which the cluster remembers who has last synced to a destination (decision 0101). */

import { hostname } from 'node:os'
import { accessTokenId, isJobName, syncLimits } from '@quorate/client/api'
import { CtlError } from '../io.ts'

const NAMED = 'job '

/** Whether the name comes from `--job`. */
export const isNamed = (job: string): boolean => job.startsWith(NAMED)

/** Returns `job NAME`, or else `token ID`, or else `host NAME`. A JSON Web Token has no ID that outlives a login. */
export function jobOf(name: string | undefined, token: string, host = hostname()): string {
  if (name === undefined) {
    const id = accessTokenId(token)
    return id === token ? `host ${host}`.slice(0, syncLimits.jobBytes) : `token ${id}`
  }
  if (name.trim() !== '' && isJobName(NAMED + name)) return NAMED + name
  const most = syncLimits.jobBytes - NAMED.length
  throw new CtlError(`option --job needs 1 to ${most} bytes without control characters, not ${JSON.stringify(name)}`)
}
