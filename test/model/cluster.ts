/** The daemons that a sequence runs on, and what they say about their pins. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient, type Pin, type QuorateClient, type TrackerStatus } from '@quorate/client'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import { secret, until } from '../e2e/support/daemon.ts'
import { SetupError } from '../e2e/support/setup-error.ts'
import { Mirror } from './mirror.ts'
import { Peer, QUICK_SETTINGS } from './peer.ts'
import type { Args } from './script.ts'

/**
 * The machines of the step `cluster`. Seeds take these layouts in turn, and four of five have several peers. Without options, it is one server.
 *
 * - `client`: one of the peers is a client.
 * - `fixed`: the servers have a fixed list of peers.
 * - `clock`: the clock of the last peer is wrong. That peer is a client, or one of three servers, so that the cluster's clock is right.
 * - `storing`: a further member only stores, and its copies do not count.
 * - `mirror`: a second datacenter mirrors this one.
 */
export const LAYOUTS: readonly string[] = [
  ['peers=3', 'peers=2', '', 'peers=3 clock=fast keep-removed', 'peers=2 client mirror'],
  ['peers=3 keep-removed', 'peers=2 client', 'mirror', 'peers=3 client fixed', 'peers=2 storing'],
  ['peers=3', 'peers=2 client clock=fast keep-removed', '', 'peers=3 clock=slow keep-removed', 'peers=2 fixed mirror'],
  ['peers=3 keep-removed', 'peers=2', 'fixed mirror', 'peers=2 client clock=slow keep-removed', 'peers=3 storing'],
  ['peers=3', 'peers=2 keep-removed', 'storing', 'peers=3 clock=fast keep-removed', 'peers=2 mirror']
].flat()

/** The other options of the step `cluster`, with the values to draw from. */
export const SETTINGS: Readonly<Record<string, readonly (string | undefined)[]>> = {
  disks: [undefined, '2', '2'],
  'keep-removed': [undefined, 'yes', 'yes', 'yes'],
  'quick-repin': [undefined, 'yes']
}

/** More than `keep_removed`, and than the latest expiry. */
const SKEW_MS = 3 * 3_600_000

/** The root of a tree without files. */
export const EMPTY_FOLDER = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

export interface ShownPin extends Pin {
  readonly statuses: ReadonlyMap<Peer, TrackerStatus | undefined>
}

export class Cluster {
  readonly setup: Args
  /** The members. */
  readonly peers: Peer[] = []
  /** Whether it has leftovers or has failed, so that no further sequence may run on it. */
  isUsedUp = false
  /** Whether a peer may have unexplained pins, which only an operator releases. */
  mayKeepGarbage = false
  /** How long a request takes on this machine at the moment, roughly. */
  stepMs = 400
  /** Whether `pins` has last left out the pin of the empty folder, which is the root of a tree that was emptied. */
  hasEmptyRoot = false
  /** Grows whenever a peer forms a new cluster. */
  generation = 0
  /** The second datacenter. */
  mirror: Mirror | undefined
  /** It is not among `peers`, because nothing that the model demands may depend on it. */
  storing: Peer | undefined
  readonly #all: Peer[] = []
  #joins = 0
  readonly #secret = secret()

  constructor(setup: Args) {
    this.setup = setup
  }

