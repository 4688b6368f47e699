/** The route that downloads content from the peer's IPFS node. */

import { bytes, route } from './declare.ts'
import { pathParams } from './parameters.ts'

export const contentRoutes = {
  content: route('GET', '/ipfs/*', {
    role: 'read',
    ownerRole: 'read',
    params: pathParams('ipfs'),
    answer: bytes,
    meaning: 'The content of a file, from the IPFS node of this peer. Not part of IPFS Cluster’s API.'
  })
}
