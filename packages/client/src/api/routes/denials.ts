/** The list of denied content. IPFS Cluster's API does not have these routes. */

import { denialCodec, denialRequestCodec } from '../denial-codec.ts'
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
  })
}
