/**
 * What a cluster promises until the first fault. Retries and periodic comparisons heal many bugs within the model's
 * patience, but not within these limits.
 */

import type { AddedOutput } from '@quorate/client'
import { OPERATIONS } from '../operations/index.ts'
import type { Step } from '../script.ts'
import { demandNow, type World } from '../world.ts'

/** In simulated time. The shortest wait for a peer that does not answer takes five seconds. */
const ANSWER_MS = 4000
/** The steps that change the members or their room, although they are quick and set no `hadFault`. */
const DISTURBING = /^(?:join|transfer|rebalance|drain-disk|auto-gc|renew-many|move-stalled|add-part|touch-shard)$/
/** The steps whose request never waits for anything but the cluster. */
const PROMPT = /^(?:add|add-together|rm|restore|purge|owner-add|share|tree-(?:write|write-together|cp|mv|rm|purge))$/

/** Two datacenters warn about each other until both have started, and a leader asks for at least three servers. */
const WARNING = /\t(?:WARN|ERROR)\t(?!mirrors|datacenters|service\t(?:2 servers have|a single server has)).*/g

/** Peers that start together warn about each other. */
const warningsOfStart = new WeakMap<World, readonly string[]>()
const disturbed = new WeakSet<World>()

/** Call it after each step. Before the first fault, no peer has a reason to warn. */
export function checkQuiet(world: World): void {
  const { cluster, hadFault, isComplete } = world
  if (hadFault || !isComplete || cluster.setup.clock) disturbed.add(world)
  if (disturbed.has(world)) return
  const warning = cluster.logs.match(WARNING)?.find((line) => !warningsOfStart.get(world)?.includes(line))
  demandNow(warning === undefined, 'false-warning', warning ?? '')
}

/**
 * Call it before each step.
 *
 * @returns the check of the step's requests, or undefined if they may be slow
 */
export function promptnessOf(world: World, { name, args }: Step): ((answer: unknown, ms: number) => void) | undefined {
  const { cluster, hadFault, harmed } = world
  if (!warningsOfStart.has(world)) warningsOfStart.set(world, cluster.logs.match(WARNING) ?? [])
  if (hadFault || harmed.size > 0 || args.full || args.writer || OPERATIONS[name]!.isSlow || DISTURBING.test(name))
    disturbed.add(world)
  const isCalm = !disturbed.has(world) && world.isComplete && !cluster.setup.far && !cluster.setup.clock
  if (!isCalm || !PROMPT.test(name) || (args.amid ?? args['under-gc']) !== undefined) return undefined
  const isNew = name === 'add' && !world.entries.some((it) => it.mayBePinned || it.isOwned || it.superseded)
  return (answer, ms) => {
    demandNow(ms < ANSWER_MS, 'slow', `${name} has taken ${Math.round(ms)} ms on a healthy cluster`)
    const shortfall = isNew ? (answer as AddedOutput).shortfall : undefined
    demandNow(shortfall === undefined, 'false-shortfall', `${name} reports ${JSON.stringify(shortfall)}`)
  }
}
