/** The API operations of a peer, with fakes for its components. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import {
  ConsensusUnavailableError,
  defaultAddOptions,
  defaultPinOptions,
  defaultPinSearch,
  type PeerInfo,
  type Pin,
  type PinInfo,
  PinNotFoundError,
  type PinOptions
} from '@quorate/client/api'
import type { IpfsConnector, LeaseRequest } from '@quorate/ipfs'
import type { ClusterHealth, ClusterPeer, PinTracker, ReplicatedPinset, Servers } from '@quorate/ports'
import { type ClusterPeerInit, type CorePeer, createClusterPeer } from '../../../src/api/operations/cluster-peer.ts'
import type { PeerDirectory } from '../../../src/cluster/members/peer-directory.ts'
import { Copies } from '../../../src/content/upload/copies.ts'
import type { CopyCalls } from '../../../src/pins/copies/checked-copy.ts'
import { type AllocatePin, LocalPins, type LocalPinsComponents } from '../../../src/pins/requests/local-pins.ts'
import { listedCopyOf, packPage } from '../../../src/pins/status/status-pages.ts'
import { ChangeFeed } from '../../../src/state/pins/change-feed.ts'
import { cidToBytes, decodePin, encodePin, idOfCid } from '../../../src/state/pins/pin-codec.ts'
import { FakeRpc, hang, named, silent } from '../../cluster/consensus/fakes.ts'
import { staticMembers } from '../../cluster/members/static-members.ts'
import { testCid } from '../../state/fixtures.ts'

const cidA = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const cidB = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
const cidC = 'bafkqaaa'

const pinOf = (cid: string, more: Partial<Pin> = {}): Pin => ({
  ...defaultPinOptions,
  replicationFactorMin: -1,
  replicationFactorMax: -1,
  cid,
  type: 'pin',
  allocations: [],
  maxDepth: -1,
  reference: undefined,
  timestampMs: 1,
  ...more
})

const infoOf = (cid: string, peer: string, more: Partial<PinInfo> = {}): PinInfo => ({
  cid,
  name: '',
  peer,
  allocations: [],
  origins: [],
  createdMs: 1,
  metadata: {},
  peername: `${peer}-name`,
  ipfsPeerId: undefined,
  ipfsPeerAddresses: [],
  status: 'pinned',
  timestampMs: 2,
  error: '',
  next: '',
  attemptCount: 0,
  priorityPin: false,
  ...more
})

async function* listOf<T>(...items: T[]): AsyncGenerator<T> {
  yield* items
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

interface Overrides {
  readonly pins?: readonly Pin[]
  readonly pinset?: ReplicatedPinset
  readonly failed?: string[]
  readonly passedFence?: number
  readonly tracker?: Partial<PinTracker>
  readonly connector?: Partial<IpfsConnector>
  readonly consensus?: Partial<LocalPinsComponents['consensus']>
  readonly allocate?: AllocatePin
  readonly servers?: Partial<Servers>
  readonly init?: Partial<ClusterPeerInit>
  /** Answers of other peers, by peer and method. */
  readonly streams?: (
    peer: string,
    method: string,
    request: unknown,
    options: { timeoutMs?: number }
  ) => AsyncIterable<unknown>
}

