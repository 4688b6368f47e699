/** Reads a response from another machine into memory, with a size limit. */

/**
 * Collects a stream into one buffer. Returns undefined, and stops reading, as soon as the stream exceeds `maxBytes`.
 */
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
