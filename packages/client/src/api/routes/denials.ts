/** The list of denied content. IPFS Cluster's API does not have these routes. */

import {
  denialCodec,
  denialRequestCodec,
  erasureReportCodec,
  erasureRequestCodec,
  resolvedPathCodec
} from '../denial-codec.ts'
import { formatContentPath, parseContentPath } from '../identifiers.ts'
import { objectOf, route, streamOf } from './declare.ts'
import { cidParams, type PathParams } from './parameters.ts'
import { queryOf, queryText } from './query-of.ts'

const pathQuery = queryOf<PathParams>({
  path: queryText('path', 'error parsing path', (text) => text && formatContentPath(parseContentPath(text)), String)
})

export const denialRoutes = {
  denials: route('GET', '/denials', {
    role: 'admin',
    answer: streamOf(denialCodec),
    meaning: 'The denied and erased content, the oldest first.'
  }),
  denialAdd: route('POST', '/denials', {
    role: 'admin',
    body: denialRequestCodec,
    answer: objectOf(denialCodec),
    meaning:
      'Denies one block. The body is `{"cid": "…", "reason": "…"}`, or has `path` in place of `cid`. The reason has at most 1000 characters, and replaces an earlier one.'
  }),
  denialRemove: route('DELETE', '/denials/:cid', {
    role: 'admin',
    params: cidParams,
    answer: objectOf(denialCodec),
    meaning: 'Allows the content again.'
  }),
  denialRemovePath: route('DELETE', '/denials', {
    role: 'admin',
    query: pathQuery,
    answer: objectOf(denialCodec),
    meaning: 'The same for the content at a path.'
  }),
  denialResolve: route('GET', '/denials/resolve', {
    role: 'admin',
    query: pathQuery,
    answer: objectOf(resolvedPathCodec),
    meaning: 'The CID that a denial of this path is about.'
  }),
  erase: route('POST', '/erasures', {
    role: 'admin',
    body: erasureRequestCodec,
    answer: streamOf(erasureReportCodec),
    meaning:
      'Denies a block, removes every pin that contains it, and wipes it from the peers. The body is that of a denial, and needs no reason. It is refused if a protected pin contains the block, or could not be searched and the body lacks `"allow_unsearched": true`. The last line says which peers are outstanding.'
  })
}
