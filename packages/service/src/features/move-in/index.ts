/**
 * Helps users migrate from other programs, with the commands of `quorate-service migrate`. `ipfs-cluster/` takes over a
 * peer of IPFS Cluster, `leave-kubo/` replaces Kubo with the embedded IPFS node, and `copy-pins/` copies the pins of a
 * Kubo daemon or a pinning service. The first two prepare the data folder, and the running peer completes their work.
 */

import { parseContentPath } from '@quorate/client/api'
import { withoutOwners } from '../../state/pins/claims.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { migrationMethods } from './calls.ts'
import { type MigrationComponents, openMigration } from './ipfs-cluster/migration.ts'
import { addKuboFiles } from './leave-kubo/kubo-files.ts'
import { addKuboNames } from './leave-kubo/kubo-names.ts'
import type { Peer, Server } from './needs.ts'

/** Loads the code of each command on demand, because the daemon does not need it. */
export const commands = {
  ipfsCluster: () => import('./ipfs-cluster/command.ts'),
  leaveKubo: () => import('./leave-kubo/command.ts'),
  copyPins: () => import('./copy-pins/command.ts')
}

type Api = never

export const moveIn = {
  calls: [migrationMethods],
  onServer: (peer, { state, consensus }) =>
    onEveryPeer(peer, {
      get: async (cid) => withoutOwners(await state.claims(cid))?.pin,
      caughtUp: (options) => consensus.readBarrier(options),
      commit: (pins, untilMs, options) => consensus.logImport({ kind: 'batch', pins, unpins: [], untilMs }, options)
    }),
  onClient: (peer) => onEveryPeer(peer, undefined)
} satisfies Feature<Api, Peer, Server>

async function onEveryPeer(peer: Peer, pinset: MigrationComponents['pinset']): Promise<FeatureParts<Api>> {
  const { config, api, loggerFor } = peer
  const migration = await openMigration({ ...peer, folder: config.folder, pinset, logger: loggerFor('migration') })
  return {
    api: {},
    hooks: { pausedFor: () => migration?.pausedFor() },
    workers: migration === undefined ? [] : [migration],
    async whenReady(signal) {
      if (config.ipfsConnector.kind !== 'embedded') return
      const files = addKuboFiles(peer, loggerFor('migration'), signal)
      async function isWithheld(value: string): Promise<boolean> {
        await files
        const { namespace, root } = parseContentPath(value)
        return namespace === 'ipfs' && !(await peer.pins.mayReveal(root, { signal }))
      }
      await Promise.all([addKuboNames(config.folder, api.names, loggerFor('names'), signal, isWithheld), files])
    }
  }
}
