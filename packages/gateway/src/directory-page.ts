/** Renders the HTML pages that the gateway generates: a directory listing, and a summary of a JSON or CBOR block. */

import { escapeName } from '@quorate/base/byte-names'
import { formatBytes } from '@quorate/base/format-bytes'
import { ApiError } from '@quorate/client/api'
import { type Allowance, unlimited } from '@quorate/ipfs/dag'
import type { DescribedEntry } from './entry-describer.ts'

/** Part of the ETag of the generated pages. Increase it when their HTML changes, so that browsers reload them. */
export const PAGE_VERSION = 3

const MAX_ENTRIES = 10_000
/**
 * Limits for one listing: the total length of all entry names, and the total length of all HTML rows. They are needed
 * because a malicious directory of only a few blocks can have any number of entries, each with a name that is a
 * megabyte long.
 */
const MAX_NAME_CHARACTERS = 2_000_000
const MAX_ROW_CHARACTERS = 8_000_000
/** Rendering lets other requests run after about this many characters. */
const CHARACTERS_PER_TURN = 32 * 1024

export interface DirectoryPage {
  /** The path for the page's title, such as `/ipfs/bafy…/a`. It is not URL-escaped. */
  readonly path: string
  /** The prefix of the link to each entry. It is URL-escaped and ends with a slash. */
  readonly linkBase: string
  readonly cid: string
  readonly hasParent: boolean
  /** A person reads on the page that it is cut off. A program that copies the listing would not notice that. */
  readonly isForPerson: boolean
  readonly entries: AsyncIterable<Pick<DescribedEntry, 'name' | 'size' | 'type'>>
}

const STYLE = `:root{color-scheme:light dark}body{font:16px/1.5 system-ui,sans-serif;max-width:60rem;margin:2rem auto;padding:0 1rem}
h1{font-size:1.2rem;overflow-wrap:anywhere}table{width:100%;border-collapse:collapse}td{padding:.3rem 0;border-top:1px solid #8884;overflow-wrap:anywhere}
td+td{text-align:right;white-space:nowrap;padding-left:1rem}small{opacity:.7;overflow-wrap:anywhere}`

/** @throws {ApiError} `too-large` if a program would get only a part of the entries */
export async function directoryPage(
  { path, linkBase, cid, hasParent, isForPerson, entries }: DirectoryPage,
  allowance: Allowance = unlimited
): Promise<string> {
  const rows: string[] = []
  let [nameCharacters, rowCharacters, counted] = [0, 0, 0]
  let isCut = false
  for await (const { name, size, type } of entries) {
    isCut = rows.length === MAX_ENTRIES || nameCharacters > MAX_NAME_CHARACTERS || rowCharacters > MAX_ROW_CHARACTERS
    if (isCut) break
    // For a very long name, charge the read budget for the work before escaping the name. Escaping is slow, and can
    // turn one character into nine.
    if (name.length > CHARACTERS_PER_TURN) await allowance.turn(16 * name.length)
    // Programs that copy a listing, such as rclone, recognise a subfolder only by the slash at the end of its link.
    const slash = type === 'directory' ? '/' : ''
    const row = `<tr><td><a href="${linkBase}${escapeName(name)}${slash}">${escapeHtml(name)}</a>${slash}<td>${formatBytes(size, 'binary')}`
    rows.push(row)
    nameCharacters += name.length
    rowCharacters += row.length
    if (rowCharacters - counted < CHARACTERS_PER_TURN) continue
    // Charge the read budget for all copies of this text in memory: the rows, the assembled page and its encoded bytes.
    // The charge lasts until the response ends.
    allowance.hold(4 * (rowCharacters - counted))
    await allowance.turn(rowCharacters - counted)
    counted = rowCharacters
  }
  if (isCut && !isForPerson)
    throw new ApiError(
      'too-large',
      `a listing can show only ${rows.length} of the entries of this folder. Download the folder with ?format=tar`
    )
  return page(
    `Index of ${path}`,
    `<p><small>${escapeHtml(cid)}</small></p>
<table>
${hasParent ? `<tr><td><a href="${linkBase}..">..</a><td>\n` : ''}${rows.join('\n')}
</table>
${isCut ? `<p>Only the first ${rows.length} entries are listed.</p>\n` : ''}`
  )
}

export const documentPage = (cid: string, format: string, bytes: number): string =>
  page(
    cid,
    `<p>A block of ${format} with ${formatBytes(bytes, 'binary')}.</p>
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
export const escapeHtml = (text: string): string => text.replace(/[&<>"']/g, (character) => ESCAPES[character]!)
