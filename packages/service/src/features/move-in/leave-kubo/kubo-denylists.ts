/** Finds the denylist files of a Kubo, and hands them to the peer. @see https://github.com/ipfs/kubo/blob/master/docs/content-blocking.md */

import { mkdir, readdir, readFile } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { errorCode, errorMessage, type Logger } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type { Environment, ServiceConfig } from '@quorate/config'
import { folderLayout, homeFolder } from '../../../node/data-folder/paths.ts'
import { DenyFiles } from '../../takedown/index.ts'

export interface KuboDenylists {
  /** Those that were searched. */
  readonly folders: readonly string[]
  /** In the order of `cluster.denylist_files`. `path` is what the peer reads: a copy if the file is in Kubo's repository, which may be deleted. */
  readonly files: readonly { readonly source: string; readonly path: string }[]
}

/** @param repo - undefined if it is unknown @throws {Error} if a folder exists and cannot be read */
export async function findDenylists(
  repo: string | undefined,
  peerFolder: string,
  env: Environment
): Promise<KuboDenylists> {
  const ofRepo = repo === undefined ? undefined : join(repo, 'denylists')
  const configs = [env.XDG_CONFIG_HOME || join(homeFolder(env), '.config')]
  // Kubo may run as another user, in whose home folder its repository is.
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
  // In Kubo the first file with a matching rule decides, and here the last.
  return { folders, files: files.reverse() }
}

/** In Kubo's order, with those of the folders below. */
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
 * Reads the files as the peer will. That also saves their last good versions, so the rules hold even if the peer cannot read a file.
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
