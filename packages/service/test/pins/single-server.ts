/** The pinset of one server, on the real state, with a log that commits at once. */

import type { TestContext } from 'node:test'
import { type AddOptions, defaultAddOptions, type Pin, type Shortfall } from '@quorate/client/api'
import type { IpfsBlock } from '@quorate/ipfs'
import type { Command } from '@quorate/raft'
import type { PrivacySwitch } from '../../src/cluster/consensus/privacy-switch.ts'
import { RaftConsensus, type RaftConsensusComponents } from '../../src/cluster/consensus/raft-consensus.ts'
import { ShardedUploads } from '../../src/content/upload/sharded-uploads.ts'
import { LocalBackupState } from '../../src/features/backups/local-state.ts'
import { Expiry } from '../../src/pins/placement/expiry.ts'
import { type AllocatePin, LocalPins } from '../../src/pins/requests/local-pins.ts'
import { PinPrivacy } from '../../src/pins/requests/pin-privacy.ts'
import { ShardClaims } from '../../src/pins/shards/shard-claims.ts'
import { LocalTrash } from '../../src/pins/trash/local-trash.ts'
import { FeatureOffError } from '../../src/state/feature-levels.ts'
import { ChangeFeed } from '../../src/state/pins/change-feed.ts'
import { openPinsetState, type PinsetState } from '../../src/state/pinset-state.ts'
import { FakeRaft, FakeRpc, silent, until } from '../cluster/consensus/fakes.ts'
import { temporaryFolder, testCid } from '../state/fixtures.ts'

export const MiB = 1024 * 1024
export const HOUR_MS = 3_600_000
export const PEERS = [1, 3, 5, 7].map(testCid)

export async function openState(t: TestContext, changes?: ChangeFeed): Promise<PinsetState> {
  let state: PinsetState | undefined
  t.after(() => state?.close())
  state = await openPinsetState({
    folder: await temporaryFolder(t),
    onChange: (change, index) => changes?.publish(change, index)
  })
  return state
}

export type SingleServer = Awaited<ReturnType<typeof openServer>>

export async function openServer(t: TestContext) {
  const changes = new ChangeFeed(0)
  const state = await openState(t, changes)
  const log: Command[] = []
  const blocks = new Map<string, Uint8Array>()
  /** What the test may change, and the number of uploads whose blocks are not released. */
  const world = {
    held: 0,
    mayImport: false,
    hasRoom: true,
    waitForCopies: async (): Promise<Shortfall | undefined> => undefined
  }
  const allocate: AllocatePin = ({ pin, existing, userAllocations }) => {
    if (!world.hasRoom) throw new Error('no peer has room')
    return [...new Set([...userAllocations, ...(existing?.allocations ?? []), ...PEERS])].slice(
      0,
      pin.replicationFactorMax
    )
  }

  const raft = new FakeRaft('a', { voters: ['a'] })
  raft.leader = 'a'
  raft.propose = async (payload) => {
    const index = log.push({ index: log.length + 1, payload })
    return { index, term: 1, result: (await state.apply([log[index - 1]!], index))[0]! }
  }
  const consensus = new RaftConsensus(
    {
      raft,
      rpc: new FakeRpc().asPeerRpc,
      logger: silent
    } as Partial<RaftConsensusComponents> as RaftConsensusComponents,
    { id: 'a', waitForLeaderTimeoutMs: 60_000, keepRemovedMs: 72 * HOUR_MS }
  )
  const connector = {
    putBlocks: async (source: AsyncIterable<IpfsBlock>) => {
      world.held++
      for await (const some of source) for (const { cid, bytes } of [some].flat()) blocks.set(cid, bytes)
      return { release: () => void world.held-- }
    },
    getBlock: async (cid: string) => blocks.get(cid) ?? Promise.reject(new Error(`no block ${cid}`))
  }
  const mayImport = async (): Promise<boolean> => world.mayImport
  const shards = new ShardClaims({ state, consensus, connector })
  changes.follow((change) => shards.onChange(change))
  const pins = new LocalPins(
    { state, consensus, shards, changes, allocate, mayImport },
    { replication: { replicationFactorMin: 1, replicationFactorMax: 1 }, readTimeoutMs: 60_000 }
  )
  // The cluster is below the feature level of private pins.
  const privacySwitch = {
    tryOn: async () => false,
    require: (what: string) => Promise.reject(new FeatureOffError(`${what} yet`))
  } as Partial<PrivacySwitch> as PrivacySwitch
  const survey = { of: () => Promise.reject(new Error('there are no members')) }
  const privacy = new PinPrivacy({ hasCopy: async () => true, state, survey, privacySwitch })
  const content = {
    finder: () => async (asked: readonly Pin[]) => asked.map(() => ({ content: 'present' as const, peers: [] })),
    releaseUnrecorded: async () => undefined,
    releaseEverywhere: async () => {}
  }
  const uploads = new ShardedUploads(
    {
      connector,
      pins,
      gapOf: async () => undefined,
      copies: { repairer: async () => async () => undefined, wait: () => world.waitForCopies() }
    },
    'a'
  )
  const list = () => Array.fromAsync(state.list())
  return {
    world,
    state,
    log,
    blocks,
    raft,
    changes,
    consensus,
    shards,
    pins,
    privacy,
    uploads,
    trash: new LocalTrash({ state, consensus, shards, pins, allocate, connector, content }),
    backups: new LocalBackupState(
      { consensus, state, pins, shards, allocate, mayImport, privacy, privacySwitch },
      'cluster'
    ),
    list,
    pinned: async () => (await list()).map(({ cid }) => cid),
    claimants: async (cid: string) => (await pins.claims(cid)).claims.map(({ holder, id }) => `${holder} ${id}`.trim()),

    async addSharded(file: AsyncIterable<Uint8Array>, more: Partial<AddOptions> = {}): Promise<string> {
      const options = { ...defaultAddOptions, name: 'big', rawLeaves: true, shard: true, shardSizeBytes: MiB, ...more }
      async function* upload() {
        yield { path: 'file', type: 'file' as const, content: file }
      }
      return (await Array.fromAsync(uploads.add(upload(), options, {}))).at(-1)!.cid!
    },

    /** Lets the leader look for claims that have ended, when so much time has passed. */
    async sweep(laterMs: number): Promise<void> {
      const nowMs = Date.now() + laterMs
      const parts = { raft, consensus, shards, pinset: state, logger: silent, follow: () => () => {} }
      const expiry = new Expiry({ ...parts, commonTime: async () => nowMs, now: () => nowMs }, HOUR_MS)
      expiry.start()
      await until(() => expiry.status().state !== 'working')
      await expiry.stop()
      const { lastError } = expiry.status()
      if (lastError !== undefined) throw new Error(lastError.message)
    }
  }
}

/** A file of quarters of a MiB, each filled with its number. */
export async function* fileOf(parts: number | readonly number[], failure?: Error): AsyncGenerator<Uint8Array> {
  const numbers = typeof parts === 'number' ? Array.from({ length: parts }, (_none, at) => at + 1) : parts
  for (const number of numbers) yield Buffer.alloc(MiB / 4, number)
  if (failure !== undefined) throw failure
}
