/** The figures of `run.ts`, and how each is measured. */

import { setTimeout as delay } from 'node:timers/promises'
import { until } from '../../e2e/support/daemon.ts'
import { withSpread } from '../support/statistics.ts'
import { bareCopySeconds } from './floor.ts'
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
import type { Peers } from './run.ts'

export interface Figure {
  readonly what: string
  readonly text: string
}

interface Size {
  /** Repetitions of what takes seconds. */
  readonly runs: number
  readonly files: number
  readonly fileBytes: number
  readonly pins: number
  readonly bulkPins: number
  readonly listedPins: number
  readonly absentPins: number
}

export const fullSize: Size = {
  runs: 3,
  files: 400,
  fileBytes: 60_000_000,
  pins: 10_000,
  bulkPins: 50_000,
  listedPins: 20_000,
  absentPins: 50_000
}

/** Shows that everything runs. The figures mean nothing. */
export const shortSize: Size = {
  runs: 1,
  files: 20,
  fileBytes: 1_000_000,
  pins: 200,
  bulkPins: 1_000,
  listedPins: 500,
  absentPins: 500
}

const SMALL_FILE_BYTES = 10_000
const SMALL_AT_ONCE = 8
const IN_FLIGHT = 64
const PATIENCE_MS = 120_000
/** Pins whose status is asked for in one request. */
const GROUP_CIDS = 50
/** Pause between two questions for the status of pins. Asking without a pause would take half of the processor time of the peers. */
const POLL_MS = 20
/** Repetitions that do not count. Node compiles JavaScript as it runs, and a peer runs for weeks. */
const WARM_UPS = 3
/** A pin that takes longer is not waited for. */
const BEHIND_LIMIT_MS = 10_000

async function* content({ apis }: Peers, { runs, files, fileBytes }: Size): AsyncGenerator<Figure> {
  const [small, pinned, added]: [number[], number[], number[]] = [[], [], []]
  for (let run = -WARM_UPS; run < runs; run++) {
    const smallMs = await timeOf(() =>
      inParallel(files, SMALL_AT_ONCE, () => addFile(apis[0]!, randomUpload(SMALL_FILE_BYTES)))
    )
    const cids = await inParallel(files, SMALL_AT_ONCE, () =>
      addFile(apis[0]!, randomUpload(SMALL_FILE_BYTES), 'no-pin=true')
    )
    const pinnedMs = await timeOf(async () => {
      await pinEach(apis[0]!, cids, IN_FLIGHT)
      await pinnedEverywhere(apis, cids)
    })
    const upload = randomUpload(fileBytes)
    const addedMs = await timeOf(async () => pinnedEverywhere(apis, [await addFile(apis[0]!, upload)]))
    if (run < 0) continue
    small.push((files * 1000) / smallMs)
    pinned.push(pinnedMs / 1000)
    added.push(addedMs / 1000)
  }
  yield { what: `files of 10 KB a second that are added, ${SMALL_AT_ONCE} at a time`, text: withSpread(small) }
  yield {
    what: `${files} files of 10 KB that one peer has, until all have them`,
    text: `${withSpread(pinned, 2)} s`
  }
  yield {
    what: `one file of ${fileBytes / 1e6} MB that is added, until all have it`,
    text: `${withSpread(added, 2)} s`
  }
  // For each column, because the speed of a shared machine changes within minutes.
  const bare = (await bareCopySeconds(fileBytes, WARM_UPS + runs)).slice(WARM_UPS)
  yield { what: 'three bare Node processes copy such a file, right afterwards', text: `${withSpread(bare, 2)} s` }
}

async function* pins({ apis }: Peers, { pins, bulkPins, absentPins }: Size): AsyncGenerator<Figure> {
  for (const [at, api] of [
    ['the leader', apis[0]!],
    ['a follower', apis[1]!]
  ] as const) {
    const rates: number[] = []
    for (let run = -WARM_UPS; run < 3; run++) {
      const cids = absentCids(Math.ceil(pins / 3))
      const ms = await timeOf(() => pinEach(api, cids, IN_FLIGHT))
      if (run >= 0) rates.push((cids.length * 1000) / ms)
    }
    yield { what: `pins a second at ${at}, ${IN_FLIGHT} requests at a time`, text: withSpread(rates) }
  }
  const what = 'pins a second in one request (POST /pins)'
  const rates: number[] = []
  for (let run = 0; run < 3; run++) {
    const cids = absentCids(Math.ceil(bulkPins / 3))
    const startMs = performance.now()
    // IPFS Cluster has no such route.
    if (!(await pinMany(apis[0]!, cids))) break
    rates.push((cids.length * 1000) / (performance.now() - startMs))
  }
  yield { what, text: rates.length === 0 ? '–' : withSpread(rates) }
  yield await behindAbsentPins(apis, absentPins)
}

/** How long available content waits for content that no peer has. */
async function behindAbsentPins(apis: readonly string[], count: number): Promise<Figure> {
  const what = `an available file behind ${count} pins that no peer has, until all have it`
  const cids = absentCids(count)
  if (!(await pinMany(apis[0]!, cids))) await pinEach(apis[0]!, cids, IN_FLIGHT)
  const seconds: number[] = []
  for (let run = 0; run < 10; run++) {
    // At any moment of what the peers do in turns.
    await delay(500 + 100 * run)
    const cid = await addFile(apis[0]!, randomUpload(SMALL_FILE_BYTES), 'no-pin=true')
    const startMs = performance.now()
    await pinEach(apis[0]!, [cid], 1)
    try {
      await pinnedEverywhere(apis, [cid], BEHIND_LIMIT_MS)
    } catch {
      return { what, text: `> ${BEHIND_LIMIT_MS / 1000} s` }
    }
    seconds.push((performance.now() - startMs) / 1000)
  }
  return { what, text: `${withSpread(seconds, 2)} s` }
}

async function* lists({ apis }: Peers, { listedPins, runs }: Size): AsyncGenerator<Figure> {
  const cids = inlineCids(listedPins)
  if (!(await pinMany(apis[0]!, cids))) await pinEach(apis[0]!, cids, IN_FLIGHT)
  await pinnedEverywhere(apis, cids)
  const [rates, firstMs]: [number[], number[]] = [[], []]
  for (let run = -2 * WARM_UPS; run < runs * 2; run++) {
    const startMs = performance.now()
    const response = await read(`${apis[0]}/pins`)
    let rows = 0
    let first = 0
    for await (const chunk of response as AsyncIterable<Buffer>) {
      first ||= performance.now() - startMs
      for (let at = chunk.indexOf(10); at >= 0; at = chunk.indexOf(10, at + 1)) rows++
    }
    if (rows < listedPins) throw new Error(`GET /pins has ${rows} rows, not ${listedPins}`)
    if (run < 0) continue
    rates.push((rows * 1000) / (performance.now() - startMs))
    firstMs.push(first)
  }
  yield { what: `rows a second of GET /pins with ${listedPins} pins`, text: withSpread(rates) }
  yield { what: 'its first row', text: `${withSpread(firstMs)} ms` }
}

/** Lists first, because they count all pins, and absent pins last, because they keep the peers busy. */
export const measures = { lists, content, pins }
export type MeasureName = keyof typeof measures

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

/** Asks for the last pins first: until these are there, the others need not be asked for. */
async function pinnedEverywhere(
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
