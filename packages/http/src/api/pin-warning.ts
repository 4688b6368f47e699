/** Puts the warning of a request into its answer. */

import type { AddedOutput, Pin } from '@quorate/client/api'

type Warn = (message: string) => void

export async function withWarning(change: (warn: Warn) => Promise<Pin>): Promise<Pin> {
  let warning: string | undefined
  const pin = await change((message) => {
    warning = message
  })
  return warning === undefined ? pin : { ...pin, warning }
}

/** The root of an upload gets the warning, because it is the only output that follows the pin. */
export async function* withRootWarning<T extends AddedOutput>(
  add: (warn: Warn) => AsyncIterable<T>
): AsyncGenerator<T> {
  let warning: string | undefined
  const outputs = add((message) => {
    warning = message
  })
  for await (const output of outputs) yield warning === undefined ? output : { ...output, warning }
}
