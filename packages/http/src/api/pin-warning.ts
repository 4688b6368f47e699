/** Copies a warning that an operation reports through its `warn` callback into the response for the caller. */

import type { AddedOutput, Pin } from '@quorate/client/api'

type Warn = (message: string) => void

/** Runs an operation that returns a pin, and adds the last warning that the operation reported to that pin. */
export async function withWarning(change: (warn: Warn) => Promise<Pin>): Promise<Pin> {
  let warning: string | undefined
  const pin = await change((message) => {
    warning = message
  })
  return warning === undefined ? pin : { ...pin, warning }
}

/**
 * Runs an upload and adds its warning to the output for the root. Warnings arise when the upload is pinned, and the
 * root is the only output that is sent after that.
 */
export async function* withRootWarning<T extends AddedOutput>(
  add: (warn: Warn) => AsyncIterable<T>
): AsyncGenerator<T> {
  let warning: string | undefined
  const outputs = add((message) => {
    warning = message
  })
  for await (const output of outputs) yield warning === undefined ? output : { ...output, warning }
}
