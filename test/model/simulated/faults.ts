/**
 * The faults that only the simulated platform has. They are options of any step:
 *
 * - `amid=FAULT victim=PEER after=MS for=MS`: the fault hits one peer while the step runs, and ends by itself.
 * - `blackout`: all machines lose power at the moment when the step's request is acknowledged.
 *
 * With the option `far` of the cluster, its peers are 80 ms apart, so that a lease is well ahead of its commit.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { ApiError } from '@quorate/client'
import { absentCid } from '../../e2e/support/content.ts'
import { Random } from '../../nemesis/random.ts'
import type { Machine } from '../../platform/machine.ts'
import { cutPower, loseLargePackets, machineOf, moveApart } from '../../platform/simulate.ts'
import { pathOf } from '../operations/names.ts'
import { setLimits } from '../operations/owners.ts'
import type { Peer } from '../peer.ts'
import type { Args, Script, Step } from '../script.ts'
import { tokenFor } from '../webdav.ts'
import { demand, demandNow, REFUSALS, Undecided, Violation, type World } from '../world.ts'
import { type Acknowledgement, acknowledgement, claimsOf } from './acknowledgements.ts'
import { promptnessOf } from './calm.ts'

/** Begins a fault. @returns the function that ends it */
type Fault = (peer: Peer, others: readonly Machine[]) => Promise<() => unknown> | (() => unknown)

const setting =
  (faulty: (machine: Machine) => Partial<Machine>): Fault =>
  ({ daemon }) => {
    const machine = machineOf(daemon)
    const { latencyMs, bytesPerMs, syncMs, errorRate, freeBytes, skewMs } = machine
    const changes = faulty(machine)
    const before = Object.entries({ latencyMs, bytesPerMs, syncMs, errorRate, freeBytes, skewMs })
    Object.assign(machine, changes)
    return () => Object.assign(machine, Object.fromEntries(before.filter(([key]) => key in changes)))
  }

const partition =
  (isMute: boolean, isDeaf: boolean): Fault =>
  ({ daemon }, others) => {
    const machine = machineOf(daemon)
    for (const other of others) {
      if (isMute) machine.unreachable.add(other)
      if (isDeaf) other.unreachable.add(machine)
    }
    return () => {
      for (const one of [machine, ...others]) one.unreachable.clear()
    }
  }

const FAULTS: Readonly<Record<string, Fault>> = {
  'slow-link': setting(() => ({ latencyMs: 40, bytesPerMs: 2000 })),
  'slow-disk': setting(() => ({ syncMs: 60 })),
  'stalled-disk': setting(() => ({ syncMs: 400 })),
  'failing-disk': setting(() => ({ errorRate: 0.1 })),
  'full-disk': setting(() => ({ freeBytes: 0 })),
  'clock-jump': setting(({ skewMs }) => ({ skewMs: skewMs + 365 * 86_400_000 })),
  cut: partition(true, true),
  mute: partition(true, false),
  deaf: partition(false, true),
  mtu: ({ daemon }, others) => loseLargePackets(machineOf(daemon), others),
  freeze({ daemon: { pid } }) {
    process.kill(pid!, 'SIGSTOP')
    return () => process.kill(pid!, 'SIGCONT')
  },
  async kill({ daemon }) {
    await daemon.stop('SIGKILL')
    return () => undefined
  },
  async power({ daemon }) {
    await cutPower([machineOf(daemon)])
    return () => undefined
  }
}

/** The time of a read beside the option `writer`. With fast disks, no check of a tree would outlast a write. */
const SLOW_READ_MS = 3

/** A peer reads the free space of its disks every two seconds, and a full one reports it every second. */
const SPACE_CHECK_MS = 3100

/** The steps that get faults. The others stop or replace peers themselves, or depend on their own timing. */
const TARGETS =
  /^(?:add|add-together|add-no-pin|pin|rm|gc|replace|restore|purge|publish|owner-add|sync|tree-(?:write|write-together|cp|mv|rm|purge))$/
/** The steps that a caller may simply repeat if it does not know their outcome. */
const REPEATABLE = ['add', 'add-together', 'add-no-pin', 'pin', 'gc', 'purge', 'owner-add', 'publish']
/** The steps whose request is refused if it has succeeded before. */
const REFUSED_IF_DONE = ['rm', 'tree-cp', 'tree-mv', 'tree-rm']

