/** Reads one line of a list without a header: what `ipfs` and `quorate-ctl` print, and what people type. Called by `read-pin-list.ts`. */

import { type Entry, entryOf, findCid, named } from './entry.ts'
import { splitCells } from './table.ts'

/** `ipfs pin ls`, also with `--names`. The rest of the line is the name, even if it has a `#`. */
const KUBO_PIN = /^(\S+)\s+(recursive|direct|indirect)(?:\s+(.*))?$/
/** `ipfs pin remote ls`. */
const REMOTE_PIN = /^(\S+)\t(?:queued|pinning|pinned|failed)(?:\t(.*))?$/
/** `pin ls` of `quorate-ctl` and `ipfs-cluster-ctl`. */
const CLUSTER_PIN = /^(\S+) \| (.*) \| ([A-Z-]+?)(?:-DIRECT)? \| Repl\. Factor: (-1|\d+--\d+) \| (.*)$/
/** The mark of an item in a list, or the first word of a line of `ipfs add`. */
const PREFIX = /^(?:[-*•]|\d+[.)]|added|pinned)\s+/

/** @param text - without white space at its ends, and not a comment */
export function readTextLine(text: string): readonly Entry[] {
  const kubo = KUBO_PIN.exec(text)
  if (kubo !== null) return [entryOf(kubo[1]!, named(kubo[3]), kubo[2])]
  const remote = REMOTE_PIN.exec(text)
  if (remote !== null) return [entryOf(remote[1]!, named(remote[2]))]
  const cluster = CLUSTER_PIN.exec(text)
  if (cluster !== null) return readClusterPin(cluster)
  return readTyped(text.replace(PREFIX, ''))
}

function readClusterPin([, cid, name, type, factors, rest]: RegExpExecArray): readonly Entry[] {
  const [min, max = min] = factors!.split('--').map(Number)
  const parts = rest!.split(' | ')
  const expiry = /\bExp: (\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)/.exec(rest!)
  const fields = {
    ...named(name?.replace(/\\x([01][\da-f]|7f)/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)))),
    type: type!.toLowerCase(),
    replication_factor_min: min,
    replication_factor_max: max,
    ...(expiry !== null && { expire_at: `${expiry[1]}T${expiry[2]}Z` }),
    ...(parts.includes('Protected') && { protected: true })
  }
  const entry = entryOf(cid!, fields, parts.includes('Direct') ? 'direct' : 'recursive')
  if (!parts.includes('Metadata: yes')) return [entry]
  return [entry, { note: 'the text of `pin ls` lacks the metadata. To import it, make the list with `--enc json`' }]
}

/** One CID with or without a name, or several CIDs. */
function readTyped(line: string): readonly Entry[] {
  // A comment does not begin within quotes.
  const text = line.replace(/"[^"]*"|\s(?:#|\/\/).*$/g, (found) => (found.startsWith('"') ? found : '')).trim()
  const words = text.split(/[\s,;|"'`]+/).filter((word) => word !== '')
  const isCid = (word: string): boolean => findCid(word) !== undefined
  if (words.length <= 1 || words.every(isCid)) return words.map((word) => entryOf(word))
  if (words.filter(isCid).length > 1)
    return [{ error: 'the line has several CIDs and other text. Write one CID in each line' }]
  for (const delimiter of ['\t', ';', ',', '|']) {
    const cells = splitCells(text, delimiter)?.filter((cell) => cell !== '') ?? []
    const cid = cells.find(isCid)
    if (cid === undefined) continue
    const others = cells.filter((cell) => cell !== cid)
    if (others.length === 1) return [entryOf(cid, named(others[0]))]
    const advice = 'Add a first line that names them, such as cid,name,size'
    return [{ error: `the line has ${cells.length} columns, and it is not clear which one is the name. ${advice}` }]
  }
  const [, first = '', name = ''] = /^(\S+)\s+(.*)$/.exec(text) ?? []
  if (isCid(first)) return [entryOf(first, named(name.replace(/^"(.*)"$/, '$1')))]
  return [{ error: `${JSON.stringify(text.slice(0, 80))} does not begin with a CID` }]
}
