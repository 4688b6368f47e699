/** Gets and puts IPNS records (https://specs.ipfs.tech/ipns/ipns-record/) in the DHT and at the routers. Not used in a private network. */

import type { KadDHT } from '@libp2p/kad-dht'
import { errorMessage, pause } from '@quorate/base'
import { ipnsValidator } from 'ipns/validator'
import { IpfsRequestError } from '../../errors.ts'
import { parseName } from '../../name-key.ts'
import type { NameSender } from './name-sender.ts'
import type { Router } from './routers.ts'

const LOOKUP_TIMEOUT_MS = 25_000
/** After the first record, the others have this time to send a newer one. */
const LATER_RECORDS_MS = 3000
/** The time that a router may take, if the DHT has ended and the work has succeeded without that router. */
const ROUTER_MS = 1000
const PUT_TIMEOUT_MS = 60_000
const MAX_RECORDS = 32

export interface NameRouting {
  readonly dht: KadDHT
  readonly sender: NameSender
  /** A lookup in a DHT without peers waits for one. */
  readonly hasDhtPeers: () => boolean
  readonly routers: readonly Router[]
}

const routingKey = (name: string): Uint8Array => Buffer.concat([Buffer.from('/ipns/'), parseName(name).multihash.bytes])

/** Returns the valid records that were found, each once. */
export async function getNameRecords(routing: NameRouting, name: string, signal: AbortSignal): Promise<Uint8Array[]> {
  const key = routingKey(name)
  const ended = new AbortController()
  const lookup = AbortSignal.any([signal, ended.signal])
  const timer = setTimeout(() => ended.abort(), LOOKUP_TIMEOUT_MS)
  const records = new Map<string, Uint8Array>()
  const first = Promise.withResolvers<void>()
  const add = async (record: Uint8Array | undefined): Promise<void> => {
    if (record === undefined || records.size >= MAX_RECORDS) return
    await ipnsValidator(key, record)
    records.set(Buffer.from(record).toString('base64'), new Uint8Array(record))
    first.resolve()
  }
  const overDht = async (): Promise<void> => {
    if (!routing.hasDhtPeers()) return
    for await (const event of routing.dht.get(key, { signal: lookup })) {
      const record =
        event.name === 'VALUE' ? event.value : event.name === 'PEER_RESPONSE' ? event.record?.value : undefined
      await add(record).catch(() => undefined)
    }
  }
  const asked = routing.routers.map(async (router) => add(await router.getRecord(parseName(name), lookup)))
  const enough = first.promise.then(() => pause(LATER_RECORDS_MS, lookup))
  const dht = overDht()
  const withoutRouters = Promise.allSettled([dht, first.promise, pause(ROUTER_MS, lookup)])
  await Promise.race([Promise.allSettled([dht, ...asked]), withoutRouters, enough])
  clearTimeout(timer)
  ended.abort()
  signal.throwIfAborted()
  return [...records.values()]
}

/** @throws {IpfsRequestError} if the record is invalid, or if no peer of the DHT and no router has taken it */
export async function putNameRecord(
  routing: NameRouting,
  name: string,
  record: Uint8Array,
  signal: AbortSignal
): Promise<void> {
  const key = routingKey(name)
  await ipnsValidator(key, record).catch((cause) => {
    throw new IpfsRequestError(`the record of ${name} is invalid: ${errorMessage(cause)}`, 'bad-request', { cause })
  })
  const timeout = AbortSignal.timeout(PUT_TIMEOUT_MS)
  const put = AbortSignal.any([signal, timeout])
  const routerTime = pause(ROUTER_MS, undefined, { ref: false })
  const puts = [
    routing.sender.put(key, record, put),
    ...routing.routers.map((router) => router.putRecord(parseName(name), record, put))
  ]
  const isTaken = await Promise.any(puts).then(
    () => true,
    () => false
  )
  // A slow router gets the record in the background.
  await Promise.race([Promise.allSettled(puts), Promise.allSettled([puts[0], routerTime])])
  signal.throwIfAborted()
  if (isTaken) return
  const results = await Promise.allSettled(puts)
  const failures = results.flatMap((result) => (result.status === 'rejected' ? [errorMessage(result.reason)] : []))
  throw new IpfsRequestError(`cannot publish the record of ${name}: ${failures.join('; ')}`)
}
