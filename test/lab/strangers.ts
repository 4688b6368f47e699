/** What a stranger must be able to fetch from a peer, and the attempt of a Kubo that has never met it. The test and the benchmark of the lab share this. */

import { randomUUID } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { until } from '../e2e/support/daemon.ts'
import type { Host } from '../e2e/support/hosts.ts'
import type { Lab, LabPeer } from './lab.ts'

/** The time from new content to its arrival at the stranger. */
export const FETCH_LIMIT_MS = 60_000

/** A Kubo whose first lookup finds nothing looks again only after a minute. So the stranger starts when this many servers have a record. */
const ENOUGH_HOLDERS = 5

export const SAMPLE_KINDS = ['pin', 'inner-file', 'name'] as const
export type SampleKind = (typeof SAMPLE_KINDS)[number]

export interface Sample {
  readonly kind: SampleKind
  /** The argument of `ipfs cat`. */
  readonly path: string
  readonly text: string
  /** When the peer had acknowledged it, by `performance.now`. */
  readonly addedAtMs: number
  /** The number of servers that have its record. For a name, that of the name or of its content, whichever is smaller. */
  holders(): Promise<number>
}

/** Adds new content to the peer: a pinned file, a file inside a pinned folder, or a file with a name. */
export async function addSample(lab: Lab, { host }: LabPeer, kind: SampleKind): Promise<Sample> {
  const text = randomUUID()
  await mkdir(host.file(text, 'inner'), { recursive: true })
  await writeFile(host.file(text, 'inner', 'file'), text)
  const added = await host.run(`quorate-ctl add ${kind === 'inner-file' ? `-r ${text}` : `${text}/inner/file`}`)
  const cid = match(/^added (\S+) (?:.*\/)?file$/m, added)
  const providers = async (): Promise<number> => (await lab.providerRecords(cid)).length
  if (kind !== 'name') return { kind, path: `/ipfs/${cid}`, text, addedAtMs: performance.now(), holders: providers }

  const name = match(/\/ipns\/(\w+)/, await host.run(`quorate-ctl name create ${text}`))
  await host.run(`quorate-ctl name publish ${text} ${cid}`)
  const holders = async (): Promise<number> => Math.min(await providers(), (await lab.nameHolders(name)).length)
  return { kind, path: `/ipns/${name}`, text, addedAtMs: performance.now(), holders }
}

/** @param endMs - by `performance.now` @returns false if too few servers have the record at that time */
export function untilAnnounced(sample: Sample, endMs: number): Promise<boolean> {
  const isAnnounced = async (): Promise<boolean> => (await sample.holders()) >= ENOUGH_HOLDERS
  return until('it is announced', isAnnounced, endMs - performance.now(), 250).catch(() => false)
}

export interface Fetched {
  /** Both count from the start of the clock. */
  readonly announcedMs: number
  readonly fetchedMs: number
}

/**
 * Waits for the records, and runs one `ipfs cat`. Each sample needs a new Kubo, because a connected one gets content without the DHT.
 *
 * @param startMs - the start of the clock, by `performance.now`
 * @throws unless the right content arrives within `FETCH_LIMIT_MS`
 */
export async function fetchSample(stranger: Host, sample: Sample, startMs = sample.addedAtMs): Promise<Fetched> {
  const endMs = startMs + FETCH_LIMIT_MS
  const isAnnounced = await untilAnnounced(sample, endMs)
  if (!isAnnounced) throw new Error(`${await sample.holders()} servers have a record of ${sample.path}`)
  const announcedMs = performance.now() - startMs
  const leftMs = Math.max(1, Math.round(endMs - performance.now()))
  const { stdout, stderr } = await stranger.attempt(`ipfs --timeout ${leftMs}ms cat ${sample.path}`, {
    timeoutMs: leftMs + 30_000
  })
  const fetchedMs = performance.now() - startMs
  if (stdout === sample.text && fetchedMs <= FETCH_LIMIT_MS) return { announcedMs, fetchedMs }
  throw new Error(
    `${sample.path} was announced after ${Math.round(announcedMs)} ms, but after ${Math.round(fetchedMs)} ms Kubo printed: ${stdout}${stderr.trim()}`
  )
}

function match(pattern: RegExp, output: string): string {
  const found = pattern.exec(output)?.[1]
  if (found === undefined) throw new Error(`${pattern} is not in the output: ${output}`)
  return found
}
