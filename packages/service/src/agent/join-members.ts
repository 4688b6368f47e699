/** Step 2 of a node's start: finds the node's cluster, or forms a new one. `cluster/bootstrap/` does the work. */

import { bootstrapClient } from '../cluster/bootstrap/client.ts'
import type { BootstrapContext } from '../cluster/bootstrap/context.ts'
import { bootstrapServer } from '../cluster/bootstrap/server.ts'
import { clientRole } from './client/role.ts'
import type { OpenNode } from './open-node.ts'
import type { Outcome, Role } from './role.ts'
import { concludeRemoval, serverRole } from './server/role.ts'

/**
 * Bootstraps the node as a server or a client.
 *
 * @returns the role to start. If a server learns that it was removed or has lost data, the outcome of the run is
 *   returned instead
 */
export async function joinMembers(node: OpenNode, lost: string | undefined): Promise<Role | Outcome> {
  const { endpoints, logger } = node
  const context: BootstrapContext = {
    ...node,
    setStep: (step) => endpoints.setStep(step),
    announceWaiting: () => logger('cluster').info({ api: endpoints.apiAddresses }, 'listening, but not ready yet'),
    lost
  }
  if (node.role === 'client') return clientRole(node, await bootstrapClient(context))
  const found = await bootstrapServer(context)
  if (found.type === 'removed') return await concludeRemoval(node, found.clusterId)
  if (found.type === 'joined' && found.bootstrap !== undefined) endpoints.policy.found()
  return found.type === 'lost' ? { lost: found.reason } : serverRole(node, found)
}
