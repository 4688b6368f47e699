/** Small writes, small uploads and a first sync, on three peers of one machine. `docs/benchmarks.md` describes the method. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { freePort, run } from '../../e2e/support/daemon.ts'
import { initKubos } from '../cluster/kubo.ts'
import { pinnedEverywhere, secondsOf } from '../cluster/measures.ts'
import type { Peers, PeersInit } from '../cluster/peers.ts'
import { Programs } from '../cluster/programs.ts'
import { startQuorate } from '../cluster/quorate.ts'
import { addFile, inParallel, randomUpload, sendUpload, uploadOf } from '../cluster/requests.ts'
import { printRow, type Unit } from '../cluster/rows.ts'
import { untilQuiet } from '../cluster/turns.ts'
import { makeTree } from '../cold/inputs.ts'
import type { MeasuredRow } from '../cold/scenario.ts'
import { printMachine } from '../support/machine.ts'
import { peakResidentMb } from '../support/process.ts'
import { FILE_BYTES, PATIENCE_MS, queryOf, type UploadsInit } from '../uploads/copies.ts'
import { ownerToken, untilAllocating } from '../uploads/run.ts'

/** Runs each way in turn, prints their ratio, and returns their values. A way returns undefined if its program is missing. */
async function compare(
  what: string,
  unit: Unit,
  goal: number,
  { short, runs = short ? 1 : 3 }: UploadsInit,
  ways: Readonly<Record<string, () => Promise<number | undefined>>>
): Promise<number[][]> {
  const columns = Object.keys(ways).map((name) => ({ name, values: [] as number[] }))
  for (let count = 0; count < runs; count++)
    for (const { name, values } of columns) {
      const value = await ways[name]!()
      if (value !== undefined) values.push(value)
    }
  printRow(what, unit, columns, short ? undefined : { ratio: goal })
  return columns.map(({ values }) => values)
}

const peakOf = async (peers: Peers): Promise<number> =>
  Math.max(...(await Promise.all(peers.pids().map(peakResidentMb))))

async function onFreshPeers<T>(init: PeersInit, measure: (peers: Peers) => Promise<T>): Promise<T> {
  const peers = await startQuorate(init)
  try {
    await untilAllocating(peers)
    await untilQuiet(peers.pids())
    const result = await measure(peers)
    console.log(`  the largest peer has reached ${await peakOf(peers)} MB`)
    return result
  } finally {
    await peers.stop()
  }
}

export async function runSmallWritesBench(init: UploadsInit): Promise<MeasuredRow[]> {
  const measured: MeasuredRow[] = []
  const { short, bytes = FILE_BYTES, copies, asOwner } = init
  console.log(`small-writes: files/write of ${bytes} bytes into one folder, through a follower's proxy and at one Kubo`)
  await printMachine(tmpdir())
  for (const atOnce of init.atOnce === undefined ? [1, 16] : [init.atOnce]) {
    const { files = short ? 20 : atOnce === 1 ? 300 : 1000 } = init
    const uploads = Array.from({ length: files }, () => uploadOf(randomBytes(bytes)))
    const folders = new Set<string>()
    async function rateAt(port: string | number, token?: string): Promise<number> {
      const api = `http://127.0.0.1:${port}/api/v0/files`
      const call = { method: 'POST', headers: { ...(token && { Authorization: `Bearer ${token}` }) } }
      assert.equal((await fetch(`${api}/mkdir?arg=/folder`, call)).status, 200)
      const write = (at: number) => sendUpload(`${api}/write?arg=/folder/${at}&create=true`, uploads[at]!, token)
      const seconds = await secondsOf(() => inParallel(files, atOnce, write))
      const stat = await fetch(`${api}/stat?arg=/folder`, call)
      assert.equal(stat.status, 200)
      assert.equal(
        folders.add(((await stat.json()) as { Hash: string }).Hash).size,
        1,
        'the folders have different CIDs'
      )
      return files / seconds
    }
    const goal = atOnce === 1 ? 0.25 : 0.75
    let peakMb = 0
    const [ours = [], theirs = []] = await compare(`${files} files, ${atOnce} at a time`, '/s', goal, init, {
      async Quorate() {
        const proxyPort = await freePort()
        return await onFreshPeers({ ...init, proxyPort }, async (peers) => {
          if (!asOwner && copies !== undefined) await ctl(peers, ['files', 'copies', String(copies)])
          const rate = await rateAt(proxyPort, asOwner ? await ownerToken(peers, copies ?? 3) : undefined)
          peakMb = Math.max(peakMb, await peakOf(peers))
          return rate
        })
      },
      async Kubo() {
        const programs = await Programs.find(['ipfs'], 'Kubo')
        if (programs === undefined) return undefined
        try {
          const [kubo] = await initKubos(programs, 1)
          await kubo!.start([])
          return await rateAt(kubo!.api.split('/').at(-1)!)
        } finally {
          await programs.stop()
        }
      }
    })
    measured.push({ what: `small-writes --at-once=${atOnce}:`, unit: '/s', goal, ours, theirs, limit: [], peakMb })
  }
  return measured
}

