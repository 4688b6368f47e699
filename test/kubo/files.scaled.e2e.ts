/**
 * Sends series of generated `files` commands to a real Kubo and to the proxy. After each step, the answers and the root
 * CIDs of both trees must be equal. `support/files-differences.ts` lists the intended differences. `QUORATE_SEED` selects
 * other series, `QUORATE_CASES` sets their number, and `QUORATE_CASE` repeats one.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { crc32 } from 'node:zlib'
import { errorMessage } from '@quorate/base'
import { Daemon, freePort } from '../e2e/support/daemon.ts'
import { Kubo, withoutKubo } from '../e2e/support/kubo.ts'
import { tier } from '../e2e/support/tier.ts'
import { Random } from '../nemesis/random.ts'
import { COPIES, type Content, FOLDER, makeContent } from './support/content.ts'
import { bytesAfter, callForKubo, cleaned, FILES_DIFFERENCES, type Step } from './support/files-differences.ts'
import { type Existing, longName, MOST_UNSHARDED, stepIn, stepInLarge } from './support/files-steps.ts'
import {
  type Answer,
  type Call,
  type Json,
  linesOf,
  must,
  type Part,
  resultOf,
  send,
  sorted,
  urlOf
} from './support/rpc.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const SERIES = Number(process.env.QUORATE_CASES ?? (tier === 'release' ? 100 : 5))
const STEPS = 30
const ONLY = process.env.QUORATE_CASE
/** Each series works in this folder, because Kubo's root cannot be replaced after a change of its mode or time. */
const HOME = '/home'

/** The parts of Kubo's errors that clients look for. The other wording may differ. */
const PHRASES = [
  'file does not exist',
  'file already exists',
  'directory already has entry by that name',
  'was not a file',
  'use -r to remove directories',
  "can't remove some files",
  'paths must start with a leading slash',
  'offset was past end of file'
]

const files = async (port: number, name: string, args: string[], options = {}): Promise<Json> =>
  linesOf(await must(port, { command: `files/${name}`, args, options }))[0]!
/** Flushing also empties Kubo's cache of folders, on which some of its CIDs depend. */
const rootOf = async (port: number): Promise<string> => String((await files(port, 'flush', ['/'])).Cid)
const entriesOf = async (port: number, path: string, long = true): Promise<Json[]> =>
  sorted(((await files(port, 'ls', [path], { long: String(long) })).Entries ?? []) as Json[]) as Json[]
const without = (value: Json, fields: readonly string[]): Json =>
  Object.fromEntries(Object.entries(value).filter(([field]) => !fields.includes(field)))

function comparable(call: Call, { body }: Answer): unknown {
  if (call.command !== 'files/ls') return resultOf(call, body)
  // The order of the entries is not defined, and Kubo has null instead of an empty list.
  return sorted((linesOf(body)[0]!.Entries ?? []) as Json[])
}

