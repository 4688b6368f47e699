/** The Files page, which browses and changes the user's tree. */

import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, type ContentListing, type ListOptions, routes, type TreeStatus } from '@quorate/client'
import { client } from '../api.ts'
import { DownloadButton } from '../content-actions.tsx'
import { DialogButton, DialogOutlet } from '../dialog.tsx'
import type { Finder } from '../entry-table.tsx'
import { FolderView, type Place } from '../folder-view.tsx'
import { formatDate, shortName } from '../format.ts'
import { changes } from '../live.ts'
import { Failure, Filters } from '../parts.tsx'
import { ChangeCopies, copiesWanted, type Factors } from '../pin-dialogs.tsx'
import { linkTo, route, searchIn } from '../route.ts'
import { may } from '../session.ts'
import { tree, treeUploader } from '../uploads.tsx'
import { Usage } from '../usage.tsx'
import { usePolled } from '../use-read.ts'
import { ItemActions, SelectionActions } from './actions.tsx'
import { FoundFiles } from './found-files.tsx'
import { RemovedFiles, RestoreButton } from './removed-files.tsx'
import { Shares } from './shares.tsx'
import { type Item, nameOf } from './tree.ts'
import { uploadToTree } from './upload.ts'
import { WebdavDialog } from './webdav.tsx'

treeUploader.resolve(uploadToTree)

/** How often the page asks for the root, so that it shows the changes of others. */
const ASK_AGAIN_MS = 5_000
/** The folder view gets paths in the tree with this prefix, to tell them from entries that it opens by their CID. */
const TREE = 'tree'
const tabs = [
  { name: '', label: 'My files' },
  { name: 'shared', label: 'Shared' },
  { name: 'removed', label: 'Deleted' }
]

const inTree = (path: string): string | undefined => (path.startsWith(TREE) ? path.slice(TREE.length) : undefined)
/** Resolves a typed path as the peer does, so that the page never takes `/photos/..` for a subfolder. */
const cleaned = (path: string): string =>
  path
    .split('/')
    .reduce(
      (above, name) =>
        name === '..' ? above.replace(/\/[^/]*$/, '') : /^\.?$/.test(name) ? above : `${above}/${name}`,
      ''
    )

const linkToPlace = ({ path, after }: Place): string =>
  linkTo({ page: 'files', path: inTree(path) ?? path, filter: inTree(path) === undefined ? 'cid' : '', after })

async function list(path: string, options: ListOptions): Promise<ContentListing> {
  const own = inTree(path)
  if (own === undefined) return await client.content.list(path, options)
  try {
    return await client.files.list(own || '/', options)
  } catch (error) {
    // A cursor belongs to one version of a folder, so return to the first page if the folder has changed.
    if (options.after !== undefined && error instanceof ApiError && error.code === 'bad-request')
      location.replace(linkToPlace({ path, after: '' }))
    throw error
  }
}

export function Files() {
  const { cid, after, filter, search } = route.value
  const path = cleaned(route.value.path)
  const [status, error] = usePolled((signal) => client.files.status({ signal }), [changes.value], ASK_AGAIN_MS)
  if (status !== undefined) tree.isPrivate = !status.isPublic
  const finder: Finder = {
    text: search,
    setText: (text) => searchIn('files', text),
    results: (text, isOnlyBelow) => <FoundFiles key={text} folder={path} text={text} isOnlyBelow={isOnlyBelow} />
  }
  return (
    <main class="folder files">
      <Usage />
      <Filters filters={tabs} current={filter + cid} place={{ page: 'files' }} />
      <Failure error={error} />
      {cid !== '' ? (
        <OldVersion />
      ) : filter === 'shared' ? (
        <Shares />
      ) : filter === 'removed' || filter === 'versions' ? (
        <RemovedFiles key={filter + path} status={status} of={filter === 'versions' ? path || '/' : undefined} />
      ) : (
        <FolderView
          root={{ path: TREE, name: 'Files' }}
          path={filter === 'cid' ? path : TREE + path}
          after={after}
          tree={{ list, version: status?.root, pathOf: inTree }}
          finder={filter === 'cid' ? undefined : finder}
          linkTo={linkToPlace}
          actions={(content, isInRow) =>
            content.treePath === undefined ? (
              <DownloadButton content={content} isInRow={isInRow} />
            ) : (
              <ItemActions item={content as Item} isInRow={isInRow} />
            )
          }
          selection={(items, folder) => <SelectionActions items={items as readonly Item[]} folder={folder} />}
        />
      )}
      {status !== undefined && cid + path + filter === '' && <TreeCopies status={status} />}
      <DialogOutlet />
    </main>
  )
}

function TreeCopies({ status }: { readonly status: TreeStatus }) {
  const { bytes, removedBytes = 0 } = status
  const setCopies = (factors: Factors, signal: AbortSignal) =>
    client.files.setCopies(factors.replicationFactorMin, factors.replicationFactorMax, { signal })
  const change = (
    <ChangeCopies pin={status} onChange={setCopies}>
      <p class="quiet">This applies to all files.</p>
    </ChangeCopies>
  )
  return (
    <section class="actions" aria-label="Tree">
      <p class="quiet">
        {status.isPublic ? 'Public' : 'Private'} ·{' '}
        {bytes !== undefined && `${formatBytes(bytes - removedBytes)} stored · `}
        {removedBytes > 0 && `${formatBytes(removedBytes)} of deleted files · `}Copies wanted: {copiesWanted(status)}
      </p>
      {may(routes.filesCopies) && <DialogButton opens={change}>Change copies</DialogButton>}
      <DialogButton opens={<WebdavDialog />}>Connect with WebDAV</DialogButton>
    </section>
  )
}

/** Shows a removed or shared version, which cannot be changed. */
function OldVersion() {
  const here = route.value
  const { cid, search: original, at, path, after } = here
  const root = `/ipfs/${cid}`
  const pathInTree = (inside: string): string => cleaned(original + inside.slice(root.length)) || '/'
  return (
    <>
      <p class="banner name">
        This is {shortName(original)} as it was {at === '' ? 'when it was shared' : `until ${formatDate(Number(at))}`}.
      </p>
      <FolderView
        root={{ path: root, name: nameOf(original) }}
        path={path || root}
        after={after}
        linkTo={(place) => linkTo({ ...here, ...place })}
        actions={(content, isInRow) => (
          <>
            <DownloadButton content={content} isInRow={isInRow} />
            {at !== '' && content.path.startsWith(root) && (
              <RestoreButton path={pathInTree(content.path)} removedAtMs={Number(at)} />
            )}
          </>
        )}
      />
    </>
  )
}
