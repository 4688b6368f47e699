/**
 * Selects the pins to restore by CID or by name. A CID may be given in any version and base. In a name, `*` matches any
 * text and `?` matches one character.
 */

import { orUndefined } from '@quorate/base'
import { cidToBytes } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import type { PinNote } from './report.ts'

export class Selection {
  readonly isEverything: boolean
  /** The selectors that have matched no pin so far. */
  readonly unmatched: Set<string>
  /** Every selector is also compared literally with pin names, because a name may look like a CID or a pattern. */
  readonly #byName: Map<string, string[]>
  readonly #byCid: Map<string | undefined, string[]>
  readonly #patterns: readonly { readonly text: string; readonly characters: readonly string[] }[]

  constructor(selectors: readonly string[]) {
    this.isEverything = selectors.length === 0
    this.unmatched = new Set(selectors)
    this.#byName = Map.groupBy(selectors, (text) => text.normalize())
    this.#byCid = Map.groupBy(selectors, cidKey)
    this.#byCid.delete(undefined)
    this.#patterns = selectors
      .filter((text) => /[*?]/.test(text))
      .map((text) => ({ text, characters: [...text.normalize()] }))
  }

  includes(pin: PinNote): boolean {
    if (this.isEverything) return true
    const name = pin.name.normalize()
    const matching = [
      ...(this.#byName.get(name) ?? []),
      ...((this.#byCid.size > 0 && this.#byCid.get(cidKey(pin.cid))) || []),
      ...this.#patterns.filter(({ characters }) => matches(characters, [...name])).map(({ text }) => text)
    ]
    for (const text of matching) this.unmatched.delete(text)
    return matching.length > 0
  }
}

/** Returns a key that is the same for every version and base of a CID. Returns undefined if the text is not a CID. */
function cidKey(text: string): string | undefined {
  return orUndefined(() =>
    Buffer.from(CID.decode(cidToBytes(text.replace(/^\/ipfs\//, ''))).toV1().bytes).toString('latin1')
  )
}

/**
 * Matches a name against a wildcard pattern. It backtracks only to the most recent `*`, whereas a regular expression
 * could take exponential time for a pattern with many stars.
 */
function matches(pattern: readonly string[], name: readonly string[]): boolean {
  let [next, at, star, starAt] = [0, 0, -1, 0]
  while (at < name.length) {
    if (pattern[next] === '*') [star, starAt] = [next++, at]
    else if (pattern[next] === '?' || pattern[next] === name[at]) [next, at] = [next + 1, at + 1]
    else if (star < 0) return false
    else [next, at] = [star + 1, ++starAt]
  }
  return pattern.slice(next).every((character) => character === '*')
}
