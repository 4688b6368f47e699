/**
 * The third phase of some runs: the group has recovered, and the links of one voter begin to lose large packets. The
 * others are a majority, so large writes must keep succeeding. Called by `simulate.ts`; a failure is a violation named
 * `liveness`.
 *
 * As with TCP, a connection stalls at its first large message, and is replaced after a while.
 */

import type { Message } from '../../../raft/src/core/messages.ts'
import type { Network } from '../network.ts'
import type { Prng } from '../prng.ts'
import { Violation } from '../violation.ts'
import type { SimActor, Stage } from './actor.ts'
import { TraceCode } from './history.ts'
import type { Workload } from './workload.ts'

const LARGE_BYTES = 1400
const WRITE_EVERY_US = 1_000_000
/** With one write a second, this is long enough for a leader to hand over to a voter of higher priority. */
const WANTED_WRITES = 12
/** The longest time without an acknowledged write. Timeouts that adapted to the earlier faults may still be 30 s. */
const PATIENCE_US = 180_000_000

const isLarge = (message: Message): boolean =>
  message.type === 'append-entries-request' && message.entries.some(({ record }) => record.length > LARGE_BYTES)

export class NarrowLinkPhase {
  over = false
  readonly #c: Stage & { readonly network: Network<Message> }
  readonly #workload: Workload
  readonly #prng: Prng
  #acknowledged = 0
  #progressUs = 0

  constructor(stage: Stage & { readonly network: Network<Message> }, workload: Workload, prng: Prng) {
    this.#c = stage
    this.#workload = workload
    this.#prng = prng
  }

  begin(): void {
    const { world, network, nodes, profile, history } = this.#c
    const leader = this.#leaders()[0]
    const voters = nodes.filter(({ id }) => leader?.status()?.config.voters.includes(id))
    if (leader === undefined || voters.length < 3) {
      this.over = true
      return
    }
    const bad = this.#prng.below(4) === 0 ? this.#prng.pick(voters) : leader
    const direction = this.#prng.pick(['out', 'in', 'both', 'both'])
    const silenceUs = 1000 * (profile.core.leaderSilenceMs ?? profile.core.electionTimeoutMs)
    const meanStallUs = this.#prng.logUniform(silenceUs / 10, 2 * silenceUs)
    history.note(TraceCode.phase, bad.slot, 3, 0, `the links of ${bad.id} lose large packets: ${direction}`)
    network.stallsAt = (from, to, message) => {
      const isNarrow = (from === bad.slot && direction !== 'in') || (to === bad.slot && direction !== 'out')
      if (!isNarrow || !isLarge(message)) return false
      world.after(this.#prng.between(meanStallUs >> 1, meanStallUs + (meanStallUs >> 1)), () => this.#replace(from, to))
      return true
    }
    this.#progressUs = world.nowUs
    this.#write(bad)
  }

  #leaders(): SimActor[] {
    return this.#c.nodes.filter((node) => node.status()?.role === 'leader')
  }

  #replace(from: number, to: number): void {
    const { network, nodes, profile } = this.#c
    network.reconnect(from, to)
    if (!profile.network.hints) return
    const [sender, receiver] = [nodes[from], nodes[to]] as [SimActor, SimActor]
    for (const up of [false, true]) {
      sender.peerHint(sender.boot, receiver.id, up)
      receiver.peerHint(receiver.boot, sender.id, up)
    }
  }

  #write(bad: SimActor): void {
    const { world } = this.#c
    if (world.nowUs - this.#progressUs > PATIENCE_US) {
      const leaders = this.#leaders().map(({ id }) => id)
      throw new Violation(
        'liveness',
        `only the links of ${bad.id} lose large packets, and no large write has succeeded for ${PATIENCE_US / 1e6} s; the leader is ${leaders.join(' or ') || 'nobody'}`
      )
    }
    for (const leader of this.#leaders()) {
      this.#workload.write(leader, [LARGE_BYTES], ({ type }) => {
        if (type !== 'acknowledged') return
        this.#progressUs = world.nowUs
        if (++this.#acknowledged >= WANTED_WRITES) this.over = true
      })
    }
    world.after(WRITE_EVERY_US, () => this.#write(bad))
  }
}
