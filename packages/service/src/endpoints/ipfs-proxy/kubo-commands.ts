/** The commands that store content in Kubo and pin it. Kubo stores it, and the cluster pins it, so that it gets as many copies as other pins. */

import type { IncomingMessage } from 'node:http'
import { type CidString, defaultPinOptions, maxLineBytes, splitLines } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import type { ClusterPeer } from '../../ports.ts'
import type { Command, Commands } from './commands.ts'
import { importDag } from './dag-import.ts'
import type { KuboForwarder } from './forward.ts'

/** A line of an answer of Kubo. Each command names its CIDs in another way. */
interface StoredLine {
  readonly Key?: CidString
  readonly Cid?: { readonly '/': CidString }
  readonly Root?: { readonly Cid: { readonly '/': CidString } }
}

export function kuboCommands(peer: ClusterPeer, kubo: KuboForwarder): Commands {
  const storing =
    (isPinned: (query: URLSearchParams) => boolean): Command =>
    async ({ query, request, signal }) => {
      const answer = await accepted(kubo, request, signal)
      return (async function* () {
        for await (const lines of splitLines(answer, maxLineBytes)) {
          for (const text of lines.filter((some) => some.trim() !== '')) {
            const line = JSON.parse(text) as StoredLine
            const cid = line.Key ?? line.Cid?.['/'] ?? line.Root?.Cid['/']
            if (cid !== undefined && isPinned(query)) await peer.pins.pin(cid, defaultPinOptions, { signal })
            yield line
          }
        }
        const failure = answer.trailers['x-stream-error']
        if (failure !== undefined) throw new IpfsRequestError(failure)
      })()
    }
  const importInKubo = storing((query) => query.get('pin-roots') !== 'false')
  return {
    'block/put': storing((query) => query.get('pin') === 'true'),
    'dag/put': storing((query) => query.get('pin') === 'true'),
    // Kubo would not keep the parts of a DAG. But only Kubo takes blocks that are too large for the network.
    'dag/import': (call) =>
      call.query.get('pin-roots') === 'false' || call.query.get('allow-big-block') === 'true'
        ? importInKubo(call)
        : importDag(peer, call)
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
