/** The parts of a peer meet only through `Members` and `Pins`, so that they also run in a process that has no consensus. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { createClient } from '@quorate/client'
import { defaultPinOptions, type Pin, type PinOptions } from '@quorate/client/api'
import type { ClusterPeer, Pins, PinsetListener, Servers, Trash } from '@quorate/ports'
import { defaultDocument } from '../../../config/src/document.ts'
import { readDocument } from '../../../config/src/load.ts'
import { objectAt } from '../../../config/src/schema.ts'
import { ipfsClusterSecret } from '../../../config/test/ipfs-cluster-folder.ts'
import { temporaryFolder } from '../../../config/test/temporary-folder.ts'
import { Endpoints } from '../../src/agent/listeners/endpoints.ts'
import { type StartRoleComponents, startRole } from '../../src/agent/start-role.ts'
import { clusterTokens } from '../../src/cluster/access/cluster-tokens.ts'
import { MetricStore } from '../../src/cluster/monitor/metric-store.ts'
import { SwarmPeering } from '../../src/cluster/swarm/swarm-peering.ts'
import { FakeRpc, silent } from '../cluster/consensus/fakes.ts'
import { staticMembers } from '../cluster/members/static-members.ts'
import { FakeIpfs, FakePinset } from '../pins/tracker/fakes.ts'

const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'

/** A pinset in memory that belongs to this process alone. */
class MemoryPins extends FakePinset implements Pins {
  readonly switchShards = (): Promise<void> => Promise.reject(new Error('there is no sharded content'))
  readonly #listeners = new Set<PinsetListener>()
  readonly mayReveal = async () => true

  async pin(cid: string, options: PinOptions): Promise<Pin> {
    const pin: Pin = {
      ...options,
      cid,
      type: 'pin',
      allocations: [],
      maxDepth: -1,
      reference: undefined,
      timestampMs: 0
    }
    this.pins.set(cid, pin)
    for (const listener of this.#listeners) listener({ type: 'pin', pin }, this.pins.size)
    return pin
  }

  listed = this.get
  isHidden = async () => false
  replacements = () => ReadableStream.from<never>([])

  pinMany(): Promise<never> {
    throw new Error('not used')
  }

  claims(): Promise<never> {
    throw new Error('not used')
  }

  plan(): Promise<never> {
    throw new Error('not used')
  }

  unpin(): Promise<never> {
    throw new Error('not used')
  }

  scan(): Promise<never> {
    throw new Error('not used')
  }

  protect(): Promise<never> {
    throw new Error('not used')
  }

  async allFollowed(): Promise<void> {}

  async refresh(): Promise<boolean> {
    return false
  }

  follow(listener: PinsetListener): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }
}

it('a node pins what a client asks for, in a process without consensus', async (context) => {
  const document = defaultDocument({ kind: 'embedded' })
  Object.assign(objectAt(document, ['cluster'])!, { secret: ipfsClusterSecret })
  Object.assign(objectAt(document, ['api', 'restapi'])!, { http_listen_multiaddress: '/ip4/127.0.0.1/tcp/0' })
  const config = readDocument(document, await temporaryFolder(context), {}, 'service.json')
  const logger = () => silent
  const members = staticMembers('a')
  const pins = new MemoryPins()
  const connector = new FakeIpfs()
  const rpc = Object.assign(new FakeRpc(), { handleStream: () => undefined })
  const monitor = new MetricStore({ members: () => members.ids() })
  await using endpoints = new Endpoints({ config, id: 'a', version: '1', logger })
  await endpoints.serveNode(undefined)
  const network = {
    id: 'a',
    rpc: rpc.asPeerRpc,
    connected: () => new Set(['a']),
    bandwidth: () => ({}),
    trust: { rightsOf: () => 'full', limitOf: () => undefined },
    libp2p: { getMultiaddrs: () => [] }
  } as unknown as StartRoleComponents['network']
  const denials = {
    isKnown: () => true,
    blocks: () => [],
    watch: () => () => undefined
  } as unknown as ClusterPeer['denials']
  const pool = { setWaitingFor: () => undefined }
  await using _running = await startRole(
    { config, options: { stats: false }, network, pool, endpoints, version: '1', logger },
    async () => ({
      sources: {
        clusterId: 'cluster',
        members,
        servers: {} as Servers,
        pins,
        ownPins: pins,
        trash: { lookUp: async (cid) => ({ pin: await pins.get(cid), kept: undefined }) } as Trash,
        holdsPins: true,
        monitor,
        report: async () => ({ alerts: [], names: [], metrics: [] }),
        lastServices: async () => undefined,
        missingCopiesCount: () => undefined,
        leader: () => 'a',
        mover: () => assert.fail('not used')
      },
      api: {
        servicesOf: () => undefined,
        tokens: clusterTokens({
          records: () => new Map(),
          create: () => assert.fail('not used'),
          revoke: () => assert.fail('not used')
        }),
        notReady: () => undefined,
        refusal: () => undefined
      },
      // No feature runs here. The endpoints only need to know that nothing is denied.
      openFeature: () => ({ api: { denials } }),
      raft: undefined,
      serverIds: () => ['a'],
      start: () => undefined,
      waitReady: async () => ({})
    }),
    async () => ({
      connector,
      swarm: new SwarmPeering({ connector, logger: silent }, 0),
      counts: () => {
        throw new Error('not used')
      },
      started: Promise.resolve(),
      [Symbol.asyncDispose]: async () => undefined
    })
  )

  const port = endpoints.apiAddresses[0]?.split('/').at(-1)
  const client = createClient({ baseUrl: `http://127.0.0.1:${port}` })
  await client.pin(cid, defaultPinOptions)
  let status: string | undefined
  while (status !== 'pinned') status = (await client.status(cid, { signal: context.signal })).peerMap.a?.status
  assert.ok(connector.pins.has(cid))
})
