/**
 * Recognises the titles that other programs use for the fields of a pin, either as table columns or as JSON keys.
 * Called by `table.ts` and `json-object.ts`.
 */

import { type Entry, entryOf, type PinFields } from './entry.ts'
import { UNPINNED, type UnpinnedTest, unpinnedTestOf } from './unpinned.ts'

/**
 * The known titles of each field, normalised by {@link plainTitle}. If a list has several titles for one field, the
 * title that comes first here is used.
 */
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
  /** Maps each field in `TITLES` that the list contains to the index of its column. */
  readonly columns: ReadonlyMap<string, number>
  /** The columns that can mark a row as unpinned, each as its index and the test to apply to its cell. */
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

/** Returns a note that lists the columns which are not imported, or an empty list if all are imported. */
export function ignoredColumns({ titles, columns }: Columns): readonly Entry[] {
  const read = [...columns.values()]
  const ignored = titles.filter((title, at) => title !== '' && !read.includes(at))
  return ignored.length === 0 ? [] : [{ note: `these columns are not imported: ${ignored.join(', ').slice(0, 500)}` }]
}

/**
 * Converts the cells of one row to an entry.
 *
 * @param more - additional fields of the pin that do not come from a column
 */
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
  // Use the cell as the pin's mode only if its value or its column title says so. In the exports of pinning services,
  // "type" is the file type.
  const isMode =
    /^\s*(?:recursive|direct|indirect)\b/i.test(mode) || /mode/i.test(titles[columns.get('mode') ?? -1] ?? '')
  return entryOf(cid.trim(), { ...more, ...Object.fromEntries(fields) }, isMode ? mode.trim() : '')
}
