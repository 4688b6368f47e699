/**
 * Parses a list without a header. A name can span several lines, because Kubo and IPFS Cluster print line breaks in
 * names unescaped, and CSV allows them within quotes. A line whose name may continue is therefore buffered until the
 * following lines show where the name ends. Called by `read-pin-list.ts`.
 */

import { type Entry, hasCid, inLine, isCid, isComment, type ListEntry } from './entry.ts'
import { CLUSTER_PIN, KUBO_PIN, readTextLine } from './text-line.ts'

const MAX_HELD_LINES = 20
/** Matches a cell that begins with a quote which is not closed. */
const OPEN_QUOTE = /(?:^|[,;\t])"(?:[^"]|"")*$/

/** True for empty lines, comments, and Markdown's horizontal rules and code block markers. */
const isBlank = (text: string): boolean => isComment(text) || /^(?:[-=_*]{3,}|```\w*)?$/.test(text)

const readLine = (text: string): readonly Entry[] => (isBlank(text.trim()) ? [] : readTextLine(text.trim()))

export class TextList {
  #held: { readonly text: string; readonly line: number }[] = []
  #kind: 'kubo' | 'cluster' | 'quoted' | undefined

  /** True if lines are buffered, so that the next line may continue a name. */
  get isOpen(): boolean {
    return this.#held.length > 0
  }

  read(text: string, line: number): readonly ListEntry[] {
    if (this.#held.length === 0) return this.#begin(text, line)
    const beginsWithCid = KUBO_PIN.test(text) || isCid(text.trim().split(/[\s,;|]/, 1)[0]!)
    const whole = beginsWithCid
      ? undefined
      : this.#readWhole([...this.#held.map((held) => held.text), text].join('\n').trim())
    if (whole !== undefined) {
      this.#held = []
      return inLine(whole, line)
    }
    if (beginsWithCid || hasCid(text) || this.#held.length >= MAX_HELD_LINES)
      return [...this.end(), ...this.#begin(text, line)]
    this.#held.push({ text, line })
    return []
  }

  /** Parses the buffered lines, returns their entries, and clears the buffer. */
  end(): readonly ListEntry[] {
    if (this.#held.length === 0) return []
    if (this.#held.length === 1 && this.#kind !== 'quoted') {
      const { text, line } = this.#held.pop()!
      return inLine(readTextLine(text.trim()), line)
    }
    const [first = [], ...below] = this.#held.map(({ text, line }) => inLine(readLine(text), line))
    const line = this.#held[0]!.line
    this.#held = []
    const [rest, [entry]] = [below.flat(), first]
    const hasName = entry !== undefined && 'pin' in entry && 'name' in entry.pin
    if (this.#kind === 'quoted' && (hasName || (entry !== undefined && 'error' in entry)))
      return [{ error: 'the quote is never closed', line }, ...rest]
    if (!hasName || rest.length === 0) return [...first, ...rest]
    // Pin the CID so that its content is kept, but without a name, because a truncated name would be wrong.
    const { name: _, ...pin } = entry.pin
    const error = `this line has no CID. It may continue the name in line ${line}, so that pin gets no name. For names with line breaks, make the list with --enc=json`
    return [{ pin, line }, ...rest.map((other) => ({ error, line: other.line }))]
  }

  #begin(text: string, line: number): readonly ListEntry[] {
    const trimmed = text.trim()
    this.#kind = isBlank(trimmed) ? undefined : openKind(trimmed)
    if (this.#kind === undefined) return inLine(readLine(trimmed), line)
    this.#held = [{ text, line }]
    return []
  }

  /**
   * Tries to parse several joined lines as one pin.
   *
   * @returns undefined unless the lines form one complete pin
   */
  #readWhole(text: string): readonly Entry[] | undefined {
    if (this.#kind === 'cluster' ? !CLUSTER_PIN.test(text) : this.#kind === 'kubo' || OPEN_QUOTE.test(text))
      return undefined
    const entries = readTextLine(text)
    return entries.some((entry) => 'error' in entry) ? undefined : entries
  }
}

function openKind(text: string): 'kubo' | 'cluster' | 'quoted' | undefined {
  const kubo = KUBO_PIN.exec(text)
  if (kubo !== null) return kubo[3] === undefined || kubo[2] === 'indirect' ? undefined : 'kubo'
  if (/^\w+ \|(?: |$)/.test(text)) return CLUSTER_PIN.test(text) ? undefined : 'cluster'
  return OPEN_QUOTE.test(text) && text.split('"').length % 2 === 0 ? 'quoted' : undefined
}
