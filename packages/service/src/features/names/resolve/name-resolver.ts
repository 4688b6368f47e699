/** Resolves the names in `/ipns/` paths. A key is resolved through its IPNS record, and a domain through DNSLink. */

import { setMaxListeners } from 'node:events'
import { type AbortOptions, errorMessage } from '@quorate/base'
import {
  ApiError,
  BadRequestError,
  type ContentPath,
  type PeerIdString,
  parseContentPath,
  parsePeerId
} from '@quorate/client/api'
import type { NameRecord, Names, ResolvedName, ResolveOptions } from '@quorate/ports'
import { idIn } from '@quorate/rules'
import type { StoredPublication } from '../../../state/names/stored-name.ts'
import { lookUpDnslink } from './dnslink.ts'
import { IpnsRecords, type NameRouting } from './ipns-records.ts'
import { type Answer, LookupCache } from './lookup-cache.ts'

/** Maximum length of a chain of names that point to each other. Kubo has the same limit. */
const MAX_NAMES = 32
const DNS_TIMEOUT_MS = 10_000
/** A DNS name has at most 253 characters, and the prefix `_dnslink.` takes 9 of them. */
const MAX_DOMAIN_CHARACTERS = 244

/** Returns the newest record of one of the cluster's own names from memory, or undefined for any other key. */
export type OwnRecords = (key: PeerIdString) => StoredPublication | undefined

export interface NameResolverInit {
  /** The records of the cluster's own names. By default there are none. */
  readonly own?: OwnRecords
  /** Access to the DHT and the routers. Undefined if the IPFS node is on a private network. */
  readonly routing: NameRouting | undefined
  /** The DNS servers for DNSLink. If empty, the system's servers are used. */
  readonly dnsServers: readonly string[]
}

export class NameResolver implements Names, Disposable {
  readonly #stopping = new AbortController()
  readonly #records: IpnsRecords
  readonly #own: OwnRecords
  readonly #links: LookupCache<ContentPath>

  constructor(init: NameResolverInit) {
    const { dnsServers, own = () => undefined } = init
    this.#own = own
    const stopping = this.#stopping.signal
    // Each running lookup adds a listener to this signal, so turn off Node's warning about many listeners.
    setMaxListeners(0, stopping)
    this.#records = new IpnsRecords(() => init.routing, stopping)
    const lookUp = (domain: string, signal: AbortSignal) => lookUpDnslink(domain, dnsServers, signal)
    this.#links = new LookupCache({ lookUp, timeoutMs: DNS_TIMEOUT_MS, stopping })
  }

  async resolve(name: string, options: ResolveOptions = {}): Promise<ResolvedName> {
    const seen = new Set<string>()
    const segments: string[] = []
    const sequences = new Map<PeerIdString, bigint>()
    let untilMs = Number.POSITIVE_INFINITY
    for (let next = name; !seen.has(next) && seen.size < MAX_NAMES; ) {
      seen.add(next)
      options.onName?.({ namespace: 'ipns', root: next, segments: [...segments] })
      const { value, freshUntilMs, sequence } = await this.#targetOf(next, options)
      if (sequence !== undefined) sequences.set(keyIn(next), sequence)
      segments.unshift(...value.segments)
      untilMs = Math.min(untilMs, freshUntilMs)
      if (value.namespace !== 'ipns')
        return {
          root: value.root,
          segments,
          ...(sequences.size > 0 && { sequences }),
          ttlMs: Math.max(0, untilMs - Date.now())
        }
      next = value.root
    }
    throw new BadRequestError(`cannot resolve ${name}: it leads in a circle, or through more than ${MAX_NAMES} names`)
  }

  async target(name: string, options: ResolveOptions = {}): Promise<ContentPath> {
    return (await this.#targetOf(name, options)).value
  }

  async record(key: string, options: ResolveOptions = {}): Promise<NameRecord> {
    const { value } = await this.#recordOf(keyIn(key), options)
    if (value.expiresAtMs > Date.now()) return value
    throw new ApiError('content-not-found', `the record of ${key} has expired, and no leader has renewed it yet`)
  }

  /** Whether this is one of the cluster's own names and has a value. */
  isOwn(name: string): boolean {
    return this.#own(idIn(name) ?? '') !== undefined
  }

  async put(key: string, bytes: Uint8Array, options: AbortOptions = {}): Promise<void> {
    const own = this.#own(keyIn(key))
    if (own !== undefined) {
      if (Buffer.compare(own.record, bytes) === 0) return
      throw new BadRequestError(`${key} is a name of this cluster. Change it with: quorate-ctl name publish`)
    }
    await this.#records.put(keyIn(key), bytes, options)
  }

  [Symbol.dispose](): void {
    this.#stopping.abort(new ApiError('shutting-down', 'the peer is shutting down'))
  }

  /**
   * Returns the record of a key. For the cluster's own names, the replicated record is used instead of the network's.
   * That applies even if the record has expired because there was no leader to renew it.
   */
  async #recordOf(key: PeerIdString, options: ResolveOptions): Promise<Answer<NameRecord>> {
    const own = this.#own(key)
    if (own === undefined) return await this.#records.get(key, options)
    const { record: bytes, value, sequence, ttlMs, expiresAtMs } = own
    const freshUntilMs = Math.min(Date.now() + ttlMs, expiresAtMs)
    return { value: { bytes, value, sequence, ttlMs, expiresAtMs }, freshUntilMs, usableUntilMs: expiresAtMs }
  }

  async #targetOf(name: string, options: ResolveOptions): Promise<Answer<ContentPath> & { sequence?: bigint }> {
    if (name.includes('.')) return await this.#links.get(domainIn(name), options)
    const answer = await this.#recordOf(keyIn(name), options)
    try {
      return { ...answer, sequence: answer.value.sequence, value: parseContentPath(answer.value.value) }
    } catch (error) {
      throw new ApiError('content-not-found', `cannot resolve ${name}: its record has an ${errorMessage(error)}`)
    }
  }
}

const shown = (name: string): string => JSON.stringify(name.slice(0, 80))

function keyIn(name: string): PeerIdString {
  try {
    return parsePeerId(name)
  } catch {
    throw new BadRequestError(`${shown(name)} is not an IPNS key, such as k51… or 12D3KooW…`)
  }
}

function domainIn(name: string): string {
  const domain = name.replace(/\.$/, '')
  if (domain.length > MAX_DOMAIN_CHARACTERS || !/^[\w-]{1,63}(?:\.[\w-]{1,63})+$/.test(domain))
    throw new BadRequestError(`${shown(name)} is not a domain name`)
  return domain.toLowerCase()
}
