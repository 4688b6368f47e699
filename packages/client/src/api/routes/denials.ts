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
import { queryOf, queryOptional, queryText } from './query-of.ts'

const pathQuery = queryOf<PathParams>({
  path: queryText('path', 'error parsing path', (text) => text && parseContentAddress(text), String)
})

const variantsQuery = queryOf<{ readonly hashTimeoutMs: number | undefined }>({
  hashTimeoutMs: queryOptional('hash-timeout', parseHashTimeout, formatDuration)
})

export const denialRoutes = {
  denials: route('GET', '/denials', {
    role: 'admin',
    answer: streamOf(denialCodec),
    meaning:
      'Lists the denied and erased content, oldest first. Other CIDs of the same content, called variants, have their own entries. In a variant’s entry, `path` is `/ipfs/` followed by the CID that was originally denied.'
  }),
  denialAdd: route('POST', '/denials', {
    role: 'admin',
    body: denialRequestCodec,
    answer: objectOf(denialCodec),
    meaning:
      'Denies a file or folder, so that the cluster stops serving it. The denial covers the given CID and its variants (other CIDs of the same content).'
  }),
  denialRemove: route('DELETE', '/denials/:cid', {
    role: 'admin',
    params: cidParams,
    answer: objectOf(denialCodec),
    meaning: 'Allows a denied CID again, together with its variants (other CIDs of the same content).'
  }),
  denialRemovePath: route('DELETE', '/denials', {
    role: 'admin',
    query: pathQuery,
    answer: objectOf(denialCodec),
    meaning:
      'Allows denied content again, together with its variants (other CIDs of the same content). `path` is the content’s IPFS path or URL.'
  }),
  denialResolve: route('GET', '/denials/resolve', {
    isInternal: true,
    role: 'admin',
    query: pathQuery,
    answer: objectOf(resolvedPathCodec),
    meaning: 'Resolves the IPFS path or URL in `path` to the CID that `POST /denials` would deny. Nothing is changed.'
  }),
  denialVariants: route('GET', '/denials/:cid/variants', {
    isInternal: true,
    role: 'admin',
    params: cidParams,
    query: variantsQuery,
    answer: streamOf(variantsCodec),
    meaning:
      'Computes the variants of a CID: the other CIDs of the same content, which an erasure would also delete. The last line of the response has the result. That line has an `error` if the computation did not finish within `hash-timeout`, by default `10m`.'
  }),
  erase: route('POST', '/erasures', {
    role: 'admin',
    body: erasureRequestCodec,
    answer: streamOf(erasureReportCodec),
    meaning:
      'Erases content: denies it, removes every pin that contains it, and deletes its blocks from the peers’ disks. The last line of the response lists the peers that have not finished deleting.'
  })
}
