/** Renders a page without inline styles or scripts, which the content security policy of the web page forbids. */

import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { renderMermaidSVG } from 'beautiful-mermaid'
import MarkdownIt, { type Token } from 'markdown-it'
import type { Passage } from './browser/find.ts'
import { linkFrom, type Page, root } from './pages.ts'

/** A long section is searched in parts of about this length, so that one row of a large table can rank first. */
const PASSAGE_CHARACTERS = 700

const markdown = new MarkdownIt()
export const escapeHtml: (text: string) => string = markdown.utils.escapeHtml

// Blocks that scroll sideways need the focus, to be usable with a keyboard.
markdown.renderer.rules.table_open = () => '<table tabindex="0">'
markdown.renderer.rules.fence = (tokens, at) => {
  const { info, content } = tokens[at]!
  return info === 'mermaid' ? diagram(content) : `<pre tabindex="0"><code>${escapeHtml(content)}</code></pre>\n`
}

/** An image may have its own styles, unlike an SVG element in the page. */
function diagram(source: string): string {
  const svg = renderMermaidSVG(source, { muted: '#444c50' }).replace(/@import url\(.*?\);/g, '')
  const labels = [...source.matchAll(/[[{]\(?(.+?)\)?[\]}]/g)].map(([, label]) => label!)
  const lost = labels.find((label) => !svg.includes(escapeHtml(label)))
  if (lost !== undefined) throw new Error(`a diagram lacks "${lost}". Label each node where it first appears`)
  const alt = escapeHtml(`Diagram: ${labels.join('; ')}`)
  return `<p><img alt="${alt}" src="data:image/svg+xml,${encodeURIComponent(svg)}"></p>\n`
}

const textOf = ({ children, content }: Token): string =>
  children?.map((child) => (child.type === 'softbreak' ? ' ' : child.content)).join('') ?? content

/** Parses a page, and gives its headings the anchors that GitHub gives them. */
function parse(page: Page): Token[] {
  const tokens = markdown.parse(page.markdown, {})
  const counts = new Map<string, number>()
  for (const [at, token] of tokens.entries()) {
    // The alignment of a table cell would be an inline style.
    token.attrs = token.attrs?.filter(([name]) => name !== 'style') ?? null
    if (token.type !== 'heading_open') continue
    const anchor = textOf(tokens[at + 1]!)
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\- _]/gu, '')
      .replaceAll(' ', '-')
    const count = counts.get(anchor) ?? 0
    counts.set(anchor, count + 1)
    token.attrSet('id', count === 0 ? anchor : `${anchor}-${count}`)
  }
  return tokens
}

/** Returns the HTML of a page. A link to a file that the site lacks becomes text, with the path as its tooltip. */
export function render(page: Page, pages: ReadonlyMap<string, Page>): string {
  const tokens = parse(page)
  const inline = tokens.flatMap(({ children }) => children ?? [])
  for (const [at, token] of inline.entries()) {
    const [, path, anchor] = /^([^#:]+)(#.*|)$/.exec(String(token.attrGet('href') ?? token.attrGet('src') ?? '')) ?? []
    if (path === undefined) continue
    const source = posix.join(posix.dirname(page.source), path)
    const target = pages.get(source) ?? pages.get(posix.join(source, 'README.md'))
    if (token.type === 'image')
      token.attrSet('src', `data:image/png;base64,${readFileSync(join(root, source), 'base64')}`)
    else if (target !== undefined) token.attrSet('href', linkFrom(page, target.path) + anchor)
    else {
      token.tag = 'span'
      token.attrs = [['title', `In the repository: ${source}`]]
      inline.slice(at).find(({ type }) => type === 'link_close')!.tag = 'span'
    }
  }
  return markdown.renderer.render(tokens, markdown.options, {})
}

/** Splits the text of a page for the search. */
export function passagesOf(page: Page): Passage[] {
  const tokens = parse(page)
  const passages: Passage[] = []
  for (const [at, token] of tokens.entries()) {
    const last = passages.at(-1)
    if (token.type === 'heading_open') {
      const url = `${page.path}#${token.attrGet('id')}`
      passages.push({ url, title: page.title, heading: textOf(tokens[at + 1]!), text: '' })
    } else if (last === undefined || token.info === 'mermaid' || tokens[at - 1]?.type === 'heading_open') continue
    else if (['paragraph_open', 'tr_open'].includes(token.type) && last.text.length > PASSAGE_CHARACTERS)
      passages.push({ ...last, text: '' })
    else if (token.content !== '') last.text += `${textOf(token).replace(/\s+/g, ' ')} `
  }
  return passages
}