function setUp({
  pins = [],
  pinset,
  failed = [],
  passedFence = 0,
  tracker,
  connector,
  consensus,
  allocate,
  servers,
  init,
  streams
}: Overrides = {}) {
  const logged: Pin[] = []
  const rpc = new FakeRpc()
  const state = {
    get: async (cid: string) => pins.find((pin) => pin.cid === cid),
    listed: async (cid: string) => pins.find((pin) => pin.cid === cid),
    isHidden: async () => false,
    supersededPages: () => listOf<never>(),
    list: () => listOf(...pins),
    async claims(cid: string) {
      const pin = await state.get(cid)
      return pin && { pin, claims: [{ claimant: 'operators' as const, pin }] }
    },
    withEntry: async (cid: string) => ({ pin: await state.get(cid), entry: undefined }),
    names: () => new Map(),
    series: () => new Map(),
    denials: { isErased: () => false } as unknown as LocalPinsComponents['state']['denials'],
    count: () => pins.length,
    scan: async () => ({ pins, next: undefined })
  }
  const members = staticMembers('a', 'b', 'c')
  const parts = {
    members: {
      ids: members.ids,
      list: () => members.list().map((one) => (failed.includes(one.id) ? { ...one, status: 'failed' as const } : one))
    },
    pins: new LocalPins(
      {
        consensus: {
          logPin: async (pin) => void logged.push(pin),
          logNewPin: async (pin) => void logged.push(pin),
          logPins: async (records) => void logged.push(...records.map((record) => decodePin(record).pin)),
          logUnpin: async (cid) => (await state.get(cid)) ?? Promise.reject(new PinNotFoundError()),
          logProtection: async () => undefined,
          readBarrier: async () => undefined,
          hasLevel: () => true,
          reallocate: async () => true,
          commit: () => assert.fail('not used'),
          removal: () => assert.fail('not used'),
          ...consensus
        },
        state: { ...state, owners: {} as never },
        shards: { rootsOf: async () => [] } as unknown as LocalPinsComponents['shards'],
        changes: new ChangeFeed(0),
        fences: { next: async () => 5, passed: async () => passedFence, pass: () => assert.fail('not used') },
        allocate: allocate ?? (() => ['b', 'c'])
      },
      { replication: { replicationFactorMin: -1, replicationFactorMax: -1 }, readTimeoutMs: 20 }
    ),
    tracker: { status: async (cid: string) => infoOf(cid, 'a'), ...tracker } as PinTracker
  }
  const ipfsNodeOf = (id: string) => `${id}-ipfs`
  const { api: peer } = createClusterPeer(
    {
      ...parts,
      pinset,
      workers: { list: () => [] },
      ipfsNodeOf,
      logger: silent,
      trash: {} as ClusterPeer['trash'],
      lookUp: async () => ({ pin: undefined, kept: undefined }),
      onRefused: () => undefined,
      mover: () => assert.fail('not used'),
      copies: new Copies(
        {
          ...parts,
          lookUp: async () => ({ pin: undefined, kept: undefined }),
          calls: {} as CopyCalls,
          connector: { ...connector } as IpfsConnector,
          rpc: rpc.asPeerRpc,
          ipfsNodeOf,
          logger: silent
        },
        'a'
      ),
      servers: { ...servers } as Servers,
      health: {
        report: async () => ({ alerts: [], names: [], metrics: [] })
      } as Partial<ClusterHealth> as ClusterHealth,
      connector: { resolve: async () => cidB, id: async () => ({}), ...connector } as IpfsConnector,
      rpc: Object.assign(rpc, {
        handleStream: () => undefined,
        stream: streams ?? (() => listOf())
      }).asPeerRpc,
      directory: { infoOf: async (id: string) => ({ id }) as PeerInfo } as PeerDirectory
    },
    {
      id: 'a',
      peername: 'a-name',
      version: '1',
      followerMode: false,
      repinGraceMs: 300_000,
      onCollected: () => undefined,
      ...init
    }
  )
  return { peer, logged, rpc }
}

const byId = (a: { readonly id: string }, b: { readonly id: string }): number => (a.id < b.id ? -1 : 1)
const statuses = (map: Readonly<Record<string, { status: string }>>): string =>
  Object.entries(map)
    .map(([id, { status }]) => `${id} ${status}`)
    .join(', ')

describe('the count of all copies', () => {
  it('adds up the peers, and shows why one is missing', async () => {
    const { peer, rpc } = setUp({
      pins: [pinOf(cidA)],
      tracker: { count: () => ({ pinned: 1, pin_error: 2 }) }
    })
    rpc.onCall = async (to) => (to === 'b' ? { pinned: 3 } : Promise.reject(new Error('no answer')))
    assert.deepEqual(await peer.pins.statusCount({ local: false }), {
      pins: 1,
      copies: { pinned: 4, pin_error: 2 },
      peerMap: {
        a: { peername: 'a-name', copies: { pinned: 1, pin_error: 2 }, error: '' },
        b: { peername: 'b-name', copies: { pinned: 3 }, error: '' },
        c: { peername: 'c-name', copies: {}, error: 'no answer' }
      }
    })
  })
})

