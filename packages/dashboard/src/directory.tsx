/** The shared layout of the pages for owners, tokens and denials: a searchable, sortable and paginated table. */

import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { DialogOutlet } from './dialog.tsx'
import { formatCount } from './format.ts'
import { changes } from './live.ts'
import { EmptyList, NotLoaded } from './parts.tsx'
import { route } from './route.ts'
import { useLoaded } from './use-read.ts'

const PAGE_ROWS = 50
/**
 * Polling interval. Polling is needed because no event reports changes to these lists. The interval is long because a
 * list may be large.
 */
const ASK_AGAIN_MS = 30_000

export interface Column<T> {
  readonly title: string
  readonly cell: (row: T) => ComponentChildren
  /** Sort order of the column. If it is set, the column's title becomes a button that sorts the rows. */
  readonly compare?: (a: T, b: T) => number
}

interface DirectoryProps<T> {
  /** The title of the page, as a plural noun such as "Tokens". */
  readonly title: string
  /** Explanatory text that is shown when the list is empty. */
  readonly introduction: string
  /** A warning to show above the table. */
  readonly warning?: string
  readonly list: (signal: AbortSignal) => AsyncIterable<T>
  readonly keyOf: (row: T) => string
  /** Returns the text of a row that the search field matches against. */
  readonly textOf: (row: T) => string
  readonly columns: readonly Column<T>[]
  /** Renders the buttons of a row. */
  readonly actions: (row: T) => ComponentChildren
  /** The page's own buttons. */
  readonly children: ComponentChildren
}

export function Directory<T>({
  title,
  introduction,
  warning = '',
  list,
  keyOf,
  textOf,
  columns,
  actions,
  children
}: DirectoryProps<T>) {
  const [view, setView] = useState({ search: route.value.search, order: columns[0], page: 0 })
  const [rows, error] = useLoaded((signal) => Array.fromAsync(list(signal)), [changes.value], ASK_AGAIN_MS)
  const things = title.toLowerCase()
  const wanted = view.search.trim().toLowerCase()
  const found = (rows ?? []).filter((row) => textOf(row).toLowerCase().includes(wanted)).sort(view.order?.compare)
  const lastPage = Math.max(0, Math.ceil(found.length / PAGE_ROWS) - 1)
  const page = Math.min(view.page, lastPage)
  const first = page * PAGE_ROWS
  const shown = found.slice(first, first + PAGE_ROWS)
  return (
    <main class="directory">
      <div class="heading">
        <h1>{title}</h1>
        <input
          type="search"
          aria-label={`Search ${things}`}
          placeholder="Search"
          value={view.search}
          onInput={({ currentTarget }) => setView({ ...view, search: currentTarget.value, page: 0 })}
        />
        {children}
        <DialogOutlet />
      </div>
      {warning !== '' && <p class="failure">{warning}</p>}
      {error !== '' || rows === undefined ? (
        <NotLoaded what={things} error={error} />
      ) : found.length === 0 ? (
        <EmptyList what={things} text={rows.length === 0 ? introduction : 'Change the search to see others.'} />
      ) : (
        <>
          <table aria-label={title}>
            <thead>
              <tr>
                {columns.map((column) => (
                  <th key={column.title} scope="col" aria-sort={column === view.order ? 'other' : undefined}>
                    {column.compare === undefined ? (
                      column.title
                    ) : (
                      <button type="button" onClick={() => setView({ ...view, order: column, page: 0 })}>
                        {column.title}
                      </button>
                    )}
                  </th>
                ))}
                <th scope="col">
                  <span class="hidden">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {shown.map((row) => (
                <tr key={keyOf(row)}>
                  {columns.map((column) => (
                    <td key={column.title} data-label={column.title}>
                      {column.cell(row)}
                    </td>
                  ))}
                  <td>
                    <div class="actions">{actions(row)}</div>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          {lastPage > 0 && (
            <div class="actions pager">
              <p class="quiet" role="status">
                {formatCount(first + 1)} to {formatCount(first + shown.length)} of {formatCount(found.length)}
              </p>
              <button type="button" disabled={page === 0} onClick={() => setView({ ...view, page: page - 1 })}>
                Previous
              </button>
              <button type="button" disabled={page === lastPage} onClick={() => setView({ ...view, page: page + 1 })}>
                Next
              </button>
            </div>
          )}
        </>
      )}
    </main>
  )
}
