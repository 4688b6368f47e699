/**
 * Draws the world of a seed. As in swarm testing (Groce et al., "Swarm Testing", 2012), each seed turns each family of
 * faults off with probability one half and draws the strength of the others, because faults that are always on hide one
 * another. One seed in ten has no faults at all.
 *
 * Called by `simulate.ts`. Times are microseconds unless named otherwise, probabilities millionths.
 */

import type { CoreOptions } from '../../../raft/src/core/types.ts'
import type { NetworkProfile } from '../network.ts'
import type { Prng } from '../prng.ts'
import { drawNodeTraits, type NodeTraitsProfile } from './node-traits.ts'
import { drawOverload, NO_OVERLOAD, type OverloadProfile } from './overload-profile.ts'
import { drawSessions, type SessionProfile } from './session-profile.ts'

export interface DiskProfile {
  readonly minWriteUs: number
  readonly meanWriteUs: number
  readonly stall: number
  readonly stallUs: number
  /**
   * The probability that a write fails. This ends the process, like a full disk or a failed sync. The beginning of the
   * write may be on disk.
   */
  readonly failure: number
  /** One node's disk is slower than the others by this factor. 1 if there is none. */
  readonly slowestFactor: number
}

export interface NodeProfile {
  readonly meanApplyUs: number
  /** The number of entries that are applied between two flushes of the state. */
  readonly flushEveryEntries: number
  readonly meanSnapshotUs: number
  readonly meanTransferUs: number
  readonly transferFailure: number
  /** Whether nodes compare their states. */
  readonly digests: boolean
  /** The slot of the node whose state is corrupted once. -1 if there is none. */
  readonly brokenSlot: number
  /** Clocks are slower or faster by up to this many thousandths. */
  readonly clockSkew: number
}

/** The mean time between two events of each kind. 0 disables the kind. */
export interface NemesisProfile {
  readonly crashEveryUs: number
  readonly downUs: number
  /** The probability that a crash affects more than one node at once. */
  readonly massCrash: number
  readonly pauseEveryUs: number
  readonly pauseUs: number
  readonly partitionEveryUs: number
  readonly partitionUs: number
  readonly churnEveryUs: number
  readonly transferEveryUs: number
  /**
   * The probability that a node is crashed, paused or isolated within a few message delays after it became leader or
   * was asked for a membership change.
   */
  readonly strike: number
  /** The probability that a new leader is asked for a membership change right after its election. */
  readonly churnAtElection: number
  /** The probability that clients of an isolated leader continue to write to it, and ask it for a membership change. */
  readonly insistence: number
}

export interface WorkloadProfile {
  readonly meanProposalUs: number
  readonly meanReadUs: number
  /** The most payloads in one proposal. */
  readonly maxBatch: number
  readonly maxPayloadBytes: number
  /** The probability that a request goes to a random node instead of the supposed leader. */
  readonly astray: number
  /** The most reads that a node receives right after its start. */
  readonly readsAtStart: number
  /** Clients that use sessions. */
  readonly sessions?: SessionProfile | undefined
}

export interface SwarmProfile {
  readonly calm: boolean
  readonly core: CoreOptions
  readonly network: NetworkProfile
  readonly disk: DiskProfile
  readonly node: NodeProfile
  readonly nemesis: NemesisProfile
  readonly workload: WorkloadProfile
  readonly traits: NodeTraitsProfile
  readonly overload: OverloadProfile
  /** The least delay of each message and each write. Unlike a fault, it does not end. */
  readonly slowness?: { readonly delayUs: number; readonly writeUs: number }
  /** Whether the links of one voter lose large packets after the recovery (`narrow-link.ts`). */
  readonly narrowLink: boolean
  /** The number of processes that can be added to the first voters. */
  readonly spares: number
}

const MS = 1000
const S = 1_000_000

/** The smallest and largest number of record bytes that the log keeps for peers. */
const TINY_LOG = { least: 200, most: 10_000 }
const TINIEST_LOG = { least: 50, most: 500 }

