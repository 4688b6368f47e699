/**
 * Backs up and restores the same files with Quorate and with restic, which `RESTIC_BIN` names. `test/bench/run.ts`
 * calls `runBackupBench`.
 *
 * It saves 552 MB of random bytes to a folder, and restores them: two large files and the tree of 4,355 files. Quorate
 * reads from one peer and restores into a new one. restic reads and writes plain files with its default settings, so it
 * always encrypts. Each time ends with a sync of the disk, and `restic init` is not counted. The memory is the peak of
 * the command, without the peer.
 *
 * The goals are the speed of restic, also with a password, and 2 s for a backup without changes. Unlike restic, Quorate
 * passes the bytes through HTTP to a second process.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, sep } from 'node:path'
import { readContent } from '../e2e/support/content.ts'
import { Daemon } from '../e2e/support/daemon.ts'
import { pinnedEverywhere } from './cluster/measures.ts'
import { printCell, printRow, textOf, verdict } from './cluster/rows.ts'
import { untilQuiet } from './cluster/turns.ts'
import { filesIn, makeFile, makeTree, scattered } from './cold/inputs.ts'
import { syncDisk } from './cold/limits.ts'
import { megabytes, PATIENCE_MS } from './cold/scenario.ts'
import { printMachine } from './support/machine.ts'
import { peakResidentMb } from './support/process.ts'

const MEMORY_GOAL_MB = 300
const UNCHANGED_GOAL_SECONDS = 2
const PASSWORD = 'the password of the benchmark'
/** Besides the large files. */
const CHECKED_FILES = 50
const MEMORY_POLL_MS = 20

const steps = { first: 'first backup', unchanged: 'backup without changes', restore: 'restore' } as const
type Step = keyof typeof steps

export interface Cost {
  readonly seconds: number
  readonly peakMb: number
}

type Costs = Readonly<Record<Step, Cost>>

interface Input {
  readonly folder: string
  /** The files that are compared after a restore, relative to `folder`. */
  readonly checked: readonly string[]
}

