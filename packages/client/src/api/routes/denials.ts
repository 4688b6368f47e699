/** The routes that deny and erase content. IPFS Cluster's API does not have these routes. */

import { parseContentAddress } from '../content-url.ts'
import {
  denialCodec,
  denialRequestCodec,
  erasureReportCodec,
  erasureRequestCodec,
  parseHashTimeout,
  resolvedPathCodec,
  variantsCodec
} from '../denial-codec.ts'
import { formatDuration } from '../durations.ts'
import { objectOf, route, streamOf } from './declare.ts'
import { cidParams, type PathParams } from './parameters.ts'
import { queryOf, queryText } from './query-of.ts'

const pathQuery = queryOf<PathParams>({
  path: queryText('path', 'error parsing path', (text) => text && parseContentAddress(text), String)
})

const variantsQuery = queryOf<{ readonly hashTimeoutMs: number | undefined }>({
  hashTimeoutMs: queryText<number | undefined>(
    'hash-timeout',
    'parameter hash-timeout invalid',
    (text) => (text === '' ? undefined : parseHashTimeout(text)),
    (ms) => (ms === undefined ? undefined : formatDuration(ms))
  )
})

export const denialRoutes = {
  denials: route('GET', '/denials', {
    role: 'admin',
    answer: streamOf(denialCodec),
    meaning:
      'The denied and erased content, the oldest first. Each variant has an entry of its own, whose `path` is `/ipfs/` and the CID that it belongs to.'
  }),
  denialAdd: route('POST', '/denials', {
    role: 'admin',
    body: denialRequestCodec,
    answer: objectOf(denialCodec),
    meaning:
      'Denies a file or folder under its CID and its variants. The body is `{"cid": "…", "reason": "…"}`, or has `path` in place of `cid`, which may be a URL. The reason has at most 1000 characters, and replaces an earlier one. The answer has `variants`, and `variants_error` if they could not be computed within `hash_timeout`, by default `45s`.'
  }),
  denialRemove: route('DELETE', '/denials/:cid', {
    role: 'admin',
    params: cidParams,
    answer: objectOf(denialCodec),
    meaning: 'Allows the content again, with its variants.'
  }),
  denialRemovePath: route('DELETE', '/denials', {
    role: 'admin',
    query: pathQuery,
    answer: objectOf(denialCodec),
    meaning: 'The same for the content at a path or URL.'
  }),
  denialResolve: route('GET', '/denials/resolve', {
    role: 'admin',
    query: pathQuery,
    answer: objectOf(resolvedPathCodec),
    meaning: 'The CID that a denial of this path is about.'
  }),
  denialVariants: route('GET', '/denials/:cid/variants', {
    role: 'admin',
    params: cidParams,
    query: variantsQuery,
    answer: streamOf(variantsCodec),
    meaning:
      'The other CIDs of the same content that an erasure would cover. The last line has the result, with `error` if they could not be computed within `hash-timeout`, by default `10m`.'
  }),
  erase: route('POST', '/erasures', {
    role: 'admin',
    body: erasureRequestCodec,
    answer: streamOf(erasureReportCodec),
    meaning:
      'Denies a block and its variants, removes every pin that contains one of them, and wipes them from the peers. The body is that of a denial, and needs no reason. Its `hash_timeout` is `10m` by default, and a list `variants` replaces the computation. It is refused if a protected pin contains the block, or could not be searched and the body lacks `"allow_unsearched": true`. The last line says which peers are outstanding.'
  })
}