/** Options of a typical real group, as multiples of the defaults. */
const ordinaryCore = (): CoreOptions => ({
  electionTimeoutMs: 450,
  heartbeatMs: 75,
  maxEntryBytes: 1 << 20,
  maxAppendBytes: 1 << 20,
  maxInflightMessages: 64,
  maxInflightBytes: 16 << 20,
  maxUncommittedEntries: 200_000,
  maxUncommittedBytes: 64 << 20,
  maxApplyEntries: 4096,
  trailingEntries: 10_240,
  maxLogBytes: 64 << 20,
  priority: 0
})

/**
 * The families of faults that can be left out of a world, to see whether a failure needs them. The rest of the world
 * stays the same.
 */
export const FAULT_FAMILIES = [
  'jitter',
  'drop',
  'duplicate',
  'replay',
  'stream',
  'hints',
  'slowDisk',
  'stall',
  'slowApply',
  'crash',
  'pause',
  'partition',
  'churn',
  'transfer',
  'strike',
  'skew',
  'hasty',
  'tinyAppends',
  'tinyPipeline',
  'tinyApply',
  'tinyLog',
  'reads',
  'diskFailure',
  'slowestDisk',
  'health',
  'priorities',
  'upgrades',
  'sessions',
  'digests',
  'brokenState',
  'insistence',
  'astray',
  'overload',
  'adaptive',
  'slowWorld',
  'narrowLink'
] as const
export type FaultFamily = (typeof FAULT_FAMILIES)[number]

/**
 * The frequency of timers and client requests. `drawn`: the seed decides, over several orders of magnitude.
 * `reference`: the default election timeout and heartbeat, and 20 client requests per second in total, so that speeds
 * can be compared. The seed still decides everything else, especially the faults.
 */
export const PACES = ['drawn', 'reference'] as const
export type Pace = (typeof PACES)[number]

/** The mean time between two client requests of any kind, at the reference pace. */
const REFERENCE_REQUEST_US = 50 * MS

/**
 * The same world, with each of its kinds of requests equally frequent. Bursts and repeated requests come in addition.
 */
function atReferencePace({ workload, ...profile }: SwarmProfile): SwarmProfile {
  const kinds = [true, workload.sessions !== undefined, workload.meanReadUs > 0]
  const everyUs = kinds.filter(Boolean).length * REFERENCE_REQUEST_US
  return {
    ...profile,
    workload: { ...workload, meanProposalUs: everyUs, meanReadUs: workload.meanReadUs > 0 ? everyUs : 0 }
  }
}

/**
 * Draws the world of one seed.
 *
 * @param without - families that are disabled in any case
 */
export function drawProfile(prng: Prng, without: readonly FaultFamily[] = [], pace: Pace = 'drawn'): SwarmProfile {
  if (pace === 'drawn') return drawWorld(prng, without)
  return atReferencePace(drawWorld(prng, [...without, 'hasty']))
}

function drawWorld(prng: Prng, without: readonly FaultFamily[]): SwarmProfile {
  const switches = drawSwitches(prng.fork('families'), without)
  const core = drawCore(prng.fork('core'), switches)
  const [network, disk] = [drawNetwork(prng.fork('network'), switches), drawDisk(prng.fork('disk'), switches)]
  const slowness = switches.slowWorld ? drawSlowness(prng.fork('slowness')) : undefined
  return {
    calm: switches.calm,
    core,
    network: { ...network, minDelayUs: network.minDelayUs + (slowness?.delayUs ?? 0) },
    disk: { ...disk, minWriteUs: disk.minWriteUs + (slowness?.writeUs ?? 0) },
    ...(slowness && { slowness }),
    node: drawNode(prng.fork('node'), switches),
    nemesis: drawNemesis(prng.fork('nemesis'), switches),
    workload: drawWorkload(prng.fork('workload'), switches),
    traits: drawNodeTraits(prng.fork('standing'), switches),
    overload: switches.overload
      ? drawOverload(prng.fork('overload'), switches.merelySlow, core.electionTimeoutMs)
      : NO_OVERLOAD,
    narrowLink: switches.narrowLink,
    spares: switches.churn ? 2 : 0
  }
}

