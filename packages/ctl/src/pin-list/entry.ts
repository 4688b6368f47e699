/**
 * Defines the entries that the parsers in this folder produce from a list of pins, and recognises the various ways of
 * writing a CID.
 */

import { parseCid } from '@quorate/client'

/** The JSON fields of one line in a `POST /pins` request. */
export type PinFields = Readonly<Record<string, unknown>>

export type Entry =
  | { readonly pin: PinFields }
  /** Text that is not valid JSON. It is sent unchanged, so that the peer reports what is wrong with it. */
  | { readonly invalidJson: string }
  | { readonly error: string }
  /** A note that is shown to the user once. If `counted` is set, it is shown with its number of occurrences. */
  | { readonly note: string; readonly counted?: true }

/** An entry with its line number, starting at 1. An entry that spans several lines has the number of its last line. */
export type ListEntry = Entry & { readonly line: number }

export const inLine = (entries: readonly Entry[], line: number): ListEntry[] =>
  entries.map((entry) => ('pin' in entry ? { pin: entry.pin, line } : { ...entry, line }))

/**
 * Patterns for `CID`, `/ipfs/CID`, `ipfs://CID`, and the URLs of path and subdomain gateways. The first group captures
 * the CID, and the second any path below it.
 */
const ADDRESSES = [
  /^(?:ipfs:\/\/(?:ipfs\/)?|(?:https?:\/\/[^/]+|dweb:|[\w.:-]+(?=\/))?\/?ipfs\/)?([\w=-]+)(\/[^?#]*)?(?:[?#].*)?$/i,
  /^(?:https?:\/\/)?(\w+)\.ipfs\.[^/?#]+(\/[^?#]*)?(?:[?#].*)?$/i
]

/**
 * Matches an address with the quotes and punctuation that surround it in prose. This includes `="…"`, which
 * spreadsheets write to keep a cell as text.
 */
const DECORATED = /^[\s="'`“”„‘’«»<(]*([^\s"'`“”„‘’«»<>()]+?)["'`“”„‘’«»>).:,;]{0,4}\s*$/

/**
 * Length limits for an address. The minimum is the length of the shortest CID, and the maximum is longer than any
 * ordinary URL.
 */
const [MIN_ADDRESS_CHARACTERS, MAX_ADDRESS_CHARACTERS] = [6, 4096]

/**
 * Extracts the CID, and any path below it, from a content address.
 *
 * @returns undefined if the text is not a content address
 */
export function findCid(text: string): { readonly cid: string; readonly path: string } | undefined {
  if (text.length < MIN_ADDRESS_CHARACTERS || text.length > MAX_ADDRESS_CHARACTERS) return undefined
  // Remove invisible formatting characters, which text copied from web pages often contains.
  const address = /^\w+$/.test(text) ? text : (DECORATED.exec(text.replace(/\p{Cf}/gu, ''))?.[1] ?? text)
  for (const pattern of ADDRESSES) {
    const [, cid, path = ''] = pattern.exec(address) ?? []
    if (cid === undefined) continue
    try {
      return { cid: parseCid(cid), path: path.replace(/(?<!\/)\/+$/, '') }
    } catch {
      // The match is not a valid CID, so try the next pattern.
    }
  }
  return undefined
}

export const isCid = (text: string): boolean => findCid(text) !== undefined

export const wordsOf = (text: string): readonly string[] =>
  text.split(/[\s,;|"'`“”„‘’«»]+/).filter((word) => word !== '')

export const hasCid = (text: string): boolean => text.split(/[\s,;|"'`“”„‘’«»()]+/).some(isCid)

/**
 * True if a line that looks like a comment may be a table header, because a column of row numbers can have the title
 * "#".
 */
export const mayBeHeader = (text: string): boolean => /^#[,;\t]/.test(text)

export const isComment = (text: string): boolean => text.startsWith('#') || text.startsWith('//')

/**
 * Creates the entry for a content address with the given pin fields.
 *
 * @param kind - the pin's type in Kubo, or its mode: `recursive`, `direct` or `indirect`. Empty if the list does not
 *   say
 */
export function entryOf(address: string, fields: PinFields = {}, kind = ''): Entry {
  const mode = kind.toLowerCase()
  const found = findCid(address)
  if (mode.startsWith('indirect') && found !== undefined)
    return { note: 'indirect pins left out, because the recursive pins above them keep their content', counted: true }
  if (found?.path || /^(?:\/ipns\/|ipns:\/\/)/.test(address))
    return { error: `${JSON.stringify(address.slice(0, 200))} is a path and not a CID. Pin it with \`pin add\`` }
  // An invalid CID or mode is passed on, so that the peer reports what is wrong with it.
  return { pin: { cid: found?.cid ?? address, ...fields, ...(/^(?!indirect)./.test(mode) && { mode }) } }
}

/**
 * Returns the field `name`, or no field if the name is empty. An empty name only means that the list has no name for
 * the pin, so it must not clear the name of an existing pin.
 */
export const named = (name: unknown): PinFields => (typeof name === 'string' && name !== '' ? { name } : {})
