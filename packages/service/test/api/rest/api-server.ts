/** A REST API on a free port with a fake peer, which records its calls. */

import { once } from 'node:events'
import { Agent, request as httpRequest, type IncomingHttpHeaders, type RequestOptions } from 'node:http'
import { connect } from 'node:net'
import type { Logger } from '@quorate/base'
import { createClient, type QuorateClient } from '@quorate/client'
import { defaultPinOptions, type GlobalPinInfo, type PeerInfo, type Pin, type RaftPeer } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { AccessTokens, ClusterEvents, ClusterPeer, ContentApi, PeersApi, PinsApi } from '@quorate/ports'
import type { RestApiSection } from '../../../../config/src/sections/api.ts'
import type { HttpListener } from '../../../../http/src/http-listener.ts'
import { createRestApi } from '../../../src/api/rest/rest-api.ts'
import { featureRoutes } from '../../../src/features/index.ts'

export const cidV0 = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
export const cidV1 = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const owner = { name: 'blog', quotaBytes: 10, maxPins: 0, maxCopies: 0, createdMs: 1000, pins: 1, bytes: 5 }
export const peerA = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'
export const peerB = '12D3KooWGC6TvWhfapngX6wvJHMYvKpDMXPb3ZnCZ6dMoaMtimQ5'

const policy = async () => ({ chosen: {}, kuboPeers: [], members: [] })

export const examplePin: Pin = {
  ...defaultPinOptions,
  cid: cidV1,
  name: 'an <example>',
  type: 'pin',
  allocations: [peerA],
  maxDepth: -1,
  reference: undefined,
  timestampMs: Date.UTC(2026, 4, 6, 7, 8, 9)
}

const removedPin = { pin: examplePin, removedAtMs: 1000, by: 'token ci', keptUntilMs: 2000 }

export const exampleStatus: GlobalPinInfo = {
  cid: cidV0,
  name: '',
  allocations: [],
  origins: [],
  createdMs: Date.UTC(2026, 4, 6, 7, 8, 9),
  metadata: {},
  peerMap: {
    [peerA]: {
      peername: 'alpha',
      ipfsPeerId: undefined,
      ipfsPeerAddresses: [],
      status: 'pinned',
      timestampMs: Date.UTC(2026, 4, 6, 7, 8, 10),
      error: '',
      next: '',
      attemptCount: 0,
      priorityPin: false
    }
  }
}

export const examplePeer: PeerInfo = {
  id: peerA,
  addresses: [],
  clusterPeers: [peerA, peerB],
  clusterPeersAddresses: [],
  version: '0.1.0',
  commit: '',
  rpcProtocolVersion: '/quorate/rpc/1',
  error: '',
  ipfs: { id: undefined, addresses: [], error: '' },
  peername: 'alpha'
}

export const exampleRaftPeer: RaftPeer = {
  id: peerA,
  peername: 'alpha',
  error: '',
  role: 'leader',
  voice: 'voter',
  term: 3,
  leader: peerA,
  baseIndex: 0,
  lastIndex: 12,
  durableIndex: 12,
  commitIndex: 12,
  appliedIndex: 11,
  voters: [peerA],
  learners: [peerB],
  outgoing: [],
  followers: [{ id: peerB, state: 'snapshot', matchIndex: 0, nextIndex: 1, inflightMessages: 0, lastContactMs: 4 }],
  notes: []
}