describe('many pins', () => {
  const answersTo = async (
    peer: CorePeer['api'],
    ...requests: { readonly cid: string; readonly options?: Partial<PinOptions> }[]
  ) => {
    const lines = requests.map(({ cid, options }, at) => ({
      line: at + 1,
      request: { cid, options: { ...defaultPinOptions, ...options } }
    }))
    return (await collect(peer.pins.pinMany(listOf(lines)))).flat()
  }

  it('are checked and allocated one by one, and committed together', async () => {
    const holder = '12D3KooWCryG7Mon9orvQxcS1rYZjotPgpwoJNHHKcLLfE4Hf5mV'
    const { peer, logged } = setUp({ pins: [pinOf(cidA, { type: 'shard-pin' })], allocate: () => [holder] })
    const answers = await answersTo(
      peer,
      { cid: cidA },
      { cid: cidB, options: { name: 'b', replicationFactorMin: 2, replicationFactorMax: 2 } },
      { cid: cidC, options: { replicationFactorMin: 3, replicationFactorMax: 2 } }
    )
    assert.deepEqual(
      answers.map(({ line, cid, error }) => [line, cid, error === '' ? '' : error.slice(0, 30)]),
      [
        [1, cidA, 'cannot repin CID with differen'],
        [2, cidB, ''],
        [3, cidC, 'cluster.replication_factor_min']
      ]
    )
    assert.deepEqual(
      logged.map(({ cid, name, allocations }) => [cid, name, allocations]),
      [[cidB, 'b', [holder]]]
    )
  })

  it('of one CID count in their order', async () => {
    const { peer, logged } = setUp()
    const answers = await answersTo(
      peer,
      { cid: cidA, options: { name: 'first' } },
      { cid: cidA, options: { name: 'last' } },
      { cid: cidA, options: { mode: 'direct' } }
    )
    assert.deepEqual(
      answers.map(({ error }) => error === ''),
      [true, true, false]
    )
    assert.deepEqual(
      logged.map(({ name }) => name),
      ['last']
    )
  })
})

describe('a pin', () => {
  it('is allocated unless every peer holds it', async () => {
    const asked: object[] = []
    const { peer, logged } = setUp({
      allocate: (request) => {
        asked.push(request)
        return ['b', 'c']
      }
    })
    assert.deepEqual((await peer.pins.pin(cidA, defaultPinOptions)).allocations, [])
    const options = { ...defaultPinOptions, replicationFactorMin: 1, replicationFactorMax: 2, userAllocations: ['c'] }
    assert.deepEqual((await peer.pins.pin(cidA, options)).allocations, ['b', 'c'])
    assert.equal(asked.length, 1)
    assert.deepEqual(
      logged.map(({ allocations }) => allocations),
      [[], ['b', 'c']]
    )
  })

  it('that updates another pin copies it, and fails with not found if there is none', async () => {
    const source = pinOf(cidA, { name: 'old', allocations: ['b'], replicationFactorMin: 1, replicationFactorMax: 1 })
    const { peer, logged } = setUp({ pins: [source] })
    const pin = await peer.pins.pin(cidB, { ...defaultPinOptions, pinUpdate: cidA })
    assert.deepEqual([pin.cid, pin.name, pin.allocations, pin.pinUpdate], [cidB, 'old', ['b'], cidA])
    await assert.rejects(peer.pins.pin(cidA, { ...defaultPinOptions, pinUpdate: cidB }), { name: 'PinNotFoundError' })
    assert.equal(logged.length, 1)
  })

  it('that updates itself keeps its options and its source', async () => {
    const old = { name: 'old', metadata: { k: 'v' }, allocations: ['b'], pinUpdate: cidB }
    const { peer } = setUp({ pins: [pinOf(cidA, { ...old, replicationFactorMin: 1, replicationFactorMax: 1 })] })
    const pin = await peer.pins.pin(cidA, { ...defaultPinOptions, name: 'new', pinUpdate: cidA })
    assert.deepEqual(
      [pin.name, pin.metadata, pin.allocations, pin.replicationFactorMin, pin.pinUpdate],
      ['new', { k: 'v' }, ['b'], 1, cidB]
    )
  })

  it('of a path is resolved if necessary', async () => {
    const resolved: string[] = []
    const resolve = async (path: string): Promise<string> => {
      resolved.push(path)
      return cidB
    }
    const { peer } = setUp({ connector: { resolve } })
    assert.equal((await peer.pins.pinPath(`/ipfs/${cidA}`, defaultPinOptions)).cid, cidA)
    assert.equal((await peer.pins.pinPath(`/ipfs/${cidA}/a`, defaultPinOptions)).cid, cidB)
    assert.equal((await peer.pins.pinPath('/ipns/example.org', defaultPinOptions)).cid, cidB)
    assert.deepEqual(resolved, [`/ipfs/${cidA}/a`, '/ipns/example.org'])
  })

  it('is rejected by a follower, like every write', async () => {
    const { peer, logged } = setUp({ init: { followerMode: true }, pins: [pinOf(cidA)] })
    const refused = { code: 'read-only' }
    await assert.rejects(peer.pins.pin(cidA, defaultPinOptions), refused)
    await assert.rejects(peer.pins.unpin(cidA), refused)
    await assert.rejects(peer.peers.add('x'), refused)
    await assert.rejects(peer.peers.remove('x'), refused)
    await assert.rejects(collect(peer.content.add(listOf(), defaultAddOptions)), refused)
    assert.equal((await peer.pins.allocation(cidA, 'local')).pin.cid, cidA)
    assert.deepEqual(logged, [])
  })
})

