/**
 * Migrates a data folder to the formats of this release. The daemon calls it after locking the folder and before
 * opening any store.
 */

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, type Logger } from '@quorate/base'
import { exists, replaceFile } from '@quorate/base/disk'
import { kuboAddressFile, LEFT_KUBO, leavingKuboFile, readUsedNode, type ServiceConfig } from '@quorate/config'
import { readLastStart } from '../../node/data-folder/last-start.ts'
import { writeMarker } from '../../node/data-folder/markers.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { tryStores } from '../../node/data-folder/try-stores.ts'
import { refuseNewerStores } from '../../state/store/stored-versions.ts'
import { OLD_FOLDERS } from './old-repository.ts'

/**
 * Checks the format versions, writes the format markers, and runs any pending migration.
 *
 * @throws {NewerFormatError} if a newer release wrote the folder. Nothing is changed in that case
 * @throws {StartError} if a migration cannot finish. The next start continues it
 */
export async function prepareDataFolder(config: ServiceConfig, logger: Logger, signal: AbortSignal): Promise<void> {
  const { folder, ipfsConnector } = config
  await refuseNewerStores(config)
  if ((await readLastStart(folder)) === undefined)
    await tryStores([folder, config.consensus.raft.dataFolder, folderLayout(folder).ipfs])
  // A peer must be able to start on a full disk, so a failed write is only logged. The next start tries again.
  const warn = (error: unknown): void => logger.warn({ error: errorMessage(error) }, 'cannot write formats.json')
  await writeMarker(folder, 'peer').catch(warn)
  if (config.replacingKubo !== undefined && config.replacingKubo !== (await readUsedNode(folder, {})).kubo)
    await replaceFile(kuboAddressFile(folder), `${config.replacingKubo}\n`, { mode: 0o600 })
  if (ipfsConnector.kind !== 'embedded') return
  await writeMarker(folder, 'ipfs').catch(warn)
  // The operator may have switched to the embedded node by hand after an unfinished `migrate leave-kubo`. The node is
  // in use all the same, so the marker of the unfinished copy is removed.
  if ((await readFile(leavingKuboFile(folder), 'utf8').catch(() => LEFT_KUBO)) !== LEFT_KUBO)
    await rm(leavingKuboFile(folder))
  const { ipfs } = folderLayout(folder)
  const found = await Promise.all(Object.values(OLD_FOLDERS).map((name) => exists(join(ipfs, name))))
  if (!found.includes(true)) return
  const { migrateRepository } = await import('./migrate-repository.ts')
  await migrateRepository({ folder: ipfs, storageMaxBytes: ipfsConnector.storageMaxBytes, logger, signal })
}
