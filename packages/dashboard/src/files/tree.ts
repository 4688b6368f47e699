/** What the parts of the Files page share: paths in the tree, and listings. */

import { ApiError, type ContentEntry, type FileStat, listingLimits } from '@quorate/client'
import { client } from '../api.ts'
import type { Content } from '../content-actions.tsx'
import { linkTo } from '../route.ts'

/** A file or folder of the current tree. */
export type Item = Content & { readonly treePath: string }

/** The result has no slash at its end, so the top folder is the empty string. */
export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'))
export const nameOf = (path: string): string => path.split('/').findLast(Boolean) ?? 'Files'

/** Returns the address of the page that shows a removed or shared version of a path. */
export const linkToVersion = (version: { path: string; cid: string; removedAtMs?: number }): string =>
  linkTo({ page: 'files', cid: version.cid, search: version.path, at: String(version.removedAtMs ?? '') })

/** Describes a path, or returns undefined if it does not exist. */
export const find = (path: string, signal: AbortSignal): Promise<FileStat | undefined> =>
  client.files.stat(path, { signal }).catch((error: unknown) => {
    if (error instanceof ApiError && error.code === 'content-not-found') return undefined
    throw error
  })

/** Yields all entries of one version of a folder, in pages. */
export async function* pagesOf(folder: string, signal: AbortSignal): AsyncGenerator<readonly ContentEntry[]> {
  const options = { limit: listingLimits.max, signal }
  for (let page = await client.files.list(folder || '/', options); ; ) {
    yield page.entries
    if (page.next === undefined) return
    page = await client.content.list(page.path, { ...options, after: page.next })
  }
}
