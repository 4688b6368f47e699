/**
 * Parses version 1 of HCL, the language of Consul's configuration files, into JSON values. This file does no I/O.
 *
 * Quorate has its own parser because it needs the line number of each key, and because the parsers on npm either read
 * version 2, are compiled from Go, or are not maintained.
 *
 * @see https://github.com/hashicorp/hcl/tree/v1.0.0#syntax
 */

import { isObject, type JsonObject, type JsonValue } from '../field.ts'
import { type JsonOutline, strangeCharacter, withLineFeeds } from './text-file.ts'

/** Maximum nesting depth of blocks and lists. Consul's deepest settings need fewer than 10 levels. */
export const MAX_DEPTH = 64

/**
 * A syntax error in an HCL file. The message gives the line and column. It never quotes a value, because the value may
 * be a secret.
 */
export class HclError extends Error {
  static override readonly name = 'HclError'
  override readonly name = 'HclError'
}

export interface ParsedHcl extends Omit<JsonOutline, 'fault'> {
  readonly document: JsonObject
}

/**
 * Parses the text of an HCL file.
 *
 * @param listBlocks - names of blocks whose occurrences are collected into a list. Repeated blocks with any other name
 *   are merged into one object
 * @throws {HclError} if the text is not valid HCL
 */
export function parseHcl(text: string, listBlocks: ReadonlySet<string> = new Set()): ParsedHcl {
  return new Parser(withLineFeeds(text), listBlocks).parse()
}

