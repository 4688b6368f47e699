/**
 * Parses a file in the compact denylist format as a stream. An invalid line is reported, and the other lines still
 * apply.
 *
 * @see https://specs.ipfs.tech/compact-denylist-format/
 */

import { type AbortOptions, orUndefined } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import { parseCid } from '../dag/cids.ts'
import { readDoubleHash } from './double-hashes.ts'
import { isEmptyBlock } from './empty-blocks.ts'
import { type RuleTable, TableBuilder } from './rule-table.ts'
import { clearDigest, type Root, rootOfName } from './rule-texts.ts'

/** The specification's limits on the size of the header and of a line. */
const MAX_HEADER_CHARACTERS = 1024 * 1024
const MAX_LINE_CHARACTERS = 2 * 1024 * 1024
const MAX_PROBLEMS = 20

export interface LineProblem {
  /** The line number, starting at 1. */
  readonly line: number
  readonly reason: string
}

export interface ParsedDenylist {
  readonly table: RuleTable
  /** The first 20 problems. `problemCount` has the total. */
  readonly problems: readonly LineProblem[]
  readonly problemCount: number
}

/**
 * Parses a denylist file into a table of rules.
 *
 * @param pieces - the text of the file in pieces of any size, with LF line endings
 * @throws {Error} if the header declares a version other than 1, if there are too many rules, or if the file is a web
 *   page or binary data
 */
export async function parseDenylist(
  pieces: AsyncIterable<string> | Iterable<string>,
  { signal }: AbortOptions = {}
): Promise<ParsedDenylist> {
  using builder = new TableBuilder()
  const parser = new Parser(builder)
  let rest = ''
  for await (const piece of pieces) {
    signal?.throwIfAborted()
    const lines = piece.split('\n')
    lines[0] = rest.length > MAX_LINE_CHARACTERS ? rest : rest + lines[0]
    rest = lines.pop()!
    for (const line of lines) parser.read(line)
  }
  parser.read(rest)
  parser.endHeader(false)
  const { problems, problemCount, hashCodes, hasClearRules, prefixLengths } = parser
  const shape = { hashCodes: [...hashCodes], hasClearRules, prefixLengths: [...prefixLengths] }
  return { table: { ...(await builder.finish(signal)), ...shape }, problems, problemCount }
}

