/**
 * Reads the address in a takedown notice.
 *
 * @see https://specs.ipfs.tech/http-gateways/
 */

import { formatContentPath, parseCid, parseContentPath, parsePeerId } from './identifiers.ts'

const MAX_URL_LENGTH = 16_384
/** Not `URL`, because that changes the case of a host name, which may be a CID. */
const URL_PARTS =
  /^(?:(https?|ipfs|ipns):\/\/|(?=[^/?#]*[.:]))(?:[^/?#]*@)?([^/?#]+?)(?::\d+)?(\/[^?#]*)?(?:[?#].*)?$/is

function isValid(parse: (text: string) => unknown, text: string): boolean {
  try {
    parse(text)
    return true
  } catch {
    return false
  }
}

/** Also a mistyped one, which should be reported as that. */
const isMeantAsCid = (text: string): boolean => isValid(parseCid, text) || /^(?:Qm|baf)\w{20}/.test(text)

/**
 * Converts a CID, a path or a URL to a canonical path. A URL may be that of a path gateway, a subdomain gateway or a DNSLink site, or begin with
 * `ipfs://` or `ipns://`. Only a URL is percent-decoded, and loses its query and fragment.
 *
 * @throws {SyntaxError}
 */
export function parseContentAddress(text: string): string {
  const url = text.trim().replace(/^<(.*)>$/s, '$1')
  const [, scheme = 'https', host, escaped = ''] = (url.length <= MAX_URL_LENGTH && URL_PARTS.exec(url)) || []
  if (host === undefined) return formatContentPath(parseContentPath(text.startsWith('/') ? text : `/ipfs/${text}`))
  const fail = (reason: string): never => {
    throw new SyntaxError(`invalid URL ${JSON.stringify(url.slice(0, 200))}: ${reason}`)
  }
  if (host.endsWith(':')) fail('it must begin with "https://", "http://", "ipfs://" or "ipns://"')
  let path = ''
  try {
    // Browsers leave a % without two digits as it is.
    path = decodeURIComponent(escaped.replace(/%(?![\da-f]{2})/gi, '%25'))
  } catch {
    fail('its path is not UTF-8. Give the CID, which the gateway sends in the header Etag')
  }
  const start = /^ip[fn]s$/i.test(scheme) ? startOfNative(scheme.toLowerCase(), host) : startOfWeb(host, path)
  return formatContentPath(parseContentPath((start ?? fail('it has neither a CID nor a domain name')) + path))
}

/** `ipfs://ipfs/CID` is a common mistake. */
const startOfNative = (namespace: string, host: string): string =>
  host === namespace ? `/${namespace}` : `/${namespace}/${namespace === 'ipns' ? (nameIn(host) ?? host) : host}`

/** What the host name puts before the path of the URL. */
function startOfWeb(host: string, path: string): string | undefined {
  const [, label = '', namespace = ''] = /^(.+?)\.(ipfs|ipns)\../i.exec(host) ?? []
  if (namespace.toLowerCase() === 'ipfs' && isMeantAsCid(label)) return `/ipfs/${label}`
  const name = namespace.toLowerCase() === 'ipns' ? nameIn(label) : undefined
  if (name !== undefined) return `/ipns/${name}`
  const [, first, root = ''] = path.split('/')
  // A site may have a folder of either name.
  if (first === 'ipfs' ? isMeantAsCid(root) : first === 'ipns' && nameIn(root)) return ''
  const domain = URL.canParse(`http://${host}`) ? new URL(`http://${host}`).hostname.replace(/\.$/, '') : ''
  return /\.[a-z][^.\]]*$/.test(domain) ? `/ipns/${domain}` : undefined
}

/** A key or a domain. To fit into one label of a host name, a domain has `-` for each dot, and `--` for each `-`. */
function nameIn(label: string): string | undefined {
  if (isValid(parsePeerId, label)) return label
  const domain = label.includes('.') ? label : label.replace(/--?/g, (dashes) => (dashes === '-' ? '.' : '-'))
  return domain.includes('.') ? domain.toLowerCase() : undefined
}
