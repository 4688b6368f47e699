/**
 * Implements the commands that report on the embedded node and manage its connections. If the IPFS node is Kubo, these
 * commands are forwarded instead.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { Lock, orUndefined, pause } from '@quorate/base'
import { ApiError, BadRequestError, formatDuration, parsePeerId } from '@quorate/client/api'
import { senderOf, whileAdmitted } from '@quorate/http'
import type { IpfsConnector, NetworkFeatures, NodeAddresses, NodeDescription } from '@quorate/ipfs'
import { withoutPeerId } from '@quorate/wire/hosts'
import { type CommandParts, type Commands, command, FOR_READERS, type ProxyCall } from './commands.ts'
import { idBase } from './key-lookup.ts'
import { duration, flag, noEffect, quoted, refused, text } from './options.ts'

/** The period over which `stats/bw` measures its first rates. It is also the shortest allowed `--interval`. */
const RATE_MS = 250
const LONGEST_INTERVAL_MS = 86_400_000
/** The numbers that go-libp2p uses for the direction of a connection. */
const DIRECTIONS = { inbound: 1, outbound: 2 }

const ID_OPTIONS = { 'format|f': noEffect, 'peerid-base': idBase('b58mh') }
const PEERS_OPTIONS = {
  'verbose|v': flag(false),
  streams: flag(false),
  latency: flag(false),
  direction: flag(false),
  identify: flag(false)
}
const BANDWIDTH_OPTIONS = {
  'peer|p': refused('the node counts only its total', text()),
  'proto|t': refused('the node counts only its total', text()),
  poll: flag(false),
  'interval|i': duration(1000)
}
const REPO_OPTIONS = { 'size-only|s': flag(false), 'human|H': noEffect }

export function networkOf({ embedded }: IpfsConnector): NetworkFeatures {
  if (embedded?.network === undefined) throw new BadRequestError('this command needs the embedded IPFS node')
  return embedded.network
}

/** Throws if `--offline` was given. Call this in commands that cannot work without the network. */
export function refuseOffline({ isOffline }: ProxyCall): void {
  if (isOffline) throw new BadRequestError('this action must be run in online mode, and --offline was given')
}

const kubosId = ({ id, publicKey, addresses, agentVersion, protocols }: NodeDescription) => ({
  ID: id,
  PublicKey: publicKey,
  Addresses: addresses.map((address) => `${address}/p2p/${id}`),
  AgentVersion: agentVersion,
  Protocols: protocols.toSorted()
})

export function networkCommands({ peer, connector, owned }: CommandParts): Commands {
  // Count blocks for only one request at a time, because each count reads the whole block index.
  const counting = new Lock()
  return {
    id: command({
      ...FOR_READERS,
      args: ['peerid?'],
      options: ID_OPTIONS,
      async run({ args: [given], options, signal }) {
        const { id: own = '', addresses } = await connector.id({ signal })
        const id = given ? orUndefined(() => parsePeerId(given)) : own
        if (id === undefined) throw new BadRequestError(`invalid peer id ${quoted(given ?? '')}`)
        if (owned && id !== own) throw new ApiError('forbidden', 'an owner may only ask for the ID of this node')
        const described = await connector.embedded?.network?.describeNode(id, { signal })
        const node = { id, addresses: addresses.map(withoutPeerId), publicKey: '', protocols: [], ...described }
        const agentVersion = id === own ? peer.version : (described?.agentVersion ?? '')
        return { ...kubosId({ ...node, agentVersion }), ID: options['peerid-base'](id) }
      }
    }),
    'swarm/peers': command({
      role: 'read',
      options: PEERS_OPTIONS,
      async run({ options: { verbose, ...shows }, signal }) {
        const connections = await networkOf(connector).connections({ signal })
        const peers = connections.map(({ peer: node, address, direction, roundTripMs, streams }) => ({
          Addr: address,
          Peer: node.id,
          ...((verbose || shows.latency) && { Latency: roundTripMs ? formatDuration(roundTripMs) : 'n/a' }),
          ...((verbose || shows.direction) && { Direction: DIRECTIONS[direction] }),
          ...((verbose || shows.streams) && { Streams: streams.toSorted().map((Protocol) => ({ Protocol })) }),
          ...((verbose || shows.identify) && { Identify: kubosId(node) })
        }))
        return { Peers: peers.sort((a, b) => (a.Addr < b.Addr ? -1 : 1)) }
      }
    }),
    'swarm/connect': command({
      role: 'admin',
      args: ['address...'],
      readsStdin: true,
      async run(call) {
        refuseOffline(call)
        const nodes = Map.groupBy(call.args.map(nodeAt), ({ id }) => id)
        for (const [id, same] of nodes) {
          const addresses = same.flatMap((node) => node.addresses)
          await networkOf(connector).connectNode({ id, addresses }, { signal: call.signal })
        }
        return { Strings: Array.from(nodes.keys(), (id) => `connect ${id} success`) }
      }
    }),
    'stats/bw': command({
      role: 'read',
      options: BANDWIDTH_OPTIONS,
      run({ options: { poll, interval }, request, signal }) {
        if (poll && (interval < RATE_MS || interval > LONGEST_INTERVAL_MS))
          throw new BadRequestError(`--interval must be from ${RATE_MS}ms to 24h, not ${formatDuration(interval)}`)
        return whileAdmitted(senderOf(request), bandwidth(networkOf(connector), poll ? interval : undefined, signal))
      }
    }),
    'stats/repo': command({
      role: 'read',
      options: REPO_OPTIONS,
      async run({ options, signal }) {
        const { repoSizeBytes, storageMaxBytes } = await connector.repoStat({ signal })
        const count = async () => connector.embedded?.countBlocks?.({ signal })
        const NumObjects = options['size-only'] ? 0 : await counting.run(count)
        return { RepoSize: repoSizeBytes, StorageMax: storageMaxBytes, NumObjects, RepoPath: '', Version: '' }
      }
    })
  }
}

function nodeAt(given: string): NodeAddresses {
  const address = orUndefined(() => multiaddr(given.replace(/\/ipfs\/(?=\w+$)/, '/p2p/')))
  const last = address?.getComponents().at(-1)
  const id = last?.name === 'p2p' ? orUndefined(() => parsePeerId(last.value ?? '')) : undefined
  if (address === undefined || id === undefined)
    throw new BadRequestError(`invalid p2p multiaddr ${quoted(given)}: it must end with /p2p/ and a peer ID`)
  return { id, addresses: address.getComponents().length > 1 ? [withoutPeerId(address)] : [] }
}

/**
 * Yields the node's total traffic and its current rates.
 *
 * @param intervalMs - the time between two reports, or undefined for a single report
 */
async function* bandwidth(node: NetworkFeatures, intervalMs: number | undefined, signal: AbortSignal) {
  const sample = async () => ({ ...(await node.traffic({ signal })), atMs: performance.now() })
  let before = await sample()
  for (let ms: number | undefined = RATE_MS; ms !== undefined; ms = intervalMs) {
    await pause(ms, signal)
    const now = await sample()
    // The difference can be negative, because the counters start from zero when the node restarts.
    const rate = (bytes: number): number => (1000 * Math.max(0, bytes)) / (now.atMs - before.atMs)
    yield {
      TotalIn: now.receivedBytes,
      TotalOut: now.sentBytes,
      RateIn: rate(now.receivedBytes - before.receivedBytes),
      RateOut: rate(now.sentBytes - before.sentBytes)
    }
    before = now
  }
}
