/**
 * Whether strangers still reach a peer after the servers have had time to forget its address. Four peers announce 10,000 CIDs each, in one lab and
 * in real time. Two of them must stay reachable. The other two lack the upkeep of addresses, and show that the run can fail.
 */

import { randomInt, randomUUID } from 'node:crypto'
import { EventEmitter, on } from 'node:events'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Lock } from '@quorate/base'
import { CID } from 'multiformats/cid'
import { type Programs, until } from '../../e2e/support/daemon.ts'
import { buildWith } from '../../model/bugs/plant.ts'
import type { Lab, LabPeer } from '../lab.ts'
import { FETCH_LIMIT_MS } from '../strangers.ts'
import { cpuMsOn, type PartInit, type Row, seconds, writeFiles } from './part.ts'

const SWITCH_OFF = {
  file: 'packages/ipfs/src/embedded/routing/address-upkeep.ts',
  text: 'await dht.publishAddresses(signal).catch(() => false)',
  replacement: 'false'
}
const RESOLVED_PART = 0.99
const IDLE_PERCENT = 5

interface Sizes {
  readonly files: number
  readonly resolved: number
  readonly fetched: number
  readonly minuteMs: number
}

export async function* afterAnHour(lab: Lab, { short }: PartInit): AsyncIterable<Row> {
  const sizes: Sizes = short
    ? { files: 200, resolved: 5, fetched: 1, minuteMs: 1_000 }
    : { files: 10_000, resolved: 100, fetched: 5, minuteMs: 60_000 }
  const planted = buildWith(SWITCH_OFF)
  const program = (name: string): string[] => [process.execPath, join(planted, `quorate-${name}.js`)]
  const withoutUpkeep = { service: program('service'), ctl: program('ctl') }
  const rows = new EventEmitter()
  // No server forgets anything in a short run, so it judges nothing.
  const report = (row: Row): void => void rows.emit('row', short ? { text: row.text } : row)
  // Announcing takes a whole processor, so the peers do it one after the other.
  const turns = new Lock()
  const start = (name: string, programs?: Programs): Promise<Provider> =>
    turns.run(() => Provider.start(lab, { name, programs, sizes, report }))
  const lives = [
    async () => stay(await start('stays')),
    async () => move(await start('moves')),
    async () => fail(await start('control', withoutUpkeep)),
    async () => beReported(await start('off', withoutUpkeep))
  ]
  const incoming = on(rows, 'row', { close: ['end'] })
  const ended = Promise.allSettled(lives.map((life) => life())).finally(() => rows.emit('end'))
  for await (const [row] of incoming) yield row as Row
  for (const result of await ended) if (result.status === 'rejected') throw result.reason
}

async function stay(provider: Provider): Promise<void> {
  for (const minute of [5, 20]) await provider.tryAt(minute, true)
  await provider.untilMinute(30)
  const [usedMs, startMs] = [await cpuMsOn(provider.peer.host), performance.now()]
  await provider.untilMinute(60)
  const ms = performance.now() - startMs
  const percent = (100 * ((await cpuMsOn(provider.peer.host)) - usedMs)) / ms
  provider.report(`idle: ${percent.toFixed(1)} % of a core for ${seconds(ms)}`, percent < IDLE_PERCENT)
  await provider.tryAt(60, true)
}

async function move(provider: Provider): Promise<void> {
  await provider.untilMinute(10)
  await provider.move()
  await provider.tryAt(20, true)
  await provider.peer.host.daemon.stop('SIGKILL')
}

async function fail(provider: Provider): Promise<void> {
  await provider.tryAt(20, false)
  await provider.peer.host.daemon.stop('SIGKILL')
}

async function beReported(provider: Provider): Promise<void> {
  // A server forgets the address after 15 minutes, and the next check follows within three.
  await provider.untilMinute(25)
  const { host } = provider.peer
  const line = await provider.doctorLine()
  const detail = /only \d+ of .*/.exec(await host.run('quorate-ctl workers'))?.[0]
  provider.report(`doctor: ${line}; workers: ${detail}`, /fails to announce/.test(line) && detail !== undefined)
  await host.daemon.stop('SIGKILL')
}

interface ProviderInit {
  readonly name: string
  readonly programs: Programs | undefined
  readonly sizes: Sizes
  readonly report: (row: Row) => void
}

/** A peer that has announced a folder of small files. */
class Provider {
  readonly peer: LabPeer
  readonly #lab: Lab
  readonly #init: ProviderInit
  /** The files that no stranger has asked for yet, by CID. */
  readonly #unused: Map<string, string>
  readonly #addresses: string[]
  #sinceMs = performance.now()

