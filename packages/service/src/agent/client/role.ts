/** Implements the client role: how a client starts, and what it records in its data folder when it ends. */

import { errorMessage } from '@quorate/base'
import { StartError } from '@quorate/config/errors'
import type { ClientBootstrap } from '../../cluster/bootstrap/client.ts'
import { refuseKeyOfMember } from '../../cluster/bootstrap/copied-ipfs-key.ts'
import type { ServerAddresses } from '../../cluster/members/pool.ts'
import { readClientFile, writeClientFile } from '../../node/data-folder/client-file.ts'
import type { OpenNode } from '../open-node.ts'
import type { Role } from '../role.ts'
import { openClientParts } from './parts.ts'

const REBUILT =
  'the cluster was rebuilt, and does not know this client. The client stops, and keeps its content, which may be the last copy. ' +
  'Start it with --join <address of a node of the cluster>: it then keeps that content too, and the new cluster can pin it again'

export function clientRole(node: OpenNode, bootstrap: ClientBootstrap): Role {
  const { config, pool, logger } = node
  const { clusterId } = bootstrap
  const { folder } = config
  const log = logger('cluster')
  let saving = Promise.resolve()
  let isRebuilt = false
  let wasAccepted = false
  const onServers = (known: readonly ServerAddresses[]): void => {
    wasAccepted = true
    // A new server is listed before it has published its addresses. Save the addresses that this client has used for
    // it, so that the client can reach it after a restart.
    const withAddresses = async ({ id, addresses }: ServerAddresses) => ({
      id,
      addresses: [...(addresses.length > 0 ? addresses : await node.network.addressBook.addressesOf(id))]
    })
    saving = saving
      .then(() => Promise.all(known.map(withAddresses)))
      .then((servers) => writeClientFile(folder, { clusterId, removed: false, servers }))
      .catch((error: unknown) => log.error({ error: errorMessage(error) }, 'cannot store the addresses of the servers'))
  }
  return {
    open(ipfs, parts, features, control) {
      parts.defer(() => saving)
      const { signal } = control
      const onRemoved = (byRebuild: boolean): void => {
        isRebuilt = byRebuild
        control.finish({ type: 'removed' })
      }
      return openClientParts({ ...node, ...bootstrap, signal, onServers, onRemoved }, ipfs, parts, features)
    },
    onError(error, { signal }) {
      if (!signal.aborted) throw error
      return undefined
    },
    async conclude(end) {
      if (end?.type === 'halted') throw new StartError(end.reason)
      if (end?.type === 'removed') {
        // The addresses of the servers are kept, because `-rejoin` needs them.
        const known = (await readClientFile(folder).catch(() => undefined))?.servers ?? []
        await writeClientFile(folder, { clusterId, removed: true, servers: known })
        await pool.leave({ permanent: true })
        if (isRebuilt) throw new StartError(REBUILT)
        // A clone whose identity file was replaced looks like a client that was removed while it was down.
        if (!wasAccepted) await refuseKeyOfMember(node, known)
        log.info('this peer is no longer a client of the cluster and stops')
      } else log.info('the peer has stopped')
      return { exitCode: 0 }
    },
    leaveMessages: { failed: 'cannot leave the cluster: this peer is still a client of it' }
  }
}
