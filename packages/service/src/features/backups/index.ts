/**
 * The peer's side of backups. The package `@quorate/backup` creates and restores backups through the routes
 * `/backup/…`, which read from and write to the whole cluster. `scheduled/` runs that package on a schedule, on one
 * server at a time.
 */

import type { Feature } from '../feature.ts'
import { backupCalls, backupMethods } from './calls.ts'
import { LocalBackupState } from './local-state.ts'
import type { Peer, Server } from './needs.ts'
import { backupOperations } from './operations.ts'
import { answerBackupState, remoteBackupState } from './remote-state.ts'
import { backupRoutes } from './routes.ts'
import { openSchedule } from './scheduled/on-server.ts'

// Used by `quorate-service state export` and `state import`.
export { importedWithoutLink } from './restored-shares.ts'
export { readLine } from './saved-pins.ts'

type Api = 'backup'

export const backups = {
  calls: [backupCalls, backupMethods],
  routes: backupRoutes,
  async onServer(peer, server) {
    const state = new LocalBackupState(server, peer.clusterId)
    const schedule = await openSchedule(peer, server)
    return {
      ...schedule,
      api: { backup: backupOperations(peer, state) },
      start() {
        answerBackupState(peer.rpc, state)
        schedule.start?.()
      }
    }
  },
  onClient(peer, client) {
    if (peer.config.backup !== undefined)
      peer.loggerFor('backup').warn('the section backup has no effect here: only servers make backups')
    return { api: { backup: backupOperations(peer, remoteBackupState(client)) } }
  }
} satisfies Feature<Api, Peer, Server>
