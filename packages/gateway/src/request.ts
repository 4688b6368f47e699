/** Parses a gateway request into the requested path and the response format. Called by `gateway.ts`. */

import type { IncomingMessage } from 'node:http'
import { unescapeName } from '@quorate/base/byte-names'
import { BadRequestError, cidToBytes } from '@quorate/client/api'
import { refusePath } from '@quorate/http'
import { ByteCache, type DenyList, type NamedPath } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { quoted } from './errors.ts'

/** The media type for each value of the `format` parameter. */
export const MEDIA_TYPES = {
  raw: 'application/vnd.ipld.raw',
  car: 'application/vnd.ipld.car',
  tar: 'application/x-tar',
  'ipns-record': 'application/vnd.ipfs.ipns-record',
  'dag-json': 'application/vnd.ipld.dag-json',
  'dag-cbor': 'application/vnd.ipld.dag-cbor',
  json: 'application/json',
  cbor: 'application/cbor'
} as const

/** The response format. `file` is the default, which serves the content for display in a browser. */
export type Form = 'file' | keyof typeof MEDIA_TYPES

const FORMS = new Map<string, Form>(Object.entries(MEDIA_TYPES).map(([form, type]) => [type, form as Form]))

/** The parsed URL of a request, and the response format that it asks for. */
export interface Address {
  /** The URL path, still escaped. `search` is the raw query string, which is empty or begins with `?`. */
  readonly path: string
  readonly search: string
  /** The decoded segments of the path. As in Kubo, an escaped slash also separates segments. */
  readonly parts: readonly string[]
  /** Whether the path ends with a slash. The relative links in a directory's page work only if it does. */
  readonly isDirectoryPath: boolean
  readonly form: Form
  /**
   * The query parameters. A `format` parameter with an unknown value is removed, because it is meant for the web site
   * and not for the gateway.
   */
  readonly query: URLSearchParams
}

/** A request whose URL has been resolved to a root CID and a path. */
export interface ContentRequest {
  readonly address: Address
  readonly root: CID
  /**
   * The path below `root` to which the IPNS name or domain points. For example, it is `['a', 'b']` if the name resolved
   * to `/ipfs/<root>/a/b`. Empty for a request by CID.
   */
  readonly base: readonly string[]
  /**
   * The path segments that the request gives after the CID or name. The full path below `root` is `base` followed by
   * `names`.
   */
  readonly names: readonly string[]
  /** The start of the content path, `/ipfs/<CID>` or `/ipns/<name>`, URL-escaped. */
  readonly start: string
  /**
   * Whether the host name identifies the content, as a subdomain or through a DNSLink record. The content then has its
   * own origin.
   */
  readonly hasOwnHost: boolean
  /** How long the resolved name may be cached. Undefined for a request by CID. */
  readonly ttlMs: number | undefined
  /** The IPNS names and domains that were resolved to reach `root`. */
  readonly via: readonly NamedPath[]
}

/**
 * Throws if a denylist file denies the path `names`. A rule may name the path by its root CID, or by any IPNS name or
 * domain that led to that root, so all of these forms are checked.
 *
 * @throws {ApiError} `content-denied`
 */
export function refuseBelow(
  list: DenyList | undefined,
  { via, root, base }: ContentRequest,
  names: readonly string[]
): void {
  for (const start of via) refusePath(list, start, names)
  refusePath(list, { namespace: 'ipfs', root, segments: base }, names)
}

/**
 * Parses the URL and the `Accept` header of a request.
 *
 * @throws {BadRequestError} if the path is not escaped correctly or contains a zero byte
 */
export function readAddress(request: IncomingMessage): Address {
  let url = request.url ?? '/'
  // A caller that uses the gateway as its HTTP proxy sends an absolute URL.
  if (url[0] !== '/') url = url.replace(/^https?:\/\/[^/?]*\/?/i, '/')
  const mark = url.indexOf('?')
  const path = mark === -1 ? url : url.slice(0, mark)
  const search = mark === -1 ? '' : url.slice(mark)
  const query = new URLSearchParams(search)
  if (search !== '' && !Object.hasOwn(MEDIA_TYPES, query.get('format') ?? '')) query.delete('format')
  const parts = decodePath(path).split('/').slice(1)
  const isDirectoryPath = path.endsWith('/')
  if (isDirectoryPath) parts.pop()
  return { path, search, parts, isDirectoryPath, form: formOf(request, query), query }
}

/**
 * Returns the redirect target for a request of the form `/ipfs/?uri=ipfs://<cid>/<path>`. Browsers send such requests
 * if the gateway is registered as the handler for `ipfs:` links.
 *
 * @returns undefined for all other requests
 * @throws {BadRequestError} if the URI is invalid
 */
