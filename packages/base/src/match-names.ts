/** Compares file names with a search text, in the same way in a peer and in the web page. */

/**
 * Removes the differences of case and of Unicode's normal forms, so that a typed "é" matches the decomposed form that
 * macOS stores. Both conversions of case are needed to make "ẞ", "ß" and "ss" equal.
 */
export const folded = (text: string): string => text.normalize('NFKD').toLowerCase().toUpperCase().normalize('NFKC')

/**
 * Returns a test for names that contain the text. A text with `*`, which stands for any characters, also matches as a
 * pattern for the whole name. It uses no regular expression, because many stars would make that backtrack for hours.
 */
export function nameMatcher(text: string): (name: string) => boolean {
  const wanted = folded(text)
  const [first = '', ...middle] = wanted.split(/\*+/)
  const last = middle.pop()
  return (given) => {
    const name = folded(given)
    if (name.includes(wanted)) return true
    if (last === undefined || !name.startsWith(first) || !name.endsWith(last)) return false
    let end = first.length
    for (const part of middle) {
      const at = name.indexOf(part, end)
      if (at < 0) return false
      end = at + part.length
    }
    return end <= name.length - last.length
  }
}
