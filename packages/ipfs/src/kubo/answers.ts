/** Parses the responses of Kubo's RPC API: newline-delimited JSON, and error messages. Used by `rpc.ts`. */

import type { IncomingMessage } from 'node:http'
import { StringDecoder } from 'node:string_decoder'
import { orUndefined } from '@quorate/base'
import { IpfsRequestError } from '../errors.ts'

const MAX_ERROR_BYTES = 64 * 1024
/**
 * Maximum size of one line of a response. Most have about 100 bytes, but `swarm/peers` returns all peers in one line.
 */
const MAX_LINE_BYTES = 4 * 1024 * 1024

export class LineParser {
  readonly #command: string
  readonly #decoder = new StringDecoder()
  #rest = ''

  constructor(command: string) {
    this.#command = command
  }

  /**
   * Takes the next chunk of a response, and yields the JSON value of each line that the chunk completes.
   *
   * @param part - the chunk, or undefined at the end of the response
   */
  *parse(part: Uint8Array | undefined): Generator<unknown> {
    const lines = (this.#rest + (part === undefined ? '\n' : this.#decoder.write(part))).split('\n')
    this.#rest = lines.pop() ?? ''
    if (this.#rest.length > MAX_LINE_BYTES)
      throw new IpfsRequestError(`Kubo answered ${this.#command} with a line without end`)
    for (const line of lines) if (line.trim() !== '') yield parseLine(this.#command, line)
  }
}

function parseLine(command: string, line: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch (cause) {
    throw new IpfsRequestError(`Kubo answered ${command} with a line that is not JSON`, 'failed', { cause })
  }
  // If an error occurs after the response has begun, older versions of Kubo report it as a line of its own.
  const { Type, Message } = (value ?? {}) as { Type?: unknown; Message?: unknown }
  if (Type === 'error' && typeof Message === 'string') throw new IpfsRequestError(Message)
  return value
}

/**
 * Reads the body of a response through its `data` events, which is much cheaper than using its async iterator.
 *
 * @param onPart - called for each chunk. It returns false to stop reading. If it throws, the returned promise rejects
 *   with that error
 */
export function readParts(response: IncomingMessage, onPart: (part: Uint8Array) => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const onData = (part: Uint8Array): void => {
      try {
        if (onPart(part)) return
        resolve()
      } catch (error) {
        reject(error)
      }
      response.off('data', onData)
    }
    response.on('data', onData).on('end', resolve).on('error', reject)
  })
}

/** Extracts the error message from a response whose status is not 200. */
export async function refusalOf(response: IncomingMessage, command: string): Promise<string> {
  const parts: Uint8Array[] = []
  let bytes = 0
  await readParts(response, (part) => {
    parts.push(part)
    bytes += part.length
    return bytes <= MAX_ERROR_BYTES
  })
  const text = Buffer.concat(parts).toString().trim()
  const refusal = orUndefined(() => JSON.parse(text) as { Message?: unknown } | null)
  if (typeof refusal?.Message === 'string') return refusal.Message
  // The response is not in Kubo's error format. It may come from a proxy, or from Kubo's HTTP server.
  return `Kubo refused ${command} with status ${response.statusCode}${text === '' ? '' : `: ${text.slice(0, 500)}`}`
}