/** Round trips of up to 3 s, syncs of up to 1 s, or both. A write may be a vote, which is synced twice. */
function drawSlowness(prng: Prng): NonNullable<SwarmProfile['slowness']> {
  const kind = prng.pick(['link', 'disk', 'both'])
  return {
    delayUs: kind === 'disk' ? 0 : prng.between(100 * MS, 1500 * MS),
    writeUs: kind === 'link' ? 0 : prng.between(200 * MS, 2 * S)
  }
}

/** Families that may be enabled in a world whose only fault is an overloaded machine. */
const HARMLESS: ReadonlySet<FaultFamily> = new Set([
  'stream',
  'reads',
  'health',
  'priorities',
  'sessions',
  'digests',
  'overload',
  'adaptive'
])

/** Decides which families of faults are enabled. */
function drawSwitches(prng: Prng, without: readonly FaultFamily[]) {
  const calm = prng.below(10) === 0
  const on = (): boolean => prng.below(2) === 0 && !calm
  const traits = prng.fork('standing')
  const seldom = (): boolean => traits.below(3) === 0 && !calm
  const slow = prng.fork('overload')
  const drawn = {
    calm,
    jitter: on(),
    drop: on(),
    duplicate: on(),
    replay: on(),
    stream: prng.below(2) === 0,
    hints: prng.below(2) === 0,
    slowDisk: on(),
    stall: on(),
    slowApply: on(),
    crash: on(),
    pause: on(),
    partition: on(),
    churn: on(),
    transfer: on(),
    strike: on(),
    skew: on(),
    hasty: on(),
    tinyAppends: on(),
    tinyPipeline: on(),
    tinyApply: on(),
    tinyLog: on(),
    reads: prng.below(4) !== 0,
    diskFailure: on(),
    slowestDisk: on(),
    health: seldom(),
    priorities: seldom(),
    upgrades: seldom(),
    sessions: prng.fork('sessions').below(2) === 0,
    digests: prng.fork('digests').below(2) === 0,
    brokenState: prng.fork('broken state').below(2) === 0 && !calm,
    insistence: prng.fork('insistence').below(3) === 0 && !calm,
    astray: prng.fork('astray').below(2) === 0 && !calm,
    overload: slow.below(4) === 0 && !calm,
    adaptive: prng.fork('adaptive').below(2) === 0,
    slowWorld: prng.fork('slow world').below(4) === 0 && !calm,
    narrowLink: prng.fork('narrow link').below(3) === 0 && !calm
  }
  const merelySlow = drawn.overload && slow.below(2) === 0
  if (merelySlow) for (const family of FAULT_FAMILIES) drawn[family] &&= HARMLESS.has(family)
  drawn.slowWorld &&= !drawn.hasty
  for (const family of without) drawn[family] = false
  drawn.slowWorld &&= drawn.adaptive
  drawn.narrowLink &&= drawn.adaptive
  return { ...drawn, merelySlow }
}

type Switches = ReturnType<typeof drawSwitches>

function drawCore(prng: Prng, on: Switches): CoreOptions {
  const ordinary = ordinaryCore()
  // Short timeouts with the same message delays cause many contested elections.
  const electionTimeoutMs = on.hasty ? prng.pick([60, 100, 200]) : ordinary.electionTimeoutMs
  // With insistence, the limit is so small that it falls within the entries that clients write to an isolated leader.
  const tinyLog = on.insistence ? TINIEST_LOG : TINY_LOG
  return {
    ...ordinary,
    electionTimeoutMs,
    longestTimeoutMs: on.adaptive ? 30_000 : undefined,
    leaderSilenceMs: on.adaptive ? prng.fork('silence').pick([1, 7]) * electionTimeoutMs : undefined,
    heartbeatMs: electionTimeoutMs / 6,
    maxAppendBytes: on.tinyAppends ? prng.pick([1, 64, 200, 1000]) : ordinary.maxAppendBytes,
    maxInflightMessages: on.tinyPipeline ? prng.between(1, 3) : ordinary.maxInflightMessages,
    maxInflightBytes: on.tinyPipeline && prng.below(2) === 0 ? 200 : ordinary.maxInflightBytes,
    maxUncommittedEntries: on.tinyPipeline ? prng.between(5, 60) : ordinary.maxUncommittedEntries,
    maxApplyEntries: on.tinyApply ? prng.between(1, 5) : ordinary.maxApplyEntries,
    trailingEntries: on.tinyLog ? prng.between(0, 20) : prng.logUniform(100, 10_000),
    maxLogBytes: on.tinyLog ? prng.logUniform(tinyLog.least, tinyLog.most) : ordinary.maxLogBytes
  }
}

