/** The pages that list a directory and describe a document. */

import { escapeName } from '@quorate/base/byte-names'

/** Increase it when the page changes, so that browsers load it again. */
export const PAGE_VERSION = 2

export interface PageEntry {
  readonly name: string
  readonly size: bigint
}

export interface DirectoryPage {
  /** As the user typed it, such as `/ipfs/bafy…/a`. */
  readonly path: string
  /** What stands before a name in its link. It is escaped for a URL, and ends with a slash. */
  readonly linkBase: string
  readonly cid: string
  readonly hasParent: boolean
  readonly entries: readonly PageEntry[]
  /** Not all entries are listed. */
  readonly isCut: boolean
}

const STYLE = `:root{color-scheme:light dark}body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem}
h1{font-size:1.2rem;overflow-wrap:anywhere}table{width:100%;border-collapse:collapse}td{padding:.3rem 0;border-top:1px solid #8884;overflow-wrap:anywhere}
td+td{text-align:right;white-space:nowrap;padding-left:1rem}small{opacity:.7;overflow-wrap:anywhere}`

export function directoryPage({ path, linkBase, cid, hasParent, entries, isCut }: DirectoryPage): string {
  const rows = entries.map(
    ({ name, size }) =>
      `<tr><td><a href="${linkBase}${escapeName(name)}">${escapeHtml(name)}</a><td>${formatSize(size)}`
  )
  return page(
    `Index of ${path}`,
    `<p><small>${escapeHtml(cid)}</small></p>
<table>
${hasParent ? `<tr><td><a href="${linkBase}..">..</a><td>\n` : ''}${rows.join('\n')}
</table>
${isCut ? `<p>Only the first ${entries.length} entries are listed.</p>\n` : ''}`
  )
}

export const documentPage = (cid: string, format: string, bytes: number): string =>
  page(
    cid,
    `<p>A block of ${format} with ${formatSize(BigInt(bytes))}.</p>
<p>Download <a href="?format=${format}&amp;download=true">the block</a>, or <a href="?format=car">a CAR file</a> with all that it links to.</p>\n`
  )

const page = (title: string, body: string): string => `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>${escapeHtml(title)}</title>
<style>${STYLE}</style>
<h1>${escapeHtml(title)}</h1>
${body}</html>
`

const ESCAPES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;'
}
const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (character) => ESCAPES[character]!)

function formatSize(bytes: bigint): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let [value, unit] = [Number(bytes), 0]
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024
  return `${unit === 0 ? value : value.toFixed(1)} ${units[unit]}`
}
