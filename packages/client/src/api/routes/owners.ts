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
    meaning: 'The [owners](../start/host-for-others.md), with their limits and usage.'
  }),
  ownerCreate: route('POST', '/owners', {
    role: 'admin',
    body: ownerRequestCodec,
    answer: objectOf(ownerCodec),
    meaning:
      'Creates an owner. The body is `{"name": "…", "quota": <bytes>, "max_pins": 0, "max_copies": 0}`. 0 is no limit.'
  }),
  ownerGet: route('GET', '/owners/:name', {
    role: 'admin',
    params,
    answer: objectOf(ownerCodec),
    meaning: 'One owner.'
  }),
  ownerSet: route('POST', '/owners/:name', {
    role: 'admin',
    params,
    body: ownerChangesCodec,
    answer: objectOf(ownerCodec),
    meaning: 'Changes the limits that the body has. It removes no content.'
  }),
  ownerRemove: route('DELETE', '/owners/:name', {
    role: 'admin',
    params,
    query: queryOf<{ readonly purgeTrash?: boolean }>({ purgeTrash: queryFlag('purge-trash') }),
    answer: nothing,
    meaning:
      'Removes an owner that has no content and no names, and ends its tokens. With `purge-trash=true`, it also deletes the content that its trash keeps, and its uploads without a pin.'
  }),
  ownOwner: route('GET', '/owner', {
    role: 'read',
    ownerRole: 'read',
    answer: objectOf(ownerCodec),
    meaning:
      'The limits and the usage of the owner that calls. An admin acts as an owner, on any route, with the header `X-Quorate-Owner`.'
  })
}
