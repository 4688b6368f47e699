/**
 * Reads the versions that the log, the snapshots and the state contain, without changing a file. They count even if the markers (`markers.ts`) are
 * missing, or if `raft/` or `state/` was copied from another folder. Called by the daemon and the offline commands before they open a store.
 *
 * All other failures are ignored here, because the code that opens a store reports or repairs them.
 */

import { copyFile, mkdtemp, readdir, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ServiceConfig } from '@quorate/config'
import { inspectGroup, LogUnusableError, openSnapshotStore } from '@quorate/raft'
import { NewerFormatError, refuseNewerVersion } from '../node/data-folder/formats.ts'
import { readGroup, seedOf } from '../node/data-folder/group-file.ts'
import { folderLayout } from '../node/data-folder/paths.ts'
import { SUPPORTED_LEVEL } from './feature-levels.ts'
import { openLevelStore } from './level-store.ts'
import { snapshotVersionOf } from './snapshot-format.ts'
import { stateVersionOf } from './state-store.ts'

/** @throws {NewerFormatError} */
export async function refuseNewerStores({ folder, consensus }: ServiceConfig): Promise<void> {
  const { dataFolder } = consensus.raft
  const checks = [checkLog(dataFolder), checkSnapshot(dataFolder), checkState(folderLayout(folder).state)]
  for (const check of await Promise.allSettled(checks)) {
    if (check.status === 'rejected' && check.reason instanceof NewerFormatError) throw check.reason
  }
}

async function checkLog(dataFolder: string): Promise<void> {
  const group = await readGroup(dataFolder)
  if (group === undefined) return
  const log = await inspectGroup(dataFolder, { seedContext: seedOf(group) }).catch((error: unknown) => {
    if (error instanceof LogUnusableError && error.code === 'unsupported-version')
      throw new NewerFormatError(error.message, { cause: error })
  })
  const level = log?.level ?? SUPPORTED_LEVEL
  if (level <= SUPPORTED_LEVEL) return
  throw new NewerFormatError(
    `the log in ${dataFolder} has feature level ${level}, and this release knows up to ${SUPPORTED_LEVEL}`
  )
}

async function checkSnapshot(dataFolder: string): Promise<void> {
  const snapshots = openSnapshotStore({ folder: dataFolder })
  const manifest = await snapshots.latest()
  // A chunk is returned only if its checksum is right.
  const version = manifest && snapshotVersionOf(await snapshots.readChunk(manifest, 0))
  if (version !== undefined) refuseNewerVersion('snapshots', version, join(dataFolder, 'snapshots'))
}

/** LevelDB writes to every database that it opens, so this opens a copy. The copy links to the tables, which LevelDB never changes. */
async function checkState(folder: string): Promise<void> {
  for (const generation of (await readdir(folder)).filter((name) => name.startsWith('gen-'))) {
    const database = join(folder, generation)
    const copy = await mkdtemp(join(tmpdir(), 'quorate-state-'))
    try {
      for (const name of await readdir(database)) {
        if (name.endsWith('.ldb')) await symlink(join(database, name), join(copy, name))
        else if (/^CURRENT$|^MANIFEST|\.log$/.test(name)) await copyFile(join(database, name), join(copy, name))
      }
      await using opened = new AsyncDisposableStack()
      const store = opened.adopt(await openLevelStore(copy), (open) => open.close())
      const version = await stateVersionOf(store)
      if (version !== undefined) refuseNewerVersion('state', version, database)
    } finally {
      await rm(copy, { recursive: true, force: true })
    }
  }
}
