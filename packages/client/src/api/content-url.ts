/**
 * Converts a content address, such as a gateway URL from a takedown notice, to an IPFS path.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */

import { type ContentPath, formatContentPath, parseCid, parseContentPath, parsePeerId } from './identifiers.ts'
import { isShareId, readLinkId, sharedCid } from './share-id.ts'
import { orUndefined } from './thrown.ts'

const MAX_URL_LENGTH = 16_384
/**
 * Splits a URL into scheme, host and path. The `URL` class is not used, because it lowercases the host name, which may
 * be a case-sensitive CID.
 */
const URL_PARTS =
  /^(?:(https?|ipfs|ipns):\/\/|(?=[^/?#]*[.:]))(?:[^/?#]*@)?([^/?#]+?)(?::\d+)?(\/[^?#]*)?(?:[?#].*)?$/is
/** The ID of every share begins with these letters. A link whose ID is cut off must not be taken for a site. */
const SHARE_IN_PATH = /\/share\/(?:bafyqa|BAFYQA).*/s

const isValid = (parse: (text: string) => string, text: string): boolean => orUndefined(() => parse(text)) !== undefined

/** Whether the text is a CID or looks like a mistyped CID. A mistyped CID should be reported as an invalid CID. */
const isMeantAsCid = (text: string): boolean => isValid(parseCid, text) || /^(?:Qm|baf)\w{20}/.test(text)

/**
 * Converts a CID, a path or a URL to a canonical path. The URL may point to a path gateway, a subdomain gateway or a
 * DNSLink site, or begin with `ipfs://` or `ipns://`. A URL is percent-decoded, and its query and fragment are removed.
 * A plain path is taken literally.
 *
 * The link or the ID of a share gives `/share/<ID>/…`, which only the cluster can resolve. See `readSharePath`. An ID
 * that contains the content's CID, with nothing after it, gives the path of that content.
 *
 * @throws {SyntaxError} if the text is invalid
 */
export function parseContentAddress(text: string): string {
  const { isShare, path } = readAddress(text)
  const { namespace, root, segments } = path
  if (namespace !== 'ipns' && segments.length === 0 && !(isShare && readLinkId(root)))
    return formatContentPath({ ...path, root: sharedCid(root) })
  return isShare ? ['/share', root, ...segments].join('/') : formatContentPath(path)
}

function readAddress(text: string): { readonly isShare: boolean; readonly path: ContentPath } {
  const plain = plainPathOf(text)
  const isShare = plain.startsWith('/share/')
  const path = parseContentPath(isShare ? plain.replace('share', 'ipfs') : plain)
  if (isShare && !isShareId(path.root)) throw new SyntaxError(`${path.root} is not the ID of a share`)
  return { isShare, path }
}

function plainPathOf(text: string): string {
  const url = text.trim().replace(/^<(.*)>$/s, '$1')
  const [, scheme = 'https', host, escaped = ''] = (url.length <= MAX_URL_LENGTH && URL_PARTS.exec(url)) || []
  if (host === undefined)
    return text.startsWith('/') ? text : `/${isShareId(text.split('/')[0]!) ? 'share' : 'ipfs'}/${text}`
  const fail = (reason: string): never => {
    throw new SyntaxError(`invalid URL ${JSON.stringify(url.slice(0, 200))}: ${reason}`)
  }
  if (host.endsWith(':')) fail('it must begin with "https://", "http://", "ipfs://" or "ipns://"')
  let path = ''
  try {
    // A `%` that is not followed by two hex digits is kept as it is, as browsers do.
    path = decodeURIComponent(escaped.replace(/%(?![\da-f]{2})/gi, '%25'))
  } catch {
    fail('its path is not UTF-8. Give the CID, which the gateway sends in the header Etag')
  }
  const start = /^ip[fn]s$/i.test(scheme) ? startOfNative(scheme.toLowerCase(), host) : startAtGateway(host, path)
  if (start !== undefined) return start + path
  // A proxy may serve the gateway below a prefix.
  return SHARE_IN_PATH.exec(path)?.[0] ?? (startOfSite(host) ?? fail('it has neither a CID nor a domain name')) + path
}

/** The ID in the link of a share, and what follows it. */
export interface SharePath {
  readonly id: string
  readonly segments: readonly string[]
}

/** Splits a result of `parseContentAddress` that begins with `/share/`. Returns undefined for any other path. */
export function readSharePath(path: string): SharePath | undefined {
  const [, namespace, id = '', ...segments] = path.split('/')
  return namespace === 'share' && isShareId(id) ? { id, segments } : undefined
}

/** Returns the ID if the text is the link or the ID of a share, or a path below one. */
export function shareIdIn(text: string): string | undefined {
  const address = orUndefined(() => readAddress(text))
  return address?.isShare === true ? address.path.root : undefined
}

/**
 * Returns the start of the content path for an `ipfs://` or `ipns://` URL. It tolerates the common mistake
 * `ipfs://ipfs/CID`.
 */
const startOfNative = (namespace: string, host: string): string =>
  host === namespace ? `/${namespace}` : `/${namespace}/${namespace === 'ipns' ? (nameIn(host) ?? host) : host}`

/**
 * Returns the prefix that turns the path of an HTTP URL into a content path, such as `/ipfs/<cid>` for a subdomain
 * gateway. Returns undefined if the URL has the form of neither a path gateway nor a subdomain gateway.
 */
function startAtGateway(host: string, path: string): string | undefined {
  const [, label = '', namespace = ''] = /^(.+?)\.(ipfs|ipns)\../i.exec(host) ?? []
  if (namespace.toLowerCase() === 'ipfs' && isMeantAsCid(label)) return `/ipfs/${label}`
  const name = namespace.toLowerCase() === 'ipns' ? nameIn(label) : undefined
  if (name !== undefined) return `/ipns/${name}`
  const [, first, root = ''] = path.split('/')
  // Treat the URL as a path gateway only if a CID or name follows, because a DNSLink site may have an ordinary folder
  // named `ipfs` or `ipns`.
  return (first === 'ipfs' ? isMeantAsCid(root) : first === 'ipns' && nameIn(root)) ? '' : undefined
}

/** Returns the start of the content path of a DNSLink site, or undefined if the host is not a domain name. */
function startOfSite(host: string): string | undefined {
  const domain = URL.canParse(`http://${host}`) ? new URL(`http://${host}`).hostname.replace(/\.$/, '') : ''
  return /\.[a-z][^.\]]*$/.test(domain) ? `/ipns/${domain}` : undefined
}

/**
 * Decodes an IPNS key or domain name from one label of a host name. To fit into one label, a domain name is encoded
 * with `-` for each dot and `--` for each hyphen.
 */
function nameIn(label: string): string | undefined {
  if (isValid(parsePeerId, label)) return label
  const domain = label.includes('.') ? label : label.replace(/--?/g, (dashes) => (dashes === '-' ? '.' : '-'))
  return domain.includes('.') ? domain.toLowerCase() : undefined
}
