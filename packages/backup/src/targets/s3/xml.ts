/** Reads the two flat XML documents of S3 that a target needs: a list and an error. */

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** The raw content of each element with this name. */
export function* elements(xml: string, name: string): Generator<string> {
  const [open, close] = [`<${name}>`, `</${name}>`]
  for (let start = xml.indexOf(open); start >= 0; ) {
    const end = xml.indexOf(close, start)
    if (end < 0) return
    yield xml.slice(start + open.length, end)
    start = xml.indexOf(open, end)
  }
}

/** The text of the first element with this name. Empty if there is none. */
export function textOf(xml: string, name: string): string {
  const [raw = ''] = elements(xml, name)
  return raw.replace(
    /&(?:#(\d{1,7}|x[\da-fA-F]{1,6})|(amp|lt|gt|quot|apos));/g,
    (all, number?: string, word?: string) => {
      if (word !== undefined) return ENTITIES[word]!
      const point = Number(`0${number}`)
      return point <= 0x10ffff ? String.fromCodePoint(point) : all
    }
  )
}
