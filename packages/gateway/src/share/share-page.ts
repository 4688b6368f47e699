/** Renders the pages for the recipient of a shared folder. They have no scripts. Called by `share-answer.ts`. */

import { hash } from 'node:crypto'
import { escapeName } from '@quorate/base/byte-names'
import { formatBytes } from '@quorate/base/format-bytes'
import { escapeHtml } from '../directory-page.ts'
import type { DescribedEntry } from '../entry-describer.ts'
import { mediaTypeOfName, passiveType } from '../media-type.ts'
import type { FolderEntries } from './folder-entries.ts'
import { ICONS, STYLE } from './share-style.ts'

/** A preview is the picture itself, so a larger picture is listed as an ordinary file. */
const MAX_PREVIEW_BYTES = 12_000_000

export const PAGE_HEADERS = {
  'content-security-policy': `default-src 'none'; img-src 'self'; style-src 'sha256-${hash('sha256', STYLE, 'base64')}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
  'x-content-type-options': 'nosniff'
} as const

export interface FolderPage extends FolderEntries {
  /** The name of the shared folder, and the relative link to it. */
  readonly top: string
  readonly topLink: string
  /** The path from the shared folder to the folder that the page shows. */
  readonly names: readonly string[]
  readonly expireAtMs: number | undefined
  /** Programs such as rclone skip links that have a query, so they get plain links to files. */
  readonly isForBrowser: boolean
}

export function folderPage(folder: FolderPage): string {
  const { top, names, entries, total, expireAtMs } = folder
  const title = names.at(-1) ?? top
  const facts = [
    ...(total === undefined ? [] : [`${total.entries.toLocaleString('en')} ${total.entries === 1 ? 'item' : 'items'}`]),
    expireAtMs === undefined ? 'The link has no expiry date' : `The link expires on ${timeOf(expireAtMs)}`
  ]
  const kinds = Object.groupBy(entries, (entry) =>
    entry.type === 'directory' ? 'folders' : hasPreview(entry) ? 'pictures' : 'files'
  )
  const saveAll = `<a class="button" href="./?format=zip">${ICONS.download}${names.length === 0 ? 'Download all' : 'Download all in this folder'}</a>`
  return page(
    title,
    `<main>
<header><div>${breadcrumbs(folder)}<h1>${text(title)}</h1><p class="quiet">${facts.join(' · ')}</p></div>
${entries.length === 0 ? '' : saveAll}</header>
${section('Folders', 'rows', kinds.folders?.map(folderRow))}
${section('Pictures', 'pictures', kinds.pictures?.map(picture))}
${section(
  'Files',
  'rows',
  kinds.files?.map((entry) => fileRow(entry, folder.isForBrowser))
)}
${entries.length === 0 ? '<p class="empty quiet">This folder is empty.</p>' : pageLinks(folder)}
</main>`
  )
}

/** Returns the relative link from a path below `/share/<ID>/` to the shared folder. */
export const topLinkOf = (path: string): string => `./${'../'.repeat(Math.max(0, path.split('/').length - 4))}`

/** @param topLink - the link to the shared folder, if it can still be opened */
export const noticePage = (title: string, explanation: string, topLink?: string): string =>
  page(
    title,
    `<main class="notice"><h1>${title}</h1><p>${explanation}</p>${topLink === undefined ? '' : `<a class="button" href="${topLink}">Open the shared folder</a>`}</main>`
  )

const page = (title: string, body: string): string => `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(title)}</title>
<style>${STYLE}</style>
${body}</html>
`

function breadcrumbs({ top, topLink, names }: FolderPage): string {
  if (names.length === 0) return '<p class="quiet">Shared with you</p>'
  const links = [top, ...names.slice(0, -1)].map((name, depth) => {
    const href = depth === 0 ? topLink : `./${'../'.repeat(names.length - depth)}`
    // The links grow with the depth, so a very deep path shows only its top and its end.
    if (depth > 0 && names.length - depth > 8) return depth === 1 ? '… / ' : ''
    return `<a href="${href}">${text(name)}</a> / `
  })
  return `<nav class="quiet" aria-label="Breadcrumbs">${links.join('')}</nav>`
}

function pageLinks({ page, hasNext, total }: FolderPage): string {
  if (page === 1 && !hasNext) return ''
  const link = (to: number, label: string): string => `<a class="button" href="./?page=${to}">${label}</a>`
  const place = total === undefined ? '. This folder is too large to be sorted as a whole.' : ` of ${total.pages}`
  return `<nav class="pages" aria-label="Pages">${page > 1 ? link(page - 1, 'Previous') : ''}<span class="quiet">Page ${page}${place}</span>${hasNext ? link(page + 1, 'Next') : ''}</nav>`
}

const section = (title: string, className: string, items: readonly string[] | undefined): string =>
  items === undefined ? '' : `<h2>${title}</h2><ul class="${className}">\n${items.join('\n')}\n</ul>`

const folderRow = (entry: DescribedEntry): string =>
  `<li><a class="entry" href="${linkTo(entry)}/">${ICONS.folder}${text(entry.name)}<small>${formatBytes(sizeOf(entry))}</small>${ICONS.open}</a>`

const picture = (entry: DescribedEntry): string =>
  `<li><a href="${linkTo(entry)}"><img src="${linkTo(entry)}?preview=true" alt="Open ${escapeHtml(entry.name)}" loading="lazy" decoding="async"></a><div><p>${text(entry.name)}<small>${formatBytes(sizeOf(entry))}</small></p>${saveButton(entry)}</div>`

function fileRow(entry: DescribedEntry, isForBrowser: boolean): string {
  const label = ICONS.file + text(entry.name)
  if (entry.type !== 'file')
    return `<li><span class="entry">${label}<small>${entry.type === 'symlink' ? 'Symbolic link' : 'Not available'}</small></span>`
  // A browser shows pictures and text in a sandbox. Its players and its PDF viewer may not work there.
  const href = linkTo(entry) + (!isForBrowser || /^(?:image|text)\//.test(shownType(entry)) ? '' : '?download=true')
  return `<li><a class="entry" href="${href}">${label}<small>${formatBytes(sizeOf(entry))}</small></a>${saveButton(entry)}`
}

const saveButton = (entry: DescribedEntry): string =>
  `<a class="save" href="${linkTo(entry)}?download=true" title="Download" aria-label="Download ${escapeHtml(entry.name)}">${ICONS.download}</a>`

const linkTo = ({ name }: DescribedEntry): string => `./${escapeHtml(escapeName(name))}`
/** The element keeps a name with right-to-left characters from reordering the text around it. */
const text = (name: string): string => `<bdi>${escapeHtml(name)}</bdi>`
const sizeOf = ({ fileBytes, size }: DescribedEntry): number => Math.min(fileBytes ?? size, Number.MAX_SAFE_INTEGER)
const shownType = ({ name }: DescribedEntry): string => passiveType(mediaTypeOfName(name) ?? '')
const hasPreview = (entry: DescribedEntry): boolean =>
  entry.type === 'file' && shownType(entry).startsWith('image/') && sizeOf(entry) <= MAX_PREVIEW_BYTES

/** A page without scripts cannot know the reader's time zone. */
function timeOf(timeMs: number): string {
  const date = new Date(timeMs)
  const shown = date.toLocaleString('en-GB', { dateStyle: 'long', timeStyle: 'short', timeZone: 'UTC' })
  return `<time datetime="${date.toISOString()}">${shown} UTC</time>`
}
