/** The daemons that a sequence runs on, and what they say about their pins. */

import { createClient, type Pin, type QuorateClient, type TrackerStatus } from '@quorate/client'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import { secret } from '../e2e/support/daemon.ts'
import { SetupError } from '../e2e/support/setup-error.ts'
import { Peer } from './peer.ts'
import type { Args } from './script.ts'

/** The options of the step `cluster`, with the values to draw from. Without options, it is one peer with the default settings. */
export const SETUP: Readonly<Record<string, readonly (string | undefined)[]>> = {
  peers: [undefined, undefined, undefined, '2', '2', '2', '3'],
  disks: [undefined, '2', '2'],
  'keep-removed': [undefined, 'yes', 'yes'],
  'quick-repin': [undefined, 'yes']
}

export interface ShownPin extends Pin {
  readonly statuses: ReadonlyMap<Peer, TrackerStatus | undefined>
}

export class Cluster {
  readonly setup: Args
  /** The members. */
  readonly peers: Peer[] = []
  /** Whether it has leftovers or has failed, so that no further sequence may run on it. */
  isUsedUp = false
  /** Whether the manual allows a peer to keep blocks that nobody needs. */
  mayKeepGarbage = false
  /** How long a request takes on this machine at the moment, roughly. */
  stepMs = 400
  /** Grows whenever a peer forms a new cluster. */
  generation = 0
  readonly #all: Peer[] = []
  #joins = 0
  readonly #secret = secret()

  constructor(setup: Args) {
    this.setup = setup
  }

  /** Starts peers until there are as many as the setup has. */
  async start(): Promise<void> {
    try {
      if (this.peers.length === 0) await this.join()
      const joins = await Promise.allSettled(Array.from({ length: this.missingPeers }, () => this.join()))
      for (const join of joins) if (join.status === 'rejected') throw join.reason
    } catch (error) {
      throw new SetupError(error)
    }
  }

  /** Starts a new peer. If there is no member, it forms a new cluster. */
  async join(disks: number | readonly string[] = Number(this.setup.disks ?? 0)): Promise<void> {
    const settings = {
      CLUSTER_SECRET: this.#secret,
      CLUSTER_STATESYNCINTERVAL: '300ms',
      CLUSTER_PINRECOVERINTERVAL: '2s',
      CLUSTER_KEEPREMOVED: this.setup['keep-removed'] ? '1h' : '0s',
      CLUSTER_REPINGRACEPERIOD: this.setup['quick-repin'] ? '1s' : '5m'
    }
    if (this.peers.length === 0) this.generation++
    const peer = await Peer.init(`peer${++this.#joins}`, settings, disks)
    this.#all.push(peer)
    await peer.daemon.start(this.running.slice(0, 1).flatMap(({ daemon }) => ['--bootstrap', daemon.address])).ready()
    this.peers.push(peer)
    this.peers.sort((one, other) => one.daemon.name.localeCompare(other.daemon.name, 'en', { numeric: true }))
  }

  /** Brings back the missing disks, and starts the members that are down. */
  async mend(): Promise<void> {
    for (const peer of this.peers) {
      await peer.mount()
      if (!peer.isRunning) await peer.daemon.start().ready()
    }
  }

  /** Kills a peer that is no member any more. */
  async forget(peer: Peer): Promise<void> {
    this.peers.splice(this.peers.indexOf(peer), 1)
    await peer.daemon.stop('SIGKILL')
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
    return pins.map((pin) => ({
      ...pin,
      statuses: new Map(this.peers.map((peer) => [peer, infos.get(pin.cid)?.[peer.daemon.id]?.status]))
    }))
  }

  get logs(): string {
    return this.#all.map(({ daemon }) => `--- ${daemon.name} ${daemon.id}\n${daemon.log}`).join('\n')
  }

  async remove(): Promise<void> {
    await Promise.all(this.#all.map(({ daemon }) => daemon.stop('SIGKILL')))
    for (const peer of this.#all) await peer.remove()
  }
}
