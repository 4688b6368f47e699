/**
 * Damages the data folder of a stopped peer, then starts it, collects garbage and uploads. Content that was intact on any peer must stay readable, at the latest
 * after the recovery that the error names, and a copy that is known to be missing must not be `pinned`.
 *
 * Every tier begins with the cases in `ALWAYS`. `release` adds a cluster of three, and all kinds of files and harms, in an order that
 * the seed (`QUORATE_SEED`) selects. The peers are simulated, unless `QUORATE_REAL` is set.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { randomOf } from '../../../packages/ipfs/test/embedded/store/churn.ts'
import { freeEndedSimulations } from '../../platform/memory.ts'
import { simulate } from '../../platform/simulate.ts'
import { readContent, whileFrozen } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, READY, run, until } from '../support/daemon.ts'
import {
  copyFolder,
  type Damage,
  damage,
  filesByKind,
  HARMS,
  type Harm,
  hasOlderVersion,
  WITHOUT_DATA
} from '../support/folder-damage.ts'
import { tier } from '../support/tier.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const ONLY = process.env.QUORATE_DAMAGE
/** In each upload. One peer has so many that its tracker is still pinning them again when the first collection begins. */
const SMALL_FILES = { 1: 75, 3: 8 }
const PACKS = 'ipfs/packs/N.pack'
const INDEX_LOG = 'ipfs/index/N.log'
/** Not a file: the whole folder is deleted. */
const INDEX = 'ipfs/index'

type Case = readonly [kind: string, harm: Harm]

const ALWAYS: Readonly<Record<number, readonly Case[]>> = {
  1: [
    [INDEX, 'delete'],
    [INDEX_LOG, 'flip'],
    [PACKS, 'delete']
  ],
  3: [[PACKS, 'truncate']]
}
const env = { CLUSTER_STATELESS_CONCURRENTPINS: '1' }

interface File {
  readonly cid: string
  readonly content: Buffer
}

/** Small files are one block that equals the file. Large ones have inner nodes. */
async function add(daemon: Daemon, contents: readonly Buffer[]): Promise<File[]> {
  const sources = contents.map((content, at) => ({ path: String(at), content }))
  const files: File[] = []
  for await (const { name, cid } of daemon.client.add(sources, { cidVersion: 1, rawLeaves: true }))
    if (cid !== undefined) files.push({ cid, content: contents[Number(name)]! })
  assert.equal(files.length, contents.length)
  return files
}

const someContents = (count: number): Buffer[] => [
  randomBytes(600_000),
  ...Array.from({ length: count }, () => randomBytes(500))
]

async function pinnedAt(daemon: Daemon): Promise<Set<string>> {
  const pinned = new Set<string>()
  for await (const { cid, peerMap } of daemon.client.statusAll({ local: true }))
    if (peerMap[daemon.id]?.status === 'pinned') pinned.add(cid)
  return pinned
}

async function untilPinned(daemon: Daemon, files: readonly File[]): Promise<void> {
  await until(`${daemon.name} has pinned all files`, async () => {
    const pinned = await pinnedAt(daemon)
    const others = files.filter(({ cid }) => !pinned.has(cid))
    if (others.length > 0) throw new Error(`${others.length} of ${files.length} are not pinned: ${daemon.log}`)
    return true
  })
}

async function assertReadable(daemon: Daemon, files: readonly File[]): Promise<void> {
  for (let at = 0; at < files.length; at += 16) {
    await Promise.all(
      files
        .slice(at, at + 16)
        .map(async ({ cid, content }) => assert.ok(content.equals(await readContent(daemon, cid))))
    )
  }
}

/**
 * Starts a peer. If it ends, or waits for members that do not exist, does what its error says and starts it again.
 *
 * @param intact - a backup, for the files that only the operator has
 */
async function startOrRecover(daemon: Daemon, { file }: Damage, intact: string, isAlone: boolean): Promise<void> {
  daemon.start()
  const isStuck = (): boolean => daemon.pid === undefined || (isAlone && daemon.log.includes('quorate-service recover'))
  await until(`${daemon.name} is READY or says why not`, () => {
    if (daemon.log.includes(READY) || isStuck()) return true
    throw new Error(daemon.log)
  })
  if (daemon.log.includes(READY)) return
  await daemon.stop()
  if (/^(service|identity)\.json$/.test(file)) {
    assert.match(daemon.log, /(service|identity)\.json|there is no configuration/)
    await cp(join(intact, file), join(daemon.folder, file))
  } else {
    assert.ok(isAlone && daemon.log.includes('quorate-service recover'), daemon.log)
    const words = ['--config', daemon.folder, 'recover', '--peers', daemon.id, '--yes']
    const { code, stderr } = await run(daemon.programs.service, words)
    assert.equal(code, 0, `${stderr}\nafter: ${daemon.log}`)
  }
  await daemon.start().ready()
}

/** The files that may have lost bytes, and those among them of which the peer must know it without reading them. */
async function victimsOf({ file, harm, from, to }: Damage, intact: string, files: readonly File[]) {
  if (!file.startsWith('ipfs/packs/') || from >= to) return { possible: [], known: [] }
  const pack = await readFile(join(intact, file))
  const isHit = ({ content }: File): boolean => {
    const start = pack.indexOf(content.subarray(0, 500))
    return start >= 0 && start < to && start + content.length > from
  }
  const hit = files.filter(isHit)
  // The inner node of a large file may be anywhere.
  const possible = files.filter((each) => hit.includes(each) || each.content.length > 500)
  return { possible, known: harm === 'flip' ? [] : hit }
}

