/**
 * The short path of a small write (decision 0092). Its bytes travel to the leader inside the change, and the leader
 * stores them with the other new blocks of the batch (`draft.ts`). The peer that has received the write then needs no
 * read barrier to learn the format of the file, and no upload of its own.
 */

import { sendLimit } from '@quorate/base'
import { SMALL_WRITE_BYTES } from './change.ts'

/** Limits the bytes of unanswered small writes, because they share a connection with the heartbeats of consensus. */
export const MAX_SENT_BYTES = 512 * 1024
let sentBytes = 0

export interface PeekedWrite extends AsyncDisposable {
  /** The whole content, if it may take the short path. */
  readonly bytes: Buffer | undefined
  /** The content from its beginning, for the ordinary path. */
  readonly content: AsyncIterable<Uint8Array>
}

/** Reads the content of a write until it ends, or until it turns out to be large. */
export async function peekWrite(content: AsyncIterable<Uint8Array>): Promise<PeekedWrite> {
  const source = content[Symbol.asyncIterator]()
  // The pieces are copied, because each of many tiny ones could keep a large buffer in memory.
  const head = Buffer.allocUnsafe(SMALL_WRITE_BYTES)
  let length = 0
  let step = await source.next()
  for (; step.done !== true && length + step.value.length <= head.length; step = await source.next()) {
    head.set(step.value, length)
    length += step.value.length
  }
  async function* again(): AsyncGenerator<Uint8Array> {
    if (length > 0) yield head.subarray(0, length)
    for (; step.done !== true; step = await source.next()) yield step.value
  }
  // Only the IPFS node obeys `send_bandwidth`.
  const isSmall = step.done === true && !sendLimit.isOn && sentBytes + length <= MAX_SENT_BYTES
  if (isSmall) sentBytes += length
  return {
    bytes: isSmall ? head.subarray(0, length) : undefined,
    content: again(),
    async [Symbol.asyncDispose]() {
      if (isSmall) sentBytes -= length
      await source.return?.()
    }
  }
}
