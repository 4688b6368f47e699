/** The Pins page: a search field, the list of pins, and a panel with the details of the selected pin. */

import { type Pin, routes } from '@quorate/client'
import { useEffect, useRef, useState } from 'preact/hooks'
import { client } from './api.ts'
import { Dialog, DialogButton, DialogOutlet, showNotice, textOf } from './dialog.tsx'
import { FileChooser } from './file-input.tsx'
import { overview } from './live.ts'
import { asSentence, Field, Filters } from './parts.tsx'
import { PinBrowser } from './pin-browser.tsx'
import { PinDetails } from './pin-details.tsx'
import { PinList } from './pin-list.tsx'
import { pinFilters } from './pin-pages.ts'
import { type Selection, SelectionBar } from './pin-selection.tsx'
import { go, route, searchIn } from './route.ts'
import { may } from './session.ts'
import { Usage } from './usage.tsx'

export const Pins = () => (route.value.cid !== '' && route.value.path !== '' ? <PinBrowser /> : <PinOverview />)

const filters = Object.entries(pinFilters).map(([name, { label }]) => ({ name, label }))

function PinOverview() {
  const { cid, search, filter, order } = route.value
  // Trim only the text that is searched for. The input keeps its spaces, because the user may still be typing.
  const wanted = search.trim()
  const [selected, setSelected] = useState<Selection['pins'] | undefined>(undefined)
  // Forget the selection when the list changes, so that no action applies to pins that the user cannot see.
  useEffect(() => setSelected((pins) => pins && new Map()), [wanted, filter])
  const select = (pins: readonly Pin[], isSelected: boolean): void =>
    setSelected((before) => {
      const after = new Map(before)
      for (const pin of pins)
        if (isSelected) after.set(pin.cid, pin)
        else after.delete(pin.cid)
      return before && after
    })
  const selection = selected && { pins: selected, set: select }
  return (
    <main class={cid === '' ? 'pins' : 'pins open'}>
      <h1 class="hidden">Pins</h1>
      <div class="list">
        <Usage />
        <div class="toolbar">
          <SearchField search={search} />
          <Filters filters={filters} current={filter} place={{ page: 'pins', search, filter, order }} />
          <div class="actions">
            <select
              aria-label="Order"
              value={order}
              onChange={({ currentTarget }) => go({ ...route.value, order: currentTarget.value })}
            >
              <option value="">{filter === 'largest' ? 'By size' : 'By CID'}</option>
              <option value="newest">Newest first</option>
              <option value="oldest">Oldest first</option>
            </select>
            {may(routes.pinMany) && (
              <button type="button" onClick={() => setSelected(selected ? undefined : new Map())}>
                {selected ? 'Stop selecting' : 'Select'}
              </button>
            )}
          </div>
          {may(routes.add) && (
            <div class="actions adding">
              <FileChooser label="Files">Add files</FileChooser>
              <FileChooser label="Folder" isFolder>
                Add folder
              </FileChooser>
              <DialogButton opens={<PinDialog />}>Pin a CID</DialogButton>
            </div>
          )}
        </div>
        {selection && <SelectionBar selection={selection} />}
        <PinList
          key={`${order} ${filter} ${wanted}`}
          search={wanted}
          filter={filter}
          order={order}
          selection={selection}
        />
      </div>
      {cid !== '' && <PinDetails key={cid} cid={cid} />}
      <DialogOutlet />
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

function PinDialog() {
  const pin = async (values: FormData): Promise<void> => {
    const text = (name: string): string => textOf(values, name)
    const copies = Number(text('copies'))
    const { cid, warning } = await client.pin(
      text('content'),
      {
        ...(text('name') !== '' && { name: text('name') }),
        ...(copies > 0 && { replicationFactorMin: copies, replicationFactorMax: copies })
      },
      { merge: true }
    )
    if (warning) showNotice(asSentence(warning), true)
    else showNotice('Pinned. The peers fetch the content now.')
    go({ page: 'pins', cid })
  }
  return (
    <Dialog title="Pin a CID" action="Pin" onSubmit={pin}>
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
