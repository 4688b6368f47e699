/** Reads commands from the README and the manual, so that tests run what readers copy. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

export const INVITATION = /quorate-join_\S+/

export class Section {
  readonly text: string
  /** The commands that no test has taken yet. */
  readonly left: string[]
  readonly #name: string

  /**
   * @param page - relative to the root of the repository
   * @param heading - the section ends at the next heading of any level. Without one, it is the whole page
   */
  constructor(page: string, heading?: string) {
    const whole = readFileSync(new URL(`../../../${page}`, import.meta.url), 'utf8')
    const text = heading === undefined ? whole : whole.split(/^#{2,} /m).find((part) => part.startsWith(`${heading}\n`))
    assert.ok(text !== undefined, `${page} has no section "${heading}"`)
    this.text = text
    this.#name = heading === undefined ? page : `"${heading}" in ${page}`
    // The lines of `sh` blocks, and those of `console` blocks that begin with a dollar sign; without comments.
    this.left = [...text.matchAll(/^ *```(sh|console)\n([\s\S]*?)^ *```/gm)].flatMap(([, kind, block = '']) =>
      block
        .replaceAll(/ *\\\n */g, ' ')
        .split('\n')
        .map((line) => line.trim())
        .filter((line) => line !== '' && (kind === 'sh' || line.startsWith('$ ')))
        .map((line) => line.replace(/^\$ /, '').replace(/ +# .*/, ''))
    )
  }

  /** The next command that begins like this. Each is taken once. */
  take(beginning: string): string {
    const at = this.left.findIndex((line) => line.startsWith(beginning))
    assert.ok(at >= 0, `${this.#name} has no further command that begins with "${beginning}"`)
    return this.left.splice(at, 1)[0]!
  }

  /** Fails unless the section shows this output of a command. */
  assertShows(output: string): void {
    assert.ok(output !== '' && this.text.includes(output), `${this.#name} does not show this output:\n${output}`)
  }
}