describe('the files commands of the proxy agree with those of Kubo', { skip: withoutKubo }, () => {
  const running: { remove(): Promise<void> }[] = []
  let kubo: number
  let proxy: number
  let content: Content
  const onBoth = <T>(ask: (port: number) => Promise<T>): Promise<[T, T]> => Promise.all([ask(kubo), ask(proxy)])

  before(async () => {
    proxy = await freePort()
    const env = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}` }
    const [node, daemon] = await Promise.all([Kubo.init(), Daemon.init({ name: 'peer', env })])
    running.push(node, daemon)
    await Promise.all([node.start(), daemon.start().ready()])
    kubo = Number(node.api.split('/').at(-1))
    content = await makeContent(kubo, [proxy])
    await files(kubo, 'rm', [COPIES], { recursive: 'true' })
  })
  after(() => Promise.all(running.map((node) => node.remove())))

  async function existingIn(folder: string): Promise<Existing> {
    const found = { files: [] as string[], folders: [folder] }
    for (const path of found.folders)
      for (const { Name, Type } of await entriesOf(kubo, path))
        found[Type === 1 ? 'folders' : 'files'].push(`${path}/${Name}`)
    return found
  }

  /** Gives Kubo the proxy's tree, so that the series can go on after an intended difference. */
  async function copyToKubo(root: string): Promise<void> {
    const car = await must(proxy, { command: 'dag/export', args: [root] })
    await must(kubo, { command: 'dag/import', parts: [{ path: '', content: car }], options: { 'pin-roots': 'false' } })
    for (const { Name } of await entriesOf(kubo, '/', false)) await files(kubo, 'rm', [`/${Name}`], { force: 'true' })
    for (const { Name } of await entriesOf(proxy, '/', false)) await files(kubo, 'cp', [`/ipfs/${root}/${Name}`, '/'])
    assert.equal(await rootOf(kubo), root)
  }

  /** Checks that the trees differ only in some fields of one entry, and in the CIDs of the folders above it. */
  async function differOnlyIn(
    { call, target, before }: Step,
    fields: readonly string[],
    oldRoot: string
  ): Promise<void> {
    const names = target.split('/').slice(1)
    for (const [at, name] of names.entries()) {
      const folder = `/${names.slice(0, at).join('/')}`
      const [theirs, ours] = await onBoth(async (port) => ({
        ...without(await files(port, 'stat', [folder]), ['Hash', 'CumulativeSize']),
        others: (await entriesOf(port, folder)).filter(({ Name }) => Name !== name)
      }))
      assert.deepEqual(ours, theirs, `the folder ${folder} differs`)
    }
    const [theirs, ours] = await onBoth((port) => files(port, 'stat', [target]))
    assert.deepEqual(without(ours, fields), without(theirs, fields))
    const isCurrent = Math.abs(Number(ours.Mtime) - Date.now() / 1000) < 600
    const isEmptyWrite = call.command === 'files/write' && ours.Hash === before?.Hash
    if (fields.includes('Mtime')) assert.ok(isCurrent || isEmptyWrite, `the proxy has the old time ${ours.Mtime}`)
    if (ours.Type === 'directory') return assert.deepEqual(...(await onBoth((port) => entriesOf(port, target))))
    const read = { command: 'files/read', args: [target] }
    const old = before === undefined ? Buffer.alloc(0) : await must(kubo, { command: 'cat', args: [oldRoot + target] })
    const actual = await must(proxy, read)
    assert.ok(actual.equals(bytesAfter(call, old)), 'the proxy has wrong bytes')
    if (!fields.includes('Size')) assert.ok(actual.equals(await must(kubo, read)), 'Kubo has other bytes')
  }

  async function compare(call: Call): Promise<void> {
    const target = cleaned(call.args?.[call.command === 'files/chmod' ? 1 : 0] ?? '')
    const stat = await send(kubo, { command: 'files/stat', args: [target] })
    const oldRoot = await rootOf(kubo)
    const [theirs, ours] = await onBoth((port) => send(port, port === kubo ? callForKubo(call) : call))
    const [theirRoot, ourRoot] = await onBoth(rootOf)
    const step = { call, target, before: stat.error ? undefined : linesOf(stat.body)[0], error: theirs.error }
    const differences = FILES_DIFFERENCES.filter(({ applies }) => applies(step))
    const refusal = differences.find((difference) => difference.refusal !== undefined)?.refusal
    const outcomes = `Kubo: ${theirs.error ?? 'succeeds'}; proxy: ${ours.error ?? 'succeeds'}`
    if (refusal !== undefined || (theirs.error !== undefined && !differences.some(({ succeeds }) => succeeds))) {
      const phrases =
        refusal === undefined ? PHRASES.filter((some) => String(theirs.body + theirs.error!).includes(some)) : [refusal]
      assert.ok(
        ours.error !== undefined && phrases.every((some) => String(ours.body + ours.error!).includes(some)),
        outcomes
      )
      // A failed command changes nothing, whereas Kubo keeps what it did before the failure. Only rm takes each path alone.
      assert.equal(ourRoot, call.command === 'files/rm' ? theirRoot : oldRoot, `the root after a failure. ${outcomes}`)
    } else {
      assert.equal(ours.error, undefined, outcomes)
      if (theirs.error === undefined) assert.deepEqual(comparable(call, ours), comparable(call, theirs))
      const fields = differences.flatMap((difference) => difference.fields ?? [])
      if (ourRoot !== theirRoot) await differOnlyIn(step, fields, oldRoot)
      if (fields.length === 0) assert.equal(ourRoot, theirRoot)
    }
    if (ourRoot !== theirRoot) await copyToKubo(ourRoot)
  }

  /** Runs the series of one kind, and reports the first step that differs in each. */
  async function runSeries(
    kind: string,
    count: number,
    source: string,
    next: (random: Random) => Promise<Call>
  ): Promise<void> {
    const names = Array.from({ length: count }, (_, at) => `${kind}:${at}`)
    const reports: string[] = []
    for (const name of ONLY === undefined ? names : [ONLY].filter((one) => one.startsWith(kind))) {
      const random = new Random(crc32(`${SEED} ${name}`))
      await onBoth((port) => files(port, 'rm', [HOME], { force: 'true' }))
      await onBoth((port) => files(port, 'cp', [`/ipfs/${source}`, HOME]))
      const calls: Call[] = []
      try {
        while (calls.length < STEPS) {
          calls.push(await next(random))
          await compare(calls.at(-1)!)
        }
      } catch (error) {
        const steps = calls.map(
          (call) => `  POST ${urlOf(call)} ${call.parts?.map((part) => part.content?.length) ?? ''}`
        )
        reports.push(
          [`QUORATE_SEED=${SEED} QUORATE_CASE=${name} npm test -- kubo/files`, ...steps, errorMessage(error)].join('\n')
        )
      }
    }
    if (reports.length > 0) assert.fail(`${reports.length} series differ:\n${reports.join('\n\n')}`)
  }

  it('for the root folder', async () => {
    const lines = ['ls /', 'stat /', 'read /', 'mkdir /', 'rm /', 'cp / /copy', 'cp /copy /', 'mv /copy /', 'rm /copy']
    for (const [name, ...args] of lines.map((line) => line.split(' ')))
      await compare({ command: `files/${name}`, args, options: name === 'rm' ? { recursive: 'true' } : {} })
  })

  // Kubo merges the shards of such a folder even when it only reads an entry, so generated series would not agree.
  it('in a small folder that an option of add has sharded', async () => {
    const parts: Part[] = [
      { path: 's', type: FOLDER },
      ...[...'abcdef'].map((name) => ({ path: `s/${name}`, content: name }))
    ]
    const add = { command: 'add', parts, options: { pin: 'false', 'max-directory-links': '2', 'max-hamt-fanout': '8' } }
    const [sharded] = await onBoth(async (port) => String(linesOf(await must(port, add)).at(-1)!.Hash))
    for (const [name, ...args] of ['rm /s/a', 'chmod 600 /s/a', 'mv /s/a /s/z'].map((line) => line.split(' '))) {
      await compare({ command: 'files/cp', args: [`/ipfs/${sharded}`, '/s'] })
      await compare({ command: `files/${name}`, args })
      await compare({ command: 'files/rm', args: ['/s'], options: { force: 'true' } })
    }
  })

  it('in small folders', () =>
    runSeries('small', SERIES, 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', async (random) =>
      stepIn(random, await existingIn(HOME), content)
    ))

  it('in a folder that becomes sharded and unsharded', async () => {
    const entries = Array.from({ length: MOST_UNSHARDED }, (_, at) => ({ path: `large/${longName(at)}`, content: 'x' }))
    const add: Call = {
      command: 'add',
      parts: [{ path: 'large', type: FOLDER }, ...entries],
      options: { pin: 'false' }
    }
    const [large] = await onBoth(async (port) => String(linesOf(await must(port, add)).at(-1)!.Hash))
    let layouts = ''
    await runSeries('large', Math.ceil(SERIES / 5), large, async (random) => {
      const names = (await entriesOf(kubo, HOME, false)).map(({ Name }) => String(Name))
      layouts += Number((await files(proxy, 'stat', [HOME])).Blocks) <= 256 ? 'S' : 'u'
      return stepInLarge(random, HOME, names)
    })
    if (ONLY === undefined) assert.match(layouts, /uS+u/, 'the folder has never changed its layout')
  })
})
