/**
 * Changes values in the text of a JSON file while preserving its comments, layout and line endings. This file does no
 * I/O.
 *
 * Only the syntax tree of `jsonc-parser` is used, not its function `modify`. That function deletes the comments around
 * a key that it removes. When it appends a key, it also moves the comment of the previous last key to the new key.
 */

import { getNodeValue, type Node, parseTree } from 'jsonc-parser'
import { isObject, type JsonObject, type JsonValue } from '../field.ts'
import { lineEndOf, outlineJson, plainJson, withLineFeeds, withoutComments } from './text-file.ts'

/**
 * Edits the text `written` so that it represents `document`. The result has comments and trailing commas only where
 * `written` has them, so a file that IPFS Cluster could read before stays readable for IPFS Cluster.
 *
 * @param written - the current text of the file. If it is not JSON, it is replaced entirely, and only its style of line
 *   ending is kept
 * @param indent - one level of indentation, used if `written` has no indented key to take it from
 */
export function editJson(written: string, document: JsonObject, indent: string): string {
  const text = withLineFeeds(written)
  const plain = plainJson(text)
  const root = outlineJson(plain).fault === undefined ? parseTree(plain) : undefined
  const edited =
    root === undefined
      ? `${JSON.stringify(document, null, indent)}\n`
      : // The round trip through JSON drops properties whose value is undefined.
        new Editor(text, indent).apply(root, JSON.parse(JSON.stringify(document)))
  return edited.replaceAll('\n', lineEndOf(written))
}

/**
 * A placeholder for a removed character. At the end, `apply` strips the placeholders, and drops each line that has
 * nothing else left.
 */
const REMOVED = '\0'

const hasValue = (node: Node, value: JsonValue | undefined): boolean =>
  JSON.stringify(getNodeValue(node)) === JSON.stringify(value)

class Editor {
  readonly #text: string
  /** The text with spaces in place of its comments. */
  readonly #code: string
  /**
   * The output for each character of the original text, at the same index. An edit replaces or extends single entries,
   * so the offsets in the syntax tree stay valid.
   */
  readonly #result: string[]
  readonly #indent: string

  constructor(text: string, indent: string) {
    this.#text = text
    this.#code = withoutComments(text)
    this.#result = text.split('')
    this.#indent = /^[ \t]+(?=")/m.exec(text)?.[0] ?? indent
  }

  apply(root: Node, document: JsonValue): string {
    this.#set(root, document)
    const lines = this.#result.join('').split('\n')
    const isGone = (line: string): boolean => line.includes(REMOVED) && /^[\0\s]*$/.test(line)
    return lines.flatMap((line) => (isGone(line) ? [] : line.replace(/\0(?:[\0 \t]*\0)?/g, ''))).join('\n')
  }

  #set(node: Node, value: JsonValue): void {
    if (hasValue(node, value)) return
    const members = node.children ?? []
    if (node.type === 'object' && isObject(value)) {
      // If a key occurs twice, the later occurrence wins.
      const present = new Map(members.map(({ children }) => [children![0]!.value as string, children![1]!]))
      for (const [key, child] of present) if (Object.hasOwn(value, key)) this.#set(child, value[key]!)
      const kept = members.filter(({ children }) => Object.hasOwn(value, children![0]!.value))
      const added = Object.entries(value).filter(([key]) => !present.has(key))
      this.#setMembers(
        node,
        kept,
        added.map(([key, item]) => `${JSON.stringify(key)}: ${this.#format(item)}`)
      )
    } else if (node.type === 'array' && Array.isArray(value)) {
      const kept: Node[] = []
      for (const item of members) if (hasValue(item, value[kept.length])) kept.push(item)
      this.#setMembers(
        node,
        kept,
        value.slice(kept.length).map((item) => this.#format(item))
      )
    } else {
      this.#remove(node)
      this.#result[node.offset] = this.#format(value).replaceAll('\n', `\n${this.#marginAt(node.offset)}`)
    }
  }

  /** Removes the members of an object or a list that are not in `kept`, and appends `added`. */
  #setMembers(node: Node, kept: readonly Node[], added: readonly string[]): void {
    const members = node.children ?? []
    const last = members.at(-1)
    const lastComma = last !== undefined && this.#commaAfter(last) !== undefined ? ',' : ''
    for (const member of members) {
      const comma = this.#commaAfter(member)
      const isKept = kept.includes(member)
      const needsComma = isKept && (member !== kept.at(-1) || added.length > 0 || lastComma !== '')
      if (!isKept) this.#remove(member)
      if (comma !== undefined && !needsComma) this.#result[comma] = REMOVED
      if (comma === undefined && needsComma) this.#result[member.offset + member.length - 1] += ','
    }
    if (added.length === 0) return
    const close = node.offset + node.length - 1
    // New members are inserted after any comment that follows the last existing member.
    const end = this.#text.slice(0, close).replace(/(?<!\s)\s*$/, '').length
    const margin = this.#marginAt(node.offset)
    const isInline = last !== undefined && !this.#text.slice(node.offset, close).includes('\n')
    const start = isInline ? ' ' : `\n${margin}${this.#indent}`
    const items = added.map((item) => start + (isInline ? item.replace(/\n\s*/g, ' ') : item.replaceAll('\n', start)))
    const beforeClose = isInline || this.#text.slice(end, close).includes('\n') ? '' : `\n${margin}`
    this.#result[end - 1] += items.join(',') + lastComma + beforeClose
  }

  /** Removes the text of a node, but keeps the comments inside it. */
  #remove({ offset, length }: Node): void {
    for (let at = offset; at < offset + length; at++) if (/\S/.test(this.#code[at]!)) this.#result[at] = REMOVED
  }

  #commaAfter({ offset, length }: Node): number | undefined {
    const at = offset + length + this.#code.slice(offset + length).search(/\S/)
    return this.#code[at] === ',' ? at : undefined
  }

  #marginAt(offset: number): string {
    return /^[ \t]*/.exec(this.#text.slice(this.#text.lastIndexOf('\n', offset) + 1, offset))![0]
  }

  #format(value: JsonValue): string {
    return JSON.stringify(value, null, this.#indent)
  }
}
