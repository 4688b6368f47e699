/** Reads the texts in an answer of EC2, by the path of their element. It knows as much XML as EC2 writes: no document types, and no CDATA. */

/** Answers of EC2 are about ten elements deep. */
const MAX_DEPTH = 32
const MAX_NAME_CHARACTERS = 128
const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" }

/**
 * @param paths - names of elements from the root, joined by `/`
 * @returns for each path the texts of its elements, trimmed and without empty ones. Undefined if the XML is invalid, cut off, too deep, or has another root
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
