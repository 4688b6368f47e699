/**
 * Finds the links in a DAG-JSON block. It also handles blocks that are not valid JSON but that Kubo accepts.
 *
 * @see https://ipld.io/specs/codecs/dag-json/spec/
 */

import type { CID } from 'multiformats/cid'
import { parseCid } from './cids.ts'

/** Matches one JSON token. Like Kubo, it checks only the first letter of `null`, `true` and `false`. */
const TOKEN = /[ \t\r\n]*("[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}:,]|[nt].{3}|f.{4}|[-\d][-+.\deE]*)/sy

/**
 * Parses JSON as leniently as Kubo. Only the structure and the strings of the result are reliable, because numbers and
 * literals may have been replaced by 0.
 */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    return JSON.parse(Buffer.from(repaired(Buffer.from(bytes).toString('latin1')), 'latin1').toString())
  }
}

/**
 * Turns the lenient JSON that Kubo accepts into valid JSON. It removes trailing commas and zero bytes at the end, and
 * replaces each number and literal with 0.
 */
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

/** Returns the CID of a value that has the form `{"/": "<cid>"}`, and undefined for any other value. */
export function jsonLink(value: unknown): CID | undefined {
  const slash: unknown = (value as Record<string, unknown> | null)?.['/']
  return typeof slash === 'string' && Object.keys(value as object).length === 1 ? parseCid(slash) : undefined
}

/**
 * Returns all links in a DAG-JSON block. It avoids recursion, because a malicious block can be nested deeply enough to
 * overflow the stack.
 */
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