describe('a read of one pin', () => {
  it('is marked as stale if no quorum answers in time, and fails if it must be linearizable', async () => {
    const { peer } = setUp({
      pins: [pinOf(cidA)],
      consensus: {
        readBarrier: (call) =>
          hang(call?.signal).catch(() => Promise.reject(new ConsensusUnavailableError('no quorum')))
      }
    })
    assert.equal((await peer.pins.allocation(cidA, 'default')).stale, true)
    assert.equal((await peer.pins.allocation(cidA, 'local')).stale, false)
    await assert.rejects(peer.pins.allocation(cidA, 'linearizable'), { name: 'ConsensusUnavailableError' })
    await assert.rejects(peer.pins.allocation(cidA, 'default', { signal: AbortSignal.abort(new Error('enough')) }), {
      message: 'enough'
    })
  })

  it('is fresh with a quorum, and fails with not found if there is no pin', async () => {
    const { peer } = setUp({ pins: [pinOf(cidA)] })
    assert.deepEqual(await peer.pins.allocation(cidA, 'default'), { pin: pinOf(cidA), stale: false })
    await assert.rejects(peer.pins.allocation(cidB, 'default'), { name: 'PinNotFoundError' })
  })
})

describe('the status of one CID', () => {
  it('comes from the peers that hold it, and is remote for the others', async () => {
    const { peer, rpc } = setUp({ pins: [pinOf(cidA, { allocations: ['a', 'b'] })] })
    rpc.onCall = async (id) => infoOf(cidA, id, { status: 'pinning' })
    assert.equal(statuses((await peer.pins.status(cidA, { local: false })).peerMap), 'a pinned, b pinning, c remote')
    assert.deepEqual(rpc.calls, ['b Tracker.status'])
  })

  it('includes the error of a peer that does not answer', async () => {
    const { peer, rpc } = setUp({ pins: [pinOf(cidA)] })
    rpc.onCall = async (id) => (id === 'b' ? infoOf(cidA, id) : Promise.reject(new Error('no route')))
    const { peerMap } = await peer.pins.status(cidA, { local: false })
    assert.equal(statuses(peerMap), 'a pinned, b pinned, c cluster_error')
    assert.deepEqual([peerMap.c?.error, peerMap.c?.peername], ['no route', 'c-name'])
  })

  it('comes only from this peer if it is local', async () => {
    const { peer, rpc } = setUp()
    assert.equal(statuses((await peer.pins.status(cidA, { local: true })).peerMap), 'a pinned')
    assert.deepEqual(rpc.calls, [])
  })

  it('after recover of a CID without a pin is unpinned on every peer, and a local recover fails with not found', async () => {
    const recover = (): Promise<never> => Promise.reject(new PinNotFoundError())
    const { peer, rpc } = setUp({ tracker: { recover } })
    rpc.onCall = () =>
      Promise.reject(named('RpcRemoteError', { remoteName: 'PinNotFoundError', code: 'pin-not-found' }))
    assert.equal(
      statuses((await peer.pins.recover(cidA, { local: false })).peerMap),
      'a unpinned, b unpinned, c unpinned'
    )
    await assert.rejects(peer.pins.recover(cidA, { local: true }), { name: 'PinNotFoundError' })
  })
})