async function ctl(peers: Peers, args: readonly string[]): Promise<string> {
  const env = { XDG_CACHE_HOME: join(peers.folder, 'cache') }
  const { code, stdout, stderr } = await run(peers.ctl, args, { env, timeoutMs: PATIENCE_MS })
  assert.equal(code, 0, stderr)
  return stdout.trim()
}

export async function runFirstSyncBench(init: UploadsInit & { readonly tree: string | undefined }): Promise<void> {
  const { short, files = short ? 100 : 20_000, bytes = 20_000 } = init
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'quorate-bench-'))
  const source = init.tree ?? makeTree(join(scratch.path, 'source'), files, files * bytes)
  console.log(`first-sync: ${init.tree ?? `${files} files`} to three fresh peers`)
  await printMachine(scratch.path)
  const cids = new Set<string>()
  const copyWith = (args: readonly string[]) =>
    onFreshPeers(init, (peers) =>
      secondsOf(async () => {
        const cid = await ctl(peers, args)
        assert.equal(cids.add(cid).size, 1, 'the folders have different CIDs')
        const root = args[0] === 'add' ? cid : (await createClient({ baseUrl: peers.apis[0]! }).files.stat('/')).cid
        await pinnedEverywhere(peers.apis, [root], PATIENCE_MS)
      })
    )
  // The goal is to take at most 1.2 times as long.
  await compare('until all peers hold the folder', 's', 0.834, init, {
    sync: () => copyWith(['sync', '-q', '--preserve=false', source, '/mirror']),
    'add -r': () => copyWith(['add', '-r', '--hidden', '-Q', source])
  })
}

export async function runWarmUploadsBench(init: UploadsInit): Promise<void> {
  const { short, files = short ? 40 : 2000, bytes = FILE_BYTES, atOnce = 128, copies, asOwner } = init
  console.log(`warm-uploads: ${files} files of ${bytes} bytes to one of three warm peers`)
  await printMachine(tmpdir())
  await onFreshPeers(init, async (peers) => {
    const token = asOwner ? await ownerToken(peers, copies ?? 3) : undefined
    const query = asOwner || copies === undefined ? '' : queryOf(copies)
    const flags = copies === undefined ? [] : [`--replication-min=${copies}`, `--replication-max=${copies}`]
    const rateOf = async (work: () => Promise<unknown>): Promise<number> => {
      await untilQuiet(peers.pids())
      return files / (await secondsOf(work))
    }
    const ways = {
      async [`uploads, ${atOnce} at a time`]() {
        const uploads = Array.from({ length: files }, () => randomUpload(bytes))
        return await rateOf(() =>
          inParallel(files, atOnce, (at) => addFile(peers.apis[0]!, uploads[at]!, query, 1, token))
        )
      },
      async 'one add -r'() {
        using scratch = mkdtempDisposableSync(join(tmpdir(), 'quorate-bench-'))
        for (let at = 0; at < files; at++) writeFileSync(join(scratch.path, String(at)), randomBytes(bytes))
        return await rateOf(() => ctl(peers, ['add', '-r', '-Q', '--cid-version=1', ...flags, scratch.path]))
      }
    }
    for (const warmUp of Object.values(ways)) await warmUp()
    await compare('acknowledged files', '/s', 0.5, init, ways)
  })
}