/** Returns the faults that a step can get. A share that is sent twice is two shares, so it is only slowed down, by more than its caller waits between two polls. */
export const faultsFor = (name: string): string[] =>
  TARGETS.test(name) ? [...Object.keys(FAULTS), 'blackout'] : name === 'share' ? ['stalled-disk', 'blackout'] : []

/** Gives some steps of a drawn script a fault, and makes `seed` the seed of its simulation. */
export function withFaults([setup, ...steps]: Script, seed: number): Script {
  const random = new Random(Math.imul(seed, 0xc2b2_ae35))
  // As with the features, each sequence has only a few kinds, so that each of them comes several times.
  const kinds = random.shuffled(Object.keys(FAULTS)).slice(0, 1 + random.below(3))
  // More is promised before the first fault (`calm.ts`).
  const calmSteps = random.below(steps.length)
  const faultOf = ({ name, args }: Step): Args => {
    if (faultsFor(name).length === 0 || args['under-gc'] !== undefined || args.expire === 'soon' || args.full) return {}
    // A lone server has no other clock that could outvote its own.
    if (name === 'gc' && random.next() < 0.1) return { amid: 'clock-jump', for: '3000' }
    if (random.next() < 0.1) return { blackout: 'yes' }
    const own = name === 'share' ? ['stalled-disk'] : kinds
    if (random.next() > (name === 'share' ? 0.7 : 0.3)) return {}
    const leastMs = name === 'share' ? 1000 : 50
    const [after, length] = [random.logUniform(1, 40), random.logUniform(leastMs, 5000)].map((ms) => ms.toFixed())
    return { amid: random.pick(own), victim: String(1 + random.below(3)), after, for: length }
  }
  // Faults fall between a lease and its commit more often if the peers are distant.
  const farRate = setup!.args.peers && steps.some(({ name }) => name.startsWith('tree-write')) ? 0.35 : 0.1
  return [
    { name: 'cluster', args: { ...setup!.args, ...(random.next() < farRate && { far: 'yes' }), seed: String(seed) } },
    ...steps.map((step, at) => (at < calmSteps ? step : { ...step, args: { ...step.args, ...faultOf(step) } }))
  ]
}

/**
 * Starts the peers that a fault has ended, as their service managers would.
 *
 * @param writes - whether to test with a write. A server whose log has failed in the background stops only at the next one
 */
async function recover(world: World, writes = false): Promise<void> {
  const { cluster } = world
  await world.eventually(async () => {
    const starts = cluster.members.filter(({ isRunning }) => !isRunning).map((peer) => peer.start())
    await Promise.all(starts).catch((error: unknown) => demandNow(false, 'no-recovery', String(error)))
    if (writes) {
      const cid = absentCid()
      await cluster.client().denials.add(cid, 'a test of the logs')
      await cluster.client().denials.remove(cid)
      // An error of the disk may have ended a peer's IPFS node, which then needs a moment to start again.
      for (const { daemon } of cluster.running) {
        const { error } = (await daemon.client.id()).ipfs
        demand(error === '', 'no-recovery', `the IPFS node of ${daemon.name} does not answer: ${error}`)
      }
    }
    await cluster.pins()
  })
}

/** Begins the fault that a step names. @returns when it has ended and all peers run, or undefined if there is none */
function beginFault(world: World, { name, args }: Step): Promise<void> | undefined {
  const { cluster } = world
  // The model expects deadlines to be set by the right time. That needs two right clocks among three servers, or a step that sets none.
  const isClockSafe = name === 'gc' ? cluster.servers.length !== 2 : cluster.servers.length === 3
  if (args.amid === undefined || (args.amid === 'clock-jump' && (!isClockSafe || cluster.hasSkewedServer)))
    return undefined
  const victim = cluster.peer(args.victim)
  const others = cluster.members.filter((peer) => peer !== victim).map(({ daemon }) => machineOf(daemon))
  world.hadFault = true
  return delay(Number(args.after ?? 1))
    .then(async () => {
      const end = await FAULTS[args.amid!]!(victim, others)
      await delay(Number(args.for ?? 1000))
      end()
      if (args.amid === 'full-disk') await delay(SPACE_CHECK_MS)
      await recover(world, ['failing-disk', 'full-disk'].includes(args.amid!))
    })
    .catch((error: unknown) => {
      throw new Violation('no-recovery', String(error), true)
    })
}

