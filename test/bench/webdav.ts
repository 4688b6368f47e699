/**
 * Compares WebDAV with the other ways to use a tree, at the first of three peers. `run.ts` calls `runWebdavBench`.
 *
 *   npm run bench -- --only=webdav [--bytes=N] [--files=N] [--runs=N]
 *
 * - Writing: a PUT and `quorate-ctl files write`, each until its answer. Every write has new random bytes, and is read
 *   back through the third peer.
 * - Reading: a GET over WebDAV and at the gateway. The timed request discards the bytes and checks their number. A
 *   second request after it compares them with the file.
 * - Listing: a PROPFIND of all properties with `Depth: 1`, and `quorate-ctl files ls --long`. Each must name every file.
 *
 * The HTTP client is curl. Each time includes the start of the client's process, which takes longer for `quorate-ctl`.
 * The sides take turns, in the opposite order in every second run, and begin when the peers are quiet. The first run is
 * not counted. If rclone is installed, `rclone serve webdav` gets the same requests. It keeps one copy in a local folder.
 */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { devNull, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { freePort, run, until } from '../e2e/support/daemon.ts'
import { pinnedEverywhere, secondsOf } from './cluster/measures.ts'
import { startQuorate } from './cluster/quorate.ts'
import { type Column, printRow } from './cluster/rows.ts'
import { untilQuiet } from './cluster/turns.ts'
import { printMachine } from './support/machine.ts'

const PATIENCE_MS = 600_000
const RCLONE = 'rclone serve webdav'
const CURL = ['curl', '--disable', '--silent', '--show-error', '--fail', '--noproxy', '*']

interface WebdavInit {
  readonly short: boolean
  readonly runs: number | undefined
  readonly bytes: number | undefined
  readonly files: number | undefined
  readonly profileFolder: string | undefined
}

/** Does the work of one run, and checks its result. @returns the figure */
type Side = (isCounted: boolean) => Promise<number>

async function must(command: readonly string[], args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const { code, stdout, stderr } = await run(command, args, { env, timeoutMs: PATIENCE_MS })
  if (code !== 0) throw new Error(`${command[0]} … ${args.at(-1)} ended with ${code}: ${stderr}`)
  return stdout
}

/** @returns the address of the server, or undefined if rclone is not installed */
async function serveWithRclone(folder: string, cleanUp: AsyncDisposableStack): Promise<string | undefined> {
  if (!(await must(['rclone'], ['version']).then(Boolean, () => false))) {
    console.log('  without rclone: it is not installed')
    return undefined
  }
  const address = `127.0.0.1:${await freePort()}`
  const child = spawn('rclone', ['serve', 'webdav', folder, '--addr', address, '--config', ''], { stdio: 'ignore' })
  const ended = once(child, 'exit')
  cleanUp.defer(async () => {
    child.kill('SIGKILL')
    await ended
  })
  await until('rclone serves', async () => (await fetch(`http://${address}/`, { method: 'OPTIONS' })).ok)
  return `http://${address}`
}

export async function runWebdavBench(init: WebdavInit): Promise<void> {
  const { short, runs = short ? 1 : 3, bytes = short ? 2e6 : 200e6, files = short ? 100 : 10_000 } = init
  await using cleanUp = new AsyncDisposableStack()
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-webdav-'))
  cleanUp.defer(() => rm(scratch, { recursive: true, force: true }))
  console.log('webdav: a large file and a large folder, at one of three peers')
  await printMachine(scratch)
  const [served, input, output] = [join(scratch, 'served'), join(scratch, 'input'), join(scratch, 'output')]
  await mkdir(join(served, 'folder'), { recursive: true })
  for (let at = 0; at < files; at++) await writeFile(join(served, 'folder', `file-${at}.txt`), `file ${at}\n`)
  const peers = cleanUp.adopt(await startQuorate(init), (started) => started.stop())
  const rclone = await serveWithRclone(served, cleanUp)
  const client = createClient({ baseUrl: peers.apis[0]! })
  const { token } = await client.tokenCreate({ role: 'pin' })
  const [ours, third] = [`${peers.apis[0]}/dav`, `${peers.apis[2]}/dav`]
  const curl = (url: string, ...args: string[]): Promise<string> =>
    must(CURL, [...(url.includes('/dav/') ? ['--user', `bench:${token}`] : []), ...args, url])
  const untilComplete = async () => pinnedEverywhere(peers.apis, [(await client.files.stat('/')).cid], PATIENCE_MS)

  async function compare(url: string): Promise<void> {
    await curl(url, '--output', output)
    await must(['cmp'], [input, output])
    await rm(output)
  }
  async function timed(work: () => Promise<unknown>): Promise<number> {
    await untilQuiet(peers.pids())
    return await secondsOf(work)
  }
  async function inTurns(sides: Readonly<Record<string, Side | undefined>>): Promise<Column[]> {
    const columns = Object.entries(sides).flatMap(([name, side]) =>
      side ? { name, side, values: [] as number[] } : []
    )
    for (let count = 0; count <= runs; count++)
      for (const { side, values } of count % 2 === 0 ? columns : columns.toReversed()) {
        const figure = await side(count > 0)
        if (count > 0) values.push(figure)
      }
    return columns
  }
  const goalOf = (ratio: number) => (short ? undefined : { ratio })

  let writes = 0
  const writing =
    (send: (path: string) => Promise<unknown>, readAt: string): Side =>
    async (isCounted) => {
      const path = `/written-${++writes}.bin`
      await writeFile(input, randomBytes(isCounted ? bytes : Math.ceil(bytes / 4)), { flush: true })
      const seconds = await timed(() => send(path))
      await untilComplete()
      await compare(readAt + path)
      // Otherwise the kernel would write rclone's copy to the disk during the next side's turn.
      await rm(served + path, { force: true })
      return bytes / 1e6 / seconds
    }
  const put = (base: string) => (path: string) => curl(base + path, '--upload-file', input)
  const written = await inTurns({
    PUT: writing(put(ours), third),
    'quorate-ctl files write': writing((path) => must(peers.ctl, ['files', 'write', '--create', path, input]), third),
    [RCLONE]: rclone === undefined ? undefined : writing(put(rclone), rclone)
  })
  printRow(`writing ${bytes / 1e6} MB`, 'MB/s', written, goalOf(0.8))

  for (const base of rclone === undefined ? [ours] : [ours, rclone]) await put(base)('/large.bin')
  await untilComplete()
  const reading =
    (url: string): Side =>
    async () => {
      const discard = async () =>
        assert.equal(Number(await curl(url, '--output', devNull, '--write-out', '%{size_download}')), bytes)
      const seconds = await timed(discard)
      await compare(url)
      return bytes / 1e6 / seconds
    }
  const read = await inTurns({
    'GET over WebDAV': reading(`${ours}/large.bin`),
    gateway: reading(`${peers.gateways[0]}/ipfs/${(await client.files.stat('/large.bin')).cid}`),
    [RCLONE]: rclone === undefined ? undefined : reading(`${rclone}/large.bin`)
  })
  printRow(`reading ${bytes / 1e6} MB`, 'MB/s', read, goalOf(0.8))

  await must(peers.ctl, ['sync', '-q', '--preserve=false', join(served, 'folder'), '/folder'], {
    XDG_CACHE_HOME: join(scratch, 'cache')
  })
  await untilComplete()
  const listing =
    (list: () => Promise<string>): Side =>
    async () => {
      let text = ''
      const seconds = await timed(async () => {
        text = await list()
      })
      assert.equal(new Set(text.match(/file-\d+\.txt/g)).size, files, 'the listing is incomplete')
      return seconds
    }
  const propfind = (base: string) => () => curl(`${base}/folder/`, '--request', 'PROPFIND', '--header', 'Depth: 1')
  const listed = await inTurns({
    PROPFIND: listing(propfind(ours)),
    'quorate-ctl files ls --long': listing(() => must(peers.ctl, ['files', 'ls', '--long', '/folder'])),
    [RCLONE]: rclone === undefined ? undefined : listing(propfind(rclone))
  })
  printRow(`listing ${files.toLocaleString('en')} entries`, 's', listed, goalOf(0.5))
}
