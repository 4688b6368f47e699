/**
 * Collects the addresses of the other peers. They come from the operator (`peer_addresses` and the `peerstore` file)
 * and from the records that members publish in the replicated state. All addresses go into libp2p's peer store. Each
 * dial reads them from there, so `/dns4/` and `/dns6/` names are resolved every time. When the addresses of members
 * change, they are also written to the `peerstore` file, so that the peers find each other even if all of them restart
 * at once.
 *
 * The address book also keeps a connection to each peer that the operator has listed, because these peers are the entry
 * points to the DHT. The connections to members are kept by `@quorate/wire`.
 */

import { once } from 'node:events'
import type { PeerId } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { Backoff, errorMessage, Lock, type Logger, machineAddresses, pause, Tasks } from '@quorate/base'
import { peerIdOf } from '@quorate/config'
import { hostOf, isLoopbackAddress } from '@quorate/wire/hosts'
import type { ClusterHost } from './host.ts'

const REDIAL_FIRST_MS = 500
const REDIAL_LONGEST_MS = 15_000
/**
 * The value of the peer store tag for members. It is the highest that libp2p accepts, so that connections to members
 * are closed last.
 */
const MEMBER_TAG_VALUE = 100

/** The addresses of one peer. */
export interface PeerAddresses {
  readonly id: string
  /** Multiaddresses, with or without `/p2p/<id>` at the end. */
  readonly addresses: readonly string[]
}

export interface AddressBookInit {
  readonly libp2p: ClusterHost
  readonly logger: Logger
  /** Writes the learned addresses to the peerstore file. Does not change the operator's lines. */
  readonly save: (addresses: readonly string[]) => Promise<void>
}

/** Returns the address with `/p2p/<id>` at the end. */
export const withPeerId = (address: string, id: string): string =>
  peerIdOf(address) === undefined ? `${address}/p2p/${id}` : address

const isDns = (address: string): boolean => /^\/dns(4|6|addr)?\//.test(address)

/**
 * Sorts the addresses of a peer, with loopback addresses last. If the peer has DNS names, only the names are returned,
 * because IP addresses change.
 */
export function preferNames(addresses: readonly string[]): readonly string[] {
  const names = addresses.filter(isDns)
  return (names.length > 0 ? names : addresses)
    .toSorted()
    .sort((a, b) => Number(isLoopbackAddress(a)) - Number(isLoopbackAddress(b)))
}

/**
 * Adds a loopback address for a peer that runs on this machine. Peers on a laptop then still find each other after the
 * laptop moves to another network.
 */
function withLoopback(addresses: readonly string[]): readonly string[] {
  const own = new Set(machineAddresses().map(({ address }) => address))
  if (!addresses.every((address) => own.has(hostOf(address))) || addresses.some(isLoopbackAddress)) return addresses
  const local = addresses
    .filter((one) => one.startsWith('/ip4/'))
    .map((one) => one.replace(/^\/ip4\/[^/]+/, '/ip4/127.0.0.1'))
  return [...addresses, ...new Set(local)]
}

export class AddressBook {
  readonly #libp2p: ClusterHost
  readonly #logger: Logger
  readonly #save: (addresses: readonly string[]) => Promise<void>
  readonly #redials = new Tasks()
  /** The addresses that the operator has given, by peer ID. */
  readonly #fromOperator = new Map<string, PeerAddresses>()
  /** The members that were last written to the peerstore file, as JSON. Undefined if the last write failed. */
  #saved: string | undefined = '[]'
  #saveFails = false
  readonly #saving = new Lock()

  constructor(init: AddressBookInit) {
    this.#libp2p = init.libp2p
    this.#logger = init.logger
    this.#save = init.save
  }

  /** Adds addresses from the operator and keeps a connection to each of these peers. All addresses must be valid. */
  async addOperatorAddresses(addresses: readonly string[]): Promise<void> {
    const byPeer = new Map<string, string[]>()
    for (const address of addresses) {
      const id = peerIdOf(address)
      if (id === this.#libp2p.peerId.toString()) continue
      if (id === undefined) this.#keep(multiaddr(address), address)
      else byPeer.set(id, [...(byPeer.get(id) ?? []), address])
    }
    for (const [id, known] of byPeer) {
      this.#fromOperator.set(id, { id, addresses: known })
      await this.learn({ id, addresses: known })
      this.#keep(peerIdFromString(id), id)
    }
  }

  /** Adds addresses of one peer to those already known. Invalid addresses are logged and ignored. */
  async learn(peer: PeerAddresses): Promise<void> {
    if (peer.id === this.#libp2p.peerId.toString()) return
    const parsed: Multiaddr[] = []
    const end = `/p2p/${peer.id}`
    for (const address of preferNames(peer.addresses)) {
      try {
        // libp2p stores addresses without the peer ID. With it, the same address would be stored twice.
        parsed.push(multiaddr(address.endsWith(end) ? address.slice(0, -end.length) : address))
      } catch (error) {
        this.#logger.warn({ peer: peer.id, address, error: errorMessage(error) }, 'cannot use an address of a peer')
      }
    }
    try {
      await this.#libp2p.peerStore.merge(peerIdFromString(peer.id), {
        multiaddrs: parsed,
        tags: { 'quorate-member': { value: MEMBER_TAG_VALUE } }
      })
    } catch (error) {
      this.#logger.warn({ peer: peer.id, error: errorMessage(error) }, 'cannot store the addresses of a peer')
    }
  }

