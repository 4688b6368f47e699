/** The routes that manage owners. IPFS Cluster's API does not have these routes. */

import { ownerChangesCodec, ownerCodec, ownerRequestCodec, parseOwnerName } from '../owner-codec.ts'
import type { ParamsCodec } from '../route.ts'
import { nothing, objectOf, route, streamOf } from './declare.ts'
import type { NameParams } from './parameters.ts'
import { queryFlag, queryOf } from './query-of.ts'

const params: ParamsCodec<NameParams> = {
  read: (raw) => ({ name: parseOwnerName(raw.name ?? '') }),
  write: ({ name }) => ({ name: parseOwnerName(name) })
}

export const ownerRoutes = {
  owners: route('GET', '/owners', {
    role: 'admin',
    answer: streamOf(ownerCodec),
    meaning: 'Lists the [owners](../start/host-for-others.md) (the cluster’s tenants), with their limits and usage.'
  }),
  ownerCreate: route('POST', '/owners', {
    role: 'admin',
    body: ownerRequestCodec,
    answer: objectOf(ownerCodec),
    meaning:
      'Creates an [owner](http-api.md#owners). The body is `{"name": "…", "quota": <bytes>, "max_pins": 0, "max_copies": 0}`. A limit of 0 means unlimited.'
  }),
  ownerGet: route('GET', '/owners/:name', {
    role: 'admin',
    params,
    answer: objectOf(ownerCodec),
    meaning: 'Returns the limits and usage of one owner.'
  }),
  ownerSet: route('POST', '/owners/:name', {
    role: 'admin',
    params,
    body: ownerChangesCodec,
    answer: objectOf(ownerCodec),
    meaning:
      'Changes an owner’s limits. Limits that the body omits stay unchanged. Lowering a limit deletes no content.'
  }),
  ownerRemove: route('DELETE', '/owners/:name', {
    role: 'admin',
    params,
    query: queryOf<{ readonly purgeTrash?: boolean }>({ purgeTrash: queryFlag('purge-trash') }),
    answer: nothing,
    meaning:
      'Removes an owner and revokes its tokens. The request is refused while the owner has content or IPNS names. If its only remaining content is in the trash or was uploaded without being pinned, `purge-trash=true` deletes that content together with the owner.'
  }),
  ownOwner: route('GET', '/owner', {
    role: 'read',
    ownerRole: 'read',
    answer: objectOf(ownerCodec),
    meaning:
      'Returns the limits and usage of the [owner](http-api.md#owners) whose token is sent with the request. An admin selects an owner with the header `X-Quorate-Owner`.'
  })
}
