/**
 * Detects data that a newer release has written, by reading the format versions inside the log, the snapshots and the
 * state. It changes no file. This check works even if the version markers (`node/data-folder/markers.ts`) are missing,
 * or if `raft/` or `state/` was copied from another folder. The daemon and the offline commands call it before they
 * open a store.
 *
 * All other failures are ignored here, because the code that opens a store reports or repairs them.
 */

import { copyFile, mkdtemp, readdir, rm, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ServiceConfig } from '@quorate/config'
import { inspectGroup, LogUnusableError, openSnapshotStore } from '@quorate/raft'
import { NewerFormatError, refuseNewerVersion } from '../../node/data-folder/formats.ts'
import { readGroup, seedOf } from '../../node/data-folder/group-file.ts'
import { folderLayout } from '../../node/data-folder/paths.ts'
import { SUPPORTED_LEVEL } from '../feature-levels.ts'
import { openLevelStore } from './level-store.ts'
import { snapshotVersionOf } from './snapshot-format.ts'
import { stateVersionOf } from './state-store.ts'

/** @throws {NewerFormatError} if the log, the latest snapshot or the state is too new for this release */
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
  // `readChunk` verifies the checksum, so a damaged version byte cannot be mistaken for a newer version.
  const version = manifest && snapshotVersionOf(await snapshots.readChunk(manifest, 0))
  if (version !== undefined) refuseNewerVersion('snapshots', version, join(dataFolder, 'snapshots'))
}

/**
 * Checks the version of the state in a temporary copy, because LevelDB writes to every database that it opens. The
 * table files are symlinked instead of copied, because LevelDB never modifies them.
 */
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
