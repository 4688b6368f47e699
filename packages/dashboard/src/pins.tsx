/** The Pins page: a search field, the list of pins, and a panel with the details of the selected pin. */

import { routes } from '@quorate/client'
import { useEffect, useRef, useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, showNotice, textOf } from './dialog.tsx'
import { FileChooser } from './file-input.tsx'
import { overview } from './live.ts'
import { Field } from './parts.tsx'
import { PinDetails } from './pin-details.tsx'
import { PinList } from './pin-list.tsx'
import { pinFilters } from './pin-pages.ts'
import { go, linkTo, route, searchIn } from './route.ts'
import { may } from './session.ts'
import { Usage } from './usage.tsx'

export function Pins() {
  const { cid, search, filter } = route.value
  const [isPinning, setPinning] = useState(false)
  // Trim only the text that is searched for. The input keeps its spaces, because the user may still be typing.
  const wanted = search.trim()
  return (
    <main class={cid === '' ? 'pins' : 'pins open'}>
      <h1 class="hidden">Pins</h1>
      <div class="list">
        <Usage />
        <div class="toolbar">
          <SearchField search={search} />
          <nav class="filters" aria-label="Filter">
            {Object.entries(pinFilters).map(([name, { label }]) => (
              <a
                key={name}
                href={linkTo({ page: 'pins', search, filter: name })}
                aria-current={name === filter ? 'true' : undefined}
              >
                {label}
              </a>
            ))}
          </nav>
          {may(routes.add) && (
            <div class="actions">
              <FileChooser label="Files">Add files</FileChooser>
              <FileChooser label="Folder" isFolder>
                Add folder
              </FileChooser>
              <button type="button" onClick={() => setPinning(true)}>
                Pin a CID
              </button>
            </div>
          )}
        </div>
        <PinList key={`${filter} ${wanted}`} search={wanted} filter={filter} />
      </div>
      {cid !== '' && <PinDetails key={cid} cid={cid} />}
      {isPinning && <PinDialog onClose={() => setPinning(false)} />}
    </main>
  )
}

function SearchField({ search }: { readonly search: string }) {
  const waiting = useRef<ReturnType<typeof setTimeout> | undefined>(undefined)
  useEffect(() => () => clearTimeout(waiting.current), [])
  return (
    <input
      type="search"
      aria-label="Search pins"
      placeholder="Search by name or CID"
      value={search}
      onInput={({ currentTarget }) => {
        clearTimeout(waiting.current)
        waiting.current = setTimeout(searchIn, 250, route.value.page, currentTarget.value)
      }}
    />
  )
}

function PinDialog({ onClose }: { readonly onClose: () => void }) {
  const pin = async (values: FormData): Promise<void> => {
    const text = (name: string): string => textOf(values, name)
    const copies = Number(text('copies'))
    const { cid } = await client.pin(text('content'), {
      name: text('name'),
      ...(copies > 0 ? { replicationFactorMin: copies, replicationFactorMax: copies } : {})
    })
    showNotice('Pinned. The peers fetch the content now.')
    go({ page: 'pins', cid })
  }
  return (
    <Dialog title="Pin a CID" action="Pin" onSubmit={pin} onClose={onClose}>
      <Field label="CID or path" name="content" required spellcheck={false} placeholder="bafy… or /ipns/…" />
      <Field label="Name" hint="optional" name="name" />
      <Field
        label="Number of copies"
        hint="empty: as configured"
        name="copies"
        type="number"
        min="1"
        max={overview.value.members.length || undefined}
      />
    </Dialog>
  )
}
