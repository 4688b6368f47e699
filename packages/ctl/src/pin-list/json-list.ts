/**
 * Reads pins from JSON in any layout: the objects of Quorate and IPFS Cluster, of `ipfs pin ls --enc=json`, and of the Pinning Service API, and arrays
 * of them or of CIDs. Called by `read-pin-list.ts`.
 */

import { maxLineBytes } from '@quorate/client'
import { type Entry, entryOf, named, type PinFields } from './entry.ts'

/** A string, a bracket, or any other word. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]]|[^\s,{}[\]]+/g

/** Splits lines into values. It yields the items of an outer array one by one, so that the array may have any size. */
export class JsonList {
  /** The text of the object that has not ended yet. */
  #object = ''
  #depth = 0
  #inArray = false

  /** Whether the next line continues an object or an array. */
  get isOpen(): boolean {
    return this.#depth > 0 || this.#inArray
  }

  /** @throws {RangeError} if an object is too long */
  *read(line: string): Generator<Entry> {
    const wasOpen = this.isOpen
    let start = 0
    for (const { 0: token, index } of line.matchAll(TOKEN)) {
      if (token === '{') {
        if (this.#depth++ === 0) start = index
      } else if (this.#depth > 0) {
        if (token !== '}' || --this.#depth > 0) continue
        yield* entriesOfText(this.#object + line.slice(start, index + 1))
        this.#object = ''
      } else if (token === '[' || token === ']') this.#inArray = token === '['
      else if (token.startsWith('#') || token.startsWith('//')) break
      else yield token.startsWith('"') ? entryOf(token.replaceAll('\\/', '/').slice(1, -1)) : entryOf(token)
    }
    if (this.#depth === 0) return
    this.#object += `${line.slice(start)} `
    if (this.#object.length > maxLineBytes) throw new RangeError(`an object has more than ${maxLineBytes} characters`)
    // A line that was cut off must not swallow the lines after it.
    if (!wasOpen && !/[{[,]$/.test(line)) yield* this.end()
  }

  /** Yields an error if an object or an array is still open. */
  *end(): Generator<Entry> {
    if (this.#depth > 0) yield { invalidJson: this.#object.trim() }
    else if (this.#inArray) yield { error: 'the file ends in the middle of an array' }
    this.#object = ''
    this.#depth = 0
    this.#inArray = false
  }
}

function* entriesOfText(text: string): Generator<Entry> {
  let object: PinFields
  try {
    object = JSON.parse(text)
  } catch {
    return yield { invalidJson: text }
  }
  const list = 'cid' in object ? undefined : (object.results ?? object.pins)
  if (Array.isArray(list)) {
    for (const item of list) yield isObject(item) ? entryOfObject(item) : entryOf(String(item))
    if (typeof object.count === 'number' && object.count > list.length)
      yield { note: `the file is one page of a longer list: it has ${list.length} of ${object.count} pins` }
  } else if (isObject(object.Keys)) {
    for (const [cid, pin] of Object.entries(object.Keys)) yield entryOfObject({ ...(pin as object), Cid: cid })
  } else yield entryOfObject(object)
}

function entryOfObject(object: PinFields): Entry {
  if (typeof object.Cid === 'string') return entryOf(object.Cid, named(object.Name), String(object.Type ?? ''))
  if (isObject(object.pin)) {
    // The origins of a pinning service are hints from the time of the first upload.
    const { cid, name, meta } = object.pin
    return entryOf(String(cid), { ...named(name), ...(isObject(meta) && { metadata: meta }) })
  }
  const { cid, ...fields } = object
  return typeof cid === 'string' ? entryOf(cid, fields) : { pin: object }
}

const isObject = (value: unknown): value is PinFields => typeof value === 'object' && value !== null
