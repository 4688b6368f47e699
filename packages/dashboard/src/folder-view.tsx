/**
 * Shows one path below a root, with breadcrumbs: a page of a folder's entries, or the preview of a file. It knows
 * nothing about pins. Its parent keeps the place in the address bar, and can add actions to each row.
 */

import { formatBytes } from '@quorate/base/format-bytes'
import type { ContentEntry, ContentListing, ListOptions } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { client } from './api.ts'
import { type Content, CopyLinkButton, DownloadButton } from './content-actions.tsx'
import { messageOf } from './dialog.tsx'
import { formatCount, formatDate, shortCid, shortName } from './format.ts'
import { changes } from './live.ts'
import { EmptyList, NotLoaded } from './parts.tsx'
import { Preview } from './preview.tsx'
import { useRead } from './use-read.ts'

export interface Place {
  readonly path: string
  /** The cursor of the folder's page, or an empty string for the first page. */
  readonly after: string
}

export interface FolderViewProps extends Place {
  /** The path and the name of the topmost folder. The path has no trailing slash. */
  readonly root: { readonly path: string; readonly name: string }
  /** Returns the page's address for a place. */
  readonly linkTo: (place: Place) => string
  /** Set if the folders can change: how to list them, and a value that changes when they do. */
  readonly changing?: {
    readonly list: (path: string, options: ListOptions) => Promise<ContentListing>
    readonly version: unknown
  }
  /** Renders further buttons for a row, which leads to `path`. */
  readonly rowActions?: (content: Content, path: string) => ComponentChildren
  /** Renders further buttons for the heading, once it is known what is at `path`. */
  readonly ownActions?: (content: Content, path: string) => ComponentChildren
  /** Further buttons for the heading. */
  readonly children?: ComponentChildren
}

/** Returns the folders from the root down to the path. An entry opened by its CID follows the root directly. */
function crumbsOf({ root, path }: FolderViewProps): readonly FolderViewProps['root'][] {
  const isBelow = `${path}/`.startsWith(`${root.path}/`)
  const parts = path.split('/')
  const first = isBelow ? root.path.split('/').length : 2
  const below = parts.map((name, at) => ({
    path: parts.slice(0, at + 1).join('/'),
    name: !isBelow && at === first ? shortCid(name) : name
  }))
  return [root, ...below.slice(first).filter(({ name }) => name !== '')]
}

/** A folder from elsewhere can have names that no path can express, such as `..` or `a/b`. These are read by CID. */
const pathOf = (folder: string, { name, cid }: ContentEntry): string =>
  /^\.{0,2}$|[/\0\p{Cs}]/u.test(name) ? `/ipfs/${cid}` : `${folder}/${name}`

/** Content of a changing folder is read by its CID, so that it is the version that the user sees. */
const contentOf = ({ changing }: FolderViewProps, content: Content): Content =>
  changing === undefined ? content : { ...content, path: `/ipfs/${content.entry.cid}` }

const sizeOf = ({ type, size }: ContentEntry): string => (type === 'file' || size > 0 ? formatBytes(size) : '')

