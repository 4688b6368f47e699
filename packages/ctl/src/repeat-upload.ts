/**
 * Repeats the upload of `add` if a file changes while it is read, and hides the lines that a repetition yields twice.
 */

import { crc32 } from 'node:zlib'
import type { AddedOutput } from '@quorate/client'
import { beforeRereading } from './local-file.ts'

/**
 * @param upload - yields `again` when it begins again for reasons of its own
 * @param canRepeat - false if a source, such as a pipe, can be read only once
 */
export async function* repeatUpload(
  upload: (isRepeat: boolean) => AsyncIterable<AddedOutput | 'again'>,
  canRepeat: boolean,
  signal: AbortSignal
): AsyncGenerator<AddedOutput> {
  /** A checksum of each line that was yielded. */
  const shown: number[] = []
  for (let count = 1; ; count++) {
    let at = 0
    try {
      for await (const output of upload(count > 1)) {
        if (output === 'again') at = 0
        else if (output.cid !== undefined) {
          const sum = crc32(output.cid + output.name)
          if (shown[at] !== sum) yield output
          shown[at++] = sum
        }
      }
      return
    } catch (error) {
      if (!canRepeat) throw error
      await beforeRereading(error, count, signal)
    }
  }
}
