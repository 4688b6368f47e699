/** What the readers of this folder find in a list of pins, and the spellings of a CID that all of them accept. */

import { parseCid } from '@quorate/client'

/** The members of a line of `POST /pins`. */
export type PinFields = Readonly<Record<string, unknown>>

export type Entry =
  | { readonly pin: PinFields }
  /** Text that is not valid JSON. The peer says what is wrong with it. */
  | { readonly invalidJson: string }
  | { readonly error: string }
  /** The user is told about this once, however often it occurs. */
  | { readonly note: string }

/** `CID`, `/ipfs/CID`, `ipfs://CID`, and the addresses of path and subdomain gateways. The second group is a path below the CID. */
const ADDRESSES = [
  /^(?:ipfs:\/\/(?:ipfs\/)?|(?:https?:\/\/[^/]+|dweb:)?\/?ipfs\/)?([\w=-]+)(\/[^?#]*)?(?:[?#].*)?$/i,
  /^https?:\/\/(\w+)\.ipfs\.[^/]+(\/[^?#]*)?(?:[?#].*)?$/i
]

/** @returns undefined if the text is not the address of content */
export function findCid(text: string): { readonly cid: string; readonly path: string } | undefined {
  for (const pattern of ADDRESSES) {
    const [, cid, path = ''] = pattern.exec(text) ?? []
    if (cid === undefined) continue
    try {
      return { cid: parseCid(cid), path: path.replace(/\/+$/, '') }
    } catch {
      // The next pattern may fit.
    }
  }
  return undefined
}

/** @param kind - the type of a pin of Kubo, or the mode of a pin. Empty if the list has none */
export function entryOf(address: string, fields: PinFields = {}, kind = ''): Entry {
  const mode = kind.toLowerCase()
  if (mode.startsWith('indirect'))
    return { note: 'indirect pins are left out, because the recursive pins above them keep their content' }
  const found = findCid(address)
  if (found?.path || /^(?:\/ipns\/|ipns:\/\/)/.test(address))
    return { error: `${JSON.stringify(address.slice(0, 200))} is a path and not a CID. Pin it with \`pin add\`` }
  // The peer says what is wrong with an invalid CID or mode.
  return { pin: { cid: found?.cid ?? address, ...fields, ...(mode !== '' && { mode }) } }
}

/** An empty name in a list means that the list has none, so it does not remove the name of a pin. */
export const named = (name: unknown): PinFields => (typeof name === 'string' && name !== '' ? { name } : {})
