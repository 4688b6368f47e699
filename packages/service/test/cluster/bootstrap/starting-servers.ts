/**
 * Servers that start without a cluster, in virtual time: the real gossip, and the real decisions of `bootstrap-expect-plan.ts` and `bootstrap-expect.ts`. What a server writes to disk
 * outlives its process. Messages between the servers are delayed and lost. `starts.scaled.sim.ts` adds faults, and checks what comes of them.
 */

import type { Member } from '../../../../gossip/src/index.ts'
import { GossipGroup, type NodeInit } from '../../../../simulator/src/gossip/group.ts'
import type { Prng } from '../../../../simulator/src/prng.ts'
import { type Answer, decide, drop } from '../../../src/cluster/bootstrap/bootstrap-expect.ts'
import { nextStep, opinionOf } from '../../../src/cluster/bootstrap/bootstrap-expect-plan.ts'
import { ClusterFilter } from '../../../src/cluster/members/cluster-filter.ts'
import { type KnownServer, knownServer, serverTags } from '../../../src/cluster/members/server-tags.ts'
import type { BootstrapPromise, Proposal } from '../../../src/node/data-folder/group-file.ts'
import { silent } from '../consensus/fakes.ts'

const LOOK_MS = 100
const CALL_TIMEOUT_MS = 3_000
/** `--retry-interval`. */
const RETRY_JOIN_MS = 2_000

export interface ServerInit extends NodeInit {
  /** `--bootstrap-expect`; 0 without it. */
  readonly expect: number
  /** `--bootstrap-single`. */
  readonly isSingle?: boolean
}

interface Server {
  readonly id: string
  readonly name: string
  expect: number
  readonly isSingle: boolean
  /** `raft/promise.json` */
  promise: BootstrapPromise
  /** `raft/group.json` */
  clusterId: string | undefined
  filter: ClusterFilter
}

type Reply = { readonly answer: Answer; readonly round: number }

export class StartingServers {
  readonly group: GossipGroup
  /** All clusters that were ever formed, with their first members. */
  readonly clusters = new Map<string, readonly string[]>()
  readonly #servers: Server[] = []
  readonly #prng: Prng
  /** Share of the requests that are lost, in millionths. */
  #loss: number

  constructor(prng: Prng, loss: number) {
    this.#prng = prng
    this.#loss = loss
    const refusalOf = (observer: number, member: Member): string | undefined =>
      this.#servers[observer]?.filter.refusal(member)
    this.group = new GossipGroup({ seed: prng.u32(), size: 0, loss, refusalOf })
  }

  get count(): number {
    return this.#servers.length
  }

  clusterOf(index: number): string | undefined {
    return this.#servers[index]!.clusterId
  }

  /** Starts a server that knows no other one. @returns its index */
  start(init: ServerInit): number {
    const index = this.group.add(init)
    const id = init.peerId ?? `peer-${index}`
    const server: Server = {
      id,
      name: init.name ?? id,
      expect: init.expect,
      isSingle: init.isSingle ?? false,
      promise: { round: 0 },
      clusterId: undefined,
      filter: new ClusterFilter('dc1', silent)
    }
    this.#servers.push(server)
    this.#run(index)
    return index
  }

  /** Starts a server again after `group.kill`. */
  restart(index: number, { expect, address }: { expect?: number; address?: string } = {}): void {
    const server = this.#servers[index]!
    server.expect = expect ?? server.expect
    this.group.restart(index, address)
    this.#run(index)
  }

  /** Ends partitions and losses. */
  heal(): void {
    this.#loss = 0
    this.group.heal()
  }

  /** Whether all these servers run, and are in one cluster. */
  areTogether(indexes: readonly number[]): boolean {
    const [first] = indexes
    const clusterId = this.clusterOf(first!)
    return clusterId !== undefined && indexes.every((index) => this.clusterOf(index) === clusterId)
  }

