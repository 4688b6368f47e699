/**
 * Shows one path below a root, with breadcrumbs: a page of a folder's entries, or the preview of a file. It knows
 * nothing about pins. Its parent keeps the place in the address bar, and supplies the buttons.
 */

import { type ContentListing, type ListOptions, listingLimits } from '@quorate/client'
import type { ComponentChildren } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { client } from './api.ts'
import type { Content } from './content-actions.tsx'
import { messageOf } from './dialog.tsx'
import { EntryTable, type Finder, sizeOf } from './entry-table.tsx'
import { formatCount, shortCid, shortName } from './format.ts'
import { changes } from './live.ts'
import { NotLoaded } from './parts.tsx'
import { isPicture, PictureSteps } from './picture-steps.tsx'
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
  /** Set for the tree, whose folders can change. */
  readonly tree?: {
    readonly list: (path: string, options: ListOptions) => Promise<ContentListing>
    /** A value that changes when the folders do. */
    readonly version: unknown
    readonly pathOf: (path: string) => Content['treePath']
  }
  readonly finder?: Finder | undefined
  /** Renders the buttons of a row, or of the heading. */
  readonly actions: (content: Content, isInRow: boolean) => ComponentChildren
  /** Renders the buttons for the selected entries of a folder. */
  readonly selection?: (selected: readonly Content[], folder: Content) => ComponentChildren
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
export const isPathName = (name: string): boolean => !/^\.{0,2}$|[/\0\p{Cs}]/u.test(name)

/** Content of the tree is read by its CID, so that it is the version that the user sees. */
const contentOf = ({ tree }: FolderViewProps, content: Content): Content =>
  tree === undefined ? content : { ...content, path: `/ipfs/${content.entry.cid}`, treePath: tree.pathOf(content.path) }

/** A peer ends a page early if its blocks are large. The view asks for the rest of that page for this long. */
const FILL_MS = 4000

/** @param shown - the listing of this place that the view has now */
async function readPage(props: FolderViewProps, shown: ContentListing | undefined, signal: AbortSignal) {
  const { tree, path } = props
  const options = { after: props.after || undefined, signal }
  if (tree === undefined) return await client.content.list(path, options)
  if (shown && (await tree.list(path, { limit: 0, signal })).entry.cid === shown.entry.cid)
    if (shown.entries.every(({ error }) => error === undefined)) return shown
  const endMs = performance.now() + FILL_MS
  let page = await tree.list(path, { ...options, limit: listingLimits.max })
  while (page.next !== undefined && page.entries.length < listingLimits.max && performance.now() < endMs) {
    const limit = listingLimits.max - page.entries.length
    const more = await client.content.list(page.path, { after: page.next, limit, signal })
    page = { ...more, entries: [...page.entries, ...more.entries] }
  }
  return page
}

export function FolderView(props: FolderViewProps) {
  const { path, after, linkTo, tree, finder, actions, selection, children } = props
  const key = `${after} ${path}`
  const [read, setRead] = useState<{ key: string; listing?: ContentListing; error?: string }>({ key })
  const [attempt, setAttempt] = useState(0)
  /** What is known about the pages that the user has reached, because a cursor only leads forward. */
  const pages = useRef(new Map<string, { readonly previous: string; readonly skipped: number | undefined }>()).current
  const skipped = after === '' ? 0 : pages.get(key)?.skipped
  useRead(
    async (signal) => {
      try {
        const listing = await readPage(props, read.key === key ? read.listing : undefined, signal)
        const seen = skipped === undefined ? undefined : skipped + listing.entries.length
        if (listing.next !== undefined) pages.set(`${listing.next} ${path}`, { previous: after, skipped: seen })
        if (!signal.aborted) setRead({ key, listing })
      } catch (failure) {
        if (!signal.aborted) setRead({ key, error: messageOf(failure) })
      }
    },
    [key, attempt, changes.value, tree?.version]
  )
  const { listing, error = '' } = read.key === key ? read : {}
  const crumbs = crumbsOf(props)
  const { name } = crumbs.at(-1)!
  const content = listing && contentOf(props, { path, name, entry: listing.entry })
  const isComplete = after === '' && listing?.next === undefined
  const rows = (listing?.entries ?? []).map((entry) => {
    const below = isPathName(entry.name) ? `${path}/${entry.name}` : `/ipfs/${entry.cid}`
    return { ...contentOf(props, { path: below, name: entry.name, entry }), href: linkTo({ path: below, after: '' }) }
  })
  const folder = path.slice(0, path.lastIndexOf('/'))
  const hasSteps = crumbs.at(-2)?.path === folder && isPicture(name) && listing?.entry.type !== 'directory'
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
      {/* Above the heading, whose height changes with each picture, these buttons stay in their place. */}
      {hasSteps && (
        <PictureSteps
          key={folder}
          name={name}
          list={(options) => (tree ? tree.list(folder, options) : client.content.list(folder, options))}
          version={tree?.version}
          canOpen={isPathName}
          linkTo={(other) => linkTo({ path: `${folder}/${other}`, after: '' })}
        />
      )}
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
          {content !== undefined && actions(content, false)}
          {children}
        </div>
      </div>
      {listing === undefined || content === undefined ? (
        <NotLoaded what="content" error={error} onRetry={() => setAttempt(attempt + 1)} />
      ) : listing.entry.type !== 'directory' ? (
        <Preview key={`${listing.entry.cid} ${name}`} content={content} />
      ) : (
        <>
          {!isComplete && <p class="quiet">This folder is too large to be sorted{finder ? '' : ' or filtered'}.</p>}
          {!isComplete && (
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
          )}
          <EntryTable
            key={key}
            rows={rows}
            finder={finder}
            isComplete={isComplete}
            actions={(row) => actions(row, true)}
            selection={selection && ((selected) => selection(selected, content))}
          />
        </>
      )}
    </>
  )
}
