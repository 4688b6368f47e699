/**
 * Keeps the files of a data folder with one system user. Root may write to any folder, but the peer's own user could
 * not open the files that root leaves there. The owner of the folder alone does not decide, because the mount
 * point of a Kubernetes volume belongs to root.
 */

import { randomUUID } from 'node:crypto'
import { access, constants, open, readdir, realpath, rm, stat } from 'node:fs/promises'
import { userInfo } from 'node:os'
import { dirname, join, sep } from 'node:path'
import { orUndefined } from '@quorate/base'
import { ConfigFolderError } from '@quorate/config/errors'
import { folderLayout } from './paths.ts'

/** Bounds the search for a file of another user. The databases come before the blocks, because they are less deep. */
const MAX_SEARCHED = 20_000

function storesIn(folder: string): string[] {
  const { state, tracker, libp2p, ipfs, sizes, imports } = folderLayout(folder)
  return [state, join(folder, 'raft'), tracker, libp2p, ipfs, sizes, imports, join(folder, 'gossip')]
}

const ownerOf = async (path: string): Promise<number | undefined> => (await stat(path).catch(() => undefined))?.uid

const quoted = (word: string): string => (/^[\w./@:+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)

interface Owned {
  readonly path: string
  readonly uid: number
  /** The folder in which root would create files. */
  readonly within: string
}

/** Returns whose data a store contains, or undefined if it is missing or empty. */
async function dataIn(path: string): Promise<Owned | undefined> {
  const found = await stat(path).catch(() => undefined)
  if (found === undefined) return undefined
  const owned = { path, uid: found.uid, within: found.isDirectory() ? path : dirname(path) }
  const names = (await readdir(path).catch(() => undefined))?.filter((name) => name !== 'lost+found')
  if (names?.length === 0) return undefined
  if (names === undefined || found.uid === 0) return owned
  // A mount point keeps its owner after root has filled it.
  for (const name of names.slice(0, MAX_SEARCHED)) if (((await ownerOf(join(path, name))) ?? 0) !== 0) return owned
  return { ...owned, uid: 0 }
}

/** Returns the owner of the identity, if the folder has the same owner. Otherwise the identity may just be mounted. */
async function identityIn(folder: string): Promise<Owned[]> {
  const path = folderLayout(folder).identity
  const uid = await ownerOf(path)
  return uid !== undefined && uid === (await ownerOf(folder)) ? [{ path, uid, within: folder }] : []
}

/**
 * Refuses to let root work in the folder of another user. Before the first start, the owner of the identity decides.
 *
 * @throws {ConfigFolderError} `FOLDER_UNUSABLE` if this process runs as root, and a store belongs to another user
 */
export async function refuseOthersFolder(folder: string): Promise<void> {
  if (process.geteuid?.() !== 0) return
  const stores = (await Promise.all(storesIn(folder).map(dataIn))).filter((store) => store !== undefined)
  for (const { path, uid, within } of stores.length > 0 ? stores : await identityIn(folder)) {
    if (uid === 0 || (await givesFilesTo(within, uid))) continue
    throw new ConfigFolderError(
      'FOLDER_UNUSABLE',
      `cannot use ${folder} as root: ${path} belongs to the user with the ID ${uid}, who could not open the files that root writes. Nothing was changed. ` +
        `Run the command as that user: sudo -u '#${uid}' quorate-service … To run this peer as root from now on: chown -R root ${await foldersOf(folder, [])}`
    )
  }
}

/** Returns whether the files that this process creates in a folder get the owner `uid`, as with NFS's `root_squash`. */
async function givesFilesTo(folder: string, uid: number): Promise<boolean> {
  const trial = join(folder, `${randomUUID()}.tmp`)
  const file = await open(trial, 'wx', 0o600).catch(() => undefined)
  if (file === undefined) return false
  try {
    await using opened = file
    return (await opened.stat()).uid === uid
  } finally {
    await rm(trial, { force: true })
  }
}

/**
 * Looks for a file that root has left in the folder, and that this user cannot use. Call it after a failure, because
 * the databases report a missing permission in many ways. Never rejects.
 *
 * @param outside - the configured stores, which may be outside the folder
 * @returns the cause and the command that repairs it, or undefined if there is no such file
 */
export async function foreignFileAdvice(folder: string, outside: readonly string[] = []): Promise<string | undefined> {
  const uid = process.geteuid?.() ?? 0
  // If the folder belongs to a third user, this user is the wrong one, and must not take the files.
  const owners = await Promise.all([folder, ...storesIn(folder)].map(ownerOf))
  if (uid === 0 || owners.some((owner) => owner !== undefined && owner !== 0 && owner !== uid)) return undefined
  const isBarred = async (path: string, mode: number): Promise<boolean> =>
    (await ownerOf(path)) === 0 && (await access(path, mode).catch(({ code }) => code)) === 'EACCES'
  const advice = async (path: string): Promise<string> => {
    const user = orUndefined(() => userInfo().username) ?? String(uid)
    return `${path} belongs to root, probably because a command was run as root. To give the files back, run: sudo chown -R ${quoted(user)} ${await foldersOf(folder, outside)}`
  }
  // Files such as `service.json` are replaced instead of changed, or are mounted read-only.
  for (const name of await readdir(folder).catch(() => []))
    if (/\.json$|^peerstore$/.test(name) && (await isBarred(join(folder, name), constants.R_OK)))
      return await advice(join(folder, name))
  const paths = [folderLayout(folder).lock, ...storesIn(folder), ...outside]
  for (const path of paths) {
    if (await isBarred(path, constants.R_OK | constants.W_OK)) return await advice(path)
    const names = paths.length < MAX_SEARCHED ? await readdir(path).catch(() => []) : []
    for (const name of names.slice(0, MAX_SEARCHED)) if (name !== 'lost+found') paths.push(join(path, name))
  }
  return undefined
}

/** Lists the folder, and the stores that are elsewhere, as arguments for `chown -R`, which follows no links. */
async function foldersOf(folder: string, outside: readonly string[]): Promise<string> {
  const real = await Promise.all(
    [folder, ...storesIn(folder), ...outside].map((path) => realpath(path).catch(() => []))
  )
  const all = [...new Set(real.flat())]
  return all
    .filter((path) => !all.some((other) => path.startsWith(other + sep)))
    .map(quoted)
    .join(' ')
}
