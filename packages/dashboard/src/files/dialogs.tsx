/** The dialogs that create a folder, and that rename, move, copy or delete entries. */

import { ApiError, routes } from '@quorate/client'
import { useEffect, useRef, useState } from 'preact/hooks'
import { client } from '../api.ts'
import { Dialog, messageOf, showError, showNotice } from '../dialog.tsx'
import { isPathName } from '../folder-view.tsx'
import { counted, formatPeriod, shortName } from '../format.ts'
import { refresh } from '../live.ts'
import { Failure, Field } from '../parts.tsx'
import { go, route } from '../route.ts'
import { may } from '../session.ts'
import { useLoaded } from '../use-read.ts'
import { find, type Item, nameOf, pagesOf, parentOf } from './tree.ts'

const exact = { required: true, autocapitalize: 'none', spellcheck: false } as const
const MAX_NAMED = 5

/** The text is not trimmed, because a name may end with a space. */
function nameIn(values: FormData): string {
  const name = String(values.get('name'))
  if (/^\.\.?$|^\s*$|\//.test(name))
    throw new Error(`"${shortName(name)}" cannot be a name. A name has no slash, and is not blank, "." or ".."`)
  return name
}

const titleOf = (items: readonly Item[]): string =>
  items.length === 1 ? shortName(items[0]!.name) : counted(items.length, 'item')

/** Acts on each item in turn, even if some fail. @throws the first few failures */
async function forEach(items: readonly Item[], act: (item: Item) => Promise<unknown>, signal?: AbortSignal) {
  const failures: string[] = []
  for (const item of items)
    if (!signal?.aborted)
      await act(item).catch((error: unknown) => failures.push(`${shortName(item.name)}: ${messageOf(error)}.`))
  refresh()
  if (failures.length > 0)
    throw new Error(`${counted(failures.length, 'item')} failed. ${failures.slice(0, MAX_NAMED).join(' ')}`)
}

/** Remembers which items of a dialog are done, so that submitting it again tries only the others. */
function useBatch(items: readonly Item[]) {
  const done = useRef<Item[]>([]).current
  const [count, setCount] = useState(0)
  const run = (act: (item: Item) => Promise<unknown>, signal: AbortSignal): Promise<void> => {
    const left = items.filter((item) => !done.includes(item))
    return forEach(left, (item) => act(item).then(() => setCount(done.push(item))), signal)
  }
  return { done, run, progress: count > 0 && <p role="status">{`${count} of ${items.length} done`}</p> }
}

/** If the item is open, the page follows it to another path. */
function follow({ treePath }: Item, path: string): void {
  if (route.value.path === treePath) go({ page: 'files', path })
}

/** The condition keeps the page from moving what somebody else has put there since it was shown. */
async function move(item: Item, to: string, signal: AbortSignal): Promise<void> {
  try {
    await client.files.mv(item.treePath, to, { ifCid: item.entry.cid, noClobber: true, signal })
  } catch (cause) {
    const isTaken = cause instanceof ApiError && cause.code === 'file-changed' && (await find(to, signal))
    throw isTaken ? new Error(`${to} exists already`, { cause }) : cause
  }
  follow(item, to)
}

/** @param parent - a path that ends with a slash */
export function NewFolderDialog({ parent }: { readonly parent: string }) {
  const create = (values: FormData, signal: AbortSignal) => client.files.mkdir(parent + nameIn(values), { signal })
  return (
    <Dialog title="New folder" action="Create" onSubmit={create}>
      <Field label="Name" name="name" {...exact} />
    </Dialog>
  )
}

export function RenameDialog({ item }: { readonly item: Item }) {
  const rename = async (values: FormData, signal: AbortSignal): Promise<void> => {
    if (nameIn(values) !== item.name) await move(item, `${parentOf(item.treePath)}/${nameIn(values)}`, signal)
  }
  const selectStem = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void =>
    currentTarget.setSelectionRange(0, currentTarget.value.replace(/(?<=.)\.\w+$/, '').length)
  return (
    <Dialog title={`Rename ${shortName(item.name)}`} action="Rename" onSubmit={rename}>
      <Field label="New name" name="name" defaultValue={item.name} onFocus={selectStem} {...exact} />
    </Dialog>
  )
}

export function MoveDialog({ verb, items }: { readonly verb: 'Move' | 'Copy'; readonly items: readonly Item[] }) {
  const start = parentOf(items[0]!.treePath)
  const [folder, setFolder] = useState(start)
  const { done, run, progress } = useBatch(items)
  const submit = async (_: FormData, signal: AbortSignal): Promise<void> => {
    if (verb === 'Move' && folder === start) throw new Error('that is the present folder. Choose another one')
    const copy = ({ treePath, name }: Item) =>
      // The second slash marks a path in the tree, even if it begins with `/ipfs/`.
      client.files.cp(`/${treePath}`, `${folder}/${folder === start ? 'Copy of ' : ''}${name}`, { signal })
    await run(verb === 'Copy' ? copy : (item) => move(item, `${folder}/${item.name}`, signal), signal)
    showNotice(`${titleOf(done)} ${verb === 'Move' ? 'moved' : 'copied'} to ${shortName(nameOf(folder))}`)
  }
  return (
    <Dialog title={`${verb} ${titleOf(items)}`} action={`${verb} here`} onSubmit={submit}>
      <FolderChoice key={folder} folder={folder} without={items} onOpen={setFolder} />
      {progress}
    </Dialog>
  )
}

interface ChoiceProps {
  readonly folder: string
  readonly without: readonly Item[]
  readonly onOpen: (folder: string) => void
}

function FolderChoice({ folder, without, onOpen }: ChoiceProps) {
  const [paths, setPaths] = useState<readonly string[]>([])
  const heading = useRef<HTMLParagraphElement>(null)
  useEffect(() => heading.current?.focus(), [])
  const read = async (signal: AbortSignal): Promise<boolean> => {
    const moved = new Set(without.map(({ treePath }) => treePath))
    for await (const entries of pagesOf(folder, signal)) {
      const found = entries.filter(({ type, name }) => type === 'directory' && isPathName(name))
      const more = found.map(({ name }) => `${folder}/${name}`).filter((path) => !moved.has(path))
      setPaths((earlier) => [...earlier, ...more.sort((a, b) => a.localeCompare(b))])
    }
    return true
  }
  const [isRead, error] = useLoaded(read, [])
  return (
    <>
      <p ref={heading} tabIndex={-1}>
        To the folder <strong class="name">{shortName(`Files${folder}`)}</strong>
      </p>
      <div class="menu folders">
        {folder !== '' && (
          <button type="button" onClick={() => onOpen(parentOf(folder))}>
            ↑ Up to {shortName(nameOf(parentOf(folder)))}
          </button>
        )}
        {paths.map((path) => (
          <button key={path} type="button" class="entry is-directory" onClick={() => onOpen(path)}>
            {shortName(nameOf(path))}
          </button>
        ))}
        {!isRead && error === '' && <p class="quiet">Reading the folders…</p>}
      </div>
      <Failure error={error} />
    </>
  )
}

export function DeleteDialog({ items }: { readonly items: readonly Item[] }) {
  const { done, run, progress } = useBatch(items)
  // The dialog promises an undo, so it needs the retention period of this moment.
  const [status, error] = useLoaded((signal) => client.files.status({ signal }), [])
  if (status === undefined && error === '') return null
  const { keepMs = 0, givesWay = false } = status ?? {}
  const undo = (): void =>
    void forEach(done, ({ treePath }) => client.files.restore(treePath)).then(
      () => showNotice(`${titleOf(done)} restored`),
      showError
    )
  const remove = async (item: Item): Promise<void> => {
    // Closing the dialog does not abort this request, because the undo must know its result.
    await client.files.rm(item.treePath, { ifCid: item.entry.cid, recursive: true })
    follow(item, parentOf(item.treePath))
  }
  const submit = (_: FormData, signal: AbortSignal): Promise<void> =>
    run(remove, signal).finally(() => {
      if (done.length > 0) showNotice(`${titleOf(done)} deleted`, false, keepMs > 0 ? undo : undefined)
    })
  const names = items.slice(0, MAX_NAMED).map(({ name }) => shortName(name))
  return (
    <Dialog
      title={`Delete ${titleOf(items)}?`}
      action={status?.keepMs === 0 ? 'Delete permanently' : 'Delete'}
      isDangerous
      onSubmit={submit}
    >
      {items.length > 1 && <p class="name">{names.join(', ') + (items.length > MAX_NAMED ? ', …' : '')}</p>}
      {items.some(({ entry }) => entry.type === 'directory') && <p>A folder is deleted with everything in it.</p>}
      {keepMs > 0 ? (
        <p>
          You can restore it from “Deleted” for {formatPeriod(keepMs)}
          {givesWay ? ', unless its space is needed earlier.' : '. It uses storage until then.'} If it is confidential,{' '}
          {may(routes.filesPurge) ? 'delete it' : 'have an admin delete it'} permanently there.
        </p>
      ) : status === undefined ? (
        <p class="failure">It is not known whether you can undo this: {error}</p>
      ) : (
        <p class="failure">This cannot be undone, because deleted files are not kept here.</p>
      )}
      <p class="quiet">If you have shared it, that link works until you stop sharing.</p>
      {progress}
    </Dialog>
  )
}
