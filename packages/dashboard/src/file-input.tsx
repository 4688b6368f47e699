/**
 * Collects the files and folders that the user drops on the page or picks in a file dialog. `uploads.tsx` uploads them.
 */

import { signal } from '@preact/signals'
import { type AddSource, routes } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { showNotice } from './dialog.tsx'
import { shortName } from './format.ts'
import { route } from './route.ts'
import { may } from './session.ts'
import { enqueue } from './uploads.tsx'

/** The folder of the tree that is open, with a slash at its end. Outside the Files page, dropped files are pinned. */
export const dropFolder = signal<string | undefined>(undefined)

/**
 * Recursively lists a dropped file or folder as the parts of an upload.
 *
 * @param unread - gets a description of each entry that the browser cannot read
 */
async function sourcesOf(entry: FileSystemEntry, path: string, unread: string[]): Promise<readonly AddSource[]> {
  // Chromium hides a name that is not UTF-8. Reading such a folder would list its parent again, without end.
  const isNamed = entry.name !== ''
  const sources = isNamed ? await readEntry(entry, path, unread).catch(() => undefined) : undefined
  if (sources === undefined) unread.push(isNamed ? path : `an entry${path && ` in ${path}`} whose name is not UTF-8`)
  return sources ?? []
}

async function readEntry(entry: FileSystemEntry, path: string, unread: string[]): Promise<readonly AddSource[]> {
  if (entry.isFile) {
    const content = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject))
    return [{ path, content }]
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  const found: (readonly AddSource[])[] = [[{ path, type: 'directory' }]]
  for (;;) {
    // `readEntries` returns only one batch per call, so call it until it returns none.
    const entries = await new Promise<readonly FileSystemEntry[]>((resolve, reject) =>
      reader.readEntries(resolve, reject)
    )
    if (entries.length === 0) return found.flat()
    // Read the entries concurrently, because the browser takes milliseconds for each file.
    found.push(...(await Promise.all(entries.map((child) => sourcesOf(child, `${path}/${child.name}`, unread)))))
  }
}

/**
 * Returns the label of the IPNS name whose entry on the Names page contains this element. Returns undefined if there is
 * none, or if the user may not publish to that name.
 */
const siteAt = (target: EventTarget | null): string | undefined =>
  target instanceof Element ? target.closest<HTMLElement>('[data-site]')?.dataset.site : undefined

/** Returns the folder whose row contains this element, or else the open folder. */
function folderAt(target: EventTarget | null): string | undefined {
  const ofRow = target instanceof Element ? target.closest<HTMLElement>('[data-folder]')?.dataset.folder : undefined
  return ofRow ?? dropFolder.value ?? (route.value.page === 'files' ? '/' : undefined)
}

function addDropped(entries: readonly FileSystemEntry[], target: EventTarget | null): void {
  const [site, folder] = [siteAt(target), folderAt(target)]
  if (site !== undefined && (entries.length !== 1 || !entries[0]!.isDirectory))
    showNotice(`To publish ${site}, drop one folder that contains the whole site.`, true)
  else if (site === undefined && !may(routes.add)) showNotice('You may not add files here.', true)
  else
    for (const entry of entries) {
      const unread: string[] = []
      void sourcesOf(entry, entry.name, unread).then((sources) =>
        enqueue(entry.name, sources, { site, folder, unread })
      )
    }
}

/** Accepts files that are dropped anywhere on the page. */
export function DropZone() {
  const [over, setOver] = useState<Readonly<Record<'site' | 'folder', string | undefined>> | undefined>(undefined)
  useEffect(() => {
    let leaving: ReturnType<typeof setTimeout> | undefined
    const onOver = (event: DragEvent): void => {
      if (event.dataTransfer?.types.includes('Files') !== true) return
      event.preventDefault()
      setOver({ site: siteAt(event.target), folder: folderAt(event.target) })
      // Detect the end of a drag by the absence of `dragover` events. `dragleave` is unsuitable, because it also fires
      // between elements of the page.
      clearTimeout(leaving)
      leaving = setTimeout(() => setOver(undefined), 200)
    }
    const onDrop = (event: DragEvent): void => {
      // Leave dropped text to the browser, which inserts it into the text field.
      if (event.dataTransfer?.types.includes('Files') !== true) return
      event.preventDefault()
      setOver(undefined)
      const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry())
      addDropped(
        entries.filter((entry) => entry !== null),
        event.target
      )
    }
    // The default action of both `dragenter` and `dragover` must be prevented, or the browser rejects the drop.
    const unmounted = new AbortController()
    addEventListener('dragenter', onOver, { signal: unmounted.signal })
    addEventListener('dragover', onOver, { signal: unmounted.signal })
    addEventListener('drop', onDrop, { signal: unmounted.signal })
    return () => unmounted.abort()
  }, [])
  if (over?.site !== undefined) return <div class="drop">Drop a folder to publish it as {over.site}</div>
  if (over === undefined || !may(routes.add)) return null
  const { folder } = over
  return (
    <div class="drop">
      Drop files or folders to {folder === undefined ? 'pin them' : `put them into ${shortName(folder)}`}
    </div>
  )
}

interface ChooserProps {
  /** The accessible label of the hidden file input. */
  readonly label: string
  readonly isFolder?: boolean
  /** If set, the folder is published as a new version of the IPNS name with this label. */
  readonly site?: string
  /** If set, the upload goes into this folder of the tree. */
  readonly folder?: string
  readonly children: ComponentChildren
}

/** A button that opens the browser's file picker, for several files or for one folder. */
export function FileChooser({ label, isFolder = false, site, folder, children }: ChooserProps) {
  const input = useRef<HTMLInputElement>(null)
  const onChange = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    const sources = [...(currentTarget.files ?? [])].map((file) => ({
      path: file.webkitRelativePath || file.name,
      content: file
    }))
    for (const [name, some] of Map.groupBy(sources, ({ path }) => path.split('/')[0]!))
      enqueue(name, some, { site, folder })
    currentTarget.value = ''
  }
  useEffect(() => void input.current?.toggleAttribute('webkitdirectory', isFolder), [])
  return (
    <>
      <input ref={input} type="file" multiple={!isFolder} hidden aria-label={label} onChange={onChange} />
      <button
        type="button"
        class={isFolder ? '' : 'primary'}
        aria-label={site && `Upload a folder to ${site}`}
        onClick={() => input.current?.click()}
      >
        {children}
      </button>
    </>
  )
}
