/** Finds the links in DAG-JSON, also in text that only Kubo takes for JSON. @see https://ipld.io/specs/codecs/dag-json/spec/ */

import type { CID } from 'multiformats/cid'
import { parseCid } from './cids.ts'

/** Kubo checks only the first letter of `null`, `true` and `false`. */
const TOKEN = /[ \t\r\n]*("[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}:,]|[nt].{3}|f.{4}|[-\d][-+.\deE]*)/sy

/** Numbers and literals in the result are not reliable. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    return JSON.parse(Buffer.from(repaired(Buffer.from(bytes).toString('latin1')), 'latin1').toString())
  }
}

/** Removes commas before closing brackets and zero bytes at the end, and replaces each number and literal with 0. */
function repaired(text: string): string {
  const tokens: string[] = []
  let end = 0
  TOKEN.lastIndex = 0
  for (let match = TOKEN.exec(text); match !== null; match = TOKEN.exec(text)) {
    const token = match[1]!
    if ((token === ']' || token === '}') && tokens.at(-1) === ',') tokens.pop()
    tokens.push('"[]{}:,'.includes(token[0]!) ? token : '0')
    end = TOKEN.lastIndex
  }
  if (/[^ \t\r\n\0]/.test(text.slice(end))) throw new Error(`it is not JSON from byte ${end} on`)
  return tokens.join(' ')
}

/** The link that a value stands for, if it has the form `{"/": "<cid>"}`. */
export function jsonLink(value: unknown): CID | undefined {
  const slash: unknown = (value as Record<string, unknown> | null)?.['/']
  return typeof slash === 'string' && Object.keys(value as object).length === 1 ? parseCid(slash) : undefined
}

/** Without recursion, because a malicious block can be nested deeply enough to overflow the stack. */
export function jsonLinks(bytes: Uint8Array): CID[] {
  const links: CID[] = []
  for (const stack = [parseJson(bytes)]; stack.length > 0; ) {
    const value = stack.pop()
    if (typeof value !== 'object' || value === null) continue
    const link = jsonLink(value)
    if (link !== undefined) links.push(link)
    else for (const child of Object.values(value).reverse()) stack.push(child)
  }
  return links
}