export async function* listOf<T>(...items: T[]): AsyncGenerator<T> {
  yield* items
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

/** All parts of a peer in one object. The operations on peers have the names of their routes. */
interface FlatPeer extends Omit<ClusterPeer, 'pins' | 'peers' | 'content'>, PinsApi, ContentApi {
  info: PeersApi['info']
  peers: PeersApi['list']
  peerAdd: PeersApi['add']
  peerRemove: PeersApi['remove']
  peerDrain: PeersApi['drain']
  peerUndrain: PeersApi['undrain']
  peersRebalance: PeersApi['rebalance']
  peersRaft: PeersApi['raft']
  peersTransfer: PeersApi['transfer']
}

/** Methods that replace those of the fake peer in a test. */
export type PeerOverrides = Partial<FlatPeer>

/** A fake peer that returns the examples above. `calls` records the name and arguments of each call, without the signal. */
export function fakePeer(overrides: PeerOverrides, calls: [string, ...unknown[]][] = []): ClusterPeer {
  const usual: FlatPeer = {
    names: {} as ClusterPeer['names'],
    files: {} as ClusterPeer['files'],
    trees: {} as ClusterPeer['trees'],
    owners: {
      list: () => ReadableStream.from([[owner]]),
      get: async () => owner,
      create: async () => owner,
      set: async () => owner,
      remove: async () => undefined,
      discard: async () => true
    } as ClusterPeer['owners'],
    denials: {
      async *list() {
        yield [{ cid: cidV1, path: '/ipns/a.org', reason: 'a', by: 'a', deniedAtMs: 1000, erased: false }]
      },
      isKnown: () => true,
      blocks: () => [],
      watch: () => () => undefined
    } as unknown as ClusterPeer['denials'],
    mirrors: {
      identity: async () => ({ clusterId: 'c1', founding: { id: 'f1', foundedAtMs: 1000 } }),
      decide: async () => undefined
    },
    policy: { get: policy, set: policy },
    takedown: {
      search: () => ReadableStream.from([{ found: [], searched: 1, total: 1, unasked: [], done: true }]),
      erase: () => ReadableStream.from([{ removed: [], erasedAt: [], outstanding: [], done: true }])
    },
    ownerClaims: {} as ClusterPeer['ownerClaims'],
    copiesOf: async () => ({ type: 'reached' }),
    ofOwner: () => ({}) as ClusterPeer,
    versions: {} as ClusterPeer['versions'],
    follows: {} as ClusterPeer['follows'],
    sizes: {
      list: () => listOf([{ pin: removedPin.pin, bytes: 1 }]),
      largest: async () => ({ pins: [{ pin: removedPin.pin, bytes: 1 }], reported: [], gaps: [] })
    },
    audit: { async *unexplained() {}, release: async (_peer, cids) => cids, async *lackingRetained() {} },
    trash: {
      list: () => listOf([removedPin]),
      restore: () => listOf([{ cid: cidV1, name: '', content: 'present', hadExpired: false, error: '' } as const]),
      purge: () => listOf([removedPin])
    },
    id: peerA,
    version: '1.2.3',
    health: {
      report: async () => ({ alerts: [], names: ['ping'], metrics: [] }),
      bandwidth: () => ({ '/quorate/rpc/1': { totalIn: 10, totalOut: 20, rateIn: 1, rateOut: 2 } }),
      graph: async () => ({
        clusterId: peerA,
        peernames: { [peerA]: 'alpha' },
        clusterLinks: { [peerA]: [peerB] },
        trustLinks: { [peerA]: true },
        clusterToIpfs: {},
        ipfsLinks: {}
      })
    },
    info: async () => examplePeer,
    peers: () => listOf(examplePeer, { ...examplePeer, id: peerB }),
    peerAdd: async () => examplePeer,
    peerRemove: async () => undefined,
    peerDrain: () => listOf({ allocated: 0, kept: 0, stuck: 0 }),
    peerUndrain: async () => undefined,
    peersRebalance: () => listOf({ step: 'done' as const, movedPins: 0, movedBytes: 0, keptCopies: 0, disks: [] }),
    peersRaft: () => listOf(exampleRaftPeer),
    peersTransfer: async (to) => to ?? peerA,
    pin: async () => examplePin,
    pinMany: async function* (lines) {
      for await (const some of lines) {
        yield some.map(({ line, request }) =>
          request instanceof Error ? { line, cid: '', error: request.message } : { line, cid: request.cid, error: '' }
        )
      }
    },
    pinPath: async () => examplePin,
    unpin: async () => examplePin,
    unpinPath: async () => examplePin,
    replacements: () =>
      ReadableStream.from([[{ cid: cidV1, name: 'a', successor: cidV1, owner: '', isListed: false }]]),
    claims: async (cid) => ({ cid, claims: [{ holder: 'operators', id: '', pin: examplePin }], names: [] }),
    protect: async (_cid, isProtected) => ({ ...examplePin, protected: isProtected }),
    allocation: async () => ({ pin: examplePin, stale: false }),
    allocations: () => listOf(examplePin, { ...examplePin, type: 'meta-pin' as const }),
    searchPins: async () => ({ pins: [examplePin], next: cidV1 }),
    status: async () => exampleStatus,
    statusAll: () => listOf([exampleStatus]),
    statusCount: async () => ({
      pins: 2,
      copies: { pinned: 2, pin_error: 1 },
      peerMap: {
        [peerA]: { peername: 'alpha', copies: { pinned: 2, pin_error: 1 }, error: '' },
        [peerB]: { peername: 'beta', copies: {}, error: 'no answer' }
      }
    }),
    recover: async () => exampleStatus,
    recoverAll: () => listOf(exampleStatus),
    add: () => listOf(),
    repoGc: () => listOf({ peer: peerA, peername: 'alpha', keys: [cidV0], error: '' }),
    repoStat: async () => ({ repoSizeBytes: 10, storageMaxBytes: 100 }),
    cat: () => listOf(Buffer.from('con'), Buffer.from('tent')),
    workers: async () => [],
    blocks: { read: () => listOf() },
    backup: {
      preparePrivacy: async () => [],
      pinset: async () => ({
        cluster: 'c',
        index: 7,
        count: 0,
        version: 'v',
        lines: () => listOf(),
        [Symbol.asyncDispose]: async () => undefined
      }),
      extra: async (kind) => (kind === 'services' ? { version: 1, nodes: [] } : { version: 1, tokens: [] }),
      series: () => listOf()
    } as Partial<ClusterPeer['backup']> as ClusterPeer['backup'],
    ...overrides
  }
  const flat = new Proxy(usual, {
    get(target, name, receiver) {
      const value = Reflect.get(target, name, receiver)
      if (typeof value !== 'function') return value
      return (...values: unknown[]) => {
        calls.push([String(name), ...values.filter((argument) => !isCallOptions(argument))])
        return value.apply(target, values)
      }
    }
  })
  const peers = {
    info: flat.info,
    list: flat.peers,
    add: flat.peerAdd,
    remove: flat.peerRemove,
    drain: flat.peerDrain,
    undrain: flat.peerUndrain,
    allowPrivate: async () => undefined,
    rebalance: flat.peersRebalance,
    raft: flat.peersRaft,
    transfer: flat.peersTransfer
  }
  const { id, version, health, workers, backup, trash, audit, names, versions, follows, sizes } = flat
  return {
    id,
    version,
    health,
    workers,
    backup,
    trash,
    audit,
    names,
    versions,
    follows,
    sizes,
    blocks: flat.blocks,
    files: flat.files,
    trees: flat.trees,
    owners: flat.owners,
    denials: flat.denials,
    takedown: flat.takedown,
    mirrors: flat.mirrors,
    policy: flat.policy,
    ownerClaims: flat.ownerClaims,
    ofOwner: flat.ofOwner,
    copiesOf: flat.copiesOf,
    pins: flat,
    content: flat,
    peers
  }
}

const isCallOptions = (argument: unknown): boolean =>
  typeof argument === 'object' &&
  argument !== null &&
  Object.keys(argument).every((key) =>
    ['signal', 'by', 'allowance', 'warn', 'withHidden', 'stated', 'allowLoss'].includes(key)
  ) &&
  (argument as { signal?: unknown }).signal instanceof AbortSignal

/** An IPFS node that has no blocks. */
export const noBlocks = {
  getBlock: (cid: string) => Promise.reject(new IpfsRequestError(`this node does not have ${cid}`, 'not-found'))
}

export const section: RestApiSection = {
  ui: true,
  publicUrl: '',
  httpListenMultiaddress: ['/ip4/127.0.0.1/tcp/0'],
  sslCertFile: undefined,
  sslKeyFile: undefined,
  readTimeoutMs: 0,
  readHeaderTimeoutMs: 5_000,
  writeTimeoutMs: 0,
  idleTimeoutMs: 120_000,
  maxHeaderBytes: 4096,
  libp2pListenMultiaddress: [],
  id: '',
  privateKey: '',
  basicAuthCredentials: undefined,
  basicAuthRoles: {},
  anonymousRole: 'default',
  httpLogFile: undefined,
  auditLogFile: undefined,
  auditLogMegabytes: 100,
  headers: {},
  allowedHosts: [],
  trustedProxies: [],
  rateLimit: 0,
  rateLimitBurst: 0,
  corsAllowedOrigins: [],
  corsAllowedMethods: ['GET'],
  corsAllowedHeaders: [],
  corsExposedHeaders: ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length'],
  corsAllowCredentials: true,
  corsMaxAgeMs: 0
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
  /** The trailers, which follow the body. */
  readonly trailers: NodeJS.Dict<string>
}

export class ApiServer implements AsyncDisposable {
  readonly api: HttpListener
  readonly calls: [string, ...unknown[]][]
  /** Log messages at error level. */
  readonly errors: string[]
  readonly warnings: string[]
  readonly port: number
  readonly #agent = new Agent()

  private constructor(api: HttpListener, calls: [string, ...unknown[]][], errors: string[], warnings: string[]) {
    this.api = api
    this.calls = calls
    this.errors = errors
    this.warnings = warnings
    this.port = Number(api.addresses()[0]!.split('/').at(-1))
  }

  static async start(
    overrides: PeerOverrides = {},
    config: Partial<RestApiSection> = {},
    notReady: () => string | undefined = () => undefined,
    maxConnections?: number,
    tokens?: AccessTokens,
    events?: ClusterEvents
  ): Promise<ApiServer> {
    const calls: [string, ...unknown[]][] = []
    const errors: string[] = []
    const nothing = (): void => undefined
    const error = (fields: object | string): void => void errors.push(JSON.stringify(fields))
    const warnings: string[] = []
    const warn = (_fields: object | string, message?: string): void => void warnings.push(message ?? '')
    const logger: Logger = { debug: nothing, info: nothing, warn, error }
    const parts = {
      peer: fakePeer(overrides, calls),
      connector: noBlocks,
      tokens,
      featureRoutes,
      events,
      logger,
      notReady
    }
    const api = createRestApi(parts, { ...section, ...config }, maxConnections)
    await api.start()
    return new ApiServer(api, calls, errors, warnings)
  }

  get baseUrl(): string {
    return `http://127.0.0.1:${this.port}`
  }

  client(options: object = {}): QuorateClient {
    return createClient({ baseUrl: this.baseUrl, ...options })
  }

  /** Sends one request and reads the whole answer. */
  async ask(method: string, path: string, { body, ...options }: RequestOptions & { body?: string | Buffer } = {}) {
    const request = httpRequest({ host: '127.0.0.1', port: this.port, agent: this.#agent, method, path, ...options })
    request.end(body)
    const [response] = await once(request, 'response')
    let text = ''
    for await (const chunk of response) text += chunk
    const answer: Answer = {
      status: response.statusCode,
      headers: response.headers,
      body: text,
      trailers: response.trailers
    }
    return answer
  }

  /** Sends raw bytes, and returns everything that arrives until the server closes the connection. */
  async askRaw(text: string): Promise<string> {
    const socket = connect(this.port, '127.0.0.1')
    socket.write(text)
    let answer = ''
    for await (const chunk of socket.setEncoding('latin1')) answer += chunk
    return answer
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent.destroy()
    await this.api.stop()
  }
}
