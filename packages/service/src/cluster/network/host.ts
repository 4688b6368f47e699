/**
 * Creates the libp2p host of the cluster network. The host uses TCP, Noise, Yamux and identify, inside a private
 * network whose key is `cluster.secret`. It also runs a private DHT, in which peers look up each other's addresses by
 * peer ID. The embedded IPFS node has a separate host in its worker thread. Called by `network.ts`.
 *
 * Some defaults of libp2p would break healthy connections, so this file changes them. By default, libp2p accepts only
 * five connections a second from one address, closes a connection whose ping takes five seconds, stops redialling after
 * five attempts, and does not dial addresses that are older than an hour.
 */

import { createHmac } from 'node:crypto'
import { noise } from '@chainsafe/libp2p-noise'
import { identify } from '@libp2p/identify'
import type { Libp2p, Metrics, PrivateKey } from '@libp2p/interface'
import { type KadDHT, kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { mdns } from '@libp2p/mdns'
import { type Ping, ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr'
import { errorMessage } from '@quorate/base'
import {
  boundedYamux,
  fastNoise,
  type SecretMismatchError,
  type SecretProtectorInit,
  secretProtector
} from '@quorate/wire'
import {
  DialOrder,
  finishSlowHandshakes,
  INBOUND_HANDSHAKE_MS,
  offered,
  without,
  withoutPeerId
} from '@quorate/wire/hosts'
import { announceListenAddresses } from '@quorate/wire/library-patches'
import type { LevelDatastore } from 'datastore-level'
import { createLibp2p } from 'libp2p'
import { autoJoinName } from './auto-join-name.ts'
import { ConnectionLimits } from './connection-limits.ts'
import { agentOf } from './older-releases.ts'

/** The protocol ID of the cluster network's DHT, which is separate from the IPFS DHT. */
const DHT_PROTOCOL = '/quorate/kad/1'

/**
 * The timeout of a ping. A peer keeps its connections as long as its event loop is blocked for less than this time.
 * Consensus has its own, faster failure detection.
 */
const PING_TIMEOUT_MS = 30_000
/** The maximum number of concurrent pings on one connection. */
const MAX_PINGS = 16

export type ClusterHost = Libp2p<{ identify: unknown; ping: Ping; dht?: KadDHT }>

export interface ClusterHostInit {
  readonly privateKey: PrivateKey
  /** The release, which the host names in the identify protocol. */
  readonly version?: string | undefined
  /** The 32-byte key of the private network. If it is undefined, the network is not private. */
  readonly secret: Uint8Array | undefined
  /** An earlier 32-byte key. Connections that use this key are also accepted. */
  readonly previousSecret: Uint8Array | undefined
  /** The name of the secret's configuration key, for error messages. See `SecretProtectorInit`. */
  readonly secretKey?: string
  readonly listenMultiaddrs: readonly string[]
  /** If this list is not empty, it is announced instead of the detected addresses. */
  readonly announceMultiaddrs: readonly string[]
  readonly noAnnounceMultiaddrs: readonly string[]
  readonly maxConnections: number
  /** The maximum number of incoming connections that have not proved yet that they know the secret. @default 1024 */
  readonly maxGreetings?: number
  readonly dialTimeoutMs: number
  /** Whether to look for peers on the local network. */
  readonly mdns: boolean
  /**
   * The value of `cluster.auto_join_name`.
   *
   * @default no name
   */
  readonly autoJoinName?: string
  /**
   * The database for libp2p's peer store and the DHT records. The host closes it when it stops. If it is undefined,
   * addresses are kept in memory and there is no DHT.
   */
  readonly datastore: LevelDatastore | undefined
  readonly onSecretMismatch: (error: SecretMismatchError) => void
  /** Handles connections from machines that have an invitation instead of the secret. See `SecretProtectorInit`. */
  readonly answerInvited?: SecretProtectorInit['answerInvited']
  readonly isMember: (peer: string) => boolean
  /** Called when a peer has proved its ID. Returns whether it may connect. */
  readonly mayConnect: (peer: string, address: Multiaddr) => boolean
  /** Creates libp2p's metrics component, which counts the bytes of every stream. */
  readonly metrics: () => Metrics
}

/** The host and its datastore. `stop` closes both. */
export interface OpenedClusterHost {
  readonly libp2p: ClusterHost
  /** Whether this host announces the address or listens on it. */
  readonly isOwnAddress: (address: Multiaddr) => boolean
  stop(): Promise<void>
}

/**
 * Returns the mDNS service name under which nodes discover each other. It is derived from the secret and the auto-join
 * name, so nodes discover only nodes that they could join. The service name does not reveal the secret.
 */
function mdnsServiceTag(secret: Uint8Array | undefined, name = ''): string {
  if (secret === undefined && name === '') return '_quorate._udp.local'
  const hmac = createHmac('sha256', secret ?? '').update(name === '' ? 'quorate mdns' : `quorate mdns ${name}`)
  return `_quorate-${hmac.digest('hex').slice(0, 8)}._udp.local`
}

/**
 * Selects plain TCP addresses. Configurations from IPFS Cluster also contain QUIC and WebSocket addresses, which this
 * host does not support.
 */
const isTcp = (address: string): boolean => {
  const names = multiaddr(address)
    .getComponents()
    .map((component) => component.name)
  return names.includes('tcp') && !names.includes('ws') && !names.includes('wss')
}

/**
 * Opens the host and starts listening.
 *
 * @throws {Error} if it cannot listen on any of the addresses
 */
export async function openClusterHost(init: ClusterHostInit): Promise<OpenedClusterHost> {
  const { datastore } = init
  const limits = new ConnectionLimits(init.maxGreetings)
  const protector = secretProtector({
    secret: init.secret,
    previousSecret: init.previousSecret,
    secretKey: init.secretKey,
    onMismatch: init.onSecretMismatch,
    answerInvited: init.answerInvited
  })
  const dialOrder = new DialOrder(() => true)
  const withoutHidden = without(init.noAnnounceMultiaddrs)
  let ownAddresses = (): string[] => []
  const isOwnAddress = (address: Multiaddr): boolean => ownAddresses().includes(withoutPeerId(address))
  let listening = (): Multiaddr[] => []
  try {
    const libp2p = await createLibp2p({
      privateKey: init.privateKey,
      nodeInfo: { userAgent: agentOf(init.version ?? 'unknown') },
      ...(datastore === undefined ? {} : { datastore }),
      addresses: {
        listen: init.listenMultiaddrs.filter(isTcp),
        announce: [...init.announceMultiaddrs],
        announceFilter: (addresses) => offered(withoutHidden(addresses))
      },
      metrics: init.metrics,
      transports: [dialOrder.watch(finishSlowHandshakes(tcp(), () => true))],
      connectionEncrypters: [fastNoise(noise())],
      streamMuxers: [boundedYamux(yamux())],
      connectionProtector: () => limits.watch(protector()),
      connectionGater: {
        // Never dial this host's own addresses. A peer on another machine may announce the same address, for example
        // the address of a container bridge.
        denyDialMultiaddr: isOwnAddress,
        denyInboundEncryptedConnection: (peer, connection) => {
          if (init.isMember(peer.toString())) limits.handshakeDone(connection)
          return !init.mayConnect(peer.toString(), connection.remoteAddr)
        },
        denyInboundUpgradedConnection: (_peer, connection) => {
          limits.handshakeDone(connection)
          return false
        },
        denyOutboundEncryptedConnection: (peer, connection) => !init.mayConnect(peer.toString(), connection.remoteAddr)
      },
      connectionManager: {
        addressSorter: dialOrder.compare,
        dialTimeout: init.dialTimeoutMs,
        inboundUpgradeTimeout: INBOUND_HANDSHAKE_MS,
        // These three limits reject the newest connection, so they are disabled. `ConnectionLimits` closes other
        // connections instead.
        maxConnections: Number.POSITIVE_INFINITY,
        inboundConnectionThreshold: Number.POSITIVE_INFINITY,
        maxIncomingPendingConnections: Number.POSITIVE_INFINITY,
        maxParallelDials: 100
      },
      peerStore: { maxAddressAge: Number.POSITIVE_INFINITY },
      // The monitor closes connections to peers that have disappeared. It can ping rarely, because
      // `stale-connections.ts` replaces broken connections.
      connectionMonitor: { pingInterval: PING_TIMEOUT_MS, pingTimeout: { minTimeout: PING_TIMEOUT_MS } },
      services: {
        announceListenAddresses,
        listening: ({ transportManager }: { readonly transportManager: { getAddrs(): Multiaddr[] } }) => {
          listening = () => transportManager.getAddrs()
        },
        autoJoinName: autoJoinName(init.autoJoinName ?? ''),
        identify: identify(),
        // libp2p closes a connection when one ping fails for any reason, and its DHT also sends pings. By default, only
        // one ping may run at a time, so two concurrent pings would close a healthy connection.
        ping: ping({ maxInboundStreams: MAX_PINGS, maxOutboundStreams: MAX_PINGS, timeout: PING_TIMEOUT_MS }),
        ...(datastore === undefined
          ? {}
          : {
              dht: kadDHT({
                protocol: DHT_PROTOCOL,
                clientMode: false,
                peerInfoMapper: passthroughMapper,
                allowQueryWithZeroPeers: true,
                initialQuerySelfInterval: 200,
                logPrefix: 'libp2p:dht',
                datastorePrefix: '/dht'
              })
            })
      },
      ...(init.mdns ? { peerDiscovery: [mdns({ serviceTag: mdnsServiceTag(init.secret, init.autoJoinName) })] } : {})
    })
    ownAddresses = () => [...libp2p.getMultiaddrs(), ...listening()].map(withoutPeerId)
    limits.limitOpen(libp2p, init.maxConnections, init.isMember)
    return {
      libp2p: libp2p as unknown as ClusterHost,
      isOwnAddress,
      stop: async () => {
        await libp2p.stop()
        await datastore?.close()
      }
    }
  } catch (error) {
    await datastore?.close()
    throw new Error(`Cannot open the cluster network on ${init.listenMultiaddrs.join(', ')}: ${listenFailure(error)}`, {
      cause: error
    })
  }
}

/**
 * Extracts the reasons from libp2p's error about a failed listen. The full message contains a stack trace for each
 * address and advice for programmers, which do not help an operator.
 */
function listenFailure(error: unknown): string {
  const message = errorMessage(error)
  const reasons = [...message.matchAll(/^ +\/\S+: (?:Error: )?(.+)$/gm)].map(([, reason]) => reason)
  return reasons.length === 0 ? message : reasons.join('; ')
}
