/**
 * Opens the network of a peer: its libp2p host, the address book, and the calls to other peers. The network works
 * before the peer belongs to a cluster, because joining needs it. `agent/open-node.ts` opens it first and closes it
 * last.
 */

import { join } from 'node:path'
import { type PrivateKey, stop as stopService } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { errorMessage, type Logger } from '@quorate/base'
import type { BandwidthByProtocol } from '@quorate/client/api'
import type { ServiceConfig } from '@quorate/config'
import { GOSSIP_PROTOCOL } from '@quorate/gossip'
import { RAFT_PROTOCOL } from '@quorate/raft'
import { connectedPeers } from '@quorate/wire/hosts'
import { openRenewable } from '../../state/store/renewable-store.ts'
import { Invitations } from '../access/invitations.ts'
import { Trust } from '../access/trust.ts'
import { PeerRpc, type PeerRpcInit, RPC_PROTOCOL } from '../rpc/peer-rpc.ts'
import { AddressBook } from './address-book.ts'
import { openAddressStore } from './address-store.ts'
import { BandwidthMeter } from './bandwidth.ts'
import { type ClusterHost, type OpenedClusterHost, openClusterHost } from './host.ts'
import { checkMulticastRoute } from './multicast-route.ts'
import { NarrowLinks } from './narrow-links.ts'
import { OlderReleases } from './older-releases.ts'
import { createReporter } from './reporter.ts'
import { newSession, Sessions } from './sessions.ts'
import { StaleConnections } from './stale-connections.ts'

/** How long a removed peer stays connected, so that it can learn that it was removed. */
const DISCONNECT_AFTER_MS = 10_000

export interface Network {
  readonly id: string
  /** The private key of this peer. It must not be logged. */
  readonly privateKey: PrivateKey
  readonly libp2p: ClusterHost
  readonly isOwnAddress: OpenedClusterHost['isOwnAddress']
  readonly rpc: PeerRpc
  readonly addressBook: AddressBook
  readonly sessions: Sessions
  /** Lets new machines join without the secret. */
  readonly invitations: Invitations
  readonly trust: Trust
  readonly olderReleases: Pick<OlderReleases, 'refusalOf'>
  /**
   * Sets the functions that recognize members and servers. Until this is called, no peer is treated as a member.
   *
   * @param isServer - by default, all members are servers
   */
  setMembershipTest(isMember: (peer: string) => boolean, isServer?: (peer: string) => boolean): void
  /** Returns whether a peer is a server or a client of the cluster. It returns false for a storing member. */
  isMember(peer: string): boolean
  /**
   * Returns whether a peer may join. That is the case if it is a member, was admitted, or is listed in
   * `cluster.trusted_peers`.
   */
  isTrusted(peer: string): boolean
  /**
   * Must be called whenever the leader or the Raft configuration changes. While there is a leader, only trusted peers
   * may connect. Without a leader the configuration may be outdated, so every peer with the secret may connect.
   */
  setLeader(leader: string | undefined): void
  /** The connected peers, including this one. */
  connected(): ReadonlySet<string>
  /** The connected peers that also respond to pings, including this peer. */
  answering(): ReadonlySet<string>
  readonly narrowLinks: Pick<NarrowLinks, 'servers' | 'check'>
  /** The traffic since the start, by protocol. */
  bandwidth(): BandwidthByProtocol
  stop(): Promise<void>
}

export interface NetworkInit extends Pick<PeerRpcInit, 'calls'> {
  readonly config: ServiceConfig
  readonly privateKey: PrivateKey
  /** The release of this peer. If it is missing, the other peers ask for it. */
  readonly version?: string
  readonly logger: (component: string) => Logger
  /** The peer IDs in the addresses of `--bootstrap`. */
  readonly bootstrapPeers?: readonly string[]
  /** Stores the addresses of the other peers in the `peerstore` file. */
  readonly savePeerstore: (addresses: readonly string[]) => Promise<void>
}

