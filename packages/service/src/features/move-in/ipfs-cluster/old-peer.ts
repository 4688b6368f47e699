/**
 * Asks the running IPFS Cluster peer on this machine for its pins and its peers. The address and password of its REST
 * API are taken from its configuration. The connection is direct, so that no proxy can drop the HTTP trailer that
 * reports an incomplete list.
 */

import { errorMessage } from '@quorate/base'
import { createClient, type QuorateClient } from '@quorate/client'
import { type CidString, checkPin, type PeerIdString, type PeerInfo, type Pin } from '@quorate/client/api'
import type { OldFolder } from './old-folder.ts'

const ID_TIMEOUT_MS = 30_000
/** Timeout for listing the peers. IPFS Cluster waits 15 seconds for each peer that is down. */
const PEERS_TIMEOUT_MS = 120_000
/** Timeout for comparing the pinsets. IPFS Cluster itself would wait indefinitely for the status of a hung peer. */
const COMPARE_TIMEOUT_MS = 600_000
/** Maximum number of example CIDs that the plan shows for each difference. */
const MAX_EXAMPLES = 3

/**
 * Connects to the REST API of the old peer.
 *
 * @throws {Error} if there is no response, or if a different peer responds
 */
export async function connectToOldPeer({ config, identity }: OldFolder): Promise<QuorateClient> {
  const api = config.api.restapi
  const [address] = api?.httpListenMultiaddress ?? []
  if (api === undefined || address === undefined) throw new Error('its configuration has no REST API')
  const [credentials] = Object.entries(api.basicAuthCredentials ?? {})
  const client = createClient({
    // Some systems cannot connect to the wildcard address.
    multiaddr: address.replace('/ip4/0.0.0.0/', '/ip4/127.0.0.1/').replace('/ip6/::/', '/ip6/::1/'),
    https: api.sslCertFile !== undefined,
    // Verification would fail, because the certificate is for the peer's host name and not for its listen address.
    verifyCertificate: false,
    ...(credentials && { basicAuth: { user: credentials[0], password: credentials[1] } })
  })
  const { id } = await client.id({ signal: AbortSignal.timeout(ID_TIMEOUT_MS) })
  const own = identity.peerId.toString()
  if (id !== own) throw new Error(`${address} is the API of peer ${id}, and the folder is that of ${own}`)
  return client
}

/** Lists the peers that the old peer regards as members. A peer that is down is either missing or has an `error`. */
export const listPeers = (client: QuorateClient): Promise<readonly PeerInfo[]> =>
  Array.fromAsync(client.peers({ signal: AbortSignal.timeout(PEERS_TIMEOUT_MS) }))

/**
 * Lists the pins of the old peer.
 *
 * @throws {Error} if the list is incomplete, or if Quorate cannot store one of the pins
 */
export async function* listPins(client: QuorateClient): AsyncGenerator<readonly Pin[]> {
  let count = 0
  try {
    for await (const pin of client.allocations()) {
      try {
        checkPin(pin)
      } catch (cause) {
        throw new Error(`the pin ${pin.cid} must be changed first: ${errorMessage(cause)}`, { cause })
      }
      count++
      yield [pin]
    }
  } catch (cause) {
    throw new Error(`the list of pins is incomplete after ${count} pins, and is not used: ${errorMessage(cause)}`, {
      cause
    })
  }
}

/** A count of pins, with the first few CIDs as examples. */
export interface Sample {
  count: number
  readonly examples: CidString[]
}

function addTo(sample: Sample, cid: CidString): void {
  if (sample.count++ < MAX_EXAMPLES) sample.examples.push(cid)
}

const emptySample = (): Sample => ({ count: 0, examples: [] })

/** Collects the statistics about a pinset that the plan needs. */
export class PinSurvey {
  count = 0
  readonly expiring = emptySample()
  /** The number of pins that are allocated to each peer. */
  readonly holders = new Map<PeerIdString, number>()

  add(pin: Pin): void {
    this.count++
    if (pin.expireAtMs !== undefined) addTo(this.expiring, pin.cid)
    for (const peer of pin.allocations) this.holders.set(peer, (this.holders.get(peer) ?? 0) + 1)
  }
}

/** How the pinset of another peer differs from this peer's pinset. */
export interface Difference {
  readonly lacks: Sample
  readonly extra: Sample
  /** The reason why the other peer could not be asked. If it is set, the samples are meaningless. */
  error?: string
}

/**
 * Compares the CIDs in the pinsets of all peers. In IPFS Cluster's global status, each peer has an entry for exactly
 * the pins that it knows. So access to one peer's API is enough, and the other peers' APIs may listen on loopback only.
 */
export async function comparePinsets(
  client: QuorateClient,
  self: PeerIdString,
  others: readonly PeerIdString[]
): Promise<ReadonlyMap<PeerIdString, Difference>> {
  const differences = new Map(
    others.map((id): [string, Difference] => [id, { lacks: emptySample(), extra: emptySample() }])
  )
  for await (const { cid, peerMap } of client.statusAll({ signal: AbortSignal.timeout(COMPARE_TIMEOUT_MS) })) {
    const own = peerMap[self]
    if (own?.status === 'cluster_error') throw new Error(own.error)
    for (const [id, difference] of differences) {
      const theirs = peerMap[id]
      if (theirs?.status === 'cluster_error') difference.error = theirs.error
      else if (own !== undefined && theirs === undefined) addTo(difference.lacks, cid)
      else if (own === undefined && theirs !== undefined) addTo(difference.extra, cid)
    }
  }
  return differences
}
