/** The routes that list and download content. IPFS Cluster's API has none of these routes. */

import {
  type ContentFormat,
  contentFormats,
  contentListingCodec,
  downloadUrlCodec,
  downloadUrlRequestCodec,
  listingLimits
} from '../content-codec.ts'
import { formatContentPath, parseContentPath } from '../identifiers.ts'
import type { ParamsCodec } from '../route.ts'
import { bytes, objectOf, route } from './declare.ts'
import { pathParams } from './parameters.ts'
import { queryFlag, queryInteger, queryOf, queryOptional, queryText, wordOf } from './query-of.ts'

export interface ContentQuery {
  /** @default 'file' */
  readonly format?: ContentFormat | undefined
  /** Which blocks a CAR file has: the first one, those of one file or one directory listing, or all. @default 'all' */
  readonly dagScope?: 'block' | 'entity' | 'all' | undefined
  /** Limits a CAR file to the blocks for the bytes `from:to` of a file. Both are inclusive, and `to` may be `*`. */
  readonly entityBytes?: string | undefined
  /** Whether a CAR file repeats a block for every link to it. @default false */
  readonly dups?: boolean | undefined
  /**
   * Continues a complete CAR file with `dups` at one of its blocks, and leaves out all earlier blocks. The block is
   * named by the indexes of the links that lead to it: `[2, 0]` is the first link in the block behind the third link.
   */
  readonly from?: readonly number[] | undefined
}

export interface ListingQuery {
  readonly path: string
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** With 0, the path is only described. */
  readonly limit: number
}

export const formatParameter = queryOptional('format', (text) => wordOf(contentFormats, text))

const contentQuery = queryOf<ContentQuery>({
  format: formatParameter,
  dagScope: queryOptional('dag-scope', (text) => wordOf(['block', 'entity', 'all'] as const, text)),
  entityBytes: queryOptional('entity-bytes', String),
  dups: queryOptional(
    'dups',
    (text) => ['y', 'true'].includes(wordOf(['y', 'n', 'true', 'false'], text)),
    (dups) => (dups ? 'y' : 'n')
  ),
  from: queryOptional<readonly number[]>('from', parseIndexes, (indexes) => indexes.join('.'))
})

function parseIndexes(text: string): number[] {
  const parts = text.split('.')
  if (parts.every((part) => /^\d{1,7}$/.test(part))) return parts.map(Number)
  throw new SyntaxError(`${JSON.stringify(text.slice(0, 80))} is not a list of numbers with dots, such as 2.0`)
}

export const pageParameters = {
  after: queryOptional('after', String),
  limit: queryInteger('limit', listingLimits.default, 0, listingLimits.max)
}

const listingQuery = queryOf<ListingQuery & { readonly withPrivacy?: boolean | undefined }>({
  path: queryText('path', 'error parsing path', (text) => formatContentPath(parseContentPath(text)), String),
  ...pageParameters,
  withPrivacy: queryFlag('privacy')
})

const ticketParams: ParamsCodec<{ readonly ticket: string }> = {
  read: (raw) => ({ ticket: raw['*'] ?? '' }),
  write: ({ ticket }) => ({ '*': ticket })
}

const forReaders = { role: 'read', ownerRole: 'read' } as const

export const contentRoutes = {
  content: route('GET', '/ipfs/*', {
    ...forReaders,
    params: pathParams('ipfs'),
    query: contentQuery,
    answer: bytes,
    meaning:
      '[Downloads the file](api-content.md#reading-content) at an `/ipfs/` path. With `format`, it downloads a file or folder as a TAR, ZIP or CAR archive.'
  }),
  contentIpns: route('GET', '/ipns/*', {
    ...forReaders,
    params: pathParams('ipns'),
    query: contentQuery,
    answer: bytes,
    meaning:
      '[Downloads the file](api-content.md#reading-content) at an `/ipns/` path. With `format`, it downloads a file or folder as a TAR, ZIP or CAR archive.'
  }),
  listing: route('GET', '/ls', {
    ...forReaders,
    query: listingQuery,
    answer: objectOf(contentListingCodec),
    meaning:
      'Describes the file or folder at a path. For a folder, it also [lists one page of the entries](api-content.md#list-a-folder).'
  }),
  downloadUrl: route('POST', '/download-urls', {
    ...forReaders,
    body: downloadUrlRequestCodec,
    answer: objectOf(downloadUrlCodec),
    meaning:
      'Creates a short-lived [download URL](api-content.md#download-urls), which needs no credentials. The body must have `path`, and may have `format`, `filename`, `entries` and `inline`.'
  }),
  download: route('GET', '/download/*', {
    role: 'none',
    params: ticketParams,
    answer: bytes,
    meaning: 'Serves the content of a [download URL](api-content.md#download-urls). No credentials are needed.'
  })
}
