/** The Files page, which browses and changes the user's tree. */

import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError, type ContentListing, type ListOptions, routes, type TreeStatus } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { client } from './api.ts'
import type { Content } from './content-actions.tsx'
import { copyText, reporting } from './dialog.tsx'
import { EntryDialog, NewFolderDialog } from './file-dialogs.tsx'
import { dropFolder, FileChooser } from './file-input.tsx'
import { FolderView, type Place } from './folder-view.tsx'
import { shortCid, shortName } from './format.ts'
import { changes } from './live.ts'
import { Failure } from './parts.tsx'
import { ChangeCopies, copiesWanted, type Factors } from './pin-dialogs.tsx'
import { RemovedFiles } from './removed-files.tsx'
import { linkTo, route } from './route.ts'
import { may } from './session.ts'
import { Usage } from './usage.tsx'
import { useRead } from './use-read.ts'

/** How often the page asks for the root, so that it shows the changes of others. */
const ASK_AGAIN_MS = 5_000
/** The folder view gets paths in the tree with this prefix, to tell them from entries that it opens by their CID. */
const TREE = 'tree'

const inTree = (path: string): string | undefined => (path.startsWith(TREE) ? path.slice(TREE.length) : undefined)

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

const setCopies = (factors: Factors, signal: AbortSignal) =>
  client.files.setCopies(factors.replicationFactorMin, factors.replicationFactorMax, { signal })

export function Files() {
  const { path, after, filter } = route.value
  const [status, setStatus] = useState<TreeStatus | undefined>(undefined)
  const [error, setError] = useState('')
  const [dialog, setDialog] = useState<ComponentChildren>(undefined)
  const onClose = (): void => setDialog(undefined)
  useRead(
    reporting(setError, async (signal) => {
      if (!document.hidden) setStatus(await client.files.status({ signal }))
    }),
    [changes.value],
    ASK_AGAIN_MS
  )
  const mayChange = may(routes.filesWrite)
  const more = (content: Content, at: string, label?: string) => {
    const own = inTree(at)
    const open = (): void => setDialog(<EntryDialog path={own!} entry={content.entry} onClose={onClose} />)
    return (
      mayChange &&
      Boolean(own) && (
        <button type="button" aria-label={label} onClick={open}>
          Change
        </button>
      )
    )
  }
  return (
    <main class="folder files">
      <Usage />
      <div class="toolbar">
        <nav class="filters" aria-label="Filter">
          <a href={linkTo({ page: 'files' })} aria-current={filter === 'removed' ? undefined : 'true'}>
            Current
          </a>
          <a
            href={linkTo({ page: 'files', filter: 'removed' })}
            aria-current={filter === 'removed' ? 'true' : undefined}
          >
            Removed
          </a>
        </nav>
        {status !== undefined && (
          <section class="actions" aria-label="Tree">
            <p class="quiet">
              <code title={status.root}>{shortCid(status.root)}</code>
              {status.bytes !== undefined && ` · ${formatBytes(status.bytes)}`} · Copies wanted: {copiesWanted(status)}
            </p>
            <button type="button" onClick={() => void copyText(status.root, 'CID')}>
              Copy CID
            </button>
            {may(routes.filesCopies) && (
              <button
                type="button"
                onClick={() =>
                  setDialog(
                    <ChangeCopies pin={status} onChange={setCopies} onClose={onClose}>
                      <p class="quiet">This applies to all files.</p>
                    </ChangeCopies>
                  )
                }
              >
                Change copies
              </button>
            )}
          </section>
        )}
      </div>
      <Failure error={error} />
      {filter === 'removed' ? (
        <RemovedFiles revision={status?.revision} />
      ) : (
        <FolderView
          root={{ path: TREE, name: 'Files' }}
          path={filter === 'cid' ? path : TREE + path.replace(/^\/*/, '/').replace(/\/+$/, '')}
          after={after}
          changing={{ list, version: status?.root }}
          linkTo={linkToPlace}
          rowActions={(content, at) => more(content, at, `Change ${shortName(content.name)}`)}
          ownActions={(content, at) => (
            <>
              {more(content, at)}
              {mayChange && content.entry.type === 'directory' && inTree(at) !== undefined && (
                <Adding
                  folder={`${inTree(at)}/`}
                  onNewFolder={() => setDialog(<NewFolderDialog parent={`${inTree(at)}/`} onClose={onClose} />)}
                />
              )}
            </>
          )}
        />
      )}
      {dialog}
    </main>
  )
}

/** The buttons that add to a folder. While they are shown, dropped files go into that folder too. */
function Adding({ folder, onNewFolder }: { readonly folder: string; readonly onNewFolder: () => void }) {
  useEffect(() => {
    dropFolder.value = folder
    return () => (dropFolder.value = undefined)
  }, [folder])
  return (
    <>
      <button type="button" onClick={onNewFolder}>
        New folder
      </button>
      <FileChooser label="Folder to upload" isFolder folder={folder}>
        Upload folder
      </FileChooser>
      <FileChooser label="Files to upload" folder={folder}>
        Upload files
      </FileChooser>
    </>
  )
}