  /** Starts peers until there are as many as the setup has. */
  async start(): Promise<void> {
    try {
      if (this.setup.mirror) this.mirror ??= await Mirror.start()
      if (this.peers.length === 0) await (this.setup.fixed ? this.#foundByList() : this.join())
      const joins = Array.from({ length: this.missingPeers }, (_, at) =>
        this.join(undefined, at === this.missingPeers - 1 && this.#lacksClient)
      )
      await allEnded(joins)
      if (this.setup.storing && this.storing === undefined) {
        const peer = await this.#init([], 'storing', 'storing')
        await this.#admit(peer, '--store-only')
        await peer.start('--bootstrap', this.servers[0]!.daemon.address)
        this.storing = peer
      }
      // A peer that has just joined refuses pins until it has the metrics of the others.
      for (const { daemon } of this.servers)
        await until('all metrics have arrived', async () => {
          const known = (await daemon.client.metrics('freespace')).map(({ peer }) => peer)
          return this.peers.every((peer) => known.includes(peer.daemon.id))
        })
    } catch (error) {
      throw new SetupError(error)
    }
  }

  /**
   * Starts a new peer. If there is no member, it forms a new cluster.
   *
   * @param isClient - `flag` if only `--client` at its first start makes it a client, and not its settings
   */
  async join(disks?: readonly string[], isClient: boolean | 'flag' = false, name?: string): Promise<void> {
    if (this.peers.length === 0) await this.#beginGeneration()
    const peer = await this.#init(disks, isClient ? 'client' : 'server', name)
    if (this.storing !== undefined) await this.#admit(peer)
    const servers = this.running.filter((other) => !other.isClient)
    if (isClient === 'flag') await peer.configure('cluster.role', undefined)
    const flags = isClient === 'flag' ? ['--client'] : []
    await peer.start(...flags, ...servers.slice(0, 1).flatMap(({ daemon }) => ['--bootstrap', daemon.address]))
    this.#enter(peer)
    // A storing member has no gossip. It would be cut off if its servers were removed before it has heard of the new one.
    if (this.storing !== undefined && !isClient) await this.untilKnown(peer, [this.storing])
  }

  /** Waits until the running clients and storing members among `members` have noted the address of a server. */
  async untilKnown({ daemon: server }: Peer, members = this.members): Promise<void> {
    for (const { daemon } of members.filter((peer) => peer.isRunning && (peer.isClient || peer === this.storing)))
      await until(`${daemon.name} knows ${server.name}`, async () =>
        (await readFile(join(daemon.folder, 'client.json'), 'utf8')).includes(server.address)
      )
  }

  /** Lets a member of the old cluster join the recovered server. */
  async rejoin(peer: Peer, recovered: Peer): Promise<void> {
    if (this.storing !== undefined) await this.#admit(peer, ...(peer === this.storing ? ['--store-only'] : []))
    await peer.start('--bootstrap', recovered.daemon.address)
  }

  async #beginGeneration(): Promise<void> {
    this.generation++
    await this.storing?.daemon.stop('SIGKILL')
    this.storing = undefined
  }

  /** With a storing member, the secret is not enough to join. */
  async #admit({ daemon }: Peer, ...flags: string[]): Promise<void> {
    const invite = () => this.running[0]!.daemon.ctl('peers', 'invite', '--peer', daemon.id, ...flags)
    await until(`${daemon.name} is admitted`, async () => (await invite()).code === 0)
  }