const isRefusal = (error: unknown): boolean =>
  error instanceof Violation ||
  (error instanceof ApiError && (REFUSALS.includes(error.code) || (error.status >= 400 && error.status < 500)))

/** Sends a request again if a fault has left its outcome open, as a careful caller would. */
async function despiteFault<T>(world: World, step: Step, ended: Promise<void>, send: () => Promise<T>): Promise<T> {
  try {
    return await send()
  } catch (error) {
    if (isRefusal(error) || (world.mayLackRoom && error instanceof ApiError)) throw error
    await ended
    if (step.name === 'restore') throw new Violation('error', String(error), true)
    world.mayHaveLeftovers ||= step.args.shard !== undefined
    for (const endMs = performance.now() + world.patienceMs; ; await delay(500))
      try {
        return await send()
      } catch (again) {
        // The checks that follow the step show whether the first request has really succeeded.
        const isProtected = again instanceof ApiError && again.code === 'pin-protected'
        if (isRefusal(again) && !isProtected && REFUSED_IF_DONE.includes(step.name)) return true as T
        if (isRefusal(again)) throw again
        if (performance.now() > endMs) throw new Violation('no-recovery', String(again), true)
      }
  }
}

/** Runs a step with the faults that its options name, and checks the copies that its answer claims. */
export async function amidFaults(world: World, step: Step, run: () => Promise<boolean>): Promise<boolean> {
  const { cluster } = world
  const { name, args } = step
  if (args.amid !== undefined && FAULTS[args.amid] === undefined) throw new Error(`There is no fault "${args.amid}"`)
  const checkPrompt = promptnessOf(world, step)
  if (cluster.setup.far) await moveApart(cluster.members.map(({ daemon }) => daemon))
  if (!cluster.isWhole || world.takedown !== undefined) return await run()
  // The fault is meant for the step's own request, which comes after the creation of its owner, token or name.
  const owner = args['tree-of'] ?? (name === 'owner-add' ? (args.owner ?? 'x') : undefined)
  if (args.amid && owner !== undefined && !world.owners.has(owner)) await setLimits(world, { owner })
  if (args.amid && args.dav) await tokenFor(world, owner)
  if (args.amid && name === 'publish') await pathOf(world, 'site')
  const check = await claimsOf(world, step)
  const ended = beginFault(world, step)
  let last: Acknowledgement | undefined
  let mayBeSent = false
  world.deliver = async (send) => {
    mayBeSent = true
    last = undefined
    const startMs = performance.now()
    const answer = await (ended === undefined ? send() : despiteFault(world, step, ended, send))
    checkPrompt?.(answer, performance.now() - startMs)
    if (check !== undefined) last = acknowledgement(world, answer)
    if (args.blackout) {
      world.hadFault = true
      const machines = cluster.members.map(({ daemon }) => machineOf(daemon))
      await cutPower(machines, true)
      await recover(world)
    }
    // The checks that follow an answer need all peers.
    await ended
    return answer
  }
  const slowed = args.writer ? cluster.members.map(({ daemon }) => machineOf(daemon)) : []
  for (const machine of slowed) machine.readMs = SLOW_READ_MS
  const [outcome, fault] = await Promise.allSettled([run(), ended])
  for (const machine of slowed) machine.readMs = 0
  world.deliver = undefined
  if (fault.status === 'rejected') throw fault.reason
  if (outcome.status === 'fulfilled') {
    if (last !== undefined && outcome.value) check!(last)
    return outcome.value
  }
  const { reason } = outcome
  if (ended === undefined || (reason instanceof Violation && !['error', 'refused'].includes(reason.kind))) throw reason
  // The fault has hit a read that prepares the request, or the request cannot be sent twice.
  if (mayBeSent && !REPEATABLE.includes(name)) throw new Undecided(`${name} has failed amid the fault: ${reason}`)
  return await run()
}
