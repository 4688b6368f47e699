/** A minimal XML reader for the flat documents that S3 returns, such as listings and errors. */

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }

/** Yields the content of each element with this name, without decoding entities. */
export function* elements(xml: string, name: string): Generator<string> {
  const [open, close] = [`<${name}>`, `</${name}>`]
  for (let start = xml.indexOf(open); start >= 0; ) {
    const end = xml.indexOf(close, start)
    if (end < 0) return
    yield xml.slice(start + open.length, end)
    start = xml.indexOf(open, end)
  }
}

/** Returns the decoded text of the first element with this name, or an empty string if there is no such element. */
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
