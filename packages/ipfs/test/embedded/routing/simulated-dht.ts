/** A DHT whose servers know all others, also the dead ones, and answer immediately. It runs the real lookup. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { AnnouncerDht } from '../../../src/embedded/routing/announcer.ts'
import type { RecordCheck } from '../../../src/embedded/routing/dht-client.ts'
import { lookUp, type Neighbourhood, type Server, serverOf } from '../../../src/embedded/routing/dht-lookup.ts'
import { closestTo, keyOfMultihash } from '../../../src/embedded/routing/key-space.ts'

let serial = 0
/** Each is different, and each run of a test file has the same ones. */
export const newMultihash = (): Buffer =>
  Buffer.concat([Buffer.of(0x12, 32), createHash('sha256').update(String(serial++)).digest()])

export const newServers = (count: number): Server[] =>
  Array.from({ length: count }, () => serverOf({ id: newMultihash(), addresses: [] }))

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

export async function until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000
  while (!(await condition())) {
    if (performance.now() > endMs) throw new Error(`waited in vain until ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

export class SimulatedDht implements AnnouncerDht {
  own = ['/ip4/192.0.2.1/tcp/4001']
  readonly servers: Server[]
  readonly dead = new Set<string>()
  /** For each server, the address in each of its records. */
  readonly records = new Map<string, Map<string, string>>()
  /** What the servers closest to the ID of the node know about it. */
  published: readonly string[] = []
  publications = 0
  lookups = 0
  calls = 0
  /** All lookups from this number on fail. */
  failFrom = Number.POSITIVE_INFINITY

  constructor(count: number) {
    this.servers = newServers(count)
  }

  addresses(): string[] {
    return this.own
  }

  closestPeers(multihash: Uint8Array, signal: AbortSignal): Promise<Neighbourhood> {
    const isOffline = ++this.lookups >= this.failFrom
    const key = keyOfMultihash(multihash)
    const answer = { closer: closestTo(key, this.servers, 20), providers: [] }
    return lookUp({
      key,
      seeds: this.servers.slice(0, 1),
      ask: async ({ name }) => (isOffline || this.dead.has(name) ? Promise.reject(new Error('no answer')) : answer),
      isDead: () => false,
      asksAll: false,
      signal
    })
  }

  async addProvider({ name }: Server, multihashes: readonly Uint8Array[]): Promise<void> {
    this.calls++
    if (this.dead.has(name)) throw new Error('no answer')
    const known = this.records.get(name) ?? new Map<string, string>()
    this.records.set(name, known)
    for (const multihash of multihashes) known.set(textOf(multihash), this.own.join())
  }

  async check(multihash: Uint8Array): Promise<RecordCheck> {
    if (this.lookups >= this.failFrom) throw new Error('no network')
    const records = this.#recordsOf(multihash)
    const copies = records.filter((address) => address !== undefined).length
    return { named: Math.min(20, this.servers.length), answers: records.length, copies }
  }

  async publishAddresses(): Promise<boolean> {
    if (this.lookups >= this.failFrom) throw new Error('no network')
    this.published = this.own
    this.publications++
    return true
  }

  async checkAddresses(): Promise<RecordCheck> {
    return { named: 20, answers: 16, copies: this.published === this.own ? 16 : 1 }
  }

  /** Whether each live one of the 20 closest servers has the record with today's address, so that every lookup finds it. */
  has(multihash: Uint8Array): boolean {
    return this.#recordsOf(multihash).every((address) => address === this.own.join())
  }

  assertHas(multihashes: readonly Uint8Array[]): void {
    for (const multihash of multihashes.slice(0, 200)) assert.ok(this.has(multihash))
  }

  #recordsOf(multihash: Uint8Array): (string | undefined)[] {
    return closestTo(keyOfMultihash(multihash), this.servers, 20)
      .filter(({ name }) => !this.dead.has(name))
      .map(({ name }) => this.records.get(name)?.get(textOf(multihash)))
  }
}
