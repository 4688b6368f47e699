/** Reads XML from strangers into plain elements with their namespaces. Document types, and so entities, are refused. */

import { parseXml, XmlDocumentType, XmlElement } from '@rgrove/parse-xml'

const MAX_DEPTH = 32
/** An element takes far more memory than its text. A page of a listing of S3 has about 20,000 tags. */
const MAX_TAGS = 400_000
const PREDEFINED: ReadonlyMap<string, string> = new Map([
  ['', ''],
  ['xml', 'http://www.w3.org/XML/1998/namespace']
])

export interface Xml {
  /** Empty if the element is in no namespace. */
  readonly namespace: string
  /** The name without its prefix. */
  readonly name: string
  readonly children: readonly Xml[]
  /** All text inside the element. */
  readonly text: string
}

/**
 * Returns the root element. The caller must limit the size of the text.
 *
 * @throws {SyntaxError} if the text is not well-formed, has a document type, is more than 32 elements deep, or has
 *   more than 400,000 tags
 */
export function readXml(text: string): Xml {
  for (let at = text.indexOf('<'), tags = 1; at >= 0; at = text.indexOf('<', at + 1), tags++)
    if (tags > MAX_TAGS) throw new SyntaxError(`the document has more than ${MAX_TAGS} tags`)
  let document: ReturnType<typeof parseXml>
  try {
    document = parseXml(text, { preserveDocumentType: true })
  } catch (cause) {
    // The parser is recursive, so very deep nesting exhausts its stack.
    if (cause instanceof RangeError) throw tooDeep()
    throw new SyntaxError((cause as Error).message.split('\n')[0]!.slice(0, 200), { cause })
  }
  if (document.children.some((node) => node instanceof XmlDocumentType))
    throw new SyntaxError('a document type declaration is not allowed')
  return resolved(document.root!, (prefix) => PREDEFINED.get(prefix), 1)
}

const tooDeep = (): SyntaxError => new SyntaxError(`the elements are nested more than ${MAX_DEPTH} levels deep`)

function resolved(element: XmlElement, outer: (prefix: string) => string | undefined, depth: number): Xml {
  if (depth > MAX_DEPTH) throw tooDeep()
  const namespaceOf = (prefix: string): string | undefined =>
    element.attributes[prefix === '' ? 'xmlns' : `xmlns:${prefix}`] ?? outer(prefix)
  const [, prefix = '', name] = /^(?:([^:]+):)?([^:]+)$/.exec(element.name) ?? []
  const namespace = namespaceOf(prefix)
  if (name === undefined || namespace === undefined || (prefix !== '' && namespace === ''))
    throw new SyntaxError(`the element ${element.name.slice(0, 80)} has no valid namespace`)
  const children = element.children.filter((node) => node instanceof XmlElement)
  return {
    namespace,
    name,
    children: children.map((child) => resolved(child, namespaceOf, depth + 1)),
    get text() {
      return element.text
    }
  }
}

/** Escapes text for an element or an attribute. Characters that XML cannot contain become U+FFFD. */
export const escapeXml = (text: string): string =>
  text
    .replace(/[^\t\n\r\x20-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd')
    .replace(/[&<>"\t\n\r]/g, (special) => NAMED[special] ?? `&#${special.charCodeAt(0)};`)

const NAMED: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' }
