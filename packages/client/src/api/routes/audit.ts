/** The routes for content on the peers that differs from what the cluster's state says. IPFS Cluster lacks them. */

import { releasedCodec, releaseQuery, unexplainedRowCodec } from '../audit-codec.ts'
import { removedPinCodec } from '../trash-codec.ts'
import { objectOf, route, streamOf } from './declare.ts'

export const auditRoutes = {
  unexplainedPins: route('GET', '/ipfs/unexplained', {
    isInternal: true,
    role: 'read',
    answer: streamOf(unexplainedRowCodec),
    meaning: 'Lists the [pins on the peers that nothing explains](../operate/undo.md#unexplained-pins).'
  }),
  releaseUnexplained: route('DELETE', '/ipfs/unexplained', {
    isInternal: true,
    role: 'admin',
    query: releaseQuery,
    answer: objectOf(releasedCodec),
    meaning: 'Makes the `peer` unpin those of the `cids` that nothing explains.'
  }),
  lackingRetained: route('GET', '/trash/lacking', {
    isInternal: true,
    role: 'read',
    answer: streamOf(removedPinCodec),
    meaning: 'Lists the removed pins whose retained content has too few copies on the peers that are up.'
  })
}