export async function openNetwork(init: NetworkInit): Promise<Network> {
  const { config, privateKey, logger, savePeerstore, bootstrapPeers = [] } = init
  const { cluster } = config
  const self = peerIdFromPrivateKey(privateKey).toString()
  let isMember = (_peer: string): boolean => false
  let isServer = isMember
  const trust = await Trust.open({
    config,
    firstPeers: [...bootstrapPeers, ...config.consensus.raft.initPeerset],
    onChange: () => void onRightsChanged(),
    logger: logger('cluster')
  })
  const trustsAll = cluster.trustedPeers.includes('*')
  const isTrusted = (peer: string): boolean =>
    trust.isInviteOnly()
      ? trust.rightsOf(peer) !== undefined
      : trustsAll || cluster.trustedPeers.includes(peer) || isMember(peer)
  let leader: string | undefined
  const mayConnect = (peer: string): boolean =>
    leader === undefined || peer === leader || trustsAll || isTrusted(peer) || invitations.wasUsedBy(peer)
  const report = createReporter(logger('libp2p'))
  const bandwidth = new BandwidthMeter()
  const invitations = new Invitations({
    privateKey,
    config: cluster,
    settings: {
      isPrivate: config.ipfsConnector.kind === 'embedded' && config.ipfsConnector.network === 'private',
      replicationFactorMin: cluster.replicationFactorMin,
      replicationFactorMax: cluster.replicationFactorMax
    },
    addresses: () => host.libp2p.getMultiaddrs().map(String),
    isInviteOnly: () => trust.isInviteOnly(),
    logger: logger('cluster')
  })
  const folder = join(config.folder, 'libp2p')
  const datastore = await openRenewable(folder, logger('cluster'), () => openAddressStore(folder))
  const host = await openClusterHost({
    answerInvited: () => invitations.answerer(),
    metrics: bandwidth.metrics,
    privateKey,
    version: init.version,
    secret: cluster.secret,
    previousSecret: cluster.previousSecret,
    listenMultiaddrs: cluster.listenMultiaddress,
    announceMultiaddrs: cluster.announceMultiaddress,
    noAnnounceMultiaddrs: cluster.noAnnounceMultiaddress,
    maxConnections: cluster.connectionManager.highWater,
    dialTimeoutMs: cluster.dialPeerTimeoutMs,
    mdns: cluster.mdnsIntervalMs > 0,
    autoJoinName: cluster.autoJoinName,
    datastore,
    onSecretMismatch: ({ code, address, message }) => report(code, address, message),
    isMember: (peer) => isMember(peer),
    mayConnect: (peer, address) => {
      if (mayConnect(peer)) return true
      report(peer, address.toString(), `Refused peer ${peer}: it is not a member and not in cluster.trusted_peers`)
      return false
    }
  })
  const { libp2p } = host
  if (cluster.mdnsIntervalMs > 0) await checkMulticastRoute(logger('cluster'))
  const disconnect = (): void => {
    for (const connection of libp2p.getConnections()) {
      const peer = connection.remotePeer.toString()
      const gossips = connection.streams.some(({ protocol }) => protocol === GOSSIP_PROTOCOL)
      if (!mayConnect(peer) || (gossips && trust.limitOf(peer) !== undefined))
        connection.abort(new Error('the peer is no longer trusted'))
    }
  }
  let disconnecting: NodeJS.Timeout | undefined
  const disconnectSoon = (): void => {
    disconnecting ??= setTimeout(() => {
      disconnecting = undefined
      disconnect()
    }, DISCONNECT_AFTER_MS).unref()
  }
  let closingDht: Promise<void> | undefined
  /**
   * Stops the DHT in an invitation-only cluster, because every peer with the secret could write to it. The members know
   * each other's addresses without the DHT.
   */
  const closeDht = async (): Promise<void> => {
    try {
      await libp2p.services.dht?.setMode('client')
      await stopService(libp2p.services.dht)
    } catch (error) {
      logger('libp2p').error({ error: errorMessage(error) }, 'cannot stop the DHT of the cluster network')
    }
  }
  const onRightsChanged = (): Promise<void> => {
    disconnectSoon()
    closingDht ??= closeDht()
    return closingDht
  }
  if (trust.isInviteOnly()) await onRightsChanged()
  const addressBook = new AddressBook({ libp2p, logger: logger('pstoremgr'), save: savePeerstore })
  const sessions = new Sessions(libp2p, newSession(Date.now()))
  const reportRelease = createReporter(logger('cluster'))
  const olderReleases = new OlderReleases({
    libp2p,
    protocols: [RPC_PROTOCOL, RAFT_PROTOCOL],
    report: (peer, message) => reportRelease('release', `/p2p/${peer}`, message)
  })
  const rpc: PeerRpc = new PeerRpc({
    libp2p,
    refusalOf: (peer) => olderReleases.refusalOf(peer),
    calls: init.calls,
    isMember: (peer) => isMember(peer),
    isServer: (peer) => isServer(peer),
    limitOf: (peer) => (peer === self && cluster.role === 'storing' ? 'storing' : trust.limitOf(peer))
  })
  const narrowLinks = new NarrowLinks(libp2p, (peer) => isServer(peer))
  const staleConnections = new StaleConnections(libp2p, {}, (peer) => narrowLinks.suspect(peer))
  const stop = async (): Promise<void> => {
    await trust.stop()
    await closingDht
    clearTimeout(disconnecting)
    staleConnections.stop()
    narrowLinks.stop()
    await addressBook.stop()
    await rpc.stop()
    await sessions.stop()
    await host.stop()
  }
  try {
    await sessions.start()
    await rpc.start()
  } catch (error) {
    await stop()
    throw error
  }
  const connected = connectedPeers(libp2p, [self])
  return {
    id: self,
    privateKey,
    libp2p,
    isOwnAddress: host.isOwnAddress,
    rpc,
    addressBook,
    sessions,
    invitations,
    trust,
    olderReleases,
    setMembershipTest: (test, serverTest = test) => {
      isMember = test
      isServer = serverTest
    },
    isMember: (peer) => isMember(peer) && trust.limitOf(peer) === undefined,
    isTrusted,
    setLeader: (current) => {
      leader = current
      disconnectSoon()
    },
    connected,
    answering: () => connected().difference(staleConnections.silent),
    narrowLinks,
    bandwidth: () => bandwidth.read(),
    stop
  }
}