const shown = (text: string): string => JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text)
const isBlank = (line: string): boolean => /^\s*(?:#|$)/.test(line)

class Parser {
  readonly problems: LineProblem[] = []
  problemCount = 0
  readonly hashCodes = new Set<number>()
  readonly prefixLengths = new Set<number>()
  hasClearRules = false
  readonly #builder: TableBuilder
  #line = 0
  /**
   * The first lines of the file, which are buffered because they are only a header if a `---` line follows. Undefined
   * once that is decided.
   */
  #held: string[] | undefined = []
  #heldCharacters = 0
  #hasStartMark = false

  constructor(builder: TableBuilder) {
    this.#builder = builder
  }

  read(line: string): void {
    if (this.#held === undefined) {
      this.#readLine(line, false)
      return
    }
    const isMark = line.trim() === '---'
    this.#held.push(isMark ? '' : line)
    this.#heldCharacters += line.length + 1
    // A YAML header may also begin with `---`, so a mark before any content does not end the header.
    if (isMark && !this.#hasStartMark && this.#held.every(isBlank)) this.#hasStartMark = true
    else if (isMark || this.#heldCharacters > MAX_HEADER_CHARACTERS) this.endHeader(isMark)
  }

  endHeader(isHeader: boolean): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const line of held) this.#readLine(line, isHeader)
  }

  #readLine(line: string, isInHeader: boolean): void {
    this.#line++
    // Fast path: nearly all lines of a large list are double hashes.
    if (this.#addDoubleHash(line, 2 * this.#line)) return
    // Reject a web page as a whole, because some of its lines may look like rules. For example, the start of a CSS
    // comment would deny all paths.
    if (!isInHeader && !this.hasClearRules && this.hashCodes.size === 0 && /^\s*<[!?a-z]/i.test(line))
      throw new Error(`it is a web page and not a denylist: line ${this.#line} is ${shown(line.trim())}`)
    if (this.#line === 1 && line.includes('\0')) throw new Error('it is not text. Unpack it, or save it as UTF-8')
    if (isInHeader && /^(?:\s|- |[^!/#][^:]*:)/.test(line)) checkVersion(line, this.#line)
    else if (line.length > MAX_LINE_CHARACTERS) this.#report('it is longer than 2 MiB')
    else if (/^[^#]*?[\0\ufffd]/.test(line))
      this.#report('the file is damaged here, or mixes encodings. Save it as UTF-8')
    else if (!isBlank(line)) {
      const [item = '', ...hints] = line.trim().split(/\s+/)
      const isAllowing = item.startsWith('!')
      const problem = this.#addRule(isAllowing ? item.slice(1) : item, 2 * this.#line + Number(isAllowing))
      this.#report(problem ?? hintProblem(hints))
    }
  }

  #report(reason: string | undefined): void {
    if (reason !== undefined && this.problemCount++ < MAX_PROBLEMS) this.problems.push({ line: this.#line, reason })
  }

  /**
   * Adds one rule to the table.
   *
   * @returns a description of the problem if the rule is invalid. It does not throw, because an exception for every
   *   line would make parsing a wrong kind of file take minutes.
   */
  #addRule(rule: string, rank: number): string | undefined {
    if (this.#addDoubleHash(rule, rank)) return undefined
    if (rule.startsWith('//'))
      return `${shown(rule)} is not a double hash: that is 64 hexadecimal digits, or a known multihash in base 58`
    if (!/^\/./.test(rule)) return `${shown(rule)} is not a rule: write /ipfs/CID, /ipns/NAME, /PATH or //HASH`
    const [, namespace, id = '', below = ''] = /^\/(ipfs|ipld|ipns)(?:\/([^/]*)(.*))?$/i.exec(rule) ?? []
    if (namespace === undefined) return this.#addPath(undefined, rule, rank)
    const root = namespace.toLowerCase() === 'ipns' ? nameIn(id) : blockIn(id)
    return typeof root === 'string' ? root : this.#addPath(root, below, rank)
  }

  #addDoubleHash(rule: string, rank: number): boolean {
    const hashed = rule.startsWith('//') ? readDoubleHash(rule.slice(2)) : undefined
    if (hashed === undefined) return false
    this.hashCodes.add(hashed.code)
    this.#builder.add(hashed.digest, rank)
    return true
  }

  #addPath(root: Root | undefined, written: string, rank: number): string | undefined {
    const isPrefix = written.endsWith('*')
    const escaped = isPrefix ? written.slice(0, -1) : written
    if (/%(?![\da-f]{2})/i.test(escaped)) return `${shown(written)} has a % without two digits: write %25 for it`
    const names = unescapeName(escaped).split('/')
    if ((isPrefix ? names.slice(0, -1) : names).some((name) => name === '.' || name === '..'))
      return `${shown(written)} contains . or .. as a name`
    const path = names.filter((name) => name !== '').join('/')
    this.hasClearRules = true
    if (isPrefix) this.prefixLengths.add(path.length)
    this.#builder.add(clearDigest(root, path, isPrefix), rank)
    if (!escaped.includes('*')) return undefined
    return `the * inside ${shown(written)} matches only itself: put it at the end, or write %2A`
  }
}

/**
 * Throws if a header line declares an unsupported version. The other header fields have no effect, so their YAML is not
 * validated.
 */
function checkVersion(line: string, number: number): void {
  const [, value] = /^["']?version["']?\s*:([^#]*)/.exec(line) ?? []
  if (value !== undefined && !/^(?:["']?1(?:\.0)?["']?)?$/.test(value.trim()))
    throw new Error(`line ${number} has the version ${shown(value.trim())}, and only 1 is supported`)
}

/**
 * Checks the words after a rule, which should be hints such as `key:value`. Hints are ignored. Any other word is
 * reported, because it is usually the rest of a path that contains a space.
 */
function hintProblem(words: readonly string[]): string | undefined {
  const word = words.find((each) => each.startsWith('#') || !/^[^/!].*?[:=]/.test(each))
  if (word === undefined || word.startsWith('#')) return undefined
  return `${shown(word)} is not a hint such as key:value, so the rule ends before it. Write %20 for a space in a path`
}

const nameIn = (name: string): Root | string => rootOfName(name) ?? `${shown(name)} is neither an IPNS key nor a domain`

function blockIn(text: string): Root | string {
  const cid = orUndefined(() => parseCid(text))
  if (cid === undefined) return `${shown(text)} is not a CID`
  return isEmptyBlock(cid) ? `${text} is empty content, which is not denied` : { kind: 'block', cid }
}