  #run(index: number): void {
    const server = this.#servers[index]!
    server.filter = new ClusterFilter('dc1', silent)
    server.filter.members = () => this.group.members(index).filter(({ peerId }) => peerId !== server.id)
    if (server.isSingle) this.#form(index, { clusterId: `of ${server.id}`, round: 1, voters: [server.id] })
    else this.#tell(index)
    this.#retryJoin(index)
    this.#look(index)
  }

  #tell(index: number): void {
    const server = this.#servers[index]!
    server.filter.clusterId = server.clusterId
    this.group.setTags(index, serverTags({ ...server, isFormer: false }))
  }

  /** `--retry-join` with the addresses of all. */
  #retryJoin(index: number): void {
    const isAlone = !this.group
      .members(index)
      .some(({ status, peerId }) => status === 'alive' && peerId !== this.#servers[index]!.id)
    if (isAlone || this.clusterOf(index) === undefined) {
      for (let other = 0; other < this.count; other++) if (other !== index) this.group.contact(index, other)
    }
    this.group.after(RETRY_JOIN_MS, index, () => this.#retryJoin(index))
  }

  /** What `wait-for-cluster.ts` does until there is a cluster. */
  #look(index: number): void {
    const server = this.#servers[index]!
    if (server.clusterId !== undefined) return
    const again = (): void => this.group.after(LOOK_MS, index, () => this.#look(index))
    const { accepted } = server.promise
    if (accepted !== undefined) {
      this.#settle(index, accepted, again)
      return
    }
    const next = this.#next(index)
    if (next.type === 'join') {
      this.#join(index, this.#prng.pick(next.through), again)
      return
    }
    if (next.type === 'form' && next.voters[0] === server.id) {
      const clusterId = `${server.id} ${this.group.nowMs}`
      this.#consider(index, { clusterId, round: server.promise.round + 1, voters: [...next.voters] })
    }
    again()
  }

  #next(index: number): ReturnType<typeof nextStep> {
    const server = this.#servers[index]!
    const self: KnownServer = { ...server, isFormer: false }
    const others = this.group.members(index).filter(({ peerId, status }) => peerId !== server.id && status === 'alive')
    return nextStep(self, others.map(knownServer))
  }

  #consider(index: number, proposal: Proposal): Reply {
    const server = this.#servers[index]!
    const { clusterId } = server
    if (clusterId !== undefined)
      return { answer: clusterId === proposal.clusterId ? 'accepted' : 'refused', round: server.promise.round }
    const { answer, promise } = decide(server.promise, proposal, opinionOf(this.#next(index), proposal.voters))
    server.promise = promise ?? server.promise
    return { answer, round: server.promise.round }
  }

  #settle(index: number, proposal: Proposal, again: () => void): void {
    const server = this.#servers[index]!
    const others = proposal.voters.filter((peer) => peer !== server.id)
    const replies: (Reply | undefined)[] = []
    const onReply = (reply: Reply | undefined): void => {
      replies.push(reply)
      if (replies.length < others.length) return
      if (replies.some((each) => each?.answer === 'refused'))
        server.promise = drop(
          server.promise,
          replies.flatMap((each) => each?.round ?? [])
        )
      else if (replies.every((each) => each?.answer === 'accepted')) {
        this.#form(index, proposal)
        return
      }
      again()
    }
    for (const peer of others) this.#call(index, peer, (other) => this.#consider(other, proposal), onReply)
  }

  #form(index: number, { clusterId, voters }: Proposal): void {
    const server = this.#servers[index]!
    // A server that was started with `--bootstrap-single` again is in its cluster already.
    server.clusterId ??= clusterId
    this.clusters.set(server.clusterId, voters)
    this.#tell(index)
  }

  /** A cluster lets a server in while a majority of its first members runs. */
  #join(index: number, peer: string, again: () => void): void {
    const admit = (other: number): string | undefined => {
      const clusterId = this.clusterOf(other)
      const voters = this.clusters.get(clusterId ?? '') ?? []
      const present = voters.filter((voter) => {
        const at = voter === this.#servers[other]!.id ? other : this.group.reach(other, voter)
        return at !== undefined && this.clusterOf(at) === clusterId
      })
      return 2 * present.length > voters.length ? clusterId : undefined
    }
    this.#call(index, peer, admit, (clusterId) => {
      if (clusterId === undefined) {
        again()
        return
      }
      this.#servers[index]!.clusterId = clusterId
      this.#tell(index)
    })
  }

  /** Sends a request, and passes the answer on; undefined if there was none in time. */
  #call<T>(from: number, peer: string, answer: (to: number) => T, onAnswer: (answer: T | undefined) => void): void {
    let isOpen = true
    const finish = (result: T | undefined): void => {
      if (isOpen) onAnswer(result)
      isOpen = false
    }
    this.group.after(CALL_TIMEOUT_MS, from, () => finish(undefined))
    const delayMs = (): number => (1 + this.#prng.exponential(3_000)) / 1_000
    this.group.after(delayMs(), from, () => {
      const to = this.group.reach(from, peer)
      if (to === undefined || this.#prng.chance(this.#loss)) return
      const result = answer(to)
      this.group.after(delayMs(), from, () => {
        if (this.group.reach(from, peer) === to && !this.#prng.chance(this.#loss)) finish(result)
      })
    })
  }
}