export function FolderView(props: FolderViewProps) {
  const { path, after, linkTo, changing, ownActions, children } = props
  const key = `${after} ${path}`
  const [read, setRead] = useState<{ key: string; listing?: ContentListing; error?: string }>({ key })
  const [attempt, setAttempt] = useState(0)
  /** What is known about the pages that the user has reached, because a cursor only leads forward. */
  const pages = useRef(new Map<string, { readonly previous: string; readonly skipped: number | undefined }>()).current
  const skipped = after === '' ? 0 : pages.get(key)?.skipped
  useRead(
    async (signal) => {
      try {
        const options = { after: after || undefined, signal }
        const listing = await (changing?.list(path, options) ?? client.content.list(path, options))
        const seen = skipped === undefined ? undefined : skipped + listing.entries.length
        if (listing.next !== undefined) pages.set(`${listing.next} ${path}`, { previous: after, skipped: seen })
        if (!signal.aborted) setRead({ key, listing })
      } catch (failure) {
        if (!signal.aborted) setRead({ key, error: messageOf(failure) })
      }
    },
    [key, attempt, changes.value, changing?.version]
  )
  const { listing, error = '' } = read.key === key ? read : {}
  const crumbs = crumbsOf(props)
  const { name } = crumbs.at(-1)!
  const content = listing && contentOf(props, { path, name, entry: listing.entry })
  const previous = pages.get(key)?.previous
  const pager = (label: string, cursor: string | undefined) => (
    <button
      type="button"
      disabled={cursor === undefined}
      onClick={() => location.assign(linkTo({ path, after: cursor ?? '' }))}
    >
      {label}
    </button>
  )
  const openByName = (event: KeyboardEvent): void => {
    const { value } = event.currentTarget as HTMLInputElement
    if (event.key === 'Enter' && value !== '') location.assign(linkTo({ path: `${path}/${value}`, after: '' }))
  }
  return (
    <>
      <div class="heading">
        <nav class="crumbs" aria-label="Breadcrumbs">
          {crumbs.slice(0, -1).map((crumb) => (
            <a key={crumb.path} href={linkTo({ path: crumb.path, after: '' })}>
              {shortName(crumb.name)}
            </a>
          ))}
          <h1 class="name">{shortName(name)}</h1>
          {listing !== undefined && <small>{sizeOf(listing.entry)}</small>}
        </nav>
        <div class="actions">
          {content !== undefined && <DownloadButton content={content} />}
          {content !== undefined && <CopyLinkButton content={content} />}
          {content !== undefined && ownActions?.(content, path)}
          {children}
        </div>
      </div>
      {listing === undefined || content === undefined ? (
        <NotLoaded what="content" error={error}>
          <button type="button" onClick={() => setAttempt(attempt + 1)}>
            Try again
          </button>
        </NotLoaded>
      ) : listing.entry.type !== 'directory' ? (
        <Preview key={`${listing.entry.cid} ${name}`} content={content} />
      ) : after === '' && listing.next === undefined ? (
        <Entries {...props} entries={listing.entries} />
      ) : (
        <>
          <div class="actions pages">
            <input aria-label="Open an entry by its name" placeholder="Open by exact name" onKeyDown={openByName} />
            {skipped !== undefined && listing.entries.length > 0 && (
              <p class="quiet" role="status">
                {formatCount(skipped + 1)} to {formatCount(skipped + listing.entries.length)}
              </p>
            )}
            {after !== '' && previous === undefined ? pager('First', '') : pager('Previous', previous)}
            {pager('Next', listing.next)}
          </div>
          <Entries {...props} entries={listing.entries} />
        </>
      )}
    </>
  )
}

function Entries(props: FolderViewProps & { entries: readonly ContentEntry[] }) {
  const { path, linkTo, rowActions, entries } = props
  if (entries.length === 0) return <EmptyList what="entries" text="There is nothing here." />
  const hasTimes = entries.some(({ mtime }) => mtime !== undefined)
  return (
    <table class="entries" aria-label="Entries">
      <thead>
        <tr>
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
        {entries.map((entry, at) => {
          const below = pathOf(path, entry)
          const content = contentOf(props, { path: below, name: entry.name, entry })
          const { type, error, target, mtime } = entry
          const name = shortName(entry.name) || shortCid(entry.cid)
          return (
            <tr key={`${at} ${entry.cid}`}>
              <td class={`is-${type}`}>
                {error === undefined ? (
                  <a href={linkTo({ path: below, after: '' })}>{name}</a>
                ) : (
                  <span class="name">{name}</span>
                )}
                {target !== undefined && <small class="name"> → {shortName(target)}</small>}
                {error !== undefined && <p class="failure">{error}</p>}
              </td>
              {hasTimes && <td class="modified quiet">{mtime === undefined ? '' : formatDate(mtime * 1000)}</td>}
              <td class="number">{sizeOf(entry)}</td>
              <td>
                <div class="actions">
                  {error === undefined && <DownloadButton content={content} isInRow />}
                  {error === undefined && <CopyLinkButton content={content} isInRow />}
                  {rowActions?.(content, below)}
                </div>
              </td>
            </tr>
          )
        })}
      </tbody>
    </table>
  )
}
