/** The titles that other programs give to the fields of a pin, as columns of a table or as keys in JSON. Called by `table.ts` and `json-object.ts`. */

import { type Entry, entryOf, type PinFields } from './entry.ts'
import { UNPINNED, type UnpinnedTest, unpinnedTestOf } from './unpinned.ts'

/** In the form of {@link plainTitle}. If a list has several titles of one field, the first one here counts. */
const TITLES = {
  cid: (
    'cid cids ipfscid rootcid contentid ipfspinhash ipfshash hash contentidentifier contentidentifiercid contentidcid ipfshashcid ' +
    'cidv datacid ipfsurl ipfsuri ipfspath ipfslink gatewayurl'
  ).split(' '),
  name: ['name', 'pinname', 'filename', 'title', 'metadataname', 'displayname', 'objectname'],
  mode: ['mode', 'pintype', 'type'],
  expire_at: ['expireat'],
  replication_factor_min: ['replicationfactormin', 'replicationmin'],
  replication_factor_max: ['replicationfactormax', 'replicationmax']
}

export interface Columns {
  readonly titles: readonly string[]
  /** The position of each field of `TITLES` that the list has. */
  readonly columns: ReadonlyMap<string, number>
  /** The columns that can mark a row as unpinned, by position. */
  readonly marks: readonly (readonly [number, UnpinnedTest])[]
}

export const plainTitle = (title: string): string => title.toLowerCase().replace(/[^a-z]/g, '')

export function findColumns(titles: readonly string[]): Columns {
  const plain = titles.map(plainTitle)
  const columns = new Map<string, number>()
  for (const [field, known] of Object.entries(TITLES)) {
    const title = known.find((some) => plain.includes(some))
    if (title !== undefined) columns.set(field, plain.indexOf(title))
  }
  const marks = plain.flatMap((title, at) => {
    const test = unpinnedTestOf(title)
    return test === undefined ? [] : [[at, test] as const]
  })
  return { titles, columns, marks }
}

/** A note with the titles that are not read, if there are any. */
export function ignoredColumns({ titles, columns }: Columns): readonly Entry[] {
  const read = [...columns.values()]
  const ignored = titles.filter((title, at) => title !== '' && !read.includes(at))
  return ignored.length === 0 ? [] : [{ note: `these columns are not imported: ${ignored.join(', ').slice(0, 500)}` }]
}

/** @param more - fields that have no column */
export function entryOfCells(
  cells: readonly string[],
  { titles, columns, marks }: Columns,
  more: PinFields = {}
): Entry {
  if (marks.some(([at, isUnpinned]) => isUnpinned(cells[at] ?? ''))) return UNPINNED
  const stated = [...columns].map(([field, at]) => [field, cells[at] ?? ''] as const).filter(([, cell]) => cell !== '')
  const { cid, mode = '', ...others } = Object.fromEntries(stated)
  if (cid === undefined) return { error: `the column ${JSON.stringify(titles[columns.get('cid')!])} is empty` }
  const fields = Object.entries(others).map(([field, cell]) => [
    field,
    field.startsWith('replication') && /^-?\d+(?:\.0+)?$/.test(cell) ? Number(cell) : cell
  ])
  // In the tables of pinning services, "type" is the type of the file.
  const isMode =
    /^\s*(?:recursive|direct|indirect)\b/i.test(mode) || /mode/i.test(titles[columns.get('mode') ?? -1] ?? '')
  return entryOf(cid.trim(), { ...more, ...Object.fromEntries(fields) }, isMode ? mode.trim() : '')
}
