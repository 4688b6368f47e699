/**
 * Sends generated commands to a real Kubo and to the proxy, and compares the answers and the resulting pins. `support/differences.ts` lists the
 * intended differences, each with a fixed case that needs it. `QUORATE_SEED` selects another series, `QUORATE_CASES` sets its length, and `QUORATE_CASE` repeats one case.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, describe, it } from 'node:test'
import { inspect } from 'node:util'
import { crc32 } from 'node:zlib'
import { orUndefined } from '@quorate/base'
import { Daemon, freePort, until } from '../e2e/support/daemon.ts'
import { Kubo, withoutKubo } from '../e2e/support/kubo.ts'
import { tier } from '../e2e/support/tier.ts'
import { Random } from '../nemesis/random.ts'
import { type Content, makeContent } from './support/content.ts'
import { DIFFERENCES, type Difference, expectedOutcome } from './support/differences.ts'
import { type Case, COMMANDS, generate } from './support/generate.ts'
import { oddFolder } from './support/odd-dags.ts'
import { agree, type Outcome } from './support/outcomes.ts'
import { type Call, must, pinsOf, resultOf, send, urlOf } from './support/rpc.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
/** For each command, times its weight. */
const CASES = Number(process.env.QUORATE_CASES ?? (tier === 'release' ? 300 : 15))
const ONLY = process.env.QUORATE_CASE
/** Cases that have failed with other seeds. They run with every series. */
const KEPT: Readonly<Record<number, readonly string[]>> = {
  1: ['add:658', 'dag/stat:62', 'refs:579', 'files/ls:77'],
  349180461: ['pin/ls:8'],
  489059764: ['pin/ls:6'],
  899243468: ['dag/put:4'],
  1009325102: ['pin/ls:8'],
  415180785: ['dag/put:4', 'pin/ls:2', 'files/ls:24', 'files/ls:59'],
  679112295: [
    'add:36',
    'dag/put:18',
    'dag/import:2',
    'pin/rm:8',
    'pin/update:4',
    'pin/ls:44',
    'pin/ls:84',
    'files/stat:18',
    'files/stat:48',
    'files/ls:2'
  ]
}
/** The commands that the cluster answers, or whose pins it takes over, also with Kubo as the connector. */
const OF_CLUSTER = ['add', 'block/put', 'dag/put', 'dag/import', 'pin/add', 'pin/rm', 'pin/update', 'pin/ls']

const portOf = (multiaddress: string): number => Number(multiaddress.split('/').at(-1))

async function unpin(port: number, pins: readonly string[]): Promise<void> {
  if (pins.length > 0)
    await must(port, { command: 'pin/rm', args: [...new Set(pins.map((pin) => pin.split(' ')[0]!))] })
}

const peersByPort = new Map<number, Daemon>()

/** A peer keeps a replaced pin if its successor is removed too early, and would accept a later update from it. */
async function forgetReplaced({ client }: Daemon): Promise<void> {
  await until('no replacement is pending', async () => (await Array.fromAsync(client.replacements())).length === 0)
  await Array.fromAsync(client.purgePins({ all: true }))
}

/** Leaves no pin behind, so that each case can be repeated alone. */
async function outcomeOf(port: number, { before }: Case, call: Call): Promise<Outcome> {
  for (const step of before) await must(port, step)
  const { body, error } = await send(port, call)
  const pins = await pinsOf(port)
  await unpin(port, pins)
  if (call.command === 'pin/update' && peersByPort.has(port)) await forgetReplaced(peersByPort.get(port)!)
  if (error !== undefined) return { error, pins }
  return { result: orUndefined(() => resultOf(call, body)) ?? `unreadable: ${body}`, pins }
}

function report(heading: string, { before, call }: Case, outcomes: Readonly<Record<string, Outcome>>): string {
  const shown = (value: unknown): string =>
    inspect(value, { depth: 8, breakLength: Number.POSITIVE_INFINITY, compact: true })
  return [
    heading,
    ...before.map((step) => `  after ${urlOf(step)}`),
    `  POST  ${urlOf(call)} ${inspect(call.parts ?? '', { maxStringLength: 200, breakLength: 9999, compact: true })}`,
    ...Object.entries(outcomes).map(([whose, outcome]) => `  ${whose.padEnd(8)} ${shown(outcome)}`)
  ].join('\n')
}

