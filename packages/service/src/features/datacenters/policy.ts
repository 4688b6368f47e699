/**
 * Decides what other datacenters may do in this one, according to `may_read`, `may_pin` and `may_administer` in
 * `cluster.wan`. Called by `wide-area.ts` for each request.
 */

import type { AccessRole } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'

type Policy = Pick<ServiceConfig['cluster']['wan'], 'mayRead' | 'mayPin' | 'mayAdminister'>

/** Returns the access role of requests from the named datacenter, or undefined if it may not even read. */
export function roleOfDatacenter({ mayRead, mayPin, mayAdminister }: Policy, name: string): AccessRole | undefined {
  const isIn = (names: readonly string[]): boolean => names.includes('*') || names.includes(name)
  if (isIn(mayAdminister)) return 'admin'
  if (isIn(mayPin)) return 'pin'
  return isIn(mayRead) ? 'read' : undefined
}
