/**
 * The life cycle of a node, which is the same for a server and a client. A node starts in four steps, and shuts down in
 * the reverse order.
 */

import { Tasks } from '@quorate/base'
import { CopiedIpfsKeyError } from '../cluster/bootstrap/copied-ipfs-key.ts'
import { becomeReady } from './become-ready.ts'
import type { Daemon } from './daemon.ts'
import { joinMembers } from './join-members.ts'
import { type OpenNode, openNode } from './open-node.ts'
import type { Outcome } from './role.ts'
import { RoleSupervisor } from './role-supervisor.ts'
import { startRole } from './start-role.ts'

/**
 * Runs the node once, from opening its network to closing it.
 *
 * @param lost - if set, the reason why the existing data must not be used. It comes from the outcome of the previous
 *   run in this process
 * @param onReady - called when the node has logged READY
 * @throws {StartError} if the node cannot start or cannot continue
 */
export async function runNode(daemon: Daemon, lost: string | undefined, onReady?: () => void): Promise<Outcome> {
  // 1. Open the network and the listeners.
  await using node = await openNode(daemon)
  return await leaveGossipAfter(daemon, node, async () => {
    // 2. Join the members.
    const role = await joinMembers(node, lost)
    if (!('open' in role)) return role
    const supervisor = new RoleSupervisor(node, role)
    try {
      // 3. Start the role.
      const running = await startRole(node, (...opened) => role.open(...opened, supervisor))
      supervisor.adopt(running)
      // 4. Become ready.
      await becomeReady(node, running, supervisor.signal)
      if (!supervisor.signal.aborted) {
        onReady?.()
        // A former server that starts as a client knows only at this point that the cluster has accepted it.
        await node.pool.setRole(node.role)
      }
      const tasks = new Tasks()
      for (const { whenReady } of running.features.all) if (whenReady !== undefined) tasks.run(whenReady)
      await using _tasks = { [Symbol.asyncDispose]: () => tasks.stop() }
      await supervisor.untilEnd(running)
    } catch (error) {
      const outcome = role.onError(error, supervisor)
      if (outcome !== undefined) return outcome
    } finally {
      await supervisor.stop()
    }
    return await role.conclude(supervisor.end)
  })
}

/**
 * Calls `run` and cleans up afterwards. The listeners are closed unless the node is going to start again. If the daemon
 * was told to stop or could not change its role, the node announces by gossip that it is leaving. If the node gave up
 * joining other nodes, that error is thrown in place of any other result.
 */
async function leaveGossipAfter(daemon: Daemon, node: OpenNode, run: () => Promise<Outcome>): Promise<Outcome> {
  let outcome: Outcome | undefined
  try {
    outcome = await run()
    node.joinFailed.throwIfAborted()
    return outcome
  } catch (error) {
    // A refused clone returns under a new ID, and needs its name to be free.
    if (error instanceof CopiedIpfsKeyError) await node.pool.leave({ permanent: true })
    node.joinFailed.throwIfAborted()
    throw error
  } finally {
    if (outcome === undefined || 'exitCode' in outcome) await node.endpoints[Symbol.asyncDispose]()
    const isRoleRefused = outcome === undefined && node.pool.gossip.self.role !== node.role
    if (daemon.stopping.signal.aborted || isRoleRefused) await Promise.all([node.pool.leave(), node.wideArea.leave()])
  }
}
