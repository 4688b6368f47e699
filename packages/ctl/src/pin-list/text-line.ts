/**
 * Parses one line of a list without a header. The line may be output of `ipfs` or `quorate-ctl`, or typed by hand.
 * Called by `text-list.ts`.
 */

import { type Entry, entryOf, isCid, named, wordsOf } from './entry.ts'
import { splitCells } from './table.ts'

/**
 * Matches a line of `ipfs pin ls`, with or without `--names`. The rest of the line is the name, even if it contains a
 * `#`.
 */
export const KUBO_PIN = /^(\S+)\s+(recursive|direct|indirect)(?:\s+(.*))?$/s
/** Matches a line of `ipfs pin remote ls`. */
const REMOTE_PIN = /^(\S+)\t(?:queued|pinning|pinned|failed)(?:\t(.*))?$/s
/** Matches a line of `pin ls` from `quorate-ctl` or `ipfs-cluster-ctl`. */
export const CLUSTER_PIN = /^(\S+) \| (.*) \| ([A-Z-]+?)(?:-DIRECT)? \| Repl\. Factor: (-1|\d+--\d+) \| (.*)$/s
/**
 * Matches a line of `ipfs add`. For standard input, that command prints the CID again in place of a name, which is
 * ignored.
 */
const ADDED = /^added (\S+)(?: \1| (.*))?$/s
/** Matches a line of `ipfs pin add`. */
const PINNED = /^pinned (\S+) (recursive|direct)ly$/
/** Matches the markers at the start of a list item, such as a bullet, a number or a check box. */
const MARKS = /^(?:(?:[-*+–—·>]|\(?\d+[.):]|\[(?:[ xX]|\d+)\]|added|pinned)\s+|[•◦▪‣●○■\uf0b7]\s*){1,3}/
const MARKDOWN_LINK = /^\[([^\]]*)\]\((\S+)\)$/
const MODE = /^(?:recursive|direct|indirect)$/i

/**
 * Parses one line into entries.
 *
 * @param written - the line, which must be trimmed and must not be a comment
 */
export function readTextLine(written: string): readonly Entry[] {
  if (/^\w+$/.test(written)) return [entryOf(written)]
  const added = ADDED.exec(written)
  if (added !== null) return [entryOf(added[1]!, named(added[2]))]
  const pinned = PINNED.exec(written)
  if (pinned !== null) return [entryOf(pinned[1]!, {}, pinned[2])]
  const text = written.replace(MARKS, '')
  const kubo = KUBO_PIN.exec(text)
  if (kubo !== null) return [entryOf(kubo[1]!, named(kubo[3]), kubo[2])]
  const remote = REMOTE_PIN.exec(text)
  if (remote !== null) return [entryOf(remote[1]!, named(remote[2]))]
  const cluster = CLUSTER_PIN.exec(text)
  if (cluster !== null) return readClusterPin(cluster)
  if (text.includes(' | Repl. Factor:')) return [{ error: 'this line of `pin ls` is not complete' }]
  return readCommented(text)
}

function readClusterPin([, cid, name, type, factors, rest]: RegExpExecArray): readonly Entry[] {
  const [min, max = min] = factors!.split('--').map(Number)
  const parts = rest!.split(' | ')
  const expiry = /\bExp: (\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)/.exec(rest!)
  const fields = {
    // Undo the escaping of control characters that `quorate-ctl` applies.
    ...named(name?.replace(/\\x([0189][\da-f]|7f)/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)))),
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

function readCommented(line: string): readonly Entry[] {
  // Find the start of a trailing comment, ignoring comment markers inside quotes.
  const comment = [...line.matchAll(/"[^"]*"|[“„][^“”„]*[”“]|(\s(?:#|\/\/))/g)].find((found) => found[1] !== undefined)
  const entries = readTyped(line.slice(0, comment?.index).trim())
  // A `#` with no space after it may have been meant as part of the name, as in "Issue #12". Tell the user that the
  // name was cut there.
  const mayBeName = comment !== undefined && /^\s#\S/.test(line.slice(comment.index))
  if (!mayBeName || !entries.some((entry) => 'pin' in entry && 'name' in entry.pin)) return entries
  return [
    ...entries,
    { note: 'names that end before a #, which begins a comment unless the name is in quotes', counted: true }
  ]
}

/** Parses a hand-written line that contains either one CID with an optional name, or several CIDs. */
function readTyped(line: string): readonly Entry[] {
  const link = MARKDOWN_LINK.exec(line)
  if (link !== null) return [entryOf(link[2]!, isCid(link[1]!) ? {} : named(link[1]))]
  // Undo the typographic quotes that a word processor may have put around a cell.
  const text = line.replace(/(?<=^|[,;|\t]\s?)[“„]([^"“”„]*)[”“](?=$|[,;|\t])/g, '"$1"')
  const words = wordsOf(text)
  const cids = words.filter(isCid)
  if (words.length <= 1 || cids.length === words.length) return words.map((word) => entryOf(word))
  if (cids.length > 1) return [{ error: 'the line has several CIDs and other text. Write one CID in each line' }]
  for (const delimiter of ['\t', ';', ',', '|']) {
    const cells = splitCells(text, delimiter)?.filter((cell) => cell !== '') ?? []
    const cid = cells.find(isCid)
    if (cid === undefined) continue
    const mode = cells.find((cell) => MODE.test(cell))
    const others = cells.filter((cell) => cell !== cid && cell !== mode)
    if (others.length <= 1) return [withName(cid, others[0] ?? '', mode)]
    const advice = 'Add a first line that names them, such as cid,name,size'
    return [{ error: `the line has ${cells.length} columns, and it is not clear which one is the name. ${advice}` }]
  }
  const [, first = '', rest = ''] = /^(\S+)\s+(?:[-–—:=]\s+)?(.*?)[,;]?$/s.exec(text) ?? []
  if (isCid(first)) return [withName(first, rest.replace(/^"(.*)"$|^[“„]([^“”„]*)[”“]$/s, '$1$2'))]
  const [, label = '', last = ''] = /^([^:]+):\s+(\S+)$/.exec(text) ?? []
  if (isCid(last)) return [withName(last, /^(?:ipfs )?(?:cid|hash)$/i.test(label) ? '' : label.trim())]
  return [{ error: `${JSON.stringify(text.slice(0, 80))} does not begin with a CID` }]
}

function withName(address: string, name: string, mode?: string): Entry {
  if (!/^(?:Qm|baf)[a-zA-Z\d]{40,}$/.test(name)) return entryOf(address, named(name), mode)
  return {
    error: `${JSON.stringify(name.slice(0, 80))} looks like a mistyped CID. Correct it, or write one CID in each line`
  }
}
