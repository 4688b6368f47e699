/**
 * Reads the path arguments of the `files` commands. Such a path names an entry in the caller's tree, or immutable
 * content if it begins with `/ipfs/` or is a URI. The errors have Kubo's wording, because programs match on their text.
 */

import { posix } from 'node:path'
import { orUndefined } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { parseCid, resolvePath, UnixFsBlock } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { CommandParts, ProxyCall, TreeRead } from './commands.ts'
import { quoted } from './options.ts'
import { blocksOf, ipfsPath, resolve, withoutScheme } from './reading.ts'

export const NOT_EXIST = 'file does not exist'

/**
 * Resolves `.`, `..` and repeated slashes. A trailing slash is kept, because it marks a destination as a folder.
 *
 * @throws {BadRequestError} if the path is not absolute
 */
export function treePath(path: string): string {
  if (path === '') throw new BadRequestError('paths must not be empty')
  if (!path.startsWith('/')) throw new BadRequestError(`paths must start with a leading slash: ${quoted(path)}`)
  return posix.normalize(path)
}

/** Whether `files/stat` and `files/cp` take this argument as immutable content. */
export const isContentPath = (path: string): boolean => path.startsWith('/ipfs/') || withoutScheme(path) !== path

/**
 * Whether `files/ls` and `files/read` take this argument as immutable content. In Kubo they read only the tree, so a
 * path that has no CID after `/ipfs/` belongs to a folder of that name.
 */
export const isValidContentPath = (path: string): boolean =>
  isContentPath(path) && orUndefined(() => ipfsPath(path)) !== undefined

/** The result may outlive its request, so it is built where it cannot refer to one. */
const treeRead = (files: CommandParts['peer']['files'], root: string): TreeRead => ({
  isReplaced: (signal) =>
    files.version({ signal }).then(
      (version) => version.root !== root,
      () => false
    )
})

/**
 * Returns the CID at a path of the caller's tree, or undefined if there is no such entry. A block that cannot be read
 * is an error, because a program might overwrite a file that seems not to exist.
 */
export async function findInTree(
  { peer, connector }: CommandParts,
  call: ProxyCall,
  path: string
): Promise<CID | undefined> {
  const { signal } = call
  const names = treePath(path)
    .split('/')
    .filter((name) => name !== '')
  const { files } = peer
  const { root } = await files.version({ signal })
  call.readsTree = treeRead(files, root)
  const blocks = blocksOf(connector, call)
  let isUnreadable = false
  const read = (cid: CID): Promise<Uint8Array> =>
    blocks.read(cid).catch((error: unknown) => {
      isUnreadable = true
      throw error
    })
  let cid = parseCid(root)
  for (const [at, name] of names.entries()) {
    if (new UnixFsBlock(cid, await read(cid)).type !== 'directory')
      throw new BadRequestError(`cannot access ${names.slice(0, at + 1).join('/')}: Not a directory`)
    try {
      cid = await resolvePath(`${cid}/${name}`, read, signal)
    } catch (error) {
      if (!isUnreadable && error instanceof IpfsRequestError && error.code === 'not-found') return undefined
      throw error
    }
  }
  return cid
}

/**
 * Returns the CID that the argument of a reading command names.
 *
 * @param absent - the message for a path that the tree does not have
 */
export async function locate(
  parts: CommandParts,
  call: ProxyCall,
  path: string,
  isContent: (path: string) => boolean,
  absent = NOT_EXIST
): Promise<CID> {
  const cid = isContent(path) ? await resolve(parts.connector, call, path) : await findInTree(parts, call, path)
  if (cid === undefined) throw new IpfsRequestError(absent, 'not-found')
  return cid
}
