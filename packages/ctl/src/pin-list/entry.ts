/** What the readers of this folder find in a list of pins, and the spellings of a CID that all of them accept. */

import { parseCid } from '@quorate/client'

/** The members of a line of `POST /pins`. */
export type PinFields = Readonly<Record<string, unknown>>

export type Entry =
  | { readonly pin: PinFields }
  /** Text that is not valid JSON. The peer says what is wrong with it. */
  | { readonly invalidJson: string }
  | { readonly error: string }
  /** The user is told about this once. With `counted`, the note has the number of times it occurs. */
  | { readonly note: string; readonly counted?: true }

/** `line` counts from 1 on. An entry of several lines has the number of its last one. */
export type ListEntry = Entry & { readonly line: number }

export const inLine = (entries: readonly Entry[], line: number): ListEntry[] =>
  entries.map((entry) => ('pin' in entry ? { pin: entry.pin, line } : { ...entry, line }))

/** `CID`, `/ipfs/CID`, `ipfs://CID`, and the addresses of path and subdomain gateways. The second group is a path below the CID. */
const ADDRESSES = [
  /^(?:ipfs:\/\/(?:ipfs\/)?|(?:https?:\/\/[^/]+|dweb:|[\w.:-]+(?=\/))?\/?ipfs\/)?([\w=-]+)(\/[^?#]*)?(?:[?#].*)?$/i,
  /^(?:https?:\/\/)?(\w+)\.ipfs\.[^/?#]+(\/[^?#]*)?(?:[?#].*)?$/i
]

/** The quotes and punctuation around an address in prose. A spreadsheet writes `="…"` to keep a cell as text. */
const DECORATED = /^[\s="'`“”„‘’«»<(]*([^\s"'`“”„‘’«»<>()]+?)["'`“”„‘’«»>).:,;]{0,4}\s*$/

/** The length of the shortest CID, and more than the length of a usual URL. */
const [MIN_ADDRESS_CHARACTERS, MAX_ADDRESS_CHARACTERS] = [6, 4096]

/** @returns undefined if the text is not the address of content */
export function findCid(text: string): { readonly cid: string; readonly path: string } | undefined {
  if (text.length < MIN_ADDRESS_CHARACTERS || text.length > MAX_ADDRESS_CHARACTERS) return undefined
  // Text from web pages has invisible characters.
  const address = /^\w+$/.test(text) ? text : (DECORATED.exec(text.replace(/\p{Cf}/gu, ''))?.[1] ?? text)
  for (const pattern of ADDRESSES) {
    const [, cid, path = ''] = pattern.exec(address) ?? []
    if (cid === undefined) continue
    try {
      return { cid: parseCid(cid), path: path.replace(/(?<!\/)\/+$/, '') }
    } catch {
      // The next pattern may fit.
    }
  }
  return undefined
}

export const isCid = (text: string): boolean => findCid(text) !== undefined

export const wordsOf = (text: string): readonly string[] =>
  text.split(/[\s,;|"'`“”„‘’«»]+/).filter((word) => word !== '')

export const hasCid = (text: string): boolean => text.split(/[\s,;|"'`“”„‘’«»()]+/).some(isCid)

/** The title of a column of row numbers may be "#". */
export const mayBeHeader = (text: string): boolean => /^#[,;\t]/.test(text)

export const isComment = (text: string): boolean => text.startsWith('#') || text.startsWith('//')

/** @param kind - the type of a pin of Kubo, or the mode of a pin. Empty if the list has none */
export function entryOf(address: string, fields: PinFields = {}, kind = ''): Entry {
  const mode = kind.toLowerCase()
  const found = findCid(address)
  if (mode.startsWith('indirect') && found !== undefined)
    return { note: 'indirect pins left out, because the recursive pins above them keep their content', counted: true }
  if (found?.path || /^(?:\/ipns\/|ipns:\/\/)/.test(address))
    return { error: `${JSON.stringify(address.slice(0, 200))} is a path and not a CID. Pin it with \`pin add\`` }
  // The peer says what is wrong with an invalid CID or mode.
  return { pin: { cid: found?.cid ?? address, ...fields, ...(/^(?!indirect)./.test(mode) && { mode }) } }
}

/** An empty name in a list means that the list has none, so it does not remove the name of a pin. */
export const named = (name: unknown): PinFields => (typeof name === 'string' && name !== '' ? { name } : {})