export function uriTarget({ path, query }: Address): string | undefined {
  const uri = path === '/ipfs/' || path === '/ipns/' ? query.get('uri') : null
  if (uri === null) return undefined
  const [, namespace, rest] = /^(ipfs|ipns):\/\/([^/].*)$/s.exec(uri) ?? []
  if (rest === undefined) throw new BadRequestError(`uri ${JSON.stringify(uri.slice(0, 80))} is not an ipfs:// address`)
  return encodeURI(`/${namespace}/${rest}`).replaceAll('%25', '%')
}

/** Cache of parsed root CIDs. Parsing base58 is slow, and most requests ask for the same few roots. */
const roots = new ByteCache<CID>(1024 * 1024)
/** Estimated memory of a cached `CID`: a fixed amount, plus `CHARACTER_BYTES` for each character of its text. */
const CID_BYTES = 2048
const CHARACTER_BYTES = 8

/**
 * Parses the root CID of a request.
 *
 * @throws {BadRequestError} if the text is not a CID
 */
export function parseRoot(text: string): CID {
  const known = roots.get(text)
  if (known !== undefined) return known
  try {
    // Copy the text. A substring would keep the whole URL in memory for as long as it is cached.
    const copy = Buffer.from(text).toString()
    const root = CID.decode(cidToBytes(copy))
    roots.add(copy, root, CID_BYTES + CHARACTER_BYTES * copy.length)
    return root
  } catch (cause) {
    throw new BadRequestError(`invalid path ${quoted(`/ipfs/${text}`)}: ${quoted(text)} is not a CID`, { cause })
  }
}

/**
 * Resolves the segments `.` and `..` in a path, as all endpoints do.
 *
 * @throws {BadRequestError} if the path leads above its root
 */
export function withoutDots(names: readonly string[]): readonly string[] {
  if (!names.includes('.') && !names.includes('..')) return names
  const kept: string[] = []
  for (const name of names) {
    if (name !== '..') {
      if (name !== '.' && name !== '') kept.push(name)
    } else if (kept.pop() === undefined)
      throw new BadRequestError(`invalid path ${quoted(names.join('/'))}: ".." leads above its root`)
  }
  return kept
}

function decodePath(path: string): string {
  if (!path.includes('%')) return path
  const wrong = path.split('/').find((name) => /%(?![\da-f]{2})/i.test(name))
  if (wrong !== undefined) throw new BadRequestError(`invalid path: ${quoted(wrong)} is not escaped correctly`)
  if (path.includes('%00')) throw new BadRequestError(`invalid path: ${quoted(path)} contains a zero`)
  return unescapeName(path)
}

/**
 * Chooses the response format. The `format` parameter takes precedence over the `Accept` header, because a person can
 * set it in a browser.
 */
function formOf(request: IncomingMessage, query: URLSearchParams): Form {
  const format = query.get('format')
  if (format !== null) return format as Form
  if (!request.headers.accept?.toLowerCase().includes('application/')) return 'file'
  const accepted = acceptedTypes(request)
  const forms = accepted.flatMap((type) => FORMS.get(type) ?? [])
  // Prefer the formats in which any content can be sent, such as raw and CAR. DAG-JSON and DAG-CBOR work only for
  // content with that codec. So these two are chosen only if the request accepts nothing but JSON and CBOR types.
  const form = forms.find((name) => !/json|cbor/.test(name))
  return (
    form ?? (forms.length === accepted.length ? forms.find((name) => name.startsWith('dag-')) : undefined) ?? 'file'
  )
}

/**
 * Parses the `Accept` header. Each entry is a media type followed by its parameters, and the most preferred entry comes
 * first.
 */
function acceptEntries({ headers }: IncomingMessage): string[][] {
  const weight = (entry: readonly string[]): number =>
    Number(entry.find((part) => part.startsWith('q='))?.slice(2) ?? 1)
  return (headers.accept ?? '')
    .toLowerCase()
    .split(',')
    .map((entry) => entry.split(';').map((part) => part.trim()))
    .filter((entry) => weight(entry) !== 0)
    .sort((a, b) => weight(b) - weight(a))
}

export const acceptedTypes = (request: IncomingMessage): string[] => acceptEntries(request).map(([type]) => type!)

/** Returns the parameters of each CAR entry in the `Accept` header, most preferred first. */
export const acceptedCars = (request: IncomingMessage): URLSearchParams[] =>
  acceptEntries(request)
    .filter(([type]) => type === MEDIA_TYPES.car)
    .map((entry) => new URLSearchParams(entry.slice(1).join('&').replaceAll('"', '')))
