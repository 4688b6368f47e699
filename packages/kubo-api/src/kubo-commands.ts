/**
 * Implements `block/put`, `dag/put` and `dag/import` for a peer whose IPFS node is Kubo. Kubo stores the content. If a
 * pin is requested, the cluster then pins it, so that it is replicated like any other pin.
 */

import type { IncomingMessage } from 'node:http'
import { orUndefined } from '@quorate/base'
import { type CidString, defaultPinOptions, maxLineBytes, type Pin, splitLines } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import { type CommandParts, type Commands, command, type RawCall } from './commands.ts'
import { DAG_IMPORT, importDag, pinsRoots } from './dag-import.ts'
import type { KuboForwarder } from './forward.ts'
import { awaitBlockCopies, isHeld } from './pin-waiting.ts'
import { BLOCK_PUT, DAG_PUT } from './storing.ts'

/**
 * Kubo reports a block before it stores it with its batch, and drops that batch if a later part is invalid. So the wait
 * for copies begins only when Kubo has succeeded, or has reported this many further blocks.
 */
const MAX_WAITING_PINS = 1024

/** One line of Kubo's response. Each of the commands reports its CID in a different field. */
interface StoredLine {
  readonly Key?: CidString
  readonly Cid?: { readonly '/': CidString }
  readonly Root?: { readonly Cid: { readonly '/': CidString }; readonly PinErrorMsg: string }
}

export function kuboCommands(parts: CommandParts, kubo: KuboForwarder): Commands {
  const { peer } = parts
  async function awaitStored(pin: Pin, signal: AbortSignal): Promise<void> {
    if (!(await isHeld(peer, pin.cid, { signal })))
      throw new IpfsRequestError(`Kubo has reported ${pin.cid}, but not stored it. A later document may be cut off`)
    await awaitBlockCopies(parts, pin, { signal })
  }
  async function* store({ request, signal }: RawCall, isPinned: boolean, isBig: boolean): AsyncGenerator<object> {
    const answer = await accepted(kubo, request, signal)
    const waiting: Pin[] = []
    for await (const lines of splitLines(answer, maxLineBytes)) {
      for (const text of lines.filter((some) => some.trim() !== '')) {
        const line = JSON.parse(text) as StoredLine
        const cid = line.Key ?? line.Cid?.['/'] ?? line.Root?.Cid['/']
        if (cid !== undefined && isPinned && !line.Root?.PinErrorMsg) {
          const pin = await peer.pins.pin(parseCid(cid).toString(), defaultPinOptions, { signal, upload: 'keep-name' })
          // No other peer can fetch a block that is too large for the network.
          if (!isBig) waiting.push(pin)
          if (waiting.length > MAX_WAITING_PINS) await awaitStored(waiting.shift()!, signal)
        }
        yield line
      }
    }
    const failure = answer.trailers['x-stream-error']
    if (failure !== undefined) throw new IpfsRequestError(failure)
    for (const pin of waiting) await awaitStored(pin, signal)
  }
  return {
    'block/put': command({
      ...BLOCK_PUT,
      run: (call) => store(call, call.options.pin, call.options['allow-big-block'])
    }),
    'dag/put': command({ ...DAG_PUT, run: (call) => store(call, call.options.pin, call.options['allow-big-block']) }),
    'dag/import': command({
      ...DAG_IMPORT,
      // Normally import as a cluster upload, because Kubo would not keep a partial DAG. Forward to Kubo if nothing is
      // to be pinned, or for `--allow-big-block`, because only Kubo accepts blocks that are too large for the network.
      run(call) {
        const isPinned = pinsRoots(call.options)
        // Kubo before 0.42 ignores `--local-only`, and would pin the roots.
        if (!isPinned && call.options['pin-roots'] === undefined) call.request.url += '&pin-roots=false'
        return !isPinned || call.options['allow-big-block'] ? store(call, isPinned, true) : importDag(parts, call)
      }
    })
  }
}

/**
 * Forwards a request to Kubo and returns the response if it has status 200.
 *
 * @throws {IpfsRequestError} with Kubo's error message otherwise
 */
export async function accepted(
  kubo: KuboForwarder,
  request: IncomingMessage,
  signal: AbortSignal
): Promise<IncomingMessage> {
  return await requireSuccess(await kubo.ask(request, signal))
}

export async function requireSuccess(answer: IncomingMessage): Promise<IncomingMessage> {
  if (answer.statusCode === 200) return answer
  let text = ''
  for await (const part of answer) if (text.length < 10_000) text += part
  const refusal = orUndefined(() => JSON.parse(text) as { Message: string } | null) ?? { Message: text }
  throw new IpfsRequestError(refusal.Message)
}
