/** The list of deleted and overwritten files on the Files page, from which they can be restored. */

import { type RemovedFile, routes } from '@quorate/client'
import { useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, reporting, showNotice } from './dialog.tsx'
import { counted, formatDate, shortName } from './format.ts'
import { changes } from './live.ts'
import { EmptyList, Field, NotLoaded } from './parts.tsx'
import { may } from './session.ts'
import { useRead } from './use-read.ts'

/** Only the most recently removed files are shown. The user finds the others by their folder. */
const MAX_ROWS = 200

interface Listing {
  readonly rows: readonly RemovedFile[]
  readonly count: number
}

async function readRemoved(path: string, signal: AbortSignal): Promise<Listing> {
  const newest = (some: RemovedFile[]) => some.sort((a, b) => b.removedAtMs - a.removedAtMs).slice(0, MAX_ROWS)
  let rows: RemovedFile[] = []
  let count = 0
  for await (const file of client.files.removed(path, { signal })) {
    count++
    if (rows.push(file) === 10 * MAX_ROWS) rows = newest(rows)
  }
  return { rows: newest(rows), count }
}

/** @param revision - the list is read again when this changes */
export function RemovedFiles({ revision }: { readonly revision: number | undefined }) {
  const [path, setPath] = useState('/')
  const [listing, setListing] = useState<Listing | undefined>(undefined)
  const [error, setError] = useState('')
  const [asked, setAsked] = useState<RemovedFile | 'purge' | undefined>(undefined)
  const onClose = (): void => setAsked(undefined)
  useRead(
    reporting(setError, (signal) => readRemoved(path, signal).then(setListing)),
    [path, revision, changes.value]
  )
  const purge = async (): Promise<void> =>
    showNotice(`${counted((await client.files.purge(path)).purged, 'file')} deleted.`)
  return (
    <>
      <div class="heading">
        <h1>Removed files</h1>
        <div class="actions">
          <input
            aria-label="Show only this path"
            placeholder="Only this path"
            onChange={({ currentTarget }) => setPath(currentTarget.value.replace(/^\/*/, '/'))}
          />
          {may(routes.filesPurge) && (
            <button type="button" class="danger" disabled={!listing?.count} onClick={() => setAsked('purge')}>
              Delete permanently
            </button>
          )}
        </div>
      </div>
      {error !== '' || listing === undefined ? (
        <NotLoaded what="removed files" error={error} />
      ) : (
        <Rows listing={listing} onRestore={setAsked} />
      )}
      {asked === 'purge' && (
        <Dialog title="Delete permanently?" action="Delete" isDangerous onSubmit={purge} onClose={onClose}>
          <p class="name">None of the removed files at or below {shortName(path)} can be restored afterwards.</p>
        </Dialog>
      )}
      {typeof asked === 'object' && <RestoreDialog file={asked} onClose={onClose} />}
    </>
  )
}

function Rows({ listing, onRestore }: { readonly listing: Listing; readonly onRestore: (file: RemovedFile) => void }) {
  const { rows, count } = listing
  if (count === 0)
    return (
      <EmptyList
        what="removed files"
        text="Deleted and overwritten files appear here if the cluster is set to keep removed content."
      />
    )
  return (
    <>
      <table class="entries" aria-label="Removed files">
        <thead>
          <tr>
            <th scope="col">Path</th>
            <th scope="col" class="modified">
              Kept until
            </th>
            <th scope="col">
              <span class="hidden">Action</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {rows.map((file) => (
            <tr key={`${file.removedAtMs} ${file.path}`}>
              <td>
                {shortName(file.path)}
                <p class="quiet">Removed {formatDate(file.removedAtMs)}</p>
              </td>
              <td class="modified quiet">{formatDate(file.untilMs)}</td>
              <td>
                {may(routes.filesRestore) && (
                  <button type="button" aria-label={`Restore ${shortName(file.path)}`} onClick={() => onRestore(file)}>
                    Restore
                  </button>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {count > rows.length && (
        <p class="count quiet">
          The newest {rows.length} of {counted(count, 'file')}
        </p>
      )}
    </>
  )
}

function RestoreDialog({ file, onClose }: { readonly file: RemovedFile; readonly onClose: () => void }) {
  const restore = async (values: FormData, signal: AbortSignal): Promise<void> => {
    const to = String(values.get('to'))
    await client.files.restore(file.path, { removedAtMs: file.removedAtMs, to, force: values.has('force'), signal })
    showNotice(`${shortName(to)} restored`)
  }
  return (
    <Dialog title="Restore" action="Restore" onSubmit={restore} onClose={onClose}>
      <Field label="Path" name="to" required autocapitalize="none" spellcheck={false} defaultValue={file.path} />
      <label class="choice">
        <input type="checkbox" name="force" />
        Replace what is there now
      </label>
    </Dialog>
  )
}
