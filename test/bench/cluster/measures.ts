/** The figures of `run.ts`, and how each is measured. */

import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../e2e/support/daemon.ts'
import type { Peers } from './peers.ts'
import {
  absentCids,
  addFile,
  arePinned,
  inlineCids,
  inParallel,
  pinEach,
  pinMany,
  randomUpload,
  read
} from './requests.ts'
import { BEHIND_LIMIT_MS, type Goal, type Unit } from './rows.ts'
import { inTurns, type Repetitions, type Runs } from './turns.ts'

export interface Figure {
  readonly what: string
  readonly unit: Unit
  /** For the embedded IPFS node. */
  readonly goal?: Goal
  /** The goal for the first run, with the embedded IPFS node. */
  readonly coldGoal?: Goal
  /** For each cluster. A value is undefined if it has no such feature, and infinite if the run was not waited for. */
  readonly values: readonly Runs<number | undefined>[]
}

interface Size extends Repetitions {
  readonly files: number
  readonly fileBytes: number
  /** In each run. */
  readonly pins: number
  readonly bulkPins: number
  readonly listedPins: number
  readonly absentPins: number
}

export const fullSize: Size = {
  warmUps: 3,
  runs: 7,
  files: 400,
  fileBytes: 60_000_000,
  pins: 3_334,
  bulkPins: 16_667,
  listedPins: 20_000,
  absentPins: 50_000
}

/** Shows that everything runs. The figures mean nothing. */
export const shortSize: Size = {
  warmUps: 0,
  runs: 1,
  files: 20,
  fileBytes: 1_000_000,
  pins: 200,
  bulkPins: 1_000,
  listedPins: 500,
  absentPins: 500
}

const SMALL_FILE_BYTES = 10_000
export const SMALL_AT_ONCE = 8
const IN_FLIGHT = 64
const PATIENCE_MS = 120_000
/** Pins whose status is asked for in one request. */
const GROUP_CIDS = 50
/** Pause between two questions for the status of pins. Asking without a pause would take half of the processor time of the peers. */
const POLL_MS = 20

/** For figures that are near their goals, and whose runs differ by a third. */
const moreRuns = ({ warmUps, runs }: Repetitions): Repetitions => ({ warmUps, runs: 3 * runs })

async function* content(clusters: readonly Peers[], size: Size): AsyncGenerator<Figure> {
  const { files, fileBytes } = size
  const addSmall = (api: string, query?: string) =>
    inParallel(files, SMALL_AT_ONCE, () => addFile(api, randomUpload(SMALL_FILE_BYTES), query))
  yield {
    what: `added files of 10 KB, ${SMALL_AT_ONCE} at a time`,
    unit: '/s',
    values: await inTurns(clusters, size, async ({ apis }) => files / (await secondsOf(() => addSmall(apis[0]!))))
  }
  yield {
    what: `${files} files of 10 KB that one peer has, until all have them`,
    unit: 's',
    goal: { ratio: 3 },
    values: await inTurns(clusters, size, async ({ apis }) => {
      const cids = await addSmall(apis[0]!, 'no-pin=true')
      return await secondsOf(async () => {
        await pinEach(apis[0]!, cids, IN_FLIGHT)
        await pinnedEverywhere(apis, cids)
      })
    })
  }
  yield {
    what: `an added file of ${fileBytes / 1e6} MB, until all have it`,
    unit: 's',
    goal: { ratio: 3 },
    values: await inTurns(clusters, moreRuns(size), ({ apis }) => {
      const upload = randomUpload(fileBytes)
      return secondsOf(async () => pinnedEverywhere(apis, [await addFile(apis[0]!, upload)]))
    })
  }
}

/** @param at - the position of the peer that gets the requests. The first peer leads */
async function singlePins(clusters: readonly Peers[], size: Size, at: number): Promise<Figure> {
  return {
    what: `pins at ${at === 0 ? 'the leader' : 'a follower'}, ${IN_FLIGHT} requests at a time`,
    unit: '/s',
    ...(at === 0 ? { goal: { ratio: 2.4 }, coldGoal: { ratio: 1.5 } } : { goal: { ratio: 2 } }),
    values: await inTurns(clusters, moreRuns(size), async ({ apis }) => {
      const cids = absentCids(size.pins)
      return cids.length / (await secondsOf(() => pinEach(apis[at]!, cids, IN_FLIGHT)))
    })
  }
}