/** Runs the cases of one harm that hit the peer at `position`. Without a harm, the cases are those in `ALWAYS`. */
async function runCases(t: TestContext, count: 1 | 3, position: number, chosen?: Harm): Promise<void> {
  const random = randomOf(SEED)
  await using open = new AsyncDisposableStack()
  const scratch = await mkdtemp(join(tmpdir(), 'quorate-damage-'))
  open.defer(() => rm(scratch, { recursive: true, force: true }))
  const daemons = open.adopt(await bootstrapCluster(count, { env }), cleanUp)
  let files: readonly File[] = []
  const copyOf = (daemon: Daemon, age: 'older' | 'intact'): string => join(scratch, `${daemon.name}-${age}`)

  const addSome = async (smallFiles: number = SMALL_FILES[count]): Promise<void> => {
    files = [...files, ...(await add(daemons[0]!, someContents(smallFiles)))]
    for (const daemon of daemons) await untilPinned(daemon, files)
  }
  await addSome()
  for (const daemon of daemons) await whileFrozen([daemon], () => copyFolder(daemon.folder, copyOf(daemon, 'older')))
  await addSome()
  // LevelDB makes tables at a start, and a further upload gives each store a log too.
  for (const daemon of daemons) {
    await daemon.stop()
    await daemon.start().ready()
  }
  await addSome()
  // So that the log of the index has locations after most of its pins.
  await addSome(1)
  await Promise.all(daemons.map((daemon) => daemon.stop()))
  for (const daemon of daemons) await copyFolder(daemon.folder, copyOf(daemon, 'intact'))

  async function survives(victim: Daemon, [kind, harm]: Case, report: (text: string) => void): Promise<void> {
    const others = daemons.filter((daemon) => daemon !== victim)
    const intact = copyOf(victim, 'intact')
    await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')))
    for (const daemon of daemons) await copyFolder(copyOf(daemon, 'intact'), daemon.folder)
    let done: Damage = { file: INDEX, harm, from: 0, to: 0 }
    if (kind === INDEX) await rm(join(victim.folder, INDEX), { recursive: true })
    else {
      const candidates = (await filesByKind(intact)).get(kind)!
      const file = candidates[Math.floor(random() * candidates.length)]!
      for (const each of kind === WITHOUT_DATA ? candidates : [file])
        done = await damage(victim.folder, each, harm, { older: copyOf(victim, 'older'), random })
    }
    report(JSON.stringify(done))
    for (const daemon of others) daemon.start()
    await startOrRecover(victim, done, intact, count === 1)

    const { possible, known } = count === 1 ? await victimsOf(done, intact, files) : { possible: [], known: [] }
    const collect = async (): Promise<void> => {
      const [result] = Object.values((await victim.client.repoGc({ local: true })).peerMap)
      if (result!.error !== '') throw new Error(result!.error)
    }
    // It may refuse to run, but must not delete content.
    await collect().catch(() => undefined)
    if (known.length > 0) {
      const pinned = await pinnedAt(victim)
      assert.deepEqual(
        known.filter(({ cid }) => pinned.has(cid)).map(({ cid }) => cid),
        []
      )
      await until('doctor reports the loss', async () => /PROBLEM pins/.test((await victim.ctl('doctor')).stdout))
    }
    const safe = files.filter((file) => !possible.includes(file))
    await untilPinned(victim, safe)
    const added = await add(victim, [randomBytes(500), ...possible.map(({ content }) => content)])
    await untilPinned(victim, [...files, ...added])
    await until('a collection succeeds', () => collect().then(() => true))
    // A read finds a flipped byte, and repairs it from another peer.
    if (count > 1 && harm === 'flip') await assertReadable(victim, files)
    await whileFrozen(others, () => assertReadable(victim, [...files, ...added]))
  }

  const kinds = await Promise.all(daemons.map((daemon) => filesByKind(copyOf(daemon, 'intact'))))
  const hasChanged = (kind: string): boolean =>
    daemons.some((daemon, at) =>
      kinds[at]!.get(kind)!.some((file) => hasOlderVersion(copyOf(daemon, 'intact'), file, copyOf(daemon, 'older')))
    )
  const all = [...kinds[0]!.keys()]
    .filter((kind) => kinds.every((each) => each.has(kind)))
    .filter((kind) => chosen !== 'older copy' || hasChanged(kind))
    .map((kind) => ({ order: random(), kind }))
    .sort((a, b) => a.order - b.order)
  const cases = chosen === undefined ? ALWAYS[count]! : all.map(({ kind }): Case => [kind, chosen])
  for (const [at, which] of cases.entries()) {
    const name = which.join(': ')
    if (at % count === position && new RegExp(ONLY ?? '').test(name))
      await t.test(name, (each) => survives(daemons[position]!, which, (text) => each.diagnostic(text)))
  }
}

/** A simulation keeps memory for every process that it has started, and slows down. So each one gets only some cases. */
function addTest(count: 1 | 3, position: number, harm?: Harm): void {
  const which = `peer ${position + 1} of ${count}, ${harm ?? 'common cases'}, seed ${SEED}`
  it(`a damaged data folder loses no content, and reports no copy that is missing: ${which}`, async (t) => {
    await freeEndedSimulations()
    const test = () => runCases(t, count, position, harm)
    await (process.env.QUORATE_REAL ? test() : simulate(SEED, test))
  })
}

for (const count of tier === 'release' ? ([1, 3] as const) : ([1] as const)) {
  if (ONLY === undefined) addTest(count, 0)
  if (tier === 'release' || ONLY !== undefined)
    for (const harm of HARMS) for (let position = 0; position < count; position++) addTest(count, position, harm)
}
