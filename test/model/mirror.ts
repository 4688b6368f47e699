/** The second datacenter: one server that mirrors the tested cluster, and the copies that the manual promises there. `mirroring.ts` judges it. */

import { freePort, secret } from '../e2e/support/daemon.ts'
import type { Entry } from './model.ts'
import { Peer, QUICK_SETTINGS } from './peer.ts'

/** The name of the pins that both rules select. */
export const GOLD = 'gold'

/** At most one of these is removed at a time. */
export const RULES = { all: { from: 'dc1' }, gold: { from: 'dc1', name: GOLD } }

export type Rule = keyof typeof RULES

/** A copy that the mirror has had in full, and must keep. */
export interface Copy {
  readonly extent: number
  readonly expiresAtMs: number
  /** The name of its pin in the source. */
  readonly name: string
  /** Its source has been set up again without the pin. */
  readonly isOrphan: boolean
  /** The version that has replaced its pin in the source. */
  readonly successor?: Entry | undefined
}

const listenAt = (port: number) => ({ CLUSTER_WAN_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` })

export class Mirror {
  readonly peer: Peer
  readonly copies = new Map<Entry, Copy>()
  /** The replaced versions that the source has released, with their successors. The mirror drops one only after it has the successor. */
  readonly outdated = new Map<Entry, Entry>()
  /** What the operators of the second datacenter have pinned there themselves. */
  readonly own = new Set<Entry>()
  /** The entries whose copies the manual allows to stay after their pins, because of a rebuild or a removed rule. */
  readonly mayStay = new Set<Entry>()
  /** Whether that applies to all entries, because the mirror has not yet followed the source since. */
  mayKeepAll = false
  removedRule: Rule | undefined
  readonly #port: number
  readonly #secret: string

  private constructor(peer: Peer, port: number, wideAreaSecret: string) {
    this.peer = peer
    this.#port = port
    this.#secret = wideAreaSecret
  }

  static async start(): Promise<Mirror> {
    const [port, wideAreaSecret] = [await freePort(), secret()]
    const settings = {
      ...QUICK_SETTINGS,
      ...listenAt(port),
      CLUSTER_SECRET: secret(),
      CLUSTER_DATACENTER: 'dc2',
      CLUSTER_WAN_SECRET: wideAreaSecret,
      // Otherwise the source could hide a loss by fetching from its mirror.
      CLUSTER_WAN_MAYREAD: 'nobody',
      CLUSTER_WAN_MAYPIN: 'nobody'
    }
    const mirror = new Mirror(await Peer.init('mirror', settings, 0), port, wideAreaSecret)
    await mirror.restart().catch(async (error: unknown) => {
      await mirror.peer.remove()
      throw error
    })
    return mirror
  }

  /** The settings with which a server of the tested cluster finds the mirror. */
  async settingsOfSource(): Promise<NodeJS.ProcessEnv> {
    return {
      ...listenAt(await freePort()),
      CLUSTER_WAN_SECRET: this.#secret,
      CLUSTER_WAN_RETRYJOIN: `127.0.0.1:${this.#port}`,
      CLUSTER_WAN_RETRYINTERVAL: '1s'
    }
  }

  /** Also starts it if it is down. */
  async restart(): Promise<void> {
    await this.peer.daemon.stop()
    const rules = Object.entries(RULES).flatMap(([name, rule]) => (name === this.removedRule ? [] : [rule]))
    await this.peer.configure('cluster.mirrors', rules)
    await this.peer.start()
  }

  noteReplacement(old: Entry, successor: Entry): void {
    const copy = this.copies.get(old)
    // The source has had this pin, if only within the step, so its copy is no orphan any more.
    if (copy !== undefined) this.copies.set(old, { ...copy, successor, isOrphan: false })
  }

  /** The source has lost its pins. */
  orphan(): void {
    for (const [entry, copy] of this.copies) this.copies.set(entry, { ...copy, isOrphan: true })
    this.outdated.clear()
    this.mayKeepAll = true
  }
}
