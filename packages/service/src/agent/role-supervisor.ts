/**
 * Decides when a running server or client role ends, and stops it. A role ends when the node is told to stop or to
 * leave, when the role itself asks to end, or when another process uses the same identity.
 */

import { once } from 'node:events'
import { errorMessage, type Logger, pauseOrThrow } from '@quorate/base'
import { removeMarker } from '@quorate/base/disk'
import type { Raft } from '@quorate/raft'
import { IdentityInUseError } from '../cluster/identity-in-use.ts'
import { watchForDuplicateIdentities } from '../cluster/members/duplicate-identities.ts'
import { keepMeeting } from '../cluster/members/keep-joined.ts'
import { folderLayout } from '../node/data-folder/paths.ts'
import type { OpResult } from '../state/log/ops.ts'
import { recordOnSignal } from './flight-records.ts'
import type { OpenNode } from './open-node.ts'
import type { Role, RoleControl, RoleEnd } from './role.ts'
import type { RunningRole } from './start-role.ts'

/**
 * Timeout for leaving the cluster when `leave_on_shutdown` is set. It includes the time for other peers to copy this
 * peer's pins.
 */
const LEAVE_TIMEOUT_MS = 60_000

export class RoleSupervisor implements RoleControl {
  readonly signal: AbortSignal
  readonly #node: OpenNode
  readonly #role: Role
  readonly #log: Logger
  readonly #ended = new AbortController()
  readonly #duplicates: { stop(): void }
  /** Cleanups for everything that `adopt` has started. */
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

  /**
   * Connects the node to a role that has started. From then on, `leave` and `force-leave` change the cluster's
   * membership through the role, and gossip keeps trying to reach the cluster's servers.
   */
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
        // The node may learn of its removal before the leader responds. It then stops, which aborts this call. That is
        // not an error.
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

  /**
   * Waits until the role has to stop. If the node was told to stop and `leave_on_shutdown` is set, it then leaves the
   * cluster.
   */
  async untilEnd({ api }: RunningRole): Promise<void> {
    const { config, options, network, role, stop } = this.#node
    if (!this.signal.aborted) await once(this.signal, 'abort')
    if (!stop.aborted || this.#end !== undefined || !(options.leave || config.cluster.leaveOnShutdown)) return
    if (await removeMarker(folderLayout(config.folder).stayOnce))
      return this.#log.warn('this peer stays in its cluster this time, because it stops for `migrate leave-kubo`')
    // Only a server stops looking for other servers here. A client needs a server in order to leave.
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

  /** Stops the role. If one part fails to stop, the failure is logged and the other parts are still stopped. */
  async stop(): Promise<void> {
    await this.#hooks.disposeAsync()
    this.#duplicates.stop()
    if (this.#running === undefined) return
    // The listeners close first, because their running requests need the role. If the server's data was quarantined,
    // the listeners stay open for the next start.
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

/**
 * Writes the latest inputs of the consensus core to a file when SIGUSR2 requests them.
 *
 * @returns a function that removes the signal handler
 */
function hookFlightRecord(raft: Raft<OpResult>, log: Logger): () => void {
  const onSignal = (): void => {
    recordOnSignal(raft, process.env).then(
      (place) => {
        if (place !== undefined) log.info({ place }, 'wrote a flight record of the consensus')
      },
      (error: unknown) => log.error({ error: errorMessage(error) }, 'cannot write a flight record')
    )
  }
  process.on('SIGUSR2', onSignal)
  return () => void process.off('SIGUSR2', onSignal)
}
