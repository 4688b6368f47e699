/**
 * Tells what the host name of a request means, and makes the host names of content. Called by `request.ts` and `address-resolver.ts`.
 *
 * @see https://specs.ipfs.tech/http-gateways/subdomain-gateway/
 */

import { isIP } from 'node:net'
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

export type Host =
  /** `<id>.<namespace>.<parent>`. `parent` includes the port. */
  | { readonly kind: 'subdomain'; readonly namespace: Namespace; readonly id: string; readonly parent: string }
  /** Leads browsers from paths to subdomains. `local` does so only without a proxy. */
  | { readonly kind: 'parent' | 'local' }
  /** A name that the operator allows. It is a site if it has a DNSLink. */
  | { readonly kind: 'domain'; readonly name: string }
  | { readonly kind: 'plain' }

export class Hosts {
  readonly #allowed: readonly string[]
  readonly #parents: readonly string[]
  /** Nearly all requests have the same host as the one before. */
  #last: readonly [string, Host] = ['', { kind: 'plain' }]

  constructor(section: { readonly allowedHosts: readonly string[]; readonly subdomainHosts: readonly string[] }) {
    this.#allowed = section.allowedHosts.map((name) => name.toLowerCase())
    this.#parents = section.subdomainHosts.map((name) => name.toLowerCase())
  }

  /** @param header - with or without a port */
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
    // Base 58 needs the case that was written.
    const idOf = (length: number): string => (written.startsWith('Qm') ? written : name).slice(0, length)
    const [, label, namespace, parent] = /^([a-z\d]+)\.(ipfs|ipns)\.(.+)$/.exec(name) ?? []
    if (label !== undefined && isCid(idOf(label.length)))
      return { kind: 'subdomain', namespace: namespace as Namespace, id: idOf(label.length), parent: parent + port }
    // `files.ipfs.example.org` is an ordinary name, unless its domain is reserved for content.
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

function isCid(text: string): boolean {
  try {
    parseCid(text)
    return true
  } catch {
    return false
  }
}

/** The usual form of an IPNS key, which fits a host name. @returns undefined if the name is not a key */
export function keyOf(name: string): string | undefined {
  if (name.includes('.') || name.length > 128) return undefined
  try {
    const hash = name.startsWith('1')
      ? decodeDigest(base58btc.baseDecode(name))
      : CID.decode(cidToBytes(name)).multihash
    return CID.createV1(LIBP2P_KEY, hash).toString(base36)
  } catch {
    return undefined
  }
}

/** Base 36 fits into a host name if base 32 does not. @throws {BadRequestError} if neither does */
export function labelOfCid(root: CID): string {
  const cid = root.toV1()
  const label = cid.toString(base32)
  return checkedLabel(label.length <= MAX_LABEL_CHARACTERS ? label : cid.toString(base36), 'CID')
}

/** A domain becomes one label, because a wildcard certificate covers only one. @throws {BadRequestError} if it does not fit */
export function labelOfName(name: string): string {
  const label = keyOf(name) ?? (name.includes('.') ? name.replaceAll('-', '--').replaceAll('.', '-') : name)
  if (!/^[\w-]+$/.test(label)) throw new BadRequestError(`${quoted(name)} is neither an IPNS key nor a domain`)
  return checkedLabel(label.toLowerCase(), 'name')
}

/** The reverse of `labelOfName` for a domain. */
export const domainOf = (label: string): string =>
  label.includes('.') ? label : label.replace(/--?/g, (dashes) => (dashes === '-' ? '.' : '-'))

/** @throws {BadRequestError} if DNS cannot have the label */
export function checkedLabel(label: string, what: 'CID' | 'name'): string {
  if (label.length <= MAX_LABEL_CHARACTERS) return label
  throw new BadRequestError(
    `${what} incompatible with DNS label length limit of ${MAX_LABEL_CHARACTERS}: ${quoted(label)}. Call the gateway by its IP address`
  )
}