  private constructor(lab: Lab, init: ProviderInit, peer: LabPeer, files: Map<string, string>) {
    this.#lab = lab
    this.#init = init
    this.peer = peer
    this.#unused = files
    this.#addresses = [peer.address]
  }

  /** Resolves when the servers have as many records as there are files. The minutes count from then. */
  static async start(lab: Lab, init: ProviderInit): Promise<Provider> {
    const { name, programs, sizes } = init
    const peer = await lab.peer(name, programs && { programs })
    await peer.start()
    await writeFiles(peer.host.file('content'), sizes.files, randomUUID)
    const added = await peer.host.run('quorate-ctl add -r content', { timeoutMs: 600_000 })
    const files = new Map([...added.matchAll(/^added (\S+) (content\/\S+)$/gm)].map(([, cid, path]) => [cid!, path!]))
    const startMs = performance.now()
    await until('all is announced', async () => (await lab.traffic(peer)).announcedKeys > sizes.files, 1_800_000, 1000)
    const provider = new Provider(lab, init, peer, files)
    provider.report(`announced ${files.size} files in ${seconds(performance.now() - startMs)}`)
    return provider
  }

  report(text: string, isMet?: boolean): void {
    this.#init.report({ text: `${this.#init.name}: ${text}`, ...(isMet !== undefined && { isMet }) })
  }

  untilMinute(minute: number): Promise<void> {
    return delay(Math.max(0, this.#sinceMs + minute * this.#init.sizes.minuteMs - performance.now()))
  }

  /** The minutes count from here. */
  async move(): Promise<void> {
    await this.peer.move()
    this.#addresses.push(this.peer.address)
    this.#sinceMs = performance.now()
    this.report('has a new address')
  }

  async doctorLine(): Promise<string> {
    const { stdout } = await this.peer.host.attempt('quorate-ctl doctor')
    return (/^\S+\s+public\s.*/m.exec(stdout)?.[0] ?? '').replace(/\s+/g, ' ')
  }

  /** Lets new clients resolve random files, and new Kubo daemons fetch some of them. */
  async tryAt(minute: number, isExpected: boolean): Promise<void> {
    await this.untilMinute(minute)
    const [lab, { name, sizes }] = [this.#lab, this.#init]
    const live = (await lab.neighboursOf(this.peer)).filter(({ kind }) => kind !== 'dead')
    const knowing = live.filter(({ multiaddrs }) => multiaddrs.includes(`/ip4/${this.peer.address}/tcp/4001`))
    const files = await this.#draw(sizes.resolved)
    const failures = Object.values(await lab.resolve(await lab.host(`${name}-${minute}`), [...files.keys()]))
    const fetches = [...files].slice(0, sizes.fetched).map(async ([cid, path], at) => {
      const kubo = await lab.kubo(`${name}-${minute}-${at}`)
      const command = `ipfs --timeout ${FETCH_LIMIT_MS}ms cat ${cid}`
      const { stdout } = await kubo.attempt(command, { timeoutMs: 2 * FETCH_LIMIT_MS })
      await kubo.daemon.stop('SIGKILL')
      return stdout === (await readFile(this.peer.host.file(path), 'utf8'))
    })
    const fetched = (await Promise.all(fetches)).filter(Boolean).length
    const resolved = files.size - failures.length
    // A reader may also meet a server that the peer has happened to ask lately. Only the closest ones make success certain.
    const isKnown = knowing.length >= live.length / 2
    const isReached = isKnown && resolved >= RESOLVED_PART * sizes.resolved && fetched === sizes.fetched
    const facts = [
      `${resolved} of ${files.size} resolved${failures.length > 0 ? ` (${failures[0]!.split('\n')[0]})` : ''}`,
      `Kubo fetched ${fetched} of ${sizes.fetched}`,
      `${knowing.length} of the ${live.length} live servers among the 20 closest know the address`,
      `doctor: ${await this.doctorLine()}`
    ]
    this.report(`minute ${minute}${isExpected ? '' : ', must fail'}: ${facts.join('; ')}`, isReached === isExpected)
  }

  /** Leaves out the files that the peer has looked up itself, because that has refreshed its address at their servers. */
  async #draw(count: number): Promise<Map<string, string>> {
    const checked = new Set(
      (await Promise.all(this.#addresses.map((address) => this.#lab.lookedUp({ address })))).flat()
    )
    const pool = [...this.#unused].filter(
      ([cid]) => !checked.has(Buffer.from(CID.parse(cid).multihash.bytes).toString('hex'))
    )
    const drawn = new Map(Array.from({ length: count }, () => pool.splice(randomInt(pool.length), 1)[0]!))
    for (const cid of drawn.keys()) this.#unused.delete(cid)
    return drawn
  }
}
