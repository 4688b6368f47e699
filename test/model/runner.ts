/** Runs scripts and judges them. A cluster that is whole and empty again serves the next script. */

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { Cluster } from './cluster.ts'
import { untilExpired } from './expiry.ts'
import { Items } from './items.ts'
import { judge, judgeRemoval, looksLost } from './judge.ts'
import { NOTHING } from './model.ts'
import { OPERATIONS } from './operations/index.ts'
import { judgeBackups } from './operations/restore.ts'
import { removeFolder } from './peer.ts'
import { formatStep, type Script, type Step } from './script.ts'
import { DURING_TAKEDOWN, endTakedown } from './takedown.ts'
import { Undecided, Violation, World } from './world.ts'

export interface Result {
  /** `passed`, `undecided`, or the kind of the violation. */
  readonly verdict: string
  readonly message: string
  /** The steps that have applied. */
  readonly script: Script
  /** Of the daemons, unless it has passed. */
  readonly logs: string
}

export const isFailure = ({ verdict }: Result): boolean => verdict !== 'passed' && verdict !== 'undecided'

export class Runner {
  readonly #patienceMs: number
  readonly #trace: (line: string) => void
  #items: Items | undefined
  #cluster: Cluster | undefined

  /** @param patienceMs - how long the cluster may take to keep a promise */
  constructor(patienceMs: number, trace: (line: string) => void = () => undefined) {
    this.#patienceMs = patienceMs
    this.#trace = trace
  }

  async run([setup, ...steps]: Script): Promise<Result> {
    if (setup?.name !== 'cluster') throw new Error('A script begins with the step "cluster"')
    for (const { name } of steps) if (OPERATIONS[name] === undefined) throw new Error(`There is no operation "${name}"`)
    this.#items ??= await Items.start()
    const cluster = await this.#clusterFor(setup)
    const world = new World(cluster, this.#items, this.#patienceMs, await mkdtemp(join(tmpdir(), 'quorate-model-')))
    const script = [setup]
    try {
      for (const step of steps) {
        script.push(step)
        if (!(await perform(world, step))) script.pop()
        else {
          this.#trace(formatStep(step))
          if (await looksLost(world)) await judge(world)
        }
      }
      await judge(world)
      await judgeRemoval(world)
      await judgeBackups(world)
      cluster.isUsedUp ||= cluster.mayKeepGarbage || cluster.missingPeers < 0
      return { verdict: 'passed', message: '', script, logs: '' }
    } catch (error) {
      cluster.isUsedUp = true
      const verdict = error instanceof Violation ? error.kind : error instanceof Undecided ? 'undecided' : 'error'
      return { verdict, message: error instanceof Error ? error.message : String(error), script, logs: cluster.logs }
    } finally {
      await removeFolder(world.folder)
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#cluster?.remove(), this.#items?.stop()])
  }

  async #clusterFor({ args }: Step): Promise<Cluster> {
    if (this.#cluster?.isUsedUp !== false || !isDeepStrictEqual(this.#cluster.setup, args)) {
      await this.#cluster?.remove()
      this.#cluster = new Cluster(args)
    }
    await this.#cluster.start()
    return this.#cluster
  }
}

async function perform(world: World, { name, args }: Step): Promise<boolean> {
  const { run, usesClaims, isSlow } = OPERATIONS[name]!
  if (isSlow && !usesClaims && world.entries.every(({ owed }) => owed === NOTHING)) return false
  if (!DURING_TAKEDOWN.includes(name)) await endTakedown(world)
  if (!usesClaims) return await run(world, args)
  const { cluster } = world
  // A step does not begin shortly before an expiry.
  while (await untilExpired(world, Date.now() + 500 + 2 * cluster.stepMs));
  const startMs = Date.now()
  const nextMs = Math.min(...world.entries.map(({ expiresAtMs }) => expiresAtMs))
  const [result] = await Promise.allSettled([run(world, args)])
  if (name === 'add') cluster.stepMs = Math.min(2000, (cluster.stepMs + Date.now() - startMs) / 2)
  if (result.status === 'fulfilled' && (!result.value || Date.now() < nextMs)) return result.value
  if (result.status === 'fulfilled' || Date.now() >= Math.min(nextMs, args.expire === 'soon' ? world.soonMs : Infinity))
    throw new Undecided(`a pin has expired during ${name}`)
  throw result.reason
}
