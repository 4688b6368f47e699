/** Ends a role: when the node is told to stop or to leave, when the role asks for it, or when another process has the same identity. */

import { once } from 'node:events'
import { errorMessage, type Logger, pauseOrThrow } from '@quorate/base'
import type { Raft } from '@quorate/raft'
import { IdentityInUseError } from '../cluster/identity-in-use.ts'
import { watchForDuplicateIdentities } from '../cluster/members/duplicate-identities.ts'
import { keepMeeting } from '../cluster/members/keep-joined.ts'
import type { OpResult } from '../state/ops.ts'
import type { OpenNode } from './open-node.ts'
import type { Role, RoleControl, RoleEnd } from './role.ts'
import type { RunningRole } from './start-role.ts'

/** Time limit for leaving the cluster when `leave_on_shutdown` is set. Other peers copy its pins first. */
const LEAVE_TIMEOUT_MS = 60_000

export class RoleSupervisor implements RoleControl {
  readonly signal: AbortSignal
  readonly #node: OpenNode
  readonly #role: Role
  readonly #log: Logger
  readonly #ended = new AbortController()
  readonly #duplicates: { stop(): void }
  /** What `adopt` has started. */
  readonly #hooks = new AsyncDisposableStack()
  #running: RunningRole | undefined
  #end: RoleEnd | undefined

  constructor(node: OpenNode, role: Role) {
    const { id, libp2p, rpc, sessions } = node.network
    this.#node = node
    this.#role = role
    this.#log = node.logger('cluster')
    this.signal = AbortSignal.any([node.stop, this.#ended.signal])
    this.#duplicates = watchForDuplicateIdentities({ libp2p, rpc, sessions, logger: this.#log }, (address) =>
      this.finish({ type: 'halted', reason: new IdentityInUseError(id, address).message })
    )
  }

  get end(): RoleEnd | undefined {
    return this.#end
  }

  finish(end: RoleEnd): void {
    this.#end ??= end
    this.#ended.abort()
  }

  /** Takes over the role once it runs: `leave` and `force-leave` act through it, and gossip keeps looking for its servers. */
  adopt(running: RunningRole): void {
    const { agent, config, endpoints, network, pool } = this.#node
    const { peers } = running.api
    const { raft, serverIds, sources } = running.parts
    this.#running = running
    agent.setMemberActions({
      leave: async (call) => {
        const { leaveDrainTimeMs } = config.cluster
        using _leaving = leaveDrainTimeMs > 0 ? endpoints.reportLeaving() : undefined
        await pauseOrThrow(leaveDrainTimeMs, call.signal)
        // The node may learn of its removal before the leader answers. It then stops, which aborts this call.
        await peers.remove(network.id, call).catch((error: unknown) => {
          if (this.#end?.type !== 'removed') throw error
        })
        this.finish({ type: 'removed' })
      },
      remove: (id, call) => peers.remove(id, call),
      admit: (request, call) => sources.servers.admit(request, call),
      members: () => sources.members.list()
    })
    this.#hooks.defer(() => agent.setMemberActions(undefined))
    this.#hooks.defer(
      keepMeeting({
        pool,
        members: () => (network.trust.limitOf(network.id) === 'storing' ? [] : serverIds()),
        connected: () => network.connected(),
        addressesOf: (id) => network.addressBook.addressesOf(id),
        logger: this.#log
      })
    )
    if (raft !== undefined) this.#hooks.defer(hookFlightRecord(raft, this.#log))
  }

  /** Waits until the role is to stop, and then leaves the cluster if `leave_on_shutdown` is set. */
  async untilEnd({ api }: RunningRole): Promise<void> {
    const { config, options, network, role, stop } = this.#node
    if (!this.signal.aborted) await once(this.signal, 'abort')
    if (!stop.aborted || this.#end !== undefined || !(options.leave || config.cluster.leaveOnShutdown)) return
    // A client leaves through a server, so it keeps looking for them.
    if (role === 'server') await this.#hooks.disposeAsync()
    const { done, failed } = this.#role.leaveMessages
    try {
      await api.peers.remove(network.id, { signal: AbortSignal.timeout(LEAVE_TIMEOUT_MS) })
      if (done !== undefined) this.#log.info(done)
      this.finish({ type: 'removed' })
    } catch (error) {
      this.#log.error({ error: errorMessage(error) }, failed)
    }
  }

  /** Logs a part that fails to stop. The other parts are stopped anyway. */
  async stop(): Promise<void> {
    await this.#hooks.disposeAsync()
    this.#duplicates.stop()
    if (this.#running === undefined) return
    // Running requests need the role until they have ended. After a loss of data, the listeners serve the next start.
    const parts = this.#end?.type === 'quarantined' ? [this.#running] : [this.#node.endpoints, this.#running]
    for (const part of parts) {
      try {
        await part[Symbol.asyncDispose]()
      } catch (error) {
        this.#log.error({ error: errorMessage(error) }, 'a part of the peer failed to stop')
      }
    }
  }
}

/** On SIGUSR2, writes the latest inputs of the consensus core to a file. @returns removes the handler */
function hookFlightRecord(raft: Raft<OpResult>, log: Logger): () => void {
  const onSignal = (): void => {
    raft.dumpFlightRecord('SIGUSR2').then(
      (place) => log.info({ place }, 'wrote a flight record of the consensus'),
      (error: unknown) => log.error({ error: errorMessage(error) }, 'cannot write a flight record')
    )
  }
  process.on('SIGUSR2', onSignal)
  return () => void process.off('SIGUSR2', onSignal)
}
