/**
 * Converts a JSON object from Quorate, IPFS Cluster, Kubo or a pinning service into a pin. Called by `json-list.ts`.
 */

import { pinMembers } from '@quorate/client'
import { entryOfCells, findColumns, ignoredColumns, plainTitle } from './columns.ts'
import { type Entry, entryOf, named, type PinFields } from './entry.ts'
import { isUnpinnedStatus, UNPINNED, unpinnedTestOf } from './unpinned.ts'

/**
 * Keys that identify an object as an export from another program, whose unknown keys are then ignored. In any other
 * object, an unknown key is probably a misspelled option, and is passed on so that the peer rejects it.
 */
const FOREIGN_KEY =
  /^(?:id|requestid|size|filesize|bytes|status|meta|keyvalues|mimetype|date|datepinned|createdat|name)$/

export const isObject = (value: unknown): value is PinFields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export function entriesOfObject(object: PinFields): readonly Entry[] {
  if (typeof object.Cid === 'string') return [entryOf(object.Cid, named(object.Name), String(object.Type ?? ''))]
  if (isObject(object.pin)) {
    if (isUnpinnedStatus(textOf(object.status))) return [UNPINNED]
    // Ignore the `origins` from a pinning service. They are address hints from the time of the original upload.
    const { cid, name, meta } = object.pin
    return [entryOf(String(cid), { ...named(name), ...(isObject(meta) && { metadata: meta }) })]
  }
  const { cid: written, ...fields } = object
  // Before release 1.0, IPFS Cluster printed a CID as an IPLD link: `{"/": "…"}`.
  const cid = isObject(written) ? written['/'] : written
  const isForeign = (key: string): boolean =>
    !pinMembers.has(key) && (FOREIGN_KEY.test(plainTitle(key)) || unpinnedTestOf(plainTitle(key)) !== undefined)
  if (typeof cid === 'string' && !Object.keys(fields).some(isForeign)) return [entryOf(cid, fields)]
  return entriesOfExport(cid === undefined ? object : { ...object, cid })
}

/** Converts an object that another program has exported, by treating its keys as the column titles of a table. */
function entriesOfExport(object: PinFields): readonly Entry[] {
  const { metadata, meta, keyvalues, ...others } = object
  // Pinata nests the name and the user's key-value pairs inside `metadata`.
  const isPinata = 'ipfs_pin_hash' in object && isObject(metadata)
  const row = isPinata ? { name: metadata.name, ...others } : others
  const values = [isPinata ? metadata.keyvalues : metadata, meta, keyvalues].find(isObject) ?? {}
  const columns = findColumns(Object.keys(row))
  // Pass on an object without a CID, so that the peer reports what is missing.
  if (!columns.columns.has('cid')) return [{ pin: object }]
  const pairs = Object.entries(values).map(([key, value]) => [key, textOf(value)])
  const more = { ...(pairs.length > 0 && { metadata: Object.fromEntries(pairs) }) }
  return [entryOfCells(Object.values(row).map(textOf), columns, more), ...ignoredColumns(columns)]
}

const textOf = (value: unknown): string =>
  typeof value === 'string' ? value : value === null || value === undefined ? '' : JSON.stringify(value)
