/** Finds the command or option that a user probably meant, for the error messages of both command-line programs. */

/** Each line lists words that different programs use for the same action. */
const SYNONYMS: readonly (readonly string[])[] = [
  ['ls', 'list', 'show', 'dir'],
  ['rm', 'remove', 'delete', 'del', 'revoke', 'unpin'],
  ['add', 'create', 'new', 'upload', 'put'],
  ['get', 'download', 'fetch'],
  ['search', 'find'],
  ['rename', 'mv', 'move'],
  ['restore', 'undo', 'undelete'],
  ['verify', 'check', 'doctor'],
  ['update', 'set', 'edit'],
  ['monitor', 'log', 'logs'],
  ['daemon', 'start', 'run', 'serve'],
  ['cleanup', 'clean', 'reset'],
  ['encoding', 'json'],
  ['replication', 'replicas', 'copies']
]
const MAX_SUGGESTIONS = 3
/** Longer words are not compared, because no command or option is that long. */
const MAX_WORD_LENGTH = 64

/** Counts the insertions, deletions, replacements and swaps of adjacent letters that turn `a` into `b`. */
export function editDistance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)]
  for (let i = 1; i <= a.length; i++) {
    const [above, row] = [rows[i - 1]!, [i]]
    for (let j = 1; j <= b.length; j++) {
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapped = isSwap ? rows[i - 2]![j - 2]! + 1 : Number.POSITIVE_INFINITY
      row.push(Math.min(above[j]! + 1, row[j - 1]! + 1, above[j - 1]! + Number(a[i - 1] !== b[j - 1]), swapped))
    }
    rows.push(row)
  }
  return rows[a.length]![b.length]!
}

/** Returns a lower number for a better match, and infinity if the words are unrelated. */
function difference(typed: string, known: string): number {
  if (typed === known) return 0
  if (SYNONYMS.some((words) => words.includes(typed) && words.includes(known))) return 0.5
  const distance = editDistance(typed, known)
  if (distance <= (typed.length > 5 ? 2 : 1) && distance < Math.min(typed.length, known.length)) return distance
  const isPrefix = Math.min(typed.length, known.length) >= 3 && (known.startsWith(typed) || typed.startsWith(known))
  return isPrefix ? 2.5 : Number.POSITIVE_INFINITY
}

/** Returns the known words that match `typed` best, as a misspelling, a synonym or an abbreviation. */
export function closestWords(typed: string, known: Iterable<string>): string[] {
  if (typed.length > MAX_WORD_LENGTH) return []
  const scored = [...new Set(known)].map((word) => ({ word, score: difference(typed.toLowerCase(), word) }))
  const best = Math.min(...scored.map(({ score }) => score))
  return Number.isFinite(best) ? scored.filter(({ score }) => score === best).map(({ word }) => word) : []
}

/** Returns a question such as `Did you mean "status"?`, or an empty string if there is no suggestion. */
export function didYouMean(suggestions: readonly string[]): string {
  const quoted = suggestions.slice(0, MAX_SUGGESTIONS).map((text) => `"${text}"`)
  return quoted.length === 0 ? '' : `Did you mean ${quoted.join(' or ')}?`
}
