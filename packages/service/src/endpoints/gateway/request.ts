/** Reads from a request to the gateway which content it asks for, and in which form. Called by `gateway.ts`. */

import type { IncomingMessage } from 'node:http'
import { BadRequestError } from '@quorate/client/api'
import { ByteCache } from '@quorate/ipfs/dag'
import { base32 } from 'multiformats/bases/base32'
import { base36 } from 'multiformats/bases/base36'
import { CID } from 'multiformats/cid'

/** `file`: the page or file as a browser shows it. The other forms can be verified by the client. */
export type Form = 'file' | 'raw' | 'car' | 'tar'

export interface ContentRequest {
  readonly root: CID
  /** Names below the root. */
  readonly names: readonly string[]
  /** The path ends with a slash, so relative links of a page in a directory work. */
  readonly isDirectoryPath: boolean
  /** The host name contains the root, so the path does not. */
  readonly isSubdomain: boolean
  readonly form: Form
  readonly query: URLSearchParams
}

const FORMATS: Readonly<Record<string, Form>> = { raw: 'raw', car: 'car', tar: 'tar' }
const MEDIA_TYPES: Readonly<Record<string, Form>> = {
  'application/vnd.ipld.raw': 'raw',
  'application/vnd.ipld.car': 'car',
  'application/x-tar': 'tar'
}

/**
 * @returns undefined if the request is not for content
 * @throws {BadRequestError} if the path, the CID or the format is wrong
 */
export function readContentRequest(request: IncomingMessage): ContentRequest | undefined {
  const [path = '/', search = ''] = (request.url ?? '/').split(/\?(.*)/s, 2)
  const query = new URLSearchParams(search)
  const parts = path.split('/').slice(1).map(decodeName)
  const isDirectoryPath = parts.at(-1) === ''
  if (isDirectoryPath) parts.pop()
  const label = subdomainOf(request.headers.host)
  if (label !== undefined) {
    return {
      root: parseRoot(label),
      names: parts,
      isDirectoryPath,
      isSubdomain: true,
      form: formOf(request, query),
      query
    }
  }
  const [namespace, root, ...names] = parts
  if (namespace === 'ipns') throw new BadRequestError('this gateway does not resolve IPNS names')
  if (namespace !== 'ipfs' || root === undefined || root === '') return undefined
  return { root: parseRoot(root), names, isDirectoryPath, isSubdomain: false, form: formOf(request, query), query }
}

/**
 * Where `/ipfs/?uri=ipfs://<cid>/<path>` leads. Browsers send such requests if the gateway is registered for `ipfs:` links.
 *
 * @returns undefined for all other requests
 * @throws {BadRequestError} if the URI is invalid
 */
export function uriTarget(request: IncomingMessage): string | undefined {
  const [path, search] = (request.url ?? '/').split('?', 2)
  const uri = path === '/ipfs/' || path === '/ipns/' ? new URLSearchParams(search).get('uri') : null
  if (uri === null) return undefined
  const [, namespace, rest] = /^(ipfs|ipns):\/\/([^/].*)$/s.exec(uri) ?? []
  if (rest === undefined) throw new BadRequestError(`uri ${JSON.stringify(uri.slice(0, 80))} is not an ipfs:// address`)
  return encodeURI(`/${namespace}/${rest}`).replaceAll('%25', '%')
}

/** The CID in a host name such as `bafy….ipfs.localhost:8080`. */
function subdomainOf(host: string | undefined): string | undefined {
  return /^([a-z\d]+)\.ipfs\./i.exec(host ?? '')?.[1]
}

/** The same content with its own host name, so that pages of different content cannot read each other's data. Base 36 fits into the name if base 32 does not. */
export function subdomainHost(root: CID, host: string): string {
  const cid = root.toV1()
  const name = cid.toString(base32)
  return `${name.length <= 63 ? name : cid.toString(base36)}.ipfs.${host}`
}

/** Parsing base 58 is slow, and most requests name the same few roots. */
const roots = new ByteCache<CID>(1024 * 1024)
/** The memory of a `CID` object, and what each character adds to it and to its texts. */
const CID_BYTES = 2048
const CHARACTER_BYTES = 8

function parseRoot(text: string): CID {
  const known = roots.get(text)
  if (known !== undefined) return known
  try {
    // A part of a string would keep the whole address in memory.
    const copy = Buffer.from(text).toString()
    const root = copy.startsWith('k') ? CID.parse(copy, base36) : CID.parse(copy)
    roots.add(copy, root, CID_BYTES + CHARACTER_BYTES * copy.length)
    return root
  } catch (cause) {
    throw new BadRequestError(`invalid path: ${JSON.stringify(text.slice(0, 80))} is not a CID`, { cause })
  }
}

function decodeName(name: string): string {
  let decoded: string
  try {
    decoded = decodeURIComponent(name)
  } catch (cause) {
    throw new BadRequestError(`invalid path: ${JSON.stringify(name.slice(0, 80))} is not escaped correctly`, { cause })
  }
  if (decoded.includes('/') || decoded.includes('\0'))
    throw new BadRequestError(
      `invalid path: the name ${JSON.stringify(decoded.slice(0, 80))} contains a slash or a zero`
    )
  return decoded
}

/** The parameter `format` counts more than the header, because people can set it. */
function formOf(request: IncomingMessage, query: URLSearchParams): Form {
  const format = query.get('format')
  if (format !== null) {
    const form = Object.hasOwn(FORMATS, format) ? FORMATS[format] : undefined
    if (form === undefined)
      throw new BadRequestError(`format ${JSON.stringify(format.slice(0, 40))} is not supported: use raw, car or tar`)
    return form
  }
  const accepted = (request.headers.accept ?? '').split(',').map((type) => type.split(';', 1)[0]!.trim().toLowerCase())
  const type = accepted.find((name) => Object.hasOwn(MEDIA_TYPES, name))
  return type === undefined ? 'file' : MEDIA_TYPES[type]!
}