describe('the status of all', () => {
  it('merges the lists of all peers by CID, even if one of them fails', async () => {
    const { peer } = setUp({
      tracker: {
        statusPages: () => listOf([infoOf(cidA, 'a')].map(listedCopyOf), [infoOf(cidB, 'a')].map(listedCopyOf))
      },
      streams: (id) =>
        id === 'b'
          ? listOf(packPage({ copies: [listedCopyOf(infoOf(cidA, 'b'))] }))
          : (async function* () {
              yield await Promise.reject(new Error('no route'))
            })()
    })
    const items = (await collect(peer.pins.statusAll({ local: false, filter: new Set(['pinned']) }))).flat()
    assert.deepEqual(
      items.map(({ cid, peerMap }) => [cid, Object.keys(peerMap).sort().join(), peerMap.c?.error]),
      [
        [cidA, 'a,b,c', 'no route'],
        [cidB, 'a,c', 'no route']
      ]
    )
    assert.equal((await collect(peer.pins.statusAll({ local: true, filter: undefined }))).flat().length, 2)
  })

  it('lets other work go on while sixty lists are read', async () => {
    let [pages, mostPages, isDone] = [0, 0, false]
    const { peer } = setUp({
      tracker: {
        statusPages: async function* () {
          for (let page = 0; page < 5; page++) {
            for (const endMs = performance.now() + 3; performance.now() < endMs; );
            pages++
            yield []
          }
        }
      }
    })
    const turn = (): void => {
      mostPages = Math.max(mostPages, pages)
      pages = 0
      if (!isDone) setImmediate(turn)
    }
    turn()
    await Promise.all(
      Array.from({ length: 60 }, () => collect(peer.pins.statusAll({ local: true, filter: undefined })))
    )
    await new Promise((resolve) => setImmediate(resolve))
    isDone = true
    assert.ok(mostPages <= 20, `nothing else could run while ${mostPages} of 300 pages were read`)
  })

  it('waits only a second for a peer that has failed before', async () => {
    const timeouts: Record<string, number | undefined> = {}
    const { peer } = setUp({
      failed: ['c'],
      tracker: { statusPages: () => listOf() },
      streams: (id, _method, _request, { timeoutMs }) => {
        timeouts[id] = timeoutMs
        return listOf()
      }
    })
    await collect(peer.pins.statusAll({ local: false, filter: undefined }))
    assert.deepEqual(timeouts, { b: 5000, c: 1000 })
  })

  it('needs from other peers only what does not follow from the pinset, unless they are behind', async () => {
    const label = { peername: 'a-name', ipfsPeerId: undefined, ipfsPeerAddresses: [] }
    const pins = [pinOf(cidA), pinOf(cidB, { allocations: ['a'] })]
    const records = pins.map((pin) => ({ id: idOfCid(cidToBytes(pin.cid)), record: encodePin(pin) }))
    let closedCount = 0
    const asked: unknown[] = []
    const { peer } = setUp({
      pinset: {
        view: async () => ({
          index: 7,
          pages: () => listOf(records.toSorted(byId)),
          close: async () => void closedCount++
        }),
        reaches: async (index) => index === 7
      },
      tracker: {
        label: () => label,
        unsettledPages: () => listOf([listedCopyOf(infoOf(cidB, 'a', { status: 'pinning' }))]),
        statusPages: () => assert.fail('not used')
      },
      streams: (id, _method, request) => {
        asked.push(request)
        if (id === 'b') return listOf(packPage({ copies: [], others: { ...label, peername: 'b-name' } }))
        return listOf(packPage({ copies: [listedCopyOf(infoOf(cidA, 'c', { status: 'pin_error' }))] }))
      }
    })
    const found = (await collect(peer.pins.statusAll({ local: false, filter: undefined }))).flat()
    assert.deepEqual(Object.fromEntries(found.map(({ cid, peerMap }) => [cid, statuses(peerMap)])), {
      [cidA]: 'a pinned, b pinned, c pin_error',
      [cidB]: 'a pinning, b remote, c remote'
    })
    assert.deepEqual(asked, [{ index: 7 }, { index: 7 }])
    assert.equal(closedCount, 1)
  })
})

