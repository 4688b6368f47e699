/** Adds dropped and chosen files, one pin for each file or folder, and shows the progress. */

import { signal } from '@preact/signals'
import { formatBytes } from '@quorate/base/format-bytes'
import { type AddSource, describeShortfall } from '@quorate/client'
import { useEffect, useRef, useState } from 'preact/hooks'
import { contentUrl, uploadClient } from './api.ts'
import { copyText, messageOf, tellError } from './dialog.tsx'
import { shortCid } from './format.ts'
import { linkTo } from './route.ts'
import { Mark } from './status.tsx'

interface Upload {
  readonly id: number
  readonly name: string
  readonly sources: readonly AddSource[]
  readonly bytes: number
  readonly sentBytes: number
  readonly cid: string
  readonly error: string
  /** Set if the content has fewer copies than it should. */
  readonly warning?: string
  readonly controller: AbortController
}

const uploads = signal<readonly Upload[]>([])
let lastId = 0
let queue = Promise.resolve()

const change = (id: number, values: Partial<Upload>): void => {
  uploads.value = uploads.value.map((upload) => (upload.id === id ? { ...upload, ...values } : upload))
}

/** Uploads run one after the other. */
function enqueue(name: string, sources: readonly AddSource[]): void {
  const id = ++lastId
  const bytes = sources.reduce((sum, { content }) => sum + (content instanceof Blob ? content.size : 0), 0)
  const controller = new AbortController()
  uploads.value = [...uploads.value, { id, name, sources, bytes, sentBytes: 0, cid: '', error: '', controller }]
  queue = queue.then(() => send(id, name, sources, controller.signal))
}

async function send(id: number, name: string, sources: readonly AddSource[], signal: AbortSignal): Promise<void> {
  if (signal.aborted) return
  try {
    const client = uploadClient((sentBytes) => change(id, { sentBytes }))
    // The answer comes at once at the end, with a status that tells about errors.
    let cid = ''
    for await (const entry of client.add(sources, { name, cidVersion: 1, streamChannels: false }, { signal })) {
      cid = entry.cid ?? cid
      if (entry.shortfall !== undefined) change(id, { warning: describeShortfall(entry.shortfall) })
    }
    change(id, { cid })
  } catch (error) {
    if (!signal.aborted) change(id, { error: messageOf(error) })
  }
}

