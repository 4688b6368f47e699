/**
 * Extracts the text of selected elements from an EC2 response. It supports only the XML that EC2 produces, so it
 * handles neither document types nor CDATA.
 */

/** Maximum nesting depth. EC2 responses are about ten elements deep. */
const MAX_DEPTH = 32
const MAX_NAME_CHARACTERS = 128
const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" }

/**
 * Returns the texts of the elements at the given paths.
 *
 * @param paths - each path consists of element names below the root, joined by `/`
 * @returns for each path, the trimmed and non-empty texts of its elements. Undefined if the XML is invalid, truncated
 *   or nested too deeply, or has a different root
 */
export function xmlTexts(xml: string, root: string, paths: readonly string[]): string[][] | undefined {
  const found = new Map(paths.map((path) => [`${root}/${path}`, [] as string[]]))
  /** The paths of the elements that are open. */
  const open: string[] = []
  for (let at = xml.indexOf('<'), textAt = 0; at >= 0; at = xml.indexOf('<', textAt)) {
    const text = xml.slice(textAt, at)
    const ending = xml.startsWith('<!--', at) ? '-->' : '>'
    const end = xml.indexOf(ending, at)
    if (end < 0) return undefined
    textAt = end + ending.length
    const tag = xml.slice(at + 1, end)
    if (/^[?!]/.test(tag)) continue
    const name = /^\/?([^\s/]+)/.exec(tag)?.[1]
    if (name === undefined || name.length > MAX_NAME_CHARACTERS) return undefined
    const closed = tag.startsWith('/') ? (open.pop() ?? '') : undefined
    const path = open.length === 0 ? name : `${open.at(-1)}/${name}`
    if ((open.length === 0 && name !== root) || (closed ?? path) !== path) return undefined
    if (closed !== undefined && text.trim() !== '') found.get(path)?.push(withoutEntities(text.trim()))
    if (closed === undefined && !tag.endsWith('/') && open.push(path) > MAX_DEPTH) return undefined
    if (open.length === 0) return [...found.values()]
  }
  return undefined
}

const withoutEntities = (text: string): string =>
  text.replace(/&(?:(lt|gt|amp|quot|apos)|#(\d{1,5}|x[\da-fA-F]{1,4}));/g, (_, name?: string, number?: string) =>
    name === undefined ? String.fromCodePoint(Number(`0${number}`)) : (ENTITIES[name] ?? '')
  )
