/** Reads small files from the multipart body of a request into memory. */

import { BadRequestError } from '@quorate/client/api'
import { readUpload } from '@quorate/http'
import { type Allowance, unlimited } from '@quorate/ipfs/dag'
import type { RawCall } from './commands.ts'

/**
 * Yields the content of each file in the body.
 *
 * @param limit - the maximum size of a file, and a function that creates the error for a larger file
 * @param allowance - is charged for the memory of each file while that file is being received
 */
export async function* uploadedFiles(
  { request, signal }: RawCall,
  limit: { readonly bytes: number; readonly refusal: () => Error },
  allowance: Allowance = unlimited
): AsyncGenerator<Buffer> {
  for await (const { content } of readUpload(request, signal)) {
    const parts: Uint8Array[] = []
    let length = 0
    for await (const part of content) {
      length += part.length
      if (length > limit.bytes) throw limit.refusal()
      allowance.hold(part.length)
      parts.push(part)
    }
    allowance.hold(-length)
    yield Buffer.concat(parts.splice(0))
  }
}

/**
 * Returns the content of the first file in the body.
 *
 * @param name - Kubo's name for the file argument, for error messages
 * @param bytes - the maximum size of the file
 */
export async function uploadedFile(call: RawCall, name: string, bytes: number): Promise<Uint8Array> {
  const refusal = () => new BadRequestError(`file argument '${name}' may have at most ${bytes} bytes`)
  for await (const file of uploadedFiles(call, { bytes, refusal })) return file
  throw new BadRequestError(`file argument '${name}' is required`)
}
