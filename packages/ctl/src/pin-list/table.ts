/**
 * Reads CSV with a header, as spreadsheets and pinning services save it. Called by `read-pin-list.ts`.
 *
 * @see https://www.rfc-editor.org/rfc/rfc4180
 */

import { type Entry, entryOf, findCid } from './entry.ts'

/** The titles of the columns that are read, in lower case and with letters only. If a table has several of one kind, the first title here counts. */
const TITLES = {
  cid: ['cid', 'cids', 'ipfscid', 'rootcid', 'contentid', 'ipfspinhash', 'ipfshash', 'hash'],
  name: ['name', 'pinname', 'filename', 'title'],
  mode: ['mode', 'pintype', 'type'],
  expire_at: ['expireat'],
  replication_factor_min: ['replicationfactormin', 'replicationmin'],
  replication_factor_max: ['replicationfactormax', 'replicationmax']
} as const

export interface Table {
  readonly delimiter: string
  readonly titles: readonly string[]
  /** The position of each column of `TITLES` that the table has. */
  readonly columns: ReadonlyMap<string, number>
}

/** Splits a row into its cells. @returns undefined if a quoted cell continues in the next line */
export function splitCells(row: string, delimiter: string): string[] | undefined {
  const cells: string[] = []
  for (let at = 0; at <= row.length; ) {
    while (row[at] === ' ') at++
    let quoted = ''
    // Each turn reads up to the next quote. Two quotes in a row stand for one.
    for (let isFirst = true; row[at] === '"'; isFirst = false) {
      const close = row.indexOf('"', at + 1)
      if (close < 0) return undefined
      quoted += row.slice(isFirst ? at + 1 : at, close)
      at = close + 1
    }
    const found = row.indexOf(delimiter, at)
    const end = found < 0 ? row.length : found
    cells.push(quoted + row.slice(at, end).trim())
    at = end + 1
  }
  return cells
}

/** @returns undefined if the line is not a header with a column for the CID */
export function readHeader(line: string): Table | undefined {
  for (const delimiter of ['\t', ';', '|', ',']) {
    if (delimiter !== ',' && !line.includes(delimiter)) continue
    const titles = splitCells(line, delimiter) ?? []
    const plain = titles.map((title) => title.toLowerCase().replace(/[^a-z]/g, ''))
    const columns = new Map<string, number>()
    for (const [field, known] of Object.entries(TITLES)) {
      const title = known.find((some) => plain.includes(some))
      if (title !== undefined) columns.set(field, plain.indexOf(title))
    }
    if (columns.has('cid') && !titles.some(findCid)) return { delimiter, titles, columns }
  }
  return undefined
}

/** The titles of the columns that are not read. */
export function ignoredTitles({ titles, columns }: Table): readonly string[] {
  const read = [...columns.values()]
  return titles.filter((title, at) => title !== '' && !read.includes(at))
}

export function readRow(cells: readonly string[], { titles, columns, delimiter }: Table): Entry {
  if (cells.slice(titles.length).some((cell) => cell !== '')) {
    const advice = `Put quotes around a cell that contains ${JSON.stringify(delimiter)}`
    return { error: `the line has ${cells.length} cells, and the header has ${titles.length}. ${advice}` }
  }
  const stated = [...columns].map(([field, at]) => [field, cells[at] ?? ''] as const).filter(([, cell]) => cell !== '')
  const { cid, mode = '', ...others } = Object.fromEntries(stated)
  if (cid === undefined) return { error: `the column ${JSON.stringify(titles[columns.get('cid')!])} is empty` }
  const fields = Object.entries(others).map(([field, cell]) => [
    field,
    field.startsWith('replication') && /^-?\d+$/.test(cell) ? Number(cell) : cell
  ])
  // In the tables of pinning services, "type" is the type of the file.
  const isMode = /^(?:recursive|direct|indirect)\b/i.test(mode) || /mode/i.test(titles[columns.get('mode') ?? -1] ?? '')
  return entryOf(cid.trim(), Object.fromEntries(fields), isMode ? mode.trim() : '')
}
