/**
 * Extracts pins from JSON in any layout: concatenated objects, arrays, the `Keys` object of `ipfs pin ls --enc=json`,
 * and the paginated responses of pinning services. Only one pin is buffered at a time, so a list can have any size,
 * even on a single line. Called by `read-pin-list.ts`.
 */

import { orUndefined } from '@quorate/base'
import { maxLineBytes } from '@quorate/client'
import { type Entry, entryOf, inLine, isComment, type ListEntry, type PinFields } from './entry.ts'
import { entriesOfObject, isObject } from './json-object.ts'

/** Matches optional white space followed by one token: a string, a punctuation mark, or any other word. */
const TOKEN = /\s*(?:("[^"\\]*(?:\\.[^"\\]*)*")|([{}[\],:]|[^\s,{}[\]]+))/sy
/**
 * `LIST_KEY` matches the keys under which an API response lists its pins. `WRAPPER_KEY` matches the keys of objects
 * that may enclose such a list.
 */
const LIST_KEY = /^"(?:results|pins|rows|items|files|data|cids)"$/
const WRAPPER_KEY = /^"(?:data|result|PinLsList)"$/
/** An object with one of these keys is a pin, even if it also contains a key that matches `LIST_KEY`. */
const CID_KEY = /^"(?:pin|\w*cid|\w*hash)"$/i
const MAX_DEPTH = 64

/**
 * A list that is being parsed item by item. It is either an array, or Kubo's `Keys` object, in which each key is a CID.
 */
interface OpenList {
  readonly kind: 'array' | 'keys'
  key?: string
}

/** An object that is being parsed. Its text is collected until it closes, except for any nested list of pins. */
interface OpenObject {
  readonly kind: 'object'
  text: string
  /** The key that precedes each currently open bracket. */
  readonly keys: string[]
  /** The most recent token. `key` is the most recent string. */
  previous: string
  key: string
  hasCid: boolean
  hasList: boolean
}

export class JsonList {
  #open: (OpenList | OpenObject)[] = []
  /** The line number of the most recent token. */
  #line = 0
  #beganInThisLine = false
  /** The number of items read from all pages. `#announced` is the largest total `count` that any page has stated. */
  #items = 0
  #announced = 0

  /** True if an object or array is still open, so that the next line continues it. */
  get isOpen(): boolean {
    return this.#open.length > 0
  }

  /**
   * Parses a whole line, or the remainder of a line that `readPart` has started.
   *
   * @throws {RangeError} if an object is too long or too deeply nested
   */
  read(text: string, line: number): readonly ListEntry[] {
    const top = this.#open.at(-1)
    const isOutside = top === undefined || (this.#open.length === 1 && top.kind === 'object' && top.previous !== ':')
    const pin = isOutside && this.#line !== line ? parsePin(text) : undefined
    // This line is a complete pin. Abandon any object that is still open, so that a truncated line does not swallow the
    // following lines.
    if (pin !== undefined) return [...this.#abandon(), ...inLine(entriesOfObject(pin), line)]
    const { entries } = this.#scan(text, line, true)
    const last = this.#open.at(-1)
    if (last?.kind !== 'object') return entries
    last.text += ' '
    return this.#beganInThisLine && !/^[{[,:]$/.test(last.previous) ? [...entries, ...this.#abandon()] : entries
  }

  /**
   * Parses the beginning of a long line.
   *
   * @returns the entries found, and `rest`, the unparsed text that must be passed in again with its continuation
   */
  readPart(text: string, line: number): { readonly entries: readonly ListEntry[]; readonly rest: string } {
    return this.#scan(text, line, false)
  }

  /**
   * Finishes the input. Returns an error entry if an object or array is still open, and a note if pages of the list are
   * missing.
   */
  end(): readonly ListEntry[] {
    const note = `pages of the list are missing: the file has ${this.#items} of ${this.#announced} pins`
    return [...this.#abandon(), ...(this.#announced > this.#items ? [{ note, line: this.#line }] : [])]
  }

  #abandon(): readonly ListEntry[] {
    const top = this.#open.at(-1)
    if (top === undefined) return []
    const isOnePin = this.#open.length === 1 && top.kind === 'object' && !top.hasList
    this.#open = []
    const entry = isOnePin
      ? { invalidJson: top.text.trim() }
      : { error: 'the list is cut off: a closing bracket is missing' }
    return [{ ...entry, line: this.#line }]
  }

  #scan(text: string, line: number, isEnd: boolean): { entries: ListEntry[]; rest: string } {
    if (this.#line !== line) this.#beganInThisLine = !this.isOpen
    this.#line = line
    const entries: ListEntry[] = []
    for (let at = 0; ; at = TOKEN.lastIndex) {
      TOKEN.lastIndex = at
      const [written = '', string, word = ''] = TOKEN.exec(text) ?? []
      const mayGoOn = !isEnd && (TOKEN.lastIndex === text.length || word.startsWith('"'))
      if (written === '' || isComment(word) || mayGoOn) return { entries, rest: text.slice(at) }
      const top = this.#open.at(-1)
      const found =
        top?.kind === 'object' ? this.#inObject(top, string ?? word, written) : this.#inList(top, string ?? word)
      if (found !== undefined) for (const entry of found) entries.push({ ...entry, line })
    }
  }

  #inList(list: OpenList | undefined, token: string): readonly Entry[] | undefined {
    if (token === '{')
      this.#push({ kind: 'object', text: '{', keys: [''], previous: '{', key: '', hasCid: false, hasList: false })
    else if (token === '[') this.#push({ kind: 'array' })
    else if (token === (list?.kind === 'keys' ? '}' : ']')) this.#open.pop()
    else if (list?.kind === 'keys' && list.key === undefined && token.startsWith('"')) list.key = parseString(token)
    else if (token !== ',' && (token !== ':' || list?.kind !== 'keys')) {
      this.#items++
      return [entryOf(parseString(token))]
    }
    return undefined
  }

  #inObject(object: OpenObject, token: string, written: string): readonly Entry[] | undefined {
    const { keys, previous } = object
    const key = previous === ':' ? object.key : ''
    const isWrapper = !object.hasCid && (keys.length === 1 || (keys.length === 2 && WRAPPER_KEY.test(keys[1]!)))
    object.previous = token
    if (isWrapper && (token === '[' ? LIST_KEY.test(key) : token === '{' && key === '"Keys"')) {
      object.text += 'null'
      object.previous = 'null'
      object.hasList = true
      this.#push({ kind: token === '[' ? 'array' : 'keys' })
      return undefined
    }
    const isClosing = token === '}' || token === ']'
    // Tolerate a trailing comma, which is common in hand-edited JSON.
    object.text = (isClosing && previous === ',' ? object.text.trimEnd().slice(0, -1) : object.text) + written
    if (object.text.length > maxLineBytes)
      throw new RangeError(`the object in line ${this.#line} has more than ${maxLineBytes} characters`)
    if (token.startsWith('"')) object.key = token
    else if (token === ':') object.hasCid ||= keys.length === 1 && CID_KEY.test(object.key)
    else if (token === '{' || token === '[') this.#checkDepth(keys.push(key))
    else if (isClosing) keys.pop()
    return keys.length > 0 ? undefined : this.#close(object)
  }

  #close({ text, hasList, hasCid }: OpenObject): readonly Entry[] {
    this.#open.pop()
    const list = this.#open.at(-1)
    const cid = list?.kind === 'keys' ? list.key : undefined
    if (list?.kind === 'keys') delete list.key
    const object = parseObject(text)
    if (object === undefined) return [{ invalidJson: text }]
    if (hasList && !hasCid) {
      if (typeof object.count === 'number') this.#announced = Math.max(this.#announced, object.count)
      return []
    }
    this.#items++
    return entriesOfObject(cid === undefined ? object : { ...object, Cid: cid })
  }

  #push(open: OpenList | OpenObject): void {
    this.#checkDepth(this.#open.push(open))
  }

  #checkDepth(depth: number): void {
    if (depth > MAX_DEPTH)
      throw new RangeError(`line ${this.#line} has more than ${MAX_DEPTH} brackets inside each other`)
  }
}

function parseObject(text: string): PinFields | undefined {
  const value: unknown = orUndefined(() => JSON.parse(text))
  return isObject(value) ? value : undefined
}

/**
 * The fast path for the common case of one object per line, which needs no tokenising.
 *
 * @returns undefined unless the line is a single object with a CID
 */
function parsePin(line: string): PinFields | undefined {
  const object = line.startsWith('{') && line.endsWith('}') ? parseObject(line) : undefined
  return object !== undefined && ('cid' in object || 'Cid' in object) ? object : undefined
}

/** Decodes a JSON string. Any other token is returned unchanged, so that the peer reports it if it is not a CID. */
function parseString(token: string): string {
  return token.startsWith('"') ? (orUndefined(() => JSON.parse(token) as string) ?? token) : token
}
