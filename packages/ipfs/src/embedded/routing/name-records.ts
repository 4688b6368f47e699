/**
 * Looks up and publishes IPNS records (https://specs.ipfs.tech/ipns/ipns-record/), both in the DHT and at the delegated
 * HTTP routers. Not used in a private network.
 */

import { errorMessage, orUndefined, pause } from '@quorate/base'
import { ipnsSelector } from 'ipns/selector'
import { ipnsValidator } from 'ipns/validator'
import { IpfsRequestError } from '../../errors.ts'
import { parseName } from '../../name-key.ts'
import { REPLICATION, type Server } from './dht-lookup.ts'
import { type DhtAnswer, getValue, putValue } from './dht-messages.ts'
import type { DhtServers } from './dht-servers.ts'
import { closestTo, keyOfMultihash } from './key-space.ts'
import type { NameSender } from './name-sender.ts'
import type { Router } from './routers.ts'

const LOOKUP_TIMEOUT_MS = 25_000
/**
 * A DHT lookup ends when this many servers have sent a valid record, or when all of the closest servers have answered.
 */
const QUORUM = 16
/** After the first record has arrived, how long the lookup waits for other servers and routers to send a newer one. */
const LATER_RECORDS_MS = 5000
/**
 * The minimum time that each router is given to respond. After that, a slow router is not waited for if the DHT part
 * has finished and the operation has succeeded without that router.
 */
const ROUTER_MS = 1000
const PUT_TIMEOUT_MS = 60_000
const MAX_RECORDS = 32

export interface NameRouting {
  readonly servers: Pick<DhtServers, 'askAll' | 'request'>
  readonly sender: Pick<NameSender, 'put'>
  readonly routers: readonly Router[]
}

const routingKey = (name: string): Uint8Array => Buffer.concat([Buffer.from('/ipns/'), parseName(name).multihash.bytes])

/**
 * Looks up the records of a name, and returns the valid ones without duplicates. In the background, it sends the newest
 * record to any of the closest servers that did not return it.
 */
export async function getNameRecords(routing: NameRouting, name: string, signal: AbortSignal): Promise<Uint8Array[]> {
  const key = routingKey(name)
  const ended = new AbortController()
  const lookup = AbortSignal.any([signal, ended.signal])
  const timer = setTimeout(() => ended.abort(), LOOKUP_TIMEOUT_MS)
  const records = new Map<string, Uint8Array>()
  const first = Promise.withResolvers<void>()
  const quorum = Promise.withResolvers<void>()
  const add = async (record: Uint8Array | undefined): Promise<boolean> => {
    if (record === undefined) return false
    const text = Buffer.from(record).toString('base64')
    if (records.has(text)) return true
    await ipnsValidator(key, record)
    if (records.size < MAX_RECORDS) records.set(text, new Uint8Array(record))
    first.resolve()
    return true
  }
  const answers: Answered[] = []
  const overDht = async (): Promise<void> => {
    const checks: Promise<unknown>[] = []
    let validCount = 0
    const onAnswer = (server: Server, { value }: DhtAnswer): void => {
      answers.push({ ...server, value })
      const counted = add(value).then((isValid) => isValid && ++validCount >= QUORUM && quorum.resolve())
      checks.push(counted.catch(() => undefined))
    }
    await routing.servers.askAll(key, { encode: getValue, onAnswer }, lookup).catch(() => undefined)
    await Promise.all(checks)
  }
  const asked = routing.routers.map(async (router) => add(await router.getRecord(parseName(name), lookup)))
  const enough = first.promise.then(() => pause(LATER_RECORDS_MS, lookup))
  const dht = Promise.race([overDht(), quorum.promise])
  const withoutRouters = Promise.allSettled([dht, first.promise, pause(ROUTER_MS, lookup)])
  await Promise.race([Promise.allSettled([dht, ...asked]), withoutRouters, enough])
  clearTimeout(timer)
  ended.abort()
  signal.throwIfAborted()
  const found = [...records.values()]
  if (found.length > 0) correctServers(routing, key, found, answers)
  return found
}

/** A server that has answered, together with the record that it sent, if any. */
type Answered = Server & { readonly value: Buffer | undefined }

/**
 * Sends the newest record to the closest servers that returned a different record or none.
 *
 * @see https://specs.ipfs.tech/routing/kad-dht/#entry-correction
 */
function correctServers({ servers }: NameRouting, key: Uint8Array, records: Uint8Array[], answers: Answered[]): void {
  const newest = records[orUndefined(() => ipnsSelector(key, records)) ?? -1]
  if (newest === undefined) return
  for (const server of closestTo(keyOfMultihash(key), answers, REPLICATION))
    if (server.value?.equals(newest) !== true)
      servers.request(server, [putValue(key, newest)], undefined).catch(() => undefined)
}

/**
 * Publishes the record of a name to the DHT and to all routers.
 *
 * @throws {IpfsRequestError} if the record is invalid, or if no DHT server and no router has accepted it
 */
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
  // A slow router is not waited for. Its request continues in the background.
  await Promise.race([Promise.allSettled(puts), Promise.allSettled([puts[0], routerTime])])
  signal.throwIfAborted()
  if (isTaken) return
  const results = await Promise.allSettled(puts)
  const failures = results.flatMap((result) => (result.status === 'rejected' ? [errorMessage(result.reason)] : []))
  throw new IpfsRequestError(`cannot publish the record of ${name}: ${failures.join('; ')}`)
}