describe('a search by status', () => {
  const pins = Array.from({ length: 30 }, (_, at) => pinOf(testCid(at), { name: at % 3 === 0 ? 'wanted' : '' }))
  const copies = pins.map(({ cid, name }) => listedCopyOf(infoOf(cid, 'a', { status: 'pin_error', name }))).sort(byId)

  const searchAll = async (statusPages: PinTracker['statusPages']): Promise<string[][]> => {
    const { peer } = setUp({ pins, tracker: { statusPages } })
    const pages: string[][] = []
    for (let after: string | undefined; pages.length === 0 || after !== undefined; ) {
      const search = { ...defaultPinSearch, name: 'wanted', statuses: new Set(['pin_error' as const]), limit: 4, after }
      const { pins, next } = await peer.pins.searchPins(search)
      pages.push(pins.map(({ cid }) => cid))
      after = next
    }
    return pages
  }
  const wanted = copies.map(({ record }) => decodePin(record).pin).filter(({ name }) => name === 'wanted')

  it('continues where the last one ended, also at peers that send everything again', async (t) => {
    // A search would end early on a busy machine.
    const nowMs = performance.now()
    t.mock.method(performance, 'now', () => nowMs)
    const begun: (string | undefined)[] = []
    const pages = await searchAll((_filter, { after } = {}) => {
      begun.push(after)
      return listOf(copies)
    })
    assert.deepEqual(
      pages.flat(),
      wanted.map(({ cid }) => cid)
    )
    assert.deepEqual(
      pages.map(({ length }) => length),
      [4, 4, 2]
    )
    assert.deepEqual(begun, [undefined, ...[3, 7].map((at) => idOfCid(cidToBytes(wanted[at]!.cid)))])
  })

  it('ends after a quarter of a second, and the next one continues', async () => {
    const pages = await searchAll(async function* (_filter, { after = '' } = {}) {
      for (const copy of copies.filter(({ id }) => id > after)) {
        await delay(40)
        yield [copy]
      }
    })
    assert.deepEqual(
      pages.flat(),
      wanted.map(({ cid }) => cid)
    )
    assert.ok(pages.length > 3, `${pages.length} searches`)
  })
})

