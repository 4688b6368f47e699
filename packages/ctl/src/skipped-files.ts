/** Collects the hidden files that `add` and `publish` leave out of an upload, and warns about them. */

import type { Context } from './context.ts'
import { printable } from './layout.ts'

const MAX_NAMED = 10

/** Names the first few paths for a message. @param count - their number, if `paths` has only the first ones */
export function listPaths(paths: readonly string[], count = paths.length): string {
  const more = count > MAX_NAMED ? ` and ${count - MAX_NAMED} more` : ''
  return printable(paths.slice(0, MAX_NAMED).join(', ').toWellFormed()) + more
}

export class SkippedFiles {
  /** The first path of each file name, so that a thousand `.DS_Store` files do not crowd out the other names. */
  readonly #paths = new Map<string, string>()
  readonly #repeated: string[] = []
  #count = 0

  add(path: string): void {
    this.#count++
    const name = path.slice(path.lastIndexOf('/') + 1)
    if (this.#paths.has(name)) {
      if (this.#repeated.length < MAX_NAMED) this.#repeated.push(path)
    } else if (this.#paths.size < MAX_NAMED || name === '.well-known') {
      // `.well-known` is always named, because it is the hidden folder that websites need.
      this.#paths.set(name, path)
    }
  }

  /** Prints one warning to standard error, unless nothing was skipped. */
  async warn(context: Pick<Context, 'warn'>): Promise<void> {
    if (this.#count === 0) return
    const named = [...this.#paths.values(), ...this.#repeated].slice(0, Math.max(MAX_NAMED, this.#paths.size)).sort()
    const more = this.#count > named.length ? ` and ${this.#count - named.length} more` : ''
    const list = printable(named.join(', ').toWellFormed())
    await context.warn(`skipped hidden files: ${list}${more}. Use --hidden to include them`)
  }
}