  /** Replaces all servers by empty machines, as `docs/operate/after-total-loss.md` describes. The caller takes care of the clients. */
  async rebuildServers(): Promise<void> {
    const servers = this.peers.splice(0).filter(({ isClient }) => !isClient)
    await Promise.all(servers.map((peer) => (this.setup.fixed ? peer.wipe() : peer.daemon.stop('SIGKILL'))))
    await (this.setup.fixed ? this.#foundByList(servers) : this.join()).catch((error: unknown) => {
      throw new SetupError(error)
    })
  }

  /** @param servers - by default new ones */
  async #foundByList(servers: Peer[] = []): Promise<void> {
    const count = Number(this.setup.peers ?? 1) - Number(this.#lacksClient)
    if (servers.length === 0) servers.push(...(await Promise.all(Array.from({ length: count }, () => this.#init()))))
    await this.#beginGeneration()
    for (const peer of servers) await peer.listPeers(servers)
    await allEnded(servers.map((peer) => peer.start()))
    for (const peer of servers) this.#enter(peer)
  }

  async #init(disks?: readonly string[], role = 'server', name?: string): Promise<Peer> {
    const { setup } = this
    const number = ++this.#joins
    const settings = {
      ...QUICK_SETTINGS,
      CLUSTER_SECRET: this.#secret,
      CLUSTER_KEEPREMOVED: setup['keep-removed'] ? '1h' : '0s',
      CLUSTER_REPINGRACEPERIOD: setup['quick-repin'] ? '1s' : '5m',
      ...(role === 'server' ? await this.mirror?.settingsOfSource() : { CLUSTER_ROLE: role })
    }
    const peer = await Peer.init(name ?? `peer${number}`, settings, disks ?? Number(setup.disks ?? 0))
    if (setup.clock && (setup.client ? role === 'client' : number % 3 === 0))
      peer.skewMs = setup.clock === 'slow' ? -SKEW_MS : SKEW_MS
    this.#all.push(peer)
    return peer
  }

  #enter(peer: Peer): void {
    this.peers.push(peer)
    this.peers.sort((one, other) => one.daemon.name.localeCompare(other.daemon.name, 'en', { numeric: true }))
  }

  get #lacksClient(): boolean {
    return this.setup.client !== undefined && this.servers.length === this.peers.length
  }

  /** The peers, and the storing member. */
  get members(): Peer[] {
    return [...this.peers, ...(this.storing ? [this.storing] : [])]
  }

  get servers(): Peer[] {
    return this.peers.filter(({ isClient }) => !isClient)
  }

  /** Whether the cluster's clock is right only as long as it has these servers. */
  get hasSkewedServer(): boolean {
    return this.servers.some(({ skewMs }) => skewMs !== 0)
  }

  /** Brings back the missing disks, and starts the members that are down. */
  async mend(): Promise<void> {
    for (const peer of this.peers) {
      await peer.mount()
      if (!peer.isRunning) await peer.start()
    }
  }

  /** Kills a peer that is no member any more. */
  async forget(peer: Peer): Promise<void> {
    this.peers.splice(this.peers.indexOf(peer), 1)
    await peer.daemon.stop('SIGKILL')
  }

  get hasLostMachine(): boolean {
    return this.#all.length > this.members.length
  }

  get missingPeers(): number {
    return Number(this.setup.peers ?? 1) - this.peers.length
  }

  get running(): Peer[] {
    return this.peers.filter(({ isRunning }) => isRunning)
  }

  /** The peers that can get new pins. */
  get takers(): Peer[] {
    return this.running.filter(({ isDrained }) => !isDrained)
  }

  /** Whether all members run with all their disks. */
  get isWhole(): boolean {
    return this.peers.every(({ isRunning, missingDisk }) => isRunning && missingDisk === undefined)
  }

  /** A member by its number in a script. Numbers begin with 1, and wrap around. */
  peer(number = '1', among = this.peers): Peer {
    return among[(Number(number) - 1) % among.length]!
  }

  /** The API of a running member. @param owner - acts as that owner */
  client(number?: string, owner?: string): QuorateClient {
    // A collection waits half a minute for each block that a pin has lost.
    return createClient({
      baseUrl: this.peer(number, this.running).daemon.api,
      timeoutMs: 300_000,
      ...(owner && { owner })
    })
  }

  /** The pinset with the status of each copy, after all running members have applied each acknowledged write. */
  async pins(): Promise<ShownPin[]> {
    const [pins = []] = await Promise.all(
      this.running.map(({ daemon }) => collect(daemon.client.allocations({ consistency: 'linearizable' })))
    )
    const infos = new Map((await collect(this.client().statusAll())).map(({ cid, peerMap }) => [cid, peerMap]))
    const withContent = pins.filter(({ cid }) => cid !== EMPTY_FOLDER)
    this.hasEmptyRoot = withContent.length < pins.length
    return withContent.map((pin) => ({
      ...pin,
      statuses: new Map(this.peers.map((peer) => [peer, infos.get(pin.cid)?.[peer.daemon.id]?.status]))
    }))
  }

  get #machines(): Peer[] {
    return [...this.#all, ...(this.mirror ? [this.mirror.peer] : [])]
  }

  get failedCheck(): string | undefined {
    return this.#machines.map(({ daemon }) => daemon.failedCheck).find(Boolean)
  }

  get logs(): string {
    return this.#machines.map(({ daemon }) => `--- ${daemon.name} ${daemon.id}\n${daemon.log}`).join('\n')
  }

  async remove(): Promise<void> {
    await Promise.all(this.#machines.map(({ daemon }) => daemon.stop('SIGKILL')))
    for (const peer of this.#machines) await peer.remove()
  }
}

/** Unlike `Promise.all`, it leaves no start running after a failure. */
async function allEnded(starts: readonly Promise<void>[]): Promise<void> {
  for (const start of await Promise.allSettled(starts)) if (start.status === 'rejected') throw start.reason
}