describe('an upload', () => {
  const file = { path: 'x', type: 'file' as const, content: listOf(Buffer.from('hello')) }

  it('is stored, copied and pinned, and released when a majority has it', async () => {
    const events: string[] = []
    const { peer, rpc } = setUp({
      connector: {
        putBlocks: async (blocks, options) => {
          assert.deepEqual(options?.copyTo, { nodes: ['b-ipfs', 'c-ipfs'], count: 1 })
          for await (const some of blocks) for (const { cid } of [some].flat()) events.push(`put ${cid}`)
          return { release: () => events.push('release') }
        }
      },
      consensus: { logPin: async ({ cid }: Pin) => void events.push(`pin ${cid}`) }
    })
    const answers = ['unpinned', 'pinning', 'pinned'] as const
    rpc.onCall = async (id) => {
      if (id === 'c') return Promise.reject(named('RpcUnreachableError', { code: 'dial-failed' }))
      const status = answers[events.filter((event) => event.startsWith('b ')).length]!
      events.push(`b ${status}`)
      return infoOf(cidA, id, { status })
    }
    const tooLargeForOffer = { ...file, content: listOf(Buffer.alloc(200_000)) }
    const [made] = await collect(peer.content.add(listOf(tooLargeForOffer), { ...defaultAddOptions, name: 'n' }))
    const expected = [`put ${made?.cid}`, `pin ${made?.cid}`, 'b unpinned', 'b pinning', 'b pinned', 'release']
    assert.deepEqual(events, expected)
  })

  /** An embedded node that records how it is asked to store blocks. */
  const embeddedFor = (events: string[], isGranted = true): Partial<IpfsConnector> => ({
    embedded: {
      leases: {
        async request({ nodes }: LeaseRequest) {
          events.push('lease')
          return isGranted ? { nodes, bytes: 1 } : undefined
        }
      }
    } as unknown as NonNullable<IpfsConnector['embedded']>,
    async putBlocks(blocks, options) {
      for await (const _block of blocks);
      events.push(options?.copyTo === undefined ? 'store' : 'store and push')
      return { release: () => events.push('release') }
    }
  })
  const uploadOf = (content: string | Buffer) => listOf({ ...file, content: listOf(Buffer.from(content)) })
  const twoCopies = { ...defaultAddOptions, replicationFactorMin: 2, replicationFactorMax: 2 }

  it('commits a small file when its holders have leased it, and then asks them nothing', async () => {
    const events: string[] = []
    const logPin = async () => void events.push('commit')
    const { peer, rpc } = setUp({ connector: embeddedFor(events), consensus: { logPin } })
    const [made] = await collect(peer.content.add(uploadOf('small'), twoCopies))
    assert.equal(made?.shortfall, undefined)
    assert.deepEqual([events, rpc.calls], [['lease', 'commit'], []])
  })

  for (const [what, bytes, isGranted, passedFence, expected] of [
    ['a file is too large for a lease', 132_000, true, 0, ['store and push', 'release']],
    ['the holders grant no leases', 128_000, false, 0, ['lease', 'store and push', 'release']],
    ['the pin commits after the fence', 128_000, true, 5, ['lease']]
  ] as const)
    it(`asks the holders for their status if ${what}`, async () => {
      const events: string[] = []
      const { peer, rpc } = setUp({ connector: embeddedFor(events, isGranted), passedFence })
      rpc.onCall = async (id) => infoOf(cidA, id)
      await collect(peer.content.add(uploadOf(Buffer.alloc(bytes)), twoCopies))
      assert.deepEqual(events, expected)
      assert.ok(rpc.calls.includes('c Tracker.status'))
    })

  it('does not catch up before new content, but keeps the name that another peer has just given it', async () => {
    const pins: Pin[] = []
    let barriers = 0
    let elsewhere: Partial<Pin> | undefined
    const { peer, rpc, logged } = setUp({
      pins,
      connector: embeddedFor([]),
      consensus: {
        readBarrier: async () => void barriers++,
        // This log merges nothing, so the server must merge the last upload itself.
        hasLevel: () => elsewhere === undefined,
        logNewPin: async (pin) => void pins.push({ ...pin, ...elsewhere })
      }
    })
    rpc.onCall = async () => true
    const add = (text: string) => collect(peer.content.add(uploadOf(text), { ...twoCopies, autoName: true }))
    await add('first')
    await add('second')
    assert.deepEqual([barriers, logged.length, pins.length], [1, 1, 1])
    elsewhere = { name: 'given elsewhere' }
    await add('third')
    assert.equal(logged.at(-1)?.name, 'given elsewhere')
  })

  it('pins every file and directory at its top, unless it is wrapped', async () => {
    const connector: Overrides['connector'] = {
      putBlocks: async (blocks) => {
        for await (const _block of blocks);
        return { release: () => undefined }
      }
    }
    const entries = () =>
      listOf(...['x', 'd/y', 'd/z', 'e'].map((path) => ({ ...file, path, content: listOf(Buffer.from(path)) })))
    for (const [wrapWithDirectory, names] of [
      [false, ['x', 'd', 'e']],
      [true, ['']]
    ] as const) {
      const { peer, logged, rpc } = setUp({ connector })
      rpc.onCall = async (id) => infoOf(cidA, id)
      const added = await collect(peer.content.add(entries(), { ...defaultAddOptions, wrapWithDirectory }))
      const pinned = new Set(logged.map(({ cid }) => cid))
      assert.deepEqual(
        added.filter(({ cid }) => pinned.has(cid!)).map(({ name }) => name),
        names
      )
    }
  })

  it('wants a copy at this peer when that is asked for', async () => {
    const wishes: unknown[] = []
    const { peer, rpc } = setUp({
      connector: {
        putBlocks: async (blocks) => {
          for await (const _block of blocks);
          return { release: () => undefined }
        }
      },
      allocate: ({ userAllocations }) => {
        wishes.push(userAllocations)
        return ['a']
      }
    })
    rpc.onCall = async (id) => infoOf(cidA, id)
    const upload = () => listOf({ ...file, content: listOf(Buffer.from('hello')) })
    const options = { ...defaultAddOptions, replicationFactorMin: 1, replicationFactorMax: 1, userAllocations: ['c'] }
    await collect(peer.content.add(upload(), { ...options, local: true }))
    assert.deepEqual(wishes[0], ['a', 'c'])
  })

  it('is not reported as added if it cannot be pinned or stored', async () => {
    const file = { path: 'f', type: 'file' as const, content: listOf(Buffer.from('x')) }
    const putBlocks: IpfsConnector['putBlocks'] = async (blocks) => {
      for await (const _block of blocks);
      return { release: () => undefined }
    }
    const fail = (message: string) => () => Promise.reject(new Error(message))
    const rows: [Overrides, string][] = [
      [{ connector: { putBlocks }, consensus: { logPin: fail('no majority') } }, 'no majority'],
      [{ consensus: { readBarrier: fail('no leader') } }, 'no leader'],
      [{ connector: { id: fail('no IPFS node') } }, 'no IPFS node']
    ]
    for (const [overrides, message] of rows) {
      const outputs = setUp(overrides).peer.content.add(listOf(file), defaultAddOptions)[Symbol.asyncIterator]()
      await assert.rejects(outputs.next(), { message })
    }
  })

  it('waits for an election that takes longer than a read may, but not for ever', async () => {
    const putBlocks: IpfsConnector['putBlocks'] = async (blocks) => {
      for await (const _block of blocks);
      return { release: () => undefined }
    }
    const upload = (failures: number, waitForLeaderMs: number) => {
      const readBarrier = async () => {
        if (failures-- > 0) throw new ConsensusUnavailableError('no quorum')
      }
      const { peer } = setUp({ connector: { putBlocks }, consensus: { readBarrier }, init: { waitForLeaderMs } })
      return collect(peer.content.add(listOf({ ...file, content: listOf(Buffer.from('hello')) }), defaultAddOptions))
    }
    assert.equal((await upload(2, 60_000)).length, 1)
    await assert.rejects(upload(Number.POSITIVE_INFINITY, 150), { message: 'no quorum' })
  })

  it('is released if it cannot be pinned, is aborted, or should not be pinned', async () => {
    let held = 0
    const putBlocks: IpfsConnector['putBlocks'] = async (blocks) => {
      held++
      for await (const _block of blocks);
      return { release: () => held-- }
    }
    const failing = setUp({
      connector: { putBlocks },
      consensus: { logPin: () => Promise.reject(new Error('no leader')) }
    })
    const fileAgain = () => listOf({ ...file, content: listOf(Buffer.from('hello')) })
    await assert.rejects(collect(failing.peer.content.add(fileAgain(), defaultAddOptions)), { message: 'no leader' })
    assert.equal(held, 0)
    for await (const _output of failing.peer.content.add(fileAgain(), {
      ...defaultAddOptions,
      wrapWithDirectory: true
    }))
      break
    assert.equal(held, 0)
    await collect(failing.peer.content.add(fileAgain(), { ...defaultAddOptions, noPin: true }))
    assert.equal(held, 0)
  })

  it('that must not be copied is rejected', async () => {
    const { peer } = setUp()
    await assert.rejects(collect(peer.content.add(listOf(), { ...defaultAddOptions, nocopy: true })), {
      name: 'InvalidPinError'
    })
  })
})

