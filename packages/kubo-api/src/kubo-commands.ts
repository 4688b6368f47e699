/** The commands that store content in Kubo and pin it. Kubo stores it, and the cluster pins it, so that it gets as many copies as other pins. */

import type { IncomingMessage } from 'node:http'
import { type CidString, defaultPinOptions, maxLineBytes, splitLines } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { ClusterPeer } from '@quorate/ports'
import { type Commands, command, type RawCall } from './commands.ts'
import { DAG_IMPORT, importDag } from './dag-import.ts'
import type { KuboForwarder } from './forward.ts'
import { BLOCK_PUT, DAG_PUT } from './storing.ts'

/** A line of an answer of Kubo. Each command names its CIDs in another way. */
interface StoredLine {
  readonly Key?: CidString
  readonly Cid?: { readonly '/': CidString }
  readonly Root?: { readonly Cid: { readonly '/': CidString }; readonly PinErrorMsg: string }
}

export function kuboCommands(peer: ClusterPeer, kubo: KuboForwarder): Commands {
  async function* store({ request, signal }: RawCall, isPinned: boolean): AsyncGenerator<object> {
    const answer = await accepted(kubo, request, signal)
    for await (const lines of splitLines(answer, maxLineBytes)) {
      for (const text of lines.filter((some) => some.trim() !== '')) {
        const line = JSON.parse(text) as StoredLine
        const cid = line.Key ?? line.Cid?.['/'] ?? line.Root?.Cid['/']
        if (cid !== undefined && isPinned && !line.Root?.PinErrorMsg)
          await peer.pins.pin(cid, defaultPinOptions, { signal })
        yield line
      }
    }
    const failure = answer.trailers['x-stream-error']
    if (failure !== undefined) throw new IpfsRequestError(failure)
  }
  return {
    'block/put': command({ ...BLOCK_PUT, run: (call) => store(call, call.options.pin) }),
    'dag/put': command({ ...DAG_PUT, run: (call) => store(call, call.options.pin) }),
    'dag/import': command({
      ...DAG_IMPORT,
      // Kubo would not keep the parts of a DAG. But only Kubo takes blocks that are too large for the network.
      run: (call) =>
        !call.options['pin-roots'] || call.options['allow-big-block']
          ? store(call, call.options['pin-roots'])
          : importDag(peer, call)
    })
  }
}

/** Sends a request on. @throws {IpfsRequestError} with Kubo's message, if Kubo refuses it */
export async function accepted(
  kubo: KuboForwarder,
  request: IncomingMessage,
  signal: AbortSignal
): Promise<IncomingMessage> {
  const answer = await kubo.ask(request, signal)
  if (answer.statusCode === 200) return answer
  let text = ''
  for await (const part of answer) if (text.length < 10_000) text += part
  throw new IpfsRequestError(messageIn(text))
}

function messageIn(text: string): string {
  try {
    return (JSON.parse(text) as { Message: string }).Message
  } catch {
    return text
  }
}
