/** Reads from a request to the gateway which path it asks for, and in which form. Called by `gateway.ts`. */

import type { IncomingMessage } from 'node:http'
import { unescapeName } from '@quorate/base/byte-names'
import { BadRequestError, cidToBytes } from '@quorate/client/api'
import { refusePath } from '@quorate/http'
import { ByteCache, type DenyList, type NamedPath } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { quoted } from './errors.ts'

/** By the value of the parameter `format`. */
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

/** `file`: the content as a browser shows it. */
export type Form = 'file' | keyof typeof MEDIA_TYPES

const FORMS = new Map<string, Form>(Object.entries(MEDIA_TYPES).map(([form, type]) => [type, form as Form]))

export interface Address {
  /** As it was sent. `search` is empty or begins with `?`. */
  readonly path: string
  readonly search: string
  /** The decoded names of the path. As in Kubo, an escaped slash separates names too. */
  readonly parts: readonly string[]
  /** The path ends with a slash, so relative links of a page in a directory work. */
  readonly isDirectoryPath: boolean
  readonly form: Form
  /** Without a `format` that names no form, because that is a parameter of the site. */
  readonly query: URLSearchParams
}

export interface ContentRequest {
  readonly address: Address
  readonly root: CID
  /** The path from the root to the content that a name points to. */
  readonly base: readonly string[]
  /** The path below that content. */
  readonly names: readonly string[]
  /** `/ipfs/<CID>` or `/ipns/<name>`, escaped for a URL. */
  readonly start: string
  /** The host name says where the path starts. */
  readonly hasOwnHost: boolean
  /** How long a name keeps its value. Undefined for a CID. */
  readonly ttlMs: number | undefined
  /** The IPNS names and domains that have led to `root`. */
  readonly via: readonly NamedPath[]
}

/** Refuses a path below the content of a request, under its CID and each of its names. @throws {ApiError} `content-denied` */
export function refuseBelow(
  list: DenyList | undefined,
  { via, root, base }: ContentRequest,
  names: readonly string[]
): void {
  for (const start of via) refusePath(list, start, names)
  refusePath(list, { namespace: 'ipfs', root, segments: base }, names)
}

/** @throws {BadRequestError} if the path is wrong */
export function readAddress(request: IncomingMessage): Address {
  let url = request.url ?? '/'
  // A client that uses the gateway as its HTTP proxy sends the whole URL.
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
 * Where `/ipfs/?uri=ipfs://<cid>/<path>` leads. Browsers send such requests if the gateway is registered for `ipfs:` links.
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

/** Parsing base 58 is slow, and most requests name the same few roots. */
const roots = new ByteCache<CID>(1024 * 1024)
/** The memory of a `CID` object, and what each character adds to it and to its texts. */
const CID_BYTES = 2048
const CHARACTER_BYTES = 8

/** @throws {BadRequestError} */
export function parseRoot(text: string): CID {
  const known = roots.get(text)
  if (known !== undefined) return known
  try {
    // A part of a string would keep the whole address in memory.
    const copy = Buffer.from(text).toString()
    const root = CID.decode(cidToBytes(copy))
    roots.add(copy, root, CID_BYTES + CHARACTER_BYTES * copy.length)
    return root
  } catch (cause) {
    throw new BadRequestError(`invalid path ${quoted(`/ipfs/${text}`)}: ${quoted(text)} is not a CID`, { cause })
  }
}

/** Follows `.` and `..`, as all endpoints do. @throws {BadRequestError} if the path leads above its root */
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

/** The parameter `format` counts more than the header, because people can set it. */
function formOf(request: IncomingMessage, query: URLSearchParams): Form {
  const format = query.get('format')
  if (format !== null) return format as Form
  if (!request.headers.accept?.toLowerCase().includes('application/')) return 'file'
  const accepted = acceptedTypes(request)
  const forms = accepted.flatMap((type) => FORMS.get(type) ?? [])
  // All content has these forms. Only some has those of JSON and CBOR, so they bind only if nothing else is accepted.
  const form = forms.find((name) => !/json|cbor/.test(name))
  return (
    form ?? (forms.length === accepted.length ? forms.find((name) => name.startsWith('dag-')) : undefined) ?? 'file'
  )
}

/** The entries of `Accept`, the preferred ones first, each as its type and its parameters. */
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

/** The parameters of each accepted CAR type, the preferred one first. */
export const acceptedCars = (request: IncomingMessage): URLSearchParams[] =>
  acceptEntries(request)
    .filter(([type]) => type === MEDIA_TYPES.car)
    .map((entry) => new URLSearchParams(entry.slice(1).join('&').replaceAll('"', '')))
