/** The dialogs of the Files page, which create a folder, and move, copy or delete an entry. */

import type { ContentEntry } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, showNotice, textOf } from './dialog.tsx'
import { shortName } from './format.ts'
import { Field } from './parts.tsx'
import { go, route } from './route.ts'

interface Closable {
  readonly onClose: () => void
}

const exact = { required: true, autocapitalize: 'none', spellcheck: false } as const

/** @param parent - a path that ends with a slash */
export function NewFolderDialog({ parent, onClose }: Closable & { readonly parent: string }) {
  const create = (values: FormData, signal: AbortSignal) =>
    client.files.mkdir(parent + textOf(values, 'name'), { signal })
  return (
    <Dialog title="New folder" action="Create" onSubmit={create} onClose={onClose}>
      <Field label="Name" name="name" {...exact} />
    </Dialog>
  )
}

const choices = { Move: 'Rename or move', Copy: 'Copy', Delete: 'Delete' } as const

export function EntryDialog({
  path,
  entry,
  onClose
}: Closable & { readonly path: string; readonly entry: ContentEntry }) {
  const [action, setAction] = useState<keyof typeof choices>('Move')
  const parent = path.slice(0, path.lastIndexOf('/') + 1)
  const submit = async (values: FormData, signal: AbortSignal): Promise<void> => {
    // The text is not trimmed, because a name may end with a space.
    const typed = String(values.get('to'))
    const start = typed.startsWith('/') ? typed : parent + typed
    const to = start.endsWith('/') ? start + entry.name : start
    if (action !== 'Delete' && (await client.files.stat(to, { signal }).catch(() => undefined)) !== undefined)
      throw new Error(`${to} exists already`)
    // The condition keeps the page from deleting or moving what somebody else has put there since it was shown.
    const shown = { ifCid: entry.cid, signal }
    if (action === 'Delete') await client.files.rm(path, { ...shown, recursive: true })
    // The second slash marks a path in the tree, even if it begins with `/ipfs/`.
    else if (action === 'Copy') await client.files.cp(`/${path}`, to, { parents: true, signal })
    else await client.files.mv(path, to, { ...shown, noClobber: true })
    showNotice(`${shortName(entry.name)} ${{ Move: 'moved', Copy: 'copied', Delete: 'deleted' }[action]}`)
    if (action !== 'Copy' && route.value.path === path) go({ page: 'files', path: parent.slice(0, -1) })
  }
  return (
    <Dialog
      title={shortName(entry.name)}
      action={action}
      isDangerous={action === 'Delete'}
      onSubmit={submit}
      onClose={onClose}
    >
      <div role="radiogroup" aria-label="Action">
        {(Object.keys(choices) as (keyof typeof choices)[]).map((name) => (
          <label key={name} class="choice">
            <input type="radio" name="action" checked={name === action} onChange={() => setAction(name)} />
            {choices[name]}
          </label>
        ))}
      </div>
      {action === 'Delete' ? (
        <p>
          {entry.type === 'directory' ? 'The folder is deleted with everything in it.' : 'The file is deleted.'} It can
          be restored only if the cluster is set to keep removed content.
        </p>
      ) : (
        <Field label="New path" hint="or a folder, with a slash at the end" name="to" defaultValue={path} {...exact} />
      )}
    </Dialog>
  )
}