describe('the proxy answers as Kubo does, and leaves the same pins', { skip: withoutKubo }, () => {
  const running: { remove(): Promise<void> }[] = []
  let kubo: number
  let embedded: number
  let connected: number
  let content: Content

  async function startKubo(): Promise<Kubo> {
    const node = await Kubo.init()
    running.push(node)
    return node.start()
  }

  async function startPeer(node?: Kubo): Promise<number> {
    const port = await freePort()
    const env = {
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      ...(node && { CLUSTER_IPFSPROXY_NODEMULTIADDRESS: node.api })
    }
    const daemon = await Daemon.init({ name: 'peer', env, initArgs: node ? ['--ipfs', node.api] : [] })
    running.push(daemon)
    peersByPort.set(port, daemon)
    await daemon.start().ready()
    return port
  }

  before(async () => {
    kubo = portOf((await startKubo()).api)
    embedded = await startPeer()
    connected = await startPeer(await startKubo())
    await unpin(kubo, await pinsOf(kubo))
    content = await makeContent(kubo, [embedded, connected])
  })
  after(() => Promise.all(running.map((node) => node.remove())))

  /** @returns the outcomes if the proxy's is neither Kubo's nor the one that the differences expect */
  async function mismatch(
    generated: Case,
    port: number,
    differences: readonly Difference[] = DIFFERENCES
  ): Promise<Record<string, Outcome> | undefined> {
    const askKubo = (one: Case): Promise<Outcome> => outcomeOf(kubo, one, one.callOfKubo ?? one.call)
    const [theirs, proxy] = await Promise.all([askKubo(generated), outcomeOf(port, generated, generated.call)])
    if (agree(theirs, proxy)) return undefined
    const expected = await expectedOutcome(differences, generated, theirs, {
      proxy,
      usesKubo: port === connected,
      askKubo
    })
    return agree(expected, proxy) ? undefined : { Kubo: theirs, expected, proxy }
  }

  async function compare(command: string, proxy: number, count: number): Promise<void> {
    const names = ONLY === undefined ? Array.from({ length: count }, (_, at) => `${command}:${at}`) : [ONLY]
    const reports: string[] = []
    const cases = names.map((name) => ({ seed: SEED, name }))
    for (const [seed, kept] of ONLY === undefined ? Object.entries(KEPT) : [])
      for (const name of kept) if (name.startsWith(`${command}:`)) cases.push({ seed: Number(seed), name })
    for (const { seed, name } of cases) {
      const generated = generate(command, new Random(crc32(`${seed} ${name}`)), content)
      const outcomes = await mismatch(generated, proxy)
      if (outcomes !== undefined)
        reports.push(report(`QUORATE_SEED=${seed} QUORATE_CASE=${name} npm test -- kubo/commands`, generated, outcomes))
    }
    if (reports.length > 0) assert.fail(`${reports.length} of ${cases.length} cases differ:\n${reports.join('\n')}`)
  }

  for (const difference of ONLY === undefined ? DIFFERENCES : []) {
    it(`except: ${difference.reason}`, async () => {
      const example = difference.example(content.named)
      const outcomes = await mismatch(example, embedded)
      if (outcomes !== undefined) assert.fail(report('The example has another outcome:', example, outcomes))
      const others = DIFFERENCES.filter((other) => other !== difference)
      assert.ok(
        await mismatch(example, embedded, others),
        'The example passes without this entry. Remove the entry, or give it an example that needs it'
      )
    })
  }

  it("for add --to-files, which changes Kubo's own files if Kubo is the connector", async () => {
    const add = { command: 'add', parts: [{ path: 'é +', content: 'linked' }], options: { 'to-files': '/' } }
    await must(connected, add)
    assert.equal(String(await must(connected, { command: 'files/read', args: ['/é +'] })), 'linked')
    await assert.rejects(must(connected, add), /already has entry/)
    const pins = await pinsOf(connected)
    await unpin(connected, pins)
    assert.equal(pins.length, 1)
  })

  for (const [command, { weight = 1 }] of Object.entries(COMMANDS)) {
    if (ONLY !== undefined && !ONLY.startsWith(`${command}:`)) continue
    it(`for ${command}`, () => compare(command, embedded, CASES * weight))
    if (OF_CLUSTER.includes(command))
      it(`for ${command}, with Kubo as the connector`, () => compare(command, connected, Math.ceil(CASES / 3) * weight))
  }

  // This comes last, because it leaves the pins of a tree behind.
  it('for generated DAGs that no importer would write, on every path that reads or edits them', async () => {
    const { client } = peersByPort.get(embedded)!
    for (let round = 0; round < CASES / 3; round++) {
      const random = new Random(crc32(`${SEED} odd ${round}`))
      const { root, files, car } = oddFolder(random)
      const ask = async (command: string, args: string[], options = {}, port = embedded) =>
        String(await must(port, { command, args, options }))
      for (const port of [kubo, embedded])
        await must(port, {
          command: 'dag/import',
          parts: [{ path: '', content: car }],
          options: { 'pin-roots': 'false' }
        })
      const input = await must(embedded, { command: 'get', args: [root] })
      assert.equal(String(execFileSync('tar', ['-xO'], { input })), files.map((file) => file.content).join(''))
      await ask('files/cp', [`/ipfs/${root}`, '/odd'])
      for (const { name, content: text } of files) {
        const path = `/ipfs/${root}/${name}`
        const range = { offset: String(text.length >> 1), length: String(random.pick([1, 5, 400])) }
        assert.equal(await ask('cat', [path], {}, kubo), text)
        assert.equal(await ask('cat', [path], range), await ask('cat', [path], range, kubo))
        assert.deepEqual(
          JSON.parse(await ask('files/stat', [path])),
          JSON.parse(await ask('files/stat', [path], {}, kubo))
        )
        assert.equal(String(Buffer.concat(await Array.fromAsync(client.content.read(path)))), text)
        const parts = [{ path: '', content: '!' }]
        await must(embedded, { command: 'files/write', args: [`/odd/${name}`], options: { offset: '1' }, parts })
        assert.equal(await ask('files/read', [`/odd/${name}`]), `<!${text.slice(2)}`)
      }
      await ask('files/rm', ['/odd'], { recursive: 'true' })
    }
  })
})
