/**
 * The rows that read through the gateway of the first peer. They share a cluster: each is measured cold, and then each
 * again.
 *
 * In `no-copy`, a peer without a copy serves small files and the file of 200 MB. The goals are small files nearly as
 * fast as a holder, and the large file a third as fast. A peer keeps what it has fetched for a pin's CID, so only the
 * first request for each small file goes to the holder. `no-copy-inner` requests the large file by its own CID while
 * only its folder is a pin, with the same goal.
 */

import { statSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { pinnedEverywhere } from '../cluster/measures.ts'
import type { Peers } from '../cluster/peers.ts'
import { makeFile, makeFolder, scattered, withContentOf } from './inputs.ts'
import { nginxProgram, withNginx } from './limits.ts'
import { answersPerSecond, CONNECTIONS, download } from './load.ts'
import { add, megabytes, type Options, PATIENCE_MS, type Row, type Scenario, settle } from './scenario.ts'

const RANGE_BYTES = 65_536
const LOAD_SECONDS = 3

/** The whole file comes before its ranges, which would otherwise warm up its only request. */
export const readNames = ['gateway-files', 'gateway-whole', 'gateway-ranges'] as const
type ReadName = (typeof readNames)[number]

export interface Read extends Row {
  /** The file or folder on disk. */
  readonly input: string
  /** @param path - of the input at the server */
  measure(url: string, path: string): Promise<number>
}

export function reads(names: readonly ReadName[], options: Options): Scenario {
  const chosen = readsOf(names, options)
  const inputs = [...new Set(chosen.map(({ input }) => input))]
  const measureTwice = async (url: string, paths: readonly string[], pause?: () => Promise<void>) => {
    const values: number[] = []
    for (const read of [...chosen, ...chosen]) {
      await pause?.()
      values.push(await read.measure(url, paths[inputs.indexOf(read.input)]!))
    }
    return values
  }
  const links = inputs.map((input, at) => {
    symlinkSync(input, join(options.scratch, `link-${at}`))
    return `/link-${at}`
  })
  const limit = { name: 'nginx', measure: () => withNginx(options.scratch, (url) => measureTwice(url, links)) }
  if (nginxProgram === undefined) console.log('  without nginx: it is not in PATH, and NGINX_BIN is not set')
  return {
    rows: [...chosen, ...chosen.map(({ what, unit }) => ({ what: `${what}, warm`, unit }))],
    measure: async (peers) => {
      const paths = await addInputs(peers, chosen, options)
      return await measureTwice(peers.gateways[0]!, [...paths.values()], () => settle(peers))
    },
    ...(nginxProgram === undefined ? {} : { limit })
  }
}

/** Only the first peer has a copy, and the gateway of the third is asked. Ranges are left out, because the whole file leaves its blocks there. */
export function readsWithoutCopy(options: Options): Scenario {
  const chosen = readsOf(['gateway-files', 'gateway-whole'], options)
  return {
    rows: [
      ...chosen.map(({ what, unit }) => ({ what: `no-copy, ${what}`, unit })),
      { what: 'no-copy, the same file from its holder, which is to be at most three times as fast', unit: 'MB/s' }
    ],
    measure: async (peers) => {
      const { id } = (await (await fetch(`${peers.apis[0]}/id`)).json()) as { id: string }
      const paths = await addInputs(peers, chosen, options, id)
      const values: number[] = []
      for (const read of chosen) {
        await settle(peers)
        values.push(await read.measure(peers.gateways[2]!, paths.get(read.input)!))
      }
      await settle(peers)
      return [...values, await chosen[1]!.measure(peers.gateways[0]!, paths.get(chosen[1]!.input)!)]
    }
  }
}

/** As `readsWithoutCopy`, for a file that is asked for by its own CID, while only its folder is a pin. */
export function innerReadWithoutCopy(options: Options): Scenario {
  const [read] = readsOf(['gateway-whole'], options) as [Read]
  return {
    rows: [
      { what: `no-copy-inner, ${read.what}`, unit: read.unit },
      { what: 'no-copy-inner, the same file from its holder', unit: read.unit }
    ],
    measure: async (peers) => {
      const { id } = (await (await fetch(`${peers.apis[0]}/id`)).json()) as { id: string }
      const folder = await add(peers, read.input, options, [...onlyAtFlags(id), '--wrap-with-directory'])
      await pinnedEverywhere(peers.apis.slice(0, 1), [folder], PATIENCE_MS)
      const url = `${peers.gateways[0]}/ipfs/${folder}/${encodeURIComponent(basename(read.input))}`
      const file = (await fetch(url, { method: 'HEAD' })).headers.get('x-ipfs-roots')?.split(',').at(-1)
      const values: number[] = []
      for (const at of [2, 0]) {
        await settle(peers)
        values.push(await read.measure(peers.gateways[at]!, `/ipfs/${file}`))
      }
      return values
    }
  }
}

const onlyAtFlags = (id: string): string[] => ['--replication-min', '1', '--replication-max', '1', '--allocations', id]

/** @param onlyAt - the ID of the first peer, if the others are to get no copy. @returns for each input, its path at a gateway */
export async function addInputs(
  peers: Peers,
  chosen: readonly Read[],
  options: Options,
  onlyAt?: string
): Promise<ReadonlyMap<string, string>> {
  const flags = onlyAt === undefined ? [] : onlyAtFlags(onlyAt)
  const cids = new Map<string, string>()
  for (const { input } of chosen) if (!cids.has(input)) cids.set(input, await add(peers, input, options, flags))
  await pinnedEverywhere(onlyAt === undefined ? peers.apis : peers.apis.slice(0, 1), [...cids.values()], PATIENCE_MS)
  return new Map(Array.from(cids, ([input, cid]) => [input, `/ipfs/${cid}`]))
}

export function readsOf(names: readonly ReadName[], { short, scratch, file, files }: Options): readonly Read[] {
  const seconds = short ? 0.2 : LOAD_SECONDS
  let large = file
  return names.map((name) => {
    if (name === 'gateway-files') return smallFiles(join(scratch, 'folder'), files ?? (short ? 20 : 1_000), seconds)
    large ??= makeFile(join(scratch, 'file'), short ? 2e6 : 200e6)
    return name === 'gateway-whole' ? whole(large) : ranges(large, seconds)
  })
}

function smallFiles(input: string, count: number, seconds: number): Read {
  const files = makeFolder(input, count)
  return {
    what: `gateway-files: files of 10 KB by path, in a folder of ${count.toLocaleString('en')}, ${CONNECTIONS} connections`,
    unit: '/s',
    goal: 5,
    input,
    measure: (url, path) =>
      answersPerSecond(url, seconds, (asked) => {
        const { name, content } = files[scattered(asked, count)]!
        return { path: `${path}/${name}`, content }
      })
  }
}

function whole(input: string): Read {
  return {
    what: `gateway-whole: a file of ${megabytes(statSync(input).size)}`,
    unit: 'MB/s',
    goal: 1.2,
    input,
    measure: (url, path) =>
      withContentOf(input, async (content) => content.bytes / 1e6 / (await download(url, { path, content })))
  }
}

function ranges(input: string, seconds: number): Read {
  const { size } = statSync(input)
  if (size <= RANGE_BYTES) throw new Error(`${input} has ${size} bytes, too few for ranges of ${RANGE_BYTES}`)
  const rangeOf = (asked: number) => ({ at: scattered(asked, size - RANGE_BYTES), bytes: RANGE_BYTES })
  // The warm pass continues the sequence, because repeating a few thousand ranges would measure only a cache.
  const askedAt = new Map<string, number>()
  const next = (url: string): number => askedAt.set(url, (askedAt.get(url) ?? 0) + 1).get(url)!
  return {
    what: `gateway-ranges: random ranges of 64 KiB in a file of ${megabytes(size)}, ${CONNECTIONS} connections`,
    unit: '/s',
    goal: 4,
    input,
    measure: (url, path) =>
      withContentOf(input, (content) =>
        answersPerSecond(url, seconds, () => ({ path, content, range: rangeOf(next(url)) }))
      )
  }
}
