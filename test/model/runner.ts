/** Runs scripts and judges them. A cluster that is whole and empty again serves the next script. */

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { SetupError } from '../e2e/support/setup-error.ts'
import { Cluster } from './cluster.ts'
import { untilExpired } from './expiry.ts'
import { sharedItems } from './items.ts'
import { judge, judgeClaims, judgeRemoval, looksLost } from './judge.ts'
import { followSource } from './mirroring.ts'
import { NOTHING } from './model.ts'
import { OPERATIONS } from './operations/index.ts'
import { whileCollecting } from './operations/overlaps.ts'
import { judgeBackups } from './operations/restore.ts'
import { whileFull } from './operations/space.ts'
import { whileWriting } from './operations/writer.ts'
import { removeFolder } from './peer.ts'
import { settleReplacements } from './replacements.ts'
import { type Args, formatStep, type Script, type Step } from './script.ts'
import { askAsStranger, checkWithdrawn } from './strangers.ts'
import { DURING_TAKEDOWN, endTakedown } from './takedown.ts'
import { awaitGivingWay } from './trees.ts'
import { demandNow, Undecided, Violation, World } from './world.ts'

export interface Result {
  /** `passed`, `undecided`, or the kind of the violation. */
  readonly verdict: string
  readonly message: string
  /** The steps that have applied. After a simulated failure, also those that were skipped, because a replay needs their timing. */
  readonly script: Script
  /** Of the daemons, unless it has passed. */
  readonly logs: string
}

export const isFailure = ({ verdict }: Result): boolean => verdict !== 'passed' && verdict !== 'undecided'

/** The milliseconds that this process has spent on each operation. The names in brackets are the start of clusters and the checks. */
export const spentMs = new Map<string, number>()

async function timed<T>(what: string, work: () => Promise<T>): Promise<T> {
  const startMs = performance.now()
  return await work().finally(() => spentMs.set(what, (spentMs.get(what) ?? 0) + performance.now() - startMs))
}

/** What the simulated platform adds to a sequence. */
export interface Platform {
  /** Runs the operation of a step, with the faults that the step's options name. */
  around(world: World, step: Step, run: () => Promise<boolean>): Promise<boolean>
  /** Runs when the last step has been judged. */
  afterwards?(world: World): Promise<void>
}

const REAL: Platform = {
  around(_world, { args }, run) {
    if (args.amid !== undefined || args.blackout !== undefined) throw new Error('These faults need --simulate')
    return run()
  }
}

export class Runner {
  readonly #patienceMs: number
  readonly #trace: (line: string) => void
  readonly #platform: Platform
  #cluster: Cluster | undefined

  /** @param patienceMs - how long the cluster may take to keep a promise */
  constructor(patienceMs: number, trace: (line: string) => void = () => undefined, platform: Platform = REAL) {
    this.#platform = platform
    this.#patienceMs = patienceMs
    this.#trace = trace
  }

