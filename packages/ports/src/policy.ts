/** The policy of the cluster. Implemented in `service/src/features/policy/`. */

import type { AbortOptions } from '@quorate/base'
import type { ClusterPolicy, PolicyChange } from '@quorate/client/api'

export interface PolicyApi {
  get(call: Required<AbortOptions>): Promise<ClusterPolicy>
  /** Changes the policy, and waits for some seconds until the connected members obey it. */
  set(change: PolicyChange, call: Required<AbortOptions>): Promise<ClusterPolicy>
}
