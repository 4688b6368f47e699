/**
 * Classifies the host name of a request, and builds the subdomain labels under which content is served. Used by
 * `gateway.ts` and `address-resolver.ts`.
 *
 * @see https://specs.ipfs.tech/http-gateways/subdomain-gateway/
 */

import { isIP } from 'node:net'
import { orUndefined } from '@quorate/base'
import { BadRequestError, cidToBytes, parseCid } from '@quorate/client/api'
import { isAllowedBy } from '@quorate/http'
import { base32 } from 'multiformats/bases/base32'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import { CID } from 'multiformats/cid'
import { decode as decodeDigest } from 'multiformats/hashes/digest'
import { quoted } from './errors.ts'

const MAX_LABEL_CHARACTERS = 63
const LIBP2P_KEY = 0x72

export type Namespace = 'ipfs' | 'ipns'

/**
 * The kind of host to which a request was sent. `plain` is any host without a special meaning, such as an IP address.
 */
export type Host =
  /**
   * A host of the form `<id>.<namespace>.<parent>`, such as `<CID>.ipfs.example.org`. The host name says which content
   * to serve. `parent` includes the port.
   */
  | { readonly kind: 'subdomain'; readonly namespace: Namespace; readonly id: string; readonly parent: string }
  /**
   * A host that redirects browsers from `/ipfs/<CID>` to the subdomain for that CID. The kind is `parent` for a host in
   * `subdomain_hosts`. The kind is `local` for `localhost`, which redirects only if no proxy is involved.
   */
  | { readonly kind: 'parent' | 'local' }
  /** A domain in `allowed_hosts`. If it has a DNSLink record, the gateway serves that content as a web site. */
  | { readonly kind: 'domain'; readonly name: string }
  | { readonly kind: 'plain' }

export class Hosts {
  readonly #allowed: readonly string[]
  readonly #parents: readonly string[]
  /** The last `Host` header and its classification. Nearly all requests have the same host as the previous one. */
  #last: readonly [string, Host] = ['', { kind: 'plain' }]

  constructor(section: { readonly allowedHosts: readonly string[]; readonly subdomainHosts: readonly string[] }) {
    this.#allowed = section.allowedHosts.map((name) => name.toLowerCase())
    this.#parents = section.subdomainHosts.map((name) => name.toLowerCase())
  }

  /** Classifies a `Host` header, which may include a port. */
  read(header = ''): Host {
    if (header !== this.#last[0]) this.#last = [header, this.#classify(header)]
    return this.#last[1]
  }

  #classify(header: string): Host {
    const [, written, port = ''] = /^([\w.-]+?)\.?(:\d+)?$/.exec(header) ?? []
    if (written === undefined || isIP(written) !== 0) return { kind: 'plain' }
    const name = written.toLowerCase()
    if (this.#parents.includes(name)) return { kind: 'parent' }
    if (name === 'localhost') return { kind: 'local' }
    // Keep the original case of a CID that starts with `Qm`, because base58 is case-sensitive.
    const idOf = (length: number): string => (written.startsWith('Qm') ? written : name).slice(0, length)
    const [, label, namespace, parent] = /^([a-z\d]+)\.(ipfs|ipns)\.(.+)$/.exec(name) ?? []
    if (label !== undefined && isCid(idOf(label.length)))
      return { kind: 'subdomain', namespace: namespace as Namespace, id: idOf(label.length), parent: parent + port }
    // The first label is not a CID, as in `files.ipfs.example.org`. Such a host names content only if the part after
    // `.ipfs.` or `.ipns.` is `localhost` or is in `subdomain_hosts`. Otherwise it is an ordinary domain.
    for (const parent of this.#allowed.includes(name) ? [] : [...this.#parents, 'localhost'])
      for (const namespace of ['ipfs', 'ipns'] as const) {
        const ending = `.${namespace}.${parent}`
        if (name.endsWith(ending))
          return { kind: 'subdomain', namespace, id: idOf(name.length - ending.length), parent: parent + port }
      }
    const isAllowed = name.includes('.') && this.#allowed.some((entry) => isAllowedBy(entry, name))
    return isAllowed ? { kind: 'domain', name } : { kind: 'plain' }
  }
}

const isCid = (text: string): boolean => orUndefined(() => parseCid(text)) !== undefined

/**
 * Converts an IPNS key to its canonical base36 form, which fits in a DNS label. Returns undefined if the name is not a
 * key.
 */
export function keyOf(name: string): string | undefined {
  if (name.includes('.') || name.length > 128) return undefined
  return orUndefined(() => {
    const hash = name.startsWith('1')
      ? decodeDigest(base58btc.baseDecode(name))
      : CID.decode(cidToBytes(name)).multihash
    return CID.createV1(LIBP2P_KEY, hash).toString(base36)
  })
}

/**
 * Encodes a CID as a DNS label. It uses base32, or base36 if base32 is too long.
 *
 * @throws {BadRequestError} if the CID is too long in both encodings
 */
export function labelOfCid(root: CID): string {
  const cid = root.toV1()
  const label = cid.toString(base32)
  return checkedLabel(label.length <= MAX_LABEL_CHARACTERS ? label : cid.toString(base36), 'CID')
}

/**
 * Encodes an IPNS key or a domain as a single DNS label, because a wildcard certificate covers only one label. For
 * example, `my-site.example.org` becomes `my--site-example-org`.
 *
 * @throws {BadRequestError} if the name is invalid or too long
 */
export function labelOfName(name: string): string {
  const label = keyOf(name) ?? (name.includes('.') ? name.replaceAll('-', '--').replaceAll('.', '-') : name)
  if (!/^[\w-]+$/.test(label)) throw new BadRequestError(`${quoted(name)} is neither an IPNS key nor a domain`)
  return checkedLabel(label.toLowerCase(), 'name')
}

/** Decodes a label that `labelOfName` made from a domain. */
export const domainOf = (label: string): string =>
  label.includes('.') ? label : label.replace(/--?/g, (dashes) => (dashes === '-' ? '.' : '-'))

/**
 * Returns the label unchanged.
 *
 * @throws {BadRequestError} if the label is too long for DNS
 */
export function checkedLabel(label: string, what: 'CID' | 'name'): string {
  if (label.length <= MAX_LABEL_CHARACTERS) return label
  throw new BadRequestError(
    `${what} incompatible with DNS label length limit of ${MAX_LABEL_CHARACTERS}: ${quoted(label)}. Call the gateway by its IP address`
  )
}
