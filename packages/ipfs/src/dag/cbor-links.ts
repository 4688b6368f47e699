/**
 * Finds links and fields in CBOR without decoding the whole block. Like Kubo, it accepts forms that DAG-CBOR forbids:
 * numbers that are encoded longer than necessary, items of indefinite length, keys in any order, any float, and unknown
 * tags. It does not use recursion, so a deeply nested block cannot overflow the stack.
 *
 * @see https://www.rfc-editor.org/rfc/rfc8949#section-3
 */

import { orUndefined } from '@quorate/base'
import { CID } from 'multiformats/cid'

const [BYTES, TEXT, LIST, MAP, TAG] = [2, 3, 4, 5, 6]
const LINK_TAG = 42
const BREAK = 0xff
/** The value of `#argument` for an item of indefinite length, which ends with `BREAK`. */
const INDEFINITE = -1

export class CborReader {
  readonly #bytes: Uint8Array
  #at = 0
  /** The major type of the item head that was read last. `#argument` and `#isLink` describe the same head. */
  #major = 0
  #argument = 0
  #isLink = false

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  /**
   * Skips the next item, including everything nested in it. If `links` is given, appends all links in the item to it.
   */
  skip(links?: CID[]): void {
    /**
     * One entry for each open container of indefinite length. The entry saves `left`, the number of items that the
     * enclosing containers of fixed length still have after that container.
     */
    const outer: number[] = []
    for (let left = 1; left > 0 || outer.length > 0; ) {
      if (left > 0) left--
      else if (this.#takeBreak()) {
        left = outer.pop()!
        continue
      }
      const major = this.#head()
      if (major === BYTES || major === TEXT) {
        if (links !== undefined && this.#isLink) links.push(linkIn(this.#string()))
        else if (this.#argument === INDEFINITE) this.#string()
        else this.#advance(this.#argument)
      } else if (major === LIST || major === MAP) {
        if (this.#argument === INDEFINITE) {
          outer.push(left)
          left = 0
        } else left += this.#argument * (major === MAP ? 2 : 1)
      }
    }
  }

  /**
   * Moves into the next item, to the map field with this name or the list element with this index. Returns false if
   * there is no such field or element.
   */
  enter(name: string): boolean {
    const major = this.#head()
    if (major !== LIST && major !== MAP) return false
    const count = this.#argument
    const key = Buffer.from(name)
    const wanted = /^\d+$/.test(name) ? Number(name) : -1
    for (let index = 0; count === INDEFINITE ? !this.#takeBreak() : index < count; index++) {
      if (major === LIST ? index === wanted : this.#takeKey(key)) return true
      this.skip()
    }
    return false
  }

  /** Returns the next item if it is a link, without advancing the position. */
  peekLink(): CID | undefined {
    const start = this.#at
    this.#head()
    const link = this.#isLink ? linkIn(this.#string()) : undefined
    this.#at = start
    return link
  }

  /** Consumes the next item. Returns its content if it is a byte string or a text string, and otherwise undefined. */
  takeString(): Uint8Array | undefined {
    const start = this.#at
    const major = this.#head()
    if (major === BYTES || major === TEXT) return this.#string()
    this.#at = start
    this.skip()
    return undefined
  }

  #takeKey(key: Buffer): boolean {
    const found = this.takeString()
    return found !== undefined && key.equals(found)
  }

  #takeBreak(): boolean {
    if (this.#bytes[this.#at] !== BREAK) return false
    this.#at++
    return true
  }

  /** Reads the tags and the head of an item, and returns its major type. */
  #head(): number {
    for (let tag: number | undefined; ; tag = this.#argument) {
      const first = this.#bytes[this.#advance(1)]!
      const info = first & 31
      this.#major = first >> 5
      if (info < 24) this.#argument = info
      else if (info < 28) {
        this.#argument = 0
        for (let at = this.#advance(1 << (info - 24)); at < this.#at; at++)
          this.#argument = this.#argument * 256 + this.#bytes[at]!
      } else if (info === 31 && this.#major >= BYTES && this.#major <= MAP) this.#argument = INDEFINITE
      else throw new Error(`no CBOR item begins with 0x${first.toString(16)}, at byte ${this.#at - 1}`)
      this.#isLink = tag === LINK_TAG && this.#major === BYTES
      if (this.#major !== TAG) return this.#major
    }
  }

  /** Reads the content of the byte string or text string whose head was just read. */
  #string(): Uint8Array {
    const piece = (): Uint8Array => this.#bytes.subarray(this.#advance(this.#argument), this.#at)
    if (this.#argument !== INDEFINITE) return piece()
    const major = this.#major
    const joined: number[] = []
    while (!this.#takeBreak()) {
      if (this.#head() !== major || this.#argument === INDEFINITE)
        throw new Error(`a CBOR string has a piece of another kind, before byte ${this.#at}`)
      for (let at = this.#advance(this.#argument); at < this.#at; at++) joined.push(this.#bytes[at]!)
    }
    return Uint8Array.from(joined)
  }

  /** Advances by `count` bytes, and returns the previous position. */
  #advance(count: number): number {
    if (count > this.#bytes.length - this.#at) throw new Error('the CBOR data ends inside an item')
    this.#at += count
    return this.#at - count
  }
}

function linkIn(bytes: Uint8Array): CID {
  if (bytes[0] !== 0) throw new Error('a link does not begin with a zero byte')
  return CID.decode(bytes.subarray(1))
}

export function cborLinks(bytes: Uint8Array): CID[] {
  const reader = new CborReader(bytes)
  const links: CID[] = []
  reader.skip(links)
  if (!reader.isAtEnd) throw new Error('more bytes follow the CBOR item')
  return links
}

/**
 * Returns the payload that a DAG-JOSE block signs, if that payload is a CID. The block stores the CID as plain bytes
 * rather than as a tagged link.
 *
 * @see https://ipld.io/specs/codecs/dag-jose/spec/
 */
export function signedLink(bytes: Uint8Array): CID | undefined {
  const reader = new CborReader(bytes)
  const payload = reader.enter('payload') ? reader.takeString() : undefined
  if (payload === undefined) return undefined
  // The payload does not have to be a CID.
  const asCid = (candidate: Uint8Array): CID | undefined => orUndefined(() => CID.decode(candidate))
  return asCid(payload) ?? asCid(Buffer.from(Buffer.from(payload).toString('latin1'), 'base64url'))
}

export function joseLinks(bytes: Uint8Array): CID[] {
  const links = cborLinks(bytes)
  const signed = signedLink(bytes)
  return signed === undefined || links.some((link) => link.equals(signed)) ? links : [signed, ...links]
}