  /**
   * Adds the addresses of all members except this peer. If they have changed, it also writes them to the peerstore
   * file.
   */
  async setMembers(members: readonly PeerAddresses[]): Promise<void> {
    const others = members.filter(
      (member) => member.id !== this.#libp2p.peerId.toString() && member.addresses.length > 0
    )
    const text = JSON.stringify(others)
    if (text === this.#saved) return
    this.#saved = text
    const lines = others.flatMap((member) =>
      preferNames(withLoopback(member.addresses)).map((address) => withPeerId(address, member.id))
    )
    for (const member of others) await this.learn(member)
    await this.#saving.run(() => this.#write(lines))
  }

  /**
   * Writes the peerstore file, and never rejects. A failure is logged once, and the next call of `setMembers` tries
   * again.
   */
  async #write(lines: readonly string[]): Promise<void> {
    try {
      await this.#save(lines)
      this.#saveFails = false
    } catch (error) {
      this.#saved = undefined
      if (!this.#saveFails) this.#logger.error({ error: errorMessage(error) }, 'cannot write the peerstore file')
      this.#saveFails = true
    }
  }

  /** The known addresses of one peer, each with `/p2p/<id>` at the end. */
  async addressesOf(id: string): Promise<readonly string[]> {
    const peerId = peerIdFromString(id)
    if (!(await this.#libp2p.peerStore.has(peerId))) return []
    const peer = await this.#libp2p.peerStore.get(peerId)
    return preferNames(peer.addresses.map(({ multiaddr }) => withPeerId(multiaddr.toString(), id)))
  }

  async stop(): Promise<void> {
    await Promise.all([this.#redials.stop(), this.#saving.idle()])
  }

  /** Keeps a connection to a peer whose addresses are known, until the signal aborts. */
  keepConnected(id: string, signal: AbortSignal): void {
    this.#keep(peerIdFromString(id), id, AbortSignal.any([signal, this.#redials.signal]))
  }

  #keep(target: PeerId | Multiaddr, name: string, signal = this.#redials.signal): void {
    this.#redials.run(() => this.#redial(target, name, signal))
  }

  /** Dials a peer again whenever its connection closes. The pause doubles after each failed attempt. */
  async #redial(target: PeerId | Multiaddr, name: string, signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(REDIAL_FIRST_MS, REDIAL_LONGEST_MS)
    let reported = false
    while (!signal.aborted) {
      try {
        const connection = await this.#libp2p.dial(target, { signal })
        if (reported) this.#logger.info({ peer: name }, 'reached a peer of the peerstore')
        reported = false
        backoff.reset()
        if (connection.status === 'open') await once(connection, 'close', { signal })
      } catch (error) {
        if (!reported && !signal.aborted)
          this.#logger.warn(
            { peer: name, reason: dialFailure(error) },
            'cannot reach a peer of the peerstore, will keep trying'
          )
        reported = true
      }
      if (!(await pause(backoff.next(), signal, { ref: false }))) return
      // On each connection, libp2p's identify protocol replaces a peer's stored addresses with the ones that the peer
      // announces. The operator's addresses must therefore be added again.
      const given = this.#fromOperator.get(name)
      if (given !== undefined) await this.learn(given)
    }
  }
}

/** The message for a new connection that the other peer closes immediately because it does not trust this peer. */
export const CLOSED_AT_ONCE =
  'the peer closed the connection when it learned the ID of this peer. This peer may be missing from cluster.trusted_peers on the other peer'

/** Returns the distinct reasons for a failed dial. libp2p reports a separate error for each address that it tried. */
export const dialFailure = (error: unknown): string => [...new Set(innermost(error))].join('; ')

function innermost(error: unknown): string[] {
  if (error instanceof AggregateError && error.errors.length > 0) return error.errors.flatMap(innermost)
  if (error instanceof Error && error.name === 'ConnectionClosedError') return [CLOSED_AT_ONCE]
  return [errorMessage(error)]
}
