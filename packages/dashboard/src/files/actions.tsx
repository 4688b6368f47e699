/** The buttons for one file or folder of the tree, and for a selection of several. */

import { pause } from '@quorate/base/pause'
import { routes } from '@quorate/client'
import { useEffect, useRef } from 'preact/hooks'
import { type Content, download } from '../content-actions.tsx'
import { closeDialog, copyText, Dialog, DialogButton, showDialog, showError, showNotice } from '../dialog.tsx'
import { dropFolder, FileChooser } from '../file-input.tsx'
import { shortName } from '../format.ts'
import { go } from '../route.ts'
import { may } from '../session.ts'
import { DeleteDialog, MoveDialog, NewFolderDialog, RenameDialog } from './dialogs.tsx'
import { ShareDialog } from './shares.tsx'
import { type Item, parentOf } from './tree.ts'

/** What the user can do, by the labels of the buttons. */
type Actions = Readonly<Record<string, () => unknown>>

/** A download URL has room for about this many bytes of names. */
const NAME_BYTES = 4000
/** Browsers drop downloads that follow each other too quickly. */
const BETWEEN_DOWNLOADS_MS = 500

function changesOf(items: readonly Item[]): Actions {
  if (!may(routes.filesWrite) || items[0]!.treePath === '') return {}
  return {
    ...(items.length === 1 && { Rename: () => showDialog(<RenameDialog item={items[0]!} />) }),
    Move: () => showDialog(<MoveDialog verb="Move" items={items} />),
    Copy: () => showDialog(<MoveDialog verb="Copy" items={items} />),
    Delete: () => showDialog(<DeleteDialog items={items} />)
  }
}

function actionsOf(item: Item): Actions {
  const { treePath, entry } = item
  const share = () => showDialog(<ShareDialog item={item} />)
  const save = () => download(item).catch(showError)
  // The CID of the top folder opens all files, so only the dialog with its warning gives it out.
  if (treePath === '') return { 'Share all files': share, Download: save }
  return {
    ...(entry.error === undefined && { Share: share, Download: save }),
    ...changesOf([item]),
    Versions: () => go({ page: 'files', filter: 'versions', path: treePath }),
    'Copy CID': () => copyText(entry.cid, `CID of ${shortName(item.name)}`)
  }
}

export function ItemActions({ item, isInRow }: { readonly item: Item; readonly isInRow: boolean }) {
  const actions = actionsOf(item)
  const name = shortName(item.name)
  const isOpenFolder = !isInRow && item.entry.type === 'directory'
  // Above a list, a button that says only "Delete" or "Share" could be taken for one that acts on the selection.
  const direct = isOpenFolder ? ['Share'] : ['Share', 'Download', 'Rename', 'Move', 'Delete', isInRow ? '' : 'Versions']
  return (
    <>
      {!isInRow && may(routes.filesWrite) && <Adding item={item} />}
      {direct.map(
        (label) =>
          label in actions && (
            <button
              key={label}
              type="button"
              class={isInRow ? 'shortcut' : ''}
              // The menu has the same actions, so the Tab key need not stop at each of them in every row.
              tabIndex={isInRow ? -1 : 0}
              aria-label={isInRow ? `${label} ${name}` : undefined}
              onClick={actions[label]}
            >
              {isOpenFolder ? 'Share this folder' : label}
            </button>
          )
      )}
      <DialogButton
        aria-haspopup="dialog"
        aria-label={`Actions for ${name}`}
        opens={<Menu title={name} actions={actions} />}
      >
        •••
      </DialogButton>
    </>
  )
}

function Menu({ title, actions }: { readonly title: string; readonly actions: Actions }) {
  // The action runs after the menu has closed, so that the focus returns to the row after the next dialog too.
  const chosen = useRef('')
  const onClose = (): void => {
    closeDialog()
    actions[chosen.current]?.()
  }
  const choose = (label: string, button: HTMLElement): void => {
    chosen.current = label
    button.closest('dialog')?.close()
  }
  return (
    <Dialog title={title} onClose={onClose}>
      <div class="menu">
        {Object.keys(actions).map((label) => (
          <button key={label} type="button" onClick={({ currentTarget }) => choose(label, currentTarget)}>
            {label}
          </button>
        ))}
      </div>
    </Dialog>
  )
}

/** The buttons that add to the open folder. Dropped files go into that folder too, or beside the open file. */
function Adding({ item: { entry, treePath } }: { readonly item: Item }) {
  const folder = `${entry.type === 'directory' ? treePath : parentOf(treePath)}/`
  useEffect(() => {
    dropFolder.value = folder
    return () => (dropFolder.value = undefined)
  }, [folder])
  if (entry.type !== 'directory') return null
  return (
    <>
      <FileChooser label="Files to upload" folder={folder}>
        Upload files
      </FileChooser>
      <FileChooser label="Folder to upload" isFolder folder={folder}>
        Upload folder
      </FileChooser>
      <DialogButton opens={<NewFolderDialog parent={folder} />}>New folder</DialogButton>
    </>
  )
}

/** Saves entries of a folder as one ZIP file, or as several if their names do not fit into one URL. */
async function downloadAll(items: readonly Item[], folder: Content): Promise<void> {
  if (items.length === 1) return await download(items[0]!)
  let bytes = 0
  const groups = Map.groupBy(
    items.map(({ name }) => name),
    (name) => {
      bytes += new Blob([JSON.stringify(name)]).size + 1
      return Math.floor(bytes / NAME_BYTES)
    }
  )
  if (groups.size > 1) showNotice(`The selection is saved as ${groups.size} archives. Allow several downloads.`, true)
  for (const names of groups.values()) {
    await download(folder, names)
    await pause(BETWEEN_DOWNLOADS_MS)
  }
}

export function SelectionActions({ items, folder }: { readonly items: readonly Item[]; readonly folder: Content }) {
  const { Share } = items.length === 1 ? actionsOf(items[0]!) : {}
  const save = () => downloadAll(items, folder).catch(showError)
  return Object.entries<Actions[string]>({ ...(Share && { Share }), Download: save, ...changesOf(items) }).map(
    ([label, run]) => (
      <button key={label} type="button" onClick={run}>
        {label}
      </button>
    )
  )
}