const BLANK = /\s+|(?:#|\/\/)[^\n]*/y
const NAME = /[\p{L}_][\p{L}\p{N}_.-]*/uy
const NUMBER = /-?(?:0x[\da-f]+|(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)(?![\w.:-])/iy
const BOOLEAN = /(?:true|false)(?![\w.-])/y
const HEREDOC = /<<(-?)([\p{L}\p{N}_]+)[ \t]*\n/uy
const ESCAPE = /\\(?:[abfnrtv\\"]|u[\da-fA-F]{4}|U00(?:0[\da-fA-F]|10)[\da-fA-F]{4})/y
const BYTE_ESCAPES = /(?:\\(?:x[\da-fA-F]{2}|[0-3][0-7]{2})){1,4096}/y
const ESCAPED: Readonly<Record<string, string>> = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' }

/**
 * Sets a property and returns the value. A plain assignment would change the object's prototype if the key were
 * `__proto__`.
 */
function set<T extends JsonValue>(object: JsonObject, key: string, value: T): T {
  Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true })
  return value
}

class Parser {
  readonly #text: string
  readonly #listBlocks: ReadonlySet<string>
  readonly #lines = new Map<string, number>()
  readonly #repeated: { key: string; line: number }[] = []
  #at = 0
  /**
   * `#line` is the line number at the offset `#counted`, up to which line breaks have been counted. `#counted <= #at`
   * always holds.
   */
  #line = 1
  #counted = 0

  constructor(text: string, listBlocks: ReadonlySet<string>) {
    this.#text = text
    this.#listBlocks = listBlocks
  }

  parse(): ParsedHcl {
    const document: JsonObject = {}
    while (this.#next() !== undefined) this.#entry(document, [])
    return { document, lines: this.#lines, repeated: this.#repeated }
  }

  /** Reads `key = value` or `key "label" { … }` into `parent`. Each label adds one level of nested objects. */
  #entry(parent: JsonObject, above: readonly string[]): void {
    const line = this.#currentLine()
    let [object, path] = [parent, above]
    let key = this.#key() ?? this.#fail('a key must begin here')
    const [first, end] = [key, this.#at]
    for (;;) {
      path = this.#enter(path, key, line)
      if (this.#next() === '{' || (object === parent && this.#next() === '=')) break
      const label = this.#key() ?? this.#fail(`= or { must follow the key ${first.slice(0, 60)}`, end)
      object = this.#objectAt(object, key, line)
      key = label
    }
    this.#skip('=')
    const earlier = Object.hasOwn(object, key) ? object[key] : undefined
    if (this.#next() !== '{') {
      const value = this.#value(path)
      if (earlier !== undefined) this.#repeated.push({ key, line })
      set(object, key, value)
    } else if (this.#listBlocks.has(key)) {
      const list: JsonValue[] = Array.isArray(earlier) ? earlier : set(object, key, [])
      list.push(this.#block({}, this.#enter(path, String(list.length), line)))
    } else this.#block(this.#objectAt(object, key, line), path)
    this.#skip(',')
  }

  #objectAt(object: JsonObject, key: string, line: number): JsonObject {
    const earlier = Object.hasOwn(object, key) ? object[key] : undefined
    if (isObject(earlier)) return earlier
    if (earlier !== undefined) this.#repeated.push({ key, line })
    return set(object, key, {})
  }

  #enter(above: readonly string[], key: string, line: number): readonly string[] {
    if (above.length >= MAX_DEPTH) this.#fail(`more than ${MAX_DEPTH} blocks and lists are inside each other`)
    const path = [...above, key.slice(0, 100)]
    // No message needs the line of a key that is nested deeper, and storing such long paths could take a lot of memory.
    if (path.length <= 4) this.#lines.set(path.join('.'), line)
    return path
  }

  #key(): string | undefined {
    return this.#next() === '"' ? this.#string() : this.#match(NAME)?.[0]
  }

  #value(path: readonly string[]): JsonValue {
    const next = this.#next()
    if (next === '{') return this.#block({}, path)
    if (next === '[') return this.#list(path)
    if (next === '"') return this.#string()
    if (next === '<') return this.#heredoc()
    const start = this.#at
    const word = (this.#match(BOOLEAN) ?? this.#match(NUMBER))?.[0]
    if (word === undefined)
      this.#fail(`${path.join('.')} needs a value: a text in double quotes, a number, true, false, a list or a block`)
    if (word === 'true' || word === 'false') return word === 'true'
    const digits = word.replace('-', '')
    const size = /^0[0-7]+$/.test(digits) ? Number.parseInt(digits, 8) : Number(digits)
    if (!Number.isFinite(size)) this.#fail(`the number of ${path.join('.')} is too large`, start)
    return digits === word ? size : 0 - size
  }

  #block(object: JsonObject, path: readonly string[]): JsonObject {
    const start = this.#at++
    while (!this.#skip('}')) {
      if (this.#next() === undefined) this.#fail(`the { of ${path.join('.')} is not closed`, start)
      this.#entry(object, path)
    }
    return object
  }

  #list(path: readonly string[]): JsonValue[] {
    const start = this.#at++
    const items: JsonValue[] = []
    while (!this.#skip(']')) {
      if (this.#next() === undefined) this.#fail(`the [ of ${path.join('.')} is not closed`, start)
      items.push(this.#value(this.#enter(path, String(items.length), this.#currentLine())))
      if (!this.#skip(',') && this.#next() !== ']' && this.#next() !== undefined)
        this.#fail(`a comma or ] must follow each item of ${path.join('.')}`)
    }
    return items
  }

  /** Reads a quoted string. Text between `${` and `}` is copied without processing escapes, and may contain quotes. */
  #string(): string {
    const start = this.#at++
    let text = ''
    let braces = 0
    for (;;) {
      const char = this.#text[this.#at]
      if (char === undefined || (char === '\n' && braces === 0)) this.#fail('the text has no closing quote', start)
      if (char === '\\' && braces === 0) {
        text += this.#escape()
        continue
      }
      this.#at++
      if (char === '"' && braces === 0) return text
      if (char === '{' && (braces > 0 || this.#text[this.#at - 2] === '$')) braces++
      else if (char === '}' && braces > 0) braces--
      text += char
    }
  }

  #escape(): string {
    const bytes = this.#match(BYTE_ESCAPES)?.[0].split('\\').slice(1)
    if (bytes !== undefined)
      return Buffer.from(bytes.map((byte) => Number(byte.startsWith('x') ? `0${byte}` : `0o${byte}`))).toString()
    const code = this.#match(ESCAPE)?.[0].slice(1) ?? this.#fail('this is no escape; write \\\\ for a backslash')
    return code.length > 1 ? String.fromCodePoint(Number.parseInt(code.slice(1), 16)) : (ESCAPED[code] ?? code)
  }

  /**
   * Reads a heredoc. If it begins with `<<-`, the indentation of the closing word is removed from each line, provided
   * that all non-empty lines begin with that indentation.
   */
  #heredoc(): string {
    const start = this.#at
    const [, dash, word] = this.#match(HEREDOC) ?? this.#fail('a heredoc begins with <<WORD and a line break')
    const lines: string[] = []
    while (this.#at < this.#text.length) {
      const line = this.#match(/[^\n]*\n?/y)?.[0] ?? ''
      if (line.trim() === word) {
        const indent = line.slice(0, line.length - line.trimStart().length)
        const isIndented = dash === '-' && lines.every((each) => each === '\n' || each.startsWith(indent))
        return lines.map((each) => (isIndented && each !== '\n' ? each.slice(indent.length) : each)).join('')
      }
      lines.push(line)
    }
    return this.#fail(`the heredoc has no closing line ${word}`, start)
  }

  /** Skips whitespace and comments, and returns the next character without consuming it. */
  #next(): string | undefined {
    for (;;) {
      if (this.#match(BLANK) !== undefined) continue
      if (!this.#text.startsWith('/*', this.#at)) return this.#text[this.#at]
      const end = this.#text.indexOf('*/', this.#at + 2)
      if (end < 0) this.#fail('the comment is not closed')
      this.#at = end + 2
    }
  }

  #skip(char: string): boolean {
    if (this.#next() !== char) return false
    this.#at++
    return true
  }

  #match(pattern: RegExp): RegExpExecArray | undefined {
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text) ?? undefined
    if (found !== undefined) this.#at = pattern.lastIndex
    return found
  }

  #currentLine(): number {
    for (; this.#counted < this.#at; this.#counted++) if (this.#text[this.#counted] === '\n') this.#line++
    return this.#line
  }

  #fail(reason: string, at = this.#at): never {
    const lines = this.#text.slice(0, at).split('\n')
    const cause = strangeCharacter(this.#text.slice(at, at + 2)) ?? reason
    throw new HclError(`it is not HCL at line ${lines.length}, column ${(lines.at(-1) ?? '').length + 1}: ${cause}`)
  }
}
