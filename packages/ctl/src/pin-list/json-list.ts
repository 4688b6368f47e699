/**
 * Splits JSON in any layout into pins: objects one after the other, arrays, the `Keys` of `ipfs pin ls --enc=json`, and the pages of pinning services.
 * It holds one pin at a time, so a list may have any size, also in a single line. Called by `read-pin-list.ts`.
 */

import { maxLineBytes } from '@quorate/client'
import { type Entry, entryOf, inLine, isComment, type ListEntry, type PinFields } from './entry.ts'
import { entriesOfObject, isObject } from './json-object.ts'

/** White space, and then a string, a punctuation mark or any other word. */
const TOKEN = /\s*(?:("[^"\\]*(?:\\.[^"\\]*)*")|([{}[\],:]|[^\s,{}[\]]+))/sy
/** The keys under which an answer has its pins, and those of the objects that may be around them. */
const LIST_KEY = /^"(?:results|pins|rows|items|files|data|cids)"$/
const WRAPPER_KEY = /^"(?:data|result|PinLsList)"$/
/** An object with such a key is a pin, whatever lists it has. */
const CID_KEY = /^"(?:pin|\w*cid|\w*hash)"$/i
const MAX_DEPTH = 64

/** The items of a list are read one by one. Those of `keys` are members whose key is the CID. */
interface OpenList {
  readonly kind: 'array' | 'keys'
  key?: string
}

/** The text of an object is collected, except for a list of pins inside it. */
interface OpenObject {
  readonly kind: 'object'
  text: string
  /** For each open bracket, the key before it. */
  readonly keys: string[]
  /** The last token, and the last string. */
  previous: string
  key: string
  hasCid: boolean
  hasList: boolean
}

export class JsonList {
  #open: (OpenList | OpenObject)[] = []
  /** The line of the last token. */
  #line = 0
  #beganInThisLine = false
  /** The items of all pages, and the largest number of pins that a page has announced. */
  #items = 0
  #announced = 0

  /** Whether the next line continues an object or an array. */
  get isOpen(): boolean {
    return this.#open.length > 0
  }

  /**
   * Reads a line, or the end of one.
   *
   * @throws {RangeError} if an object is too long or too deep
   */
  read(text: string, line: number): readonly ListEntry[] {
    const top = this.#open.at(-1)
    const isOutside = top === undefined || (this.#open.length === 1 && top.kind === 'object' && top.previous !== ':')
    const pin = isOutside && this.#line !== line ? parsePin(text) : undefined
    // A line that was cut off must not swallow the lines after it.
    if (pin !== undefined) return [...this.#abandon(), ...inLine(entriesOfObject(pin), line)]
    const { entries } = this.#scan(text, line, true)
    const last = this.#open.at(-1)
    if (last?.kind !== 'object') return entries
    last.text += ' '
    return this.#beganInThisLine && !/^[{[,:]$/.test(last.previous) ? [...entries, ...this.#abandon()] : entries
  }

  /** Reads the beginning of a long line. @returns also the text that must be read again with its continuation */
  readPart(text: string, line: number): { readonly entries: readonly ListEntry[]; readonly rest: string } {
    return this.#scan(text, line, false)
  }

  /** Has an error if an object or an array is still open. */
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
    // People leave a comma after the last member.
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
  try {
    const value: unknown = JSON.parse(text)
    return isObject(value) ? value : undefined
  } catch {
    return undefined
  }
}

/** The usual line, which needs no search for tokens. @returns undefined unless the line is one object with a CID */
function parsePin(line: string): PinFields | undefined {
  const object = line.startsWith('{') && line.endsWith('}') ? parseObject(line) : undefined
  return object !== undefined && ('cid' in object || 'Cid' in object) ? object : undefined
}

/** The peer says what is wrong with a word that is no CID. */
function parseString(token: string): string {
  try {
    return token.startsWith('"') ? (JSON.parse(token) as string) : token
  } catch {
    return token
  }
}
