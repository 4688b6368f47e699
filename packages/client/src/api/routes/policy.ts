/** The routes for the policy of the cluster. */

import { clusterPolicyCodec, policyChangeCodec } from '../policy-codec.ts'
import { objectOf, route } from './declare.ts'

export const policyRoutes = {
  policy: route('GET', '/policy', {
    role: 'admin',
    answer: objectOf(clusterPolicyCodec),
    meaning:
      'Returns the [policy of the cluster](../secure/cluster.md#one-policy-for-the-cluster), and the rules that each member obeys.'
  }),
  policySet: route('POST', '/policy', {
    role: 'admin',
    body: policyChangeCodec,
    answer: objectOf(clusterPolicyCodec),
    meaning:
      'Changes the policy, and waits until the running members obey it. The body has any of `private`, `close_apis`, `keep_removed_ms`, and `admit_kubo` with a list of peer IDs. With `"only_stricter": true`, no rule becomes looser.'
  })
}