function drawNetwork(prng: Prng, on: Switches): NetworkProfile {
  return {
    stream: on.stream,
    minDelayUs: prng.logUniform(100, 5 * MS),
    meanDelayUs: on.jitter ? prng.logUniform(2 * MS, 60 * MS) : prng.logUniform(100, 2 * MS),
    drop: on.drop ? prng.logUniform(1000, 250_000) : 0,
    duplicate: on.duplicate ? prng.logUniform(1000, 200_000) : 0,
    replay: on.replay ? prng.logUniform(500, 50_000) : 0,
    replayDelayUs: prng.logUniform(100 * MS, 5 * S),
    // Nodes tell each other their feature levels when a connection is opened.
    hints: on.hints || on.upgrades
  }
}

function drawDisk(prng: Prng, on: Switches): DiskProfile {
  return {
    minWriteUs: prng.logUniform(30, 1000),
    meanWriteUs: on.slowDisk ? prng.logUniform(2 * MS, 50 * MS) : prng.logUniform(50, 2 * MS),
    stall: on.stall ? prng.logUniform(200, 10_000) : 0,
    stallUs: prng.logUniform(100 * MS, 3 * S),
    failure: on.diskFailure ? prng.logUniform(50, 5000) : 0,
    slowestFactor: on.slowestDisk ? prng.pick([10, 100, 500]) : 1
  }
}

function drawNode(prng: Prng, on: Switches): NodeProfile {
  return {
    meanApplyUs: on.slowApply ? prng.logUniform(2 * MS, 60 * MS) : prng.logUniform(20, 500),
    flushEveryEntries: on.tinyLog ? prng.between(1, 10) : prng.logUniform(20, 500),
    meanSnapshotUs: prng.logUniform(500, 100 * MS),
    meanTransferUs: prng.logUniform(1 * MS, 300 * MS),
    transferFailure: on.drop ? prng.logUniform(10_000, 300_000) : 0,
    clockSkew: on.skew ? prng.between(1, 50) : 0,
    digests: on.digests,
    brokenSlot: on.digests && on.brokenState ? prng.fork('broken state').below(3) : -1
  }
}

function drawNemesis(prng: Prng, on: Switches): NemesisProfile {
  return {
    crashEveryUs: on.crash ? prng.logUniform(400 * MS, 10 * S) : 0,
    downUs: prng.logUniform(20 * MS, 4 * S),
    massCrash: prng.logUniform(20_000, 400_000),
    pauseEveryUs: on.pause ? prng.logUniform(500 * MS, 10 * S) : 0,
    pauseUs: prng.logUniform(50 * MS, 2 * S),
    partitionEveryUs: on.partition ? prng.logUniform(600 * MS, 8 * S) : 0,
    partitionUs: prng.logUniform(100 * MS, 5 * S),
    churnEveryUs: on.churn ? prng.logUniform(150 * MS, 5 * S) : 0,
    transferEveryUs: on.transfer ? prng.logUniform(300 * MS, 8 * S) : 0,
    strike: on.strike ? prng.pick([100_000, 300_000, 600_000, 900_000]) : 0,
    churnAtElection: on.churn ? prng.pick([0, 200_000, 800_000]) : 0,
    insistence: on.insistence ? 500_000 : 0
  }
}

function drawWorkload(prng: Prng, on: Switches): WorkloadProfile {
  return {
    meanProposalUs: prng.logUniform(15 * MS, 300 * MS),
    meanReadUs: on.reads ? prng.logUniform(30 * MS, 400 * MS) : 0,
    maxBatch: prng.below(2) === 0 ? 1 : prng.between(2, 6),
    maxPayloadBytes: prng.below(2) === 0 ? 8 : 64,
    astray: on.astray ? prng.pick([500_000, 1_000_000]) : 166_667,
    readsAtStart: on.astray && on.reads ? prng.pick([2, 8]) : 0,
    sessions: on.sessions ? drawSessions(prng.fork('sessions')) : undefined
  }
}
