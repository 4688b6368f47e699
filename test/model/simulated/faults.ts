/**
 * The faults that only the simulated platform has. They are options of any step:
 *
 * - `amid=FAULT victim=PEER after=MS for=MS`: the fault hits one peer while the step runs, and ends by itself.
 * - `blackout`: all machines lose power at the moment when the step's request is acknowledged.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { Random } from '../../nemesis/random.ts'
import type { Machine } from '../../platform/machine.ts'
import { cutPower, machineOf } from '../../platform/simulate.ts'
import type { Peer } from '../peer.ts'
import type { Args, Script, Step } from '../script.ts'
import { Undecided, Violation, type World } from '../world.ts'
import { type Acknowledgement, acknowledgement, claimsOf } from './acknowledgements.ts'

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
  'failing-disk': setting(() => ({ errorRate: 0.1 })),
  'full-disk': setting(() => ({ freeBytes: 0 })),
  'clock-jump': setting(({ skewMs }) => ({ skewMs: skewMs + 365 * 86_400_000 })),
  cut: partition(true, true),
  mute: partition(true, false),
  deaf: partition(false, true),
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

/** The steps that get faults. The others stop or replace peers themselves, or depend on their own timing. */
const TARGETS =
  /^(?:add|add-no-pin|pin|rm|gc|replace|restore|purge|publish|owner-add|sync|tree-(?:write|cp|mv|rm|purge))$/
/** The steps that a caller may simply repeat if it does not know their outcome. */
const REPEATABLE = ['add', 'add-no-pin', 'pin', 'gc', 'purge', 'owner-add']

/** Gives some steps of a drawn script a fault, and makes `seed` the seed of its simulation. */
export function withFaults([setup, ...steps]: Script, seed: number): Script {
  const random = new Random(Math.imul(seed, 0xc2b2_ae35))
  // As with the features, each sequence has only a few kinds, so that each of them comes several times.
  const kinds = random.shuffled(Object.keys(FAULTS)).slice(0, random.below(4))
  const faultOf = ({ name, args }: Step): Args => {
    if (!TARGETS.test(name) || args['under-gc'] !== undefined || args.expire === 'soon' || args.full) return {}
    // A lone server has no other clock that could outvote its own.
    if (name === 'gc' && random.next() < 0.1) return { amid: 'clock-jump', for: '3000' }
    if (random.next() < 0.06) return { blackout: 'yes' }
    if (kinds.length === 0 || random.next() > 0.2) return {}
    const [after, length] = [random.logUniform(1, 40), random.logUniform(50, 5000)].map((ms) => ms.toFixed())
    return { amid: random.pick(kinds), victim: String(1 + random.below(3)), after, for: length }
  }
  return [
    { name: 'cluster', args: { ...setup!.args, seed: String(seed) } },
    ...steps.map((step) => ({ ...step, args: { ...step.args, ...faultOf(step) } }))
  ]
}

/** Starts the peers that a fault has ended, as their service managers would. */
async function recover(world: World): Promise<void> {
  const { cluster } = world
  await Promise.all(cluster.members.filter(({ isRunning }) => !isRunning).map((peer) => peer.start()))
  await world.eventually(() => cluster.pins())
}

/** Runs a step with the faults that its options name, and checks the copies that its answer claims. */
export async function amidFaults(world: World, step: Step, run: () => Promise<boolean>): Promise<boolean> {
  const { cluster } = world
  const { amid, blackout } = step.args
  if (amid !== undefined && FAULTS[amid] === undefined) throw new Error(`There is no fault "${amid}"`)
  if (!cluster.isWhole || world.takedown !== undefined) return await run()
  const check = await claimsOf(world, step)
  let last: Acknowledgement | undefined
  world.onAnswer = async (answer) => {
    if (check !== undefined) last = acknowledgement(world, answer)
    if (!blackout) return
    world.hadFault = true
    await cutPower(
      cluster.members.map(({ daemon }) => machineOf(daemon)),
      true
    )
    await recover(world)
  }
  world.onRefusal = () => (last = undefined)
  try {
    const hasApplied = await withFault(world, step, run)
    if (last !== undefined && hasApplied) check!(last)
    return hasApplied
  } finally {
    world.onAnswer = world.onRefusal = undefined
  }
}

async function withFault(world: World, { name, args }: Step, run: () => Promise<boolean>): Promise<boolean> {
  const { cluster } = world
  // The model expects deadlines to be set by the right time. That needs two right clocks among three servers, or a step that sets none.
  const isClockSafe = name === 'gc' ? cluster.servers.length !== 2 : cluster.servers.length === 3
  if (args.amid === undefined || (args.amid === 'clock-jump' && (!isClockSafe || cluster.hasSkewedServer)))
    return await run()

  const victim = cluster.peer(args.victim)
  const others = cluster.members.filter((peer) => peer !== victim).map(({ daemon }) => machineOf(daemon))
  world.hadFault = true
  const ended = (async () => {
    await delay(Number(args.after ?? 1))
    const end = await FAULTS[args.amid!]!(victim, others)
    await delay(Number(args.for ?? 1000))
    end()
    await recover(world)
  })()
  // The checks that follow an answer need all peers.
  const { onAnswer } = world
  world.onAnswer = (answer) => onAnswer!(answer).then(() => ended)
  const [outcome, fault] = await Promise.allSettled([run(), ended])
  if (fault.status === 'rejected') throw new Violation('no-recovery', String(fault.reason), true)
  if (outcome.status === 'fulfilled') return outcome.value
  const { reason } = outcome
  if (reason instanceof Violation && !['error', 'refused'].includes(reason.kind)) throw reason
  if (!REPEATABLE.includes(name)) throw new Undecided(`${name} has failed amid the fault: ${reason}`)
  world.mayHaveLeftovers ||= args.shard !== undefined
  return await run()
}
