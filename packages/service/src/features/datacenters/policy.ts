/** Defines what other datacenters may do here: `cluster.wan.may_read`, `may_pin` and `may_administer`. Called by `wide-area.ts` for each request. */

import type { AccessRole } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'

type Policy = Pick<ServiceConfig['cluster']['wan'], 'mayRead' | 'mayPin' | 'mayAdminister'>

/** The role of the requests that come from a datacenter; undefined if it may not even read. */
export function roleOfDatacenter({ mayRead, mayPin, mayAdminister }: Policy, name: string): AccessRole | undefined {
  const isIn = (names: readonly string[]): boolean => names.includes('*') || names.includes(name)
  if (isIn(mayAdminister)) return 'admin'
  if (isIn(mayPin)) return 'pin'
  return isIn(mayRead) ? 'read' : undefined
}
