/** Measures and wraps text by the number of terminal cells that it occupies, which differs from its length. */

const ASCII = /^[ -~]*$/
/** East Asian wide and fullwidth characters, and emoji. A terminal gives each of them two cells. */
const WIDE =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff01-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}\p{Emoji_Presentation}]|\ufe0f/u
const INVISIBLE = /^[\p{Mn}\p{Me}\p{Cf}]+$/u
/** Matches a word that may contain a CID or a peer ID. Such a word is never split, so that it can be copied. */
const IDENTIFIER = /[A-Za-z0-9]{46}/

let segmenter: Intl.Segmenter | undefined

function graphemesOf(text: string): string[] {
  segmenter ??= new Intl.Segmenter()
  return Array.from(segmenter.segment(text), ({ segment }) => segment)
}

/** Returns the number of cells that a text without control characters occupies. */
export function widthOf(text: string): number {
  if (ASCII.test(text)) return text.length
  return graphemesOf(text).reduce((sum, one) => sum + (INVISIBLE.test(one) ? 0 : WIDE.test(one) ? 2 : 1), 0)
}

/** Breaks a text into lines of at most `width` cells, at spaces if possible. Only identifiers may be wider. */
export function wrap(text: string, width: number): string[] {
  if (widthOf(text) <= width) return [text]
  const lines: string[] = []
  let [line, used] = ['', 0]
  for (const word of text.split(' ')) {
    const pieces = widthOf(word) <= width || IDENTIFIER.test(word) ? [word] : graphemesOf(word)
    for (const [at, piece] of pieces.entries()) {
      const space = at === 0 && used > 0 ? ' ' : ''
      const cells = widthOf(piece)
      if (used > 0 && used + space.length + cells > width) {
        lines.push(line)
        ;[line, used] = [piece, cells]
      } else [line, used] = [line + space + piece, used + space.length + cells]
    }
  }
  return [...lines, line]
}