async function* leaderPins(clusters: readonly Peers[], size: Size): AsyncGenerator<Figure> {
  yield await singlePins(clusters, size, 0)
}

async function* pins(clusters: readonly Peers[], size: Size): AsyncGenerator<Figure> {
  yield* leaderPins(clusters, size)
  yield await singlePins(clusters, size, 1)
  const withoutWarmUp = { runs: size.runs, warmUps: 0 }
  const rates = await inTurns(clusters, withoutWarmUp, async ({ apis }) => {
    const cids = absentCids(size.bulkPins)
    const startMs = performance.now()
    // IPFS Cluster has no such route.
    return (await pinMany(apis[0]!, cids)) ? (cids.length * 1000) / (performance.now() - startMs) : undefined
  })
  yield { what: 'pins in one request', unit: '/s', goal: { value: 15_000 }, values: rates }
  // Not in turns: the file is to be pinned while the peers are still busy with the other pins.
  const values: Runs<number>[] = []
  for (const { apis } of clusters) {
    const counted = await behindAbsentPins(apis, size)
    values.push({ cold: counted[0]!, counted })
  }
  yield { what: `a file behind ${size.absentPins} pins that no peer has`, unit: 's', goal: { value: 1 }, values }
}

/** How many seconds available content waits for content that no peer has. */
async function behindAbsentPins(apis: readonly string[], { absentPins, runs }: Size): Promise<number[]> {
  await pinAll(apis[0]!, absentCids(absentPins))
  const seconds: number[] = []
  for (let run = 0; run < runs; run++) {
    // At any moment of the periodic work of the peers.
    await delay(500 + 130 * run)
    const cid = await addFile(apis[0]!, randomUpload(SMALL_FILE_BYTES), 'no-pin=true')
    const startMs = performance.now()
    await pinEach(apis[0]!, [cid], 1)
    try {
      await pinnedEverywhere(apis, [cid], BEHIND_LIMIT_MS)
    } catch {
      return [...seconds, Number.POSITIVE_INFINITY]
    }
    seconds.push((performance.now() - startMs) / 1000)
  }
  return seconds
}

async function* lists(clusters: readonly Peers[], { listedPins, runs, warmUps }: Size): AsyncGenerator<Figure> {
  const cids = inlineCids(listedPins)
  for (const { apis } of clusters) {
    await pinAll(apis[0]!, cids)
    await pinnedEverywhere(apis, cids)
  }
  const results = await inTurns(clusters, { runs, warmUps: 2 * warmUps }, async ({ apis }) => {
    const startMs = performance.now()
    const response = await read(`${apis[0]}/pins`)
    let rows = 0
    let firstMs = 0
    for await (const chunk of response as AsyncIterable<Buffer>) {
      firstMs ||= performance.now() - startMs
      for (let at = chunk.indexOf(10); at >= 0; at = chunk.indexOf(10, at + 1)) rows++
    }
    if (rows < listedPins) throw new Error(`GET /pins has ${rows} rows, not ${listedPins}`)
    return { firstMs, rate: (rows * 1000) / (performance.now() - startMs) }
  })
  const valuesOf = (key: 'firstMs' | 'rate') =>
    results.map(({ cold, counted }) => ({ cold: cold[key], counted: counted.map((run) => run[key]) }))
  yield { what: `rows of GET /pins with ${listedPins} pins`, unit: '/s', goal: { ratio: 5 }, values: valuesOf('rate') }
  yield { what: 'its first row', unit: 'ms', goal: { value: 50 }, values: valuesOf('firstMs') }
}

/** Lists first, because they count all pins, and absent pins last, because they keep the peers busy. */
export const measures = { lists, content, 'leader-pins': leaderPins, pins }
export type MeasureName = keyof typeof measures

async function pinAll(api: string, cids: readonly string[]): Promise<void> {
  if (!(await pinMany(api, cids))) await pinEach(api, cids, IN_FLIGHT)
}

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return (performance.now() - startMs) / 1000
}

/** Asks for the last pins first: until these are there, the others need not be asked for. */
export async function pinnedEverywhere(
  apis: readonly string[],
  cids: readonly string[],
  patienceMs = PATIENCE_MS
): Promise<void> {
  for (const api of apis) {
    for (let end = cids.length; end > 0; end -= GROUP_CIDS) {
      const group = cids.slice(Math.max(0, end - GROUP_CIDS), end)
      await until(`${api} has pinned ${group.length} CIDs`, () => arePinned(api, group), patienceMs, POLL_MS)
    }
  }
}