  /** @param signal - ends the sequence as `undecided` @throws {SetupError} if a new cluster does not come up */
  async run([setup, ...steps]: Script, signal?: AbortSignal): Promise<Result> {
    if (setup?.name !== 'cluster') throw new Error('A script begins with the step "cluster"')
    for (const { name } of steps) if (OPERATIONS[name] === undefined) throw new Error(`There is no operation "${name}"`)
    const items = await sharedItems()
    const cluster = await timed('(start)', () => this.#clusterFor(setup))
    const world = new World(cluster, items, this.#patienceMs, await mkdtemp(join(tmpdir(), 'quorate-model-')), signal)
    const [script, tried] = [[setup], [setup]]
    try {
      for (const step of steps) {
        if (signal?.aborted) throw new Undecided('the time is up')
        script.push(step)
        tried.push(step)
        if (!(await timed(step.name, () => perform(world, step, this.#platform)))) script.pop()
        else {
          this.#trace(formatStep(step))
          demandChecks(cluster)
          await timed('(histories)', () => awaitGivingWay(world))
          await timed('(replacements)', () => settleReplacements(world))
          const pins = await timed('(claims)', () => judgeClaims(world))
          if (await timed('(losses)', () => looksLost(world, pins))) await judge(world)
          await timed('(mirror)', () => followSource(world))
          if (step.name === 'gc' && !step.args.local) await timed('(withdrawal)', () => checkWithdrawn(world))
          await timed('(stranger)', () => askAsStranger(world))
        }
      }
      await timed('(judge)', () => judge(world))
      await timed('(health)', async () => this.#platform.afterwards?.(world))
      await timed('(removal)', () => judgeRemoval(world))
      await timed('(backups)', () => judgeBackups(world))
      demandChecks(cluster)
      cluster.isUsedUp ||= cluster.mayKeepGarbage || cluster.missingPeers < 0
      return { verdict: 'passed', message: '', script, logs: '' }
    } catch (thrown) {
      cluster.isUsedUp = true
      const error = cluster.failedCheck === undefined ? thrown : new Violation('invariant', cluster.failedCheck)
      const other = error instanceof Undecided ? 'undecided' : error instanceof SetupError ? 'no-cluster' : 'error'
      const verdict = error instanceof Violation ? error.kind : other
      const message = error instanceof Error ? error.message : String(error)
      return { verdict, message, script: this.#platform === REAL ? script : tried, logs: cluster.logs }
    } finally {
      await removeFolder(world.folder)
    }
  }

  async close(): Promise<void> {
    await this.#cluster?.remove()
    this.#cluster = undefined
  }

  async #clusterFor({ args }: Step): Promise<Cluster> {
    if (this.#cluster?.isUsedUp !== false || !isDeepStrictEqual(this.#cluster.setup, args)) {
      await this.#cluster?.remove()
      this.#cluster = new Cluster(args)
    }
    const cluster = this.#cluster
    await cluster.start().catch((error: unknown) => {
      cluster.isUsedUp = true
      throw error
    })
    return cluster
  }
}

/** A background worker logs such an error and goes on. */
const PROGRAM_ERROR = /^.*(?:Cannot read properties of|is not a function|is not iterable|Cannot destructure).*$/m

function demandChecks({ failedCheck, logs }: Cluster): void {
  demandNow(failedCheck === undefined, 'invariant', failedCheck ?? '')
  const [error] = PROGRAM_ERROR.exec(logs) ?? []
  demandNow(error === undefined, 'program-error', error ?? '')
}

/** The quick steps that change an expiry or depend on it. All others wait for the pins that expire soon. */
const BEFORE_EXPIRY = /^(?:add|pin|rm|restore|purge|protect|publish|replace|pin-update|owner-add|backup)$/

async function perform(world: World, step: Step, platform: Platform): Promise<boolean> {
  const { name, args } = step
  const { usesClaims, isSlow, options = {}, ...operation } = OPERATIONS[name]!
  const isBesideGc = args['under-gc'] !== undefined && 'under-gc' in options
  const alone = (own: Args) => (isBesideGc ? whileCollecting(operation.run) : operation.run)(world, own)
  const isBesideWriter = args.writer !== undefined && 'writer' in options
  const once = () =>
    platform.around(world, step, () => (isBesideWriter ? whileWriting(world, step, alone) : alone(args)))
  const run = args.full !== undefined && 'full' in options ? () => whileFull(world, name, args, once) : once
  if (isSlow && !usesClaims && world.entries.every(({ owed }) => owed === NOTHING)) return false
  if (!DURING_TAKEDOWN.includes(name)) await endTakedown(world)
  if (!usesClaims) return await run()
  const { cluster } = world
  // A step does not begin shortly before an expiry. Faults and a lack of room can make it take many seconds.
  const mayTakeLong =
    !BEFORE_EXPIRY.test(name) || !cluster.isWhole || (args.amid ?? args.blackout ?? args.full) !== undefined
  while (await untilExpired(world, mayTakeLong ? undefined : Date.now() + 500 + 2 * cluster.stepMs));
  const startMs = Date.now()
  const nextMs = Math.min(...world.entries.map(({ expiresAtMs }) => expiresAtMs))
  const [result] = await Promise.allSettled([run()])
  if (name === 'add') cluster.stepMs = Math.min(2000, (cluster.stepMs + Date.now() - startMs) / 2)
  if (result.status === 'fulfilled' && (!result.value || Date.now() < nextMs)) return result.value
  if (result.status === 'fulfilled' || Date.now() >= Math.min(nextMs, args.expire === 'soon' ? world.soonMs : Infinity))
    throw new Undecided(`a pin has expired during ${name}`)
  throw result.reason
}
