/**
 * Finds the denylist files of a Kubo daemon, and configures the peer to use them.
 *
 * @see https://github.com/ipfs/kubo/blob/master/docs/content-blocking.md
 */

import { mkdir, readdir, readFile } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { errorCode, errorMessage, type Logger } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type { Environment, ServiceConfig } from '@quorate/config'
import { folderLayout, homeFolder } from '../../../node/data-folder/paths.ts'
import { DenyFiles } from '../../takedown/index.ts'

export interface KuboDenylists {
  /** The folders that were scanned for denylists. */
  readonly folders: readonly string[]
  /**
   * The files, in the order in which `cluster.denylist_files` needs them. The peer will read `path`. For a file inside
   * Kubo's repository, that is the path of a copy, because the repository may be deleted later.
   */
  readonly files: readonly { readonly source: string; readonly path: string }[]
}

/**
 * Finds the denylist files in the folders in which Kubo looks for them.
 *
 * @param repo - the folder of Kubo's repository, or undefined if it is unknown
 * @throws {Error} if a folder exists but cannot be read
 */
export async function findDenylists(
  repo: string | undefined,
  peerFolder: string,
  env: Environment
): Promise<KuboDenylists> {
  const ofRepo = repo === undefined ? undefined : join(repo, 'denylists')
  const configs = [env.XDG_CONFIG_HOME || join(homeFolder(env), '.config')]
  // Kubo may run as another user. Its repository is then in that user's home folder, next to that user's `.config`.
  if (repo !== undefined && basename(repo) === '.ipfs') configs.push(join(dirname(repo), '.config'))
  const folders = [
    ...new Set([...configs, '/etc'].map((folder) => join(folder, 'ipfs', 'denylists')).concat(ofRepo ?? []))
  ]
  const files: { source: string; path: string }[] = []
  for (const folder of folders) {
    for (const source of await filesIn(folder))
      files.push({
        source,
        path: folder === ofRepo ? join(peerFolder, 'kubo-denylists', relative(folder, source)) : source
      })
  }
  // The order is reversed because in Kubo the first file with a matching rule decides, while in Quorate the last one
  // does.
  return { folders, files: files.reverse() }
}

/** Lists the denylist files in a folder and its subfolders, in the order in which Kubo reads them. */
async function filesIn(folder: string): Promise<string[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch((cause: unknown) => {
    if (errorCode(cause) === 'ENOENT' || errorCode(cause) === 'ENOTDIR') return []
    throw new Error(`cannot look for denylists of Kubo: ${errorMessage(cause)}. Let this user read the folder`, {
      cause
    })
  })
  const files: string[] = []
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) files.push(...(await filesIn(path)))
    else if (entry.name.endsWith('.deny')) files.push(path)
  }
  return files
}

/**
 * Copies the denylists out of Kubo's repository, and loads all lists as the peer will. Loading also saves their last
 * valid versions, so the rules stay in force even if the peer later cannot read a file.
 *
 * @throws {Error} if one of Kubo's files cannot be used
 */
export async function takeDenylists({ files }: KuboDenylists, next: ServiceConfig, logger: Logger): Promise<void> {
  for (const { source, path } of files.filter(({ source, path }) => source !== path)) {
    await mkdir(dirname(path), { recursive: true })
    await replaceFile(path, await readFile(source), { mode: 0o600 })
  }
  await using reader = new DenyFiles(() => undefined, folderLayout(next.folder).denylistCopies, logger)
  await reader.set(next.cluster.denylistFiles)
  const unusable = files.find(({ path }) => reader.unusable().includes(path))
  if (unusable !== undefined)
    throw new Error(`Nothing is switched, because the denylist ${unusable.source} cannot be used. Correct or remove it`)
}
