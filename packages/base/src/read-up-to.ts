/** Reads an answer of another machine into memory, with a limit. */

/** @returns undefined if there are more bytes. The rest is not read then */
export async function readUpTo(parts: AsyncIterable<Uint8Array> | null, maxBytes: number): Promise<Buffer | undefined> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const part of parts ?? []) {
    bytes += part.length
    if (bytes > maxBytes) return undefined
    chunks.push(part)
  }
  return Buffer.concat(chunks)
}