/** The files of a folder, with their paths. */
async function sourcesOf(entry: FileSystemEntry, path: string): Promise<readonly AddSource[]> {
  if (entry.isFile) {
    const content = await new Promise<File>((resolve, reject) => (entry as FileSystemFileEntry).file(resolve, reject))
    return [{ path, content }]
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  const found: (readonly AddSource[])[] = [[{ path, type: 'directory' }]]
  for (;;) {
    // Returns some of the entries at a time.
    const entries = await new Promise<readonly FileSystemEntry[]>((resolve, reject) =>
      reader.readEntries(resolve, reject)
    )
    if (entries.length === 0) return found.flat()
    // The browser takes milliseconds for each file, and works on many at the same time.
    found.push(...(await Promise.all(entries.map((child) => sourcesOf(child, `${path}/${child.name}`)))))
  }
}

/** Chosen files, or the files of one chosen folder. */
export function addFiles(files: Iterable<File>): void {
  const folders = new Map<string, AddSource[]>()
  for (const file of files) {
    const [folder = '', ...rest] = file.webkitRelativePath.split('/')
    if (rest.length === 0) enqueue(file.name, [{ path: file.name, content: file }])
    else folders.set(folder, [...(folders.get(folder) ?? []), { path: file.webkitRelativePath, content: file }])
  }
  for (const [name, sources] of folders) enqueue(name, sources)
}

/** Accepts files that are dropped anywhere on the page. */
export function DropZone() {
  const [isOver, setOver] = useState(false)
  useEffect(() => {
    let leaving: ReturnType<typeof setTimeout> | undefined
    const onOver = (event: DragEvent): void => {
      if (event.dataTransfer?.types.includes('Files') !== true) return
      event.preventDefault()
      setOver(true)
      // `dragleave` also fires between the elements of the page, so the end is the absence of `dragover`.
      clearTimeout(leaving)
      leaving = setTimeout(() => setOver(false), 200)
    }
    const onDrop = (event: DragEvent): void => {
      // The browser puts a dropped text into the text field.
      if (event.dataTransfer?.types.includes('Files') !== true) return
      event.preventDefault()
      setOver(false)
      const entries = [...(event.dataTransfer?.items ?? [])]
        .map((item) => item.webkitGetAsEntry())
        .filter((entry) => entry !== null)
      for (const entry of entries) {
        sourcesOf(entry, entry.name).then((sources) => enqueue(entry.name, sources), tellError)
      }
    }
    // Both must be prevented, otherwise the browser refuses the drop.
    addEventListener('dragenter', onOver)
    addEventListener('dragover', onOver)
    addEventListener('drop', onDrop)
    return () => {
      removeEventListener('dragenter', onOver)
      removeEventListener('dragover', onOver)
      removeEventListener('drop', onDrop)
    }
  }, [])
  return isOver ? <div class="drop">Drop files or folders to pin them</div> : null
}

export function AddFiles() {
  const files = useRef<HTMLInputElement>(null)
  const folder = useRef<HTMLInputElement>(null)
  const onChange = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    addFiles(currentTarget.files ?? [])
    currentTarget.value = ''
  }
  useEffect(() => folder.current?.setAttribute('webkitdirectory', ''), [])
  return (
    <>
      <input ref={files} type="file" multiple hidden aria-label="Files" onChange={onChange} />
      <input ref={folder} type="file" hidden aria-label="Folder" onChange={onChange} />
      <button type="button" class="primary" onClick={() => files.current?.click()}>
        Add files
      </button>
      <button type="button" onClick={() => folder.current?.click()}>
        Add folder
      </button>
    </>
  )
}

export function Uploads() {
  if (uploads.value.length === 0) return null
  const isDone = uploads.value.every(({ cid, error }) => cid !== '' || error !== '')
  return (
    <section class="uploads" aria-labelledby="uploads">
      <header>
        <h2 id="uploads">{isDone ? 'Added' : 'Adding'}</h2>
        {isDone && (
          <button type="button" onClick={() => (uploads.value = [])}>
            Close
          </button>
        )}
      </header>
      <ul>
        {uploads.value.map((upload) => (
          <UploadLine key={upload.id} {...upload} />
        ))}
      </ul>
    </section>
  )
}

function UploadLine({ id, name, bytes, sentBytes, cid, error, warning, controller }: Upload) {
  const cancel = (): void => {
    controller.abort()
    uploads.value = uploads.value.filter((upload) => upload.id !== id)
  }
  if (error !== '')
    return (
      <li>
        <Mark tone="warning" />
        <div>
          <p class="name">{name}</p>
          <p class="failure">{error}</p>
        </div>
      </li>
    )
  if (cid !== '')
    return (
      <li>
        <Mark tone={warning === undefined ? 'good' : 'warning'} />
        <div>
          <p class="name">
            <a href={linkTo({ page: 'pins', cid })}>{name}</a>
          </p>
          <p class="quiet">
            <code>{shortCid(cid)}</code>
          </p>
          {warning !== undefined && <p class="failure">{warning}</p>}
        </div>
        <button type="button" onClick={() => void copyText(contentUrl(cid), 'Link')}>
          Copy link
        </button>
      </li>
    )
  const percent = bytes === 0 ? 0 : Math.min(100, Math.round((100 * sentBytes) / bytes))
  return (
    <li>
      <Mark tone="busy" />
      <div>
        <p class="name">{name}</p>
        <progress max="100" value={percent} aria-label={`Upload of ${name}`} />
        <p class="quiet">
          {sentBytes === 0
            ? formatBytes(bytes)
            : percent < 100
              ? `${percent} % of ${formatBytes(bytes)}`
              : 'Making the copies…'}
        </p>
      </div>
      <button type="button" onClick={cancel}>
        Cancel
      </button>
    </li>
  )
}