export async function runBackupBench(short: boolean, runs = short ? 1 : 5): Promise<void> {
  const restic = process.env.RESTIC_BIN
  const hasRestic = restic !== undefined && existsSync(restic)
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-bench-'))
  try {
    await printMachine(scratch)
    const input = makeInput(join(scratch, 'input'), short)
    if (!hasRestic) console.log('  without restic: RESTIC_BIN does not name it')
    const [plain, encrypted, theirs]: [Costs[], Costs[], Costs[]] = [[], [], []]
    const record = async (name: string, all: Costs[], measure: (folder: string) => Promise<Costs>): Promise<void> => {
      const folder = await mkdtemp(join(scratch, 'run-'))
      const costs = await measure(folder)
      await rm(folder, { recursive: true })
      const texts = Object.values(costs).map(({ seconds, peakMb }) => `${textOf([seconds], 's')} (${peakMb} MB)`)
      console.log(`  run ${all.push(costs)} of ${runs}, ${name}: ${texts.join(', ')}`)
    }
    for (let run = 0; run < runs; run++) {
      await record('Quorate', plain, (folder) => measureQuorate(input, folder, undefined))
      await record('Quorate, encrypted', encrypted, (folder) => measureQuorate(input, folder, PASSWORD))
      if (hasRestic) await record('restic', theirs, (folder) => measureRestic(restic, input, folder))
    }
    printRows('Quorate', plain, theirs, short)
    printRows('Quorate, encrypted', encrypted, theirs, short)
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

function makeInput(folder: string, short: boolean): Input {
  mkdirSync(folder)
  // The size is the seed, so the files share no bytes.
  const large = (short ? [2e6] : [300e6, 200e6]).map((bytes, at) => {
    makeFile(join(folder, `large-${at}.bin`), bytes)
    return `large-${at}.bin`
  })
  makeTree(join(folder, 'tree'), short ? 40 : 4_355, short ? 500e3 : 52e6)
  const files = filesIn(folder)
  const bytes = files.reduce((sum, file) => sum + statSync(join(folder, file)).size, 0)
  console.log(`backup: ${files.length.toLocaleString('en')} files, ${megabytes(bytes)}, to a folder and back`)
  const samples = Array.from({ length: CHECKED_FILES }, (_, count) => files[scattered(count, files.length)]!)
  return { folder, checked: [...new Set([...large, ...samples])] }
}

async function measureQuorate(input: Input, folder: string, password: string | undefined): Promise<Costs> {
  const backup = async (peer: Daemon, command: string): Promise<Cost> => {
    await untilQuiet([peer.pid!])
    const words = [...peer.programs.ctl, '--host', peer.api, 'backup', command, join(folder, 'target')]
    return await costOf(words, { QUORATE_BACKUP_PASSWORD: password }, folder)
  }
  const { cid, ...backups } = await withPeer(async (peer) => {
    const { code, stdout, stderr } = await peer.ctl('add', '-r', '-Q', input.folder)
    if (code !== 0) throw new Error(`add ended with ${code}: ${stderr}`)
    await pinnedEverywhere([peer.api], [stdout.trim()], PATIENCE_MS)
    return { cid: stdout.trim(), first: await backup(peer, 'create'), unchanged: await backup(peer, 'create') }
  })
  return await withPeer(async (peer) => {
    const restore = await backup(peer, 'restore')
    await compare(input, (file) => readContent(peer, [cid, ...file.split(sep)].join('/')))
    return { ...backups, restore }
  })
}

async function withPeer<Result>(use: (peer: Daemon) => Promise<Result>): Promise<Result> {
  const peer = await Daemon.init({ name: 'peer1' })
  try {
    return await use(await peer.start().ready())
  } finally {
    await peer.remove()
  }
}

async function measureRestic(program: string, input: Input, folder: string): Promise<Costs> {
  const env = {
    RESTIC_REPOSITORY: join(folder, 'target'),
    RESTIC_CACHE_DIR: join(folder, 'cache'),
    RESTIC_PASSWORD: PASSWORD
  }
  const restic = (...words: string[]): Promise<Cost> => costOf([program, ...words], env, folder)
  await restic('init')
  const first = await restic('backup', input.folder)
  const unchanged = await restic('backup', input.folder)
  const restore = await restic('restore', 'latest', '--target', join(folder, 'restored'))
  await compare(input, async (file) => readFileSync(join(folder, 'restored', input.folder, file)))
  return { first, unchanged, restore }
}

async function compare({ folder, checked }: Input, read: (file: string) => Promise<Buffer>): Promise<void> {
  for (const file of checked) {
    if (!(await read(file)).equals(readFileSync(join(folder, file)))) throw new Error(`${file} was restored wrongly`)
  }
}

/**
 * From the start of a command until all that it has written is on the disk that holds `folder`. Without `countsSync`,
 * until the command ends.
 */
export async function costOf(
  [program, ...words]: readonly string[],
  env: NodeJS.ProcessEnv,
  folder: string,
  { countsSync = true } = {}
): Promise<Cost> {
  await syncDisk(folder)
  const startMs = performance.now()
  const child = spawn(program!, words, { env: { ...process.env, ...env }, stdio: ['ignore', 'ignore', 'pipe'] })
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text
  })
  let peakMb = 0
  const poll = async (): Promise<void> => {
    const mb = await peakResidentMb(child.pid!)
    if (mb > peakMb) peakMb = mb
  }
  const polling = setInterval(() => void poll(), MEMORY_POLL_MS)
  await once(child, 'close').finally(() => clearInterval(polling))
  if (child.exitCode !== 0) throw new Error(`${words.join(' ')} ended with ${child.exitCode}: ${stderr}`)
  if (countsSync) await syncDisk(folder)
  return { seconds: (performance.now() - startMs) / 1000, peakMb }
}

function printRows(name: string, ours: readonly Costs[], theirs: readonly Costs[], short: boolean): void {
  const systems = [[name, ours] as const, ...(theirs.length > 0 ? [['restic', theirs] as const] : [])]
  for (const step of Object.keys(steps) as Step[]) {
    const columns = systems.map(([name, all]) => ({ name, values: all.map((costs) => costs[step].seconds) }))
    const goal = step === 'unchanged' ? { value: UNCHANGED_GOAL_SECONDS } : { ratio: 1 }
    printRow(steps[step], 's', columns, short ? undefined : goal)
    for (const [name, all] of systems) {
      const peakMb = Math.max(...all.map((costs) => costs[step].peakMb))
      const judged = all === ours && !short ? `, goal ${MEMORY_GOAL_MB} MB: ${verdict(peakMb < MEMORY_GOAL_MB)}` : ''
      printCell(`memory of ${name}`, `${peakMb} MB${judged}`)
    }
  }
}