describe('a member', () => {
  it('can be drained while it is down', async () => {
    const { peer, rpc } = setUp({ failed: ['b'], servers: { drain: async () => undefined } })
    rpc.onCall = async () => {
      throw named('RpcUnreachableError')
    }
    assert.deepEqual(await collect(peer.peers.drain('b')), [{ allocated: 0, kept: 0, stuck: 0 }])
  })

  it('may hold pins again when its removal is cancelled', async () => {
    const draining: boolean[] = []
    const { peer, rpc } = setUp({ servers: { drain: async (_peer, isDraining) => void draining.push(isDraining) } })
    const request = new AbortController()
    rpc.onCall = async () => {
      request.abort(new Error('the client has left'))
      return { count: 1 }
    }
    await assert.rejects(peer.peers.remove('b', request))
    assert.deepEqual(draining, [true, false])
  })

  it('is removed without its help if it has stopped a moment ago', async () => {
    const removed: string[] = []
    const failed: string[] = []
    const servers = { drain: async () => undefined, remove: async (id: string) => void removed.push(id) }
    const { peer, rpc } = setUp({ failed, servers })
    rpc.onCall = async () => {
      setImmediate(() => failed.push('b'))
      throw named('RpcUnreachableError')
    }
    await peer.peers.remove('b')
    assert.deepEqual(removed, ['b'])
  })
})

describe('garbage collection', () => {
  it('runs on every peer and reports errors, with a long timeout for remote peers', async () => {
    const timeouts: unknown[] = []
    let reports = 0
    const { peer } = setUp({
      init: { onCollected: () => reports++ },
      connector: { repoGc: () => listOf({ cid: cidA }) },
      streams: (id, _method, _request, { timeoutMs = 0 }) => {
        timeouts.push(timeoutMs > 60_000)
        return id === 'b' ? listOf({ cid: cidB }) : hangingUp()
      }
    })
    async function* hangingUp(): AsyncGenerator<never> {
      yield await Promise.reject(new Error('no route'))
    }
    assert.deepEqual(await collect(peer.content.repoGc({ local: false })), [
      { peer: 'a', peername: 'a-name', keys: [cidA], error: '' },
      { peer: 'b', peername: 'b-name', keys: [cidB], error: '' },
      { peer: 'c', peername: 'c-name', keys: [], error: 'no route' }
    ])
    assert.deepEqual(timeouts, [true, true])
    assert.equal(reports, 1, 'this peer reports its free space again')
    assert.equal((await collect(peer.content.repoGc({ local: true }))).length, 1)
  })
})
