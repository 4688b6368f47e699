/** The entries of a folder, which the user can sort, filter and select. */

import { formatBytes } from '@quorate/base/format-bytes'
import { nameMatcher } from '@quorate/base/match-names'
import type { ContentEntry } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { Content } from './content-actions.tsx'
import { formatDate, shortCid, shortName } from './format.ts'
import { EmptyList } from './parts.tsx'

export interface Row extends Content {
  /** The address of the page that shows the entry. */
  readonly href: string
}

/** Extends the filter of a folder to its subfolders. */
export interface Finder {
  readonly text: string
  readonly setText: (text: string) => void
  /** @param isOnlyBelow - whether the table has the folder's own matches */
  readonly results: (text: string, isOnlyBelow: boolean) => ComponentChildren
}

interface TableProps {
  readonly finder: Finder | undefined
  readonly rows: readonly Row[]
  /** Whether these are all entries of the folder. Sorting or filtering only a part of them would mislead. */
  readonly isComplete: boolean
  readonly actions: (row: Row) => ComponentChildren
  /** Renders the buttons for the selected rows. Only entries of the tree can be selected. */
  readonly selection: ((rows: readonly Row[]) => ComponentChildren) | undefined
}

export const { compare: compareNames } = new Intl.Collator(undefined, { numeric: true })
const isFolder = ({ type }: ContentEntry): number => Number(type === 'directory')
const orders: Readonly<Record<string, (a: ContentEntry, b: ContentEntry) => number>> = {
  'Name, A to Z': (a, b) => isFolder(b) - isFolder(a) || compareNames(a.name, b.name),
  'Name, Z to A': (a, b) => isFolder(b) - isFolder(a) || compareNames(b.name, a.name),
  'Largest first': (a, b) => b.size - a.size,
  'Smallest first': (a, b) => a.size - b.size,
  'Newest first': (a, b) => (b.mtime ?? 0) - (a.mtime ?? 0)
}

export const sizeOf = ({ type, size }: ContentEntry): string => (type === 'file' || size > 0 ? formatBytes(size) : '')

/** An entry that somebody changes gets another key, and so leaves the selection. */
const keyOf = ({ name, entry }: Row): string => `${entry.cid} ${name}`

export function EntryTable({ rows, isComplete, actions, selection, finder }: TableProps) {
  const [order, setOrder] = useState('Name, A to Z')
  const filter = useState('')
  const [search, setSearch] = finder ? [finder.text, finder.setText] : filter
  const [keys, setKeys] = useState<ReadonlySet<string>>(new Set())
  const matches = nameMatcher(search.trim())
  const results = search.trim() !== '' && finder?.results(search.trim(), isComplete)
  const shown = isComplete
    ? rows.filter(({ name }) => matches(name)).sort((a, b) => orders[order]!(a.entry, b.entry))
    : results
      ? []
      : rows
  const selectable = shown.filter(({ treePath }) => treePath !== undefined)
  const selected = selectable.filter((row) => keys.has(keyOf(row)))
  // Forget what is gone or filtered out, so that it is not selected again when it returns.
  if (selected.length < keys.size) setKeys(new Set(selected.map(keyOf)))
  if (rows.length === 0) return <EmptyList what="entries" text="There is nothing here." />
  const hasTimes = rows.some(({ entry }) => entry.mtime !== undefined)
  const checkbox = (some: readonly Row[], label: string) => {
    const own = new Set(some.map(keyOf))
    const isChecked = own.size > 0 && own.isSubsetOf(keys)
    const toggle = ({ currentTarget }: { readonly currentTarget: HTMLElement }): void => {
      setKeys(isChecked ? keys.difference(own) : keys.union(own))
      currentTarget.scrollIntoView({ block: 'nearest' })
    }
    return (
      <label class="select">
        <input type="checkbox" aria-label={label} checked={isChecked} onChange={toggle} />
      </label>
    )
  }
  return (
    <>
      {(isComplete || finder) && (
        <div class="sorting">
          <input
            type="search"
            aria-label={finder ? 'Search this folder and its subfolders' : 'Filter this folder'}
            placeholder={finder ? 'Search by name' : 'Filter this folder'}
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
          />
          <select
            aria-label="Sort"
            hidden={!isComplete}
            value={order}
            onChange={({ currentTarget }) => setOrder(currentTarget.value)}
          >
            {Object.keys(orders).map(
              (name) => (hasTimes || name !== 'Newest first') && <option key={name}>{name}</option>
            )}
          </select>
        </div>
      )}
      {selected.length > 0 && (
        <section class="actions selection" aria-label="Selection">
          <span role="status">{selected.length} selected</span>
          {selection?.(selected)}
          <button type="button" onClick={() => setKeys(new Set())}>
            Deselect
          </button>
        </section>
      )}
      <table class="entries" aria-label="Entries" hidden={shown.length === 0}>
        <thead>
          <tr>
            {selection && <td class="box">{checkbox(selectable, 'Select all shown entries')}</td>}
            <th scope="col">Name</th>
            {hasTimes && (
              <th scope="col" class="modified">
                Modified
              </th>
            )}
            <th scope="col" class="number">
              Size
            </th>
            <th scope="col">
              <span class="hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => {
            const { entry, treePath, href } = row
            const { type, error, target, mtime } = entry
            const name = shortName(entry.name) || shortCid(entry.cid)
            return (
              <tr key={href} data-folder={type === 'directory' && treePath ? `${treePath}/` : undefined}>
                {selection && <td class="box">{treePath !== undefined && checkbox([row], `Select ${name}`)}</td>}
                <td class={`entry is-${type}`}>
                  {error === undefined ? <a href={href}>{name}</a> : <span class="name">{name}</span>}
                  {target !== undefined && <small class="name"> → {shortName(target)}</small>}
                  {error !== undefined && <p class="failure">{error}</p>}
                </td>
                {hasTimes && <td class="modified quiet">{mtime === undefined ? '' : formatDate(mtime * 1000)}</td>}
                <td class="number">{sizeOf(entry)}</td>
                <td>
                  <div class="actions">{actions(row)}</div>
                </td>
              </tr>
            )
          })}
        </tbody>
      </table>
      {results || (shown.length === 0 && <EmptyList what="entry matches" text="Change the filter to see others." />)}
    </>
  )
}
