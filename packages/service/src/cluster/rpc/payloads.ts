/**
 * Encodes requests and responses as CBOR, and validates received ones against the schema of their method. Invalid input
 * always results in the same error class, and the work and memory spent on it are limited. Called by `peer-rpc.ts`.
 */

import { errorMessage } from '@quorate/base'
import { decode, encode, Tokenizer } from 'cborg'
import type { z } from 'zod'
import type { RpcMethod } from './method.ts'
import type { RpcRequest, RpcResponse } from './methods.ts'

/** A peer sent a request or an answer that does not match the schema of the method. */
export class MalformedRpcError extends Error {
  static override readonly name = 'MalformedRpcError'
  override readonly name = 'MalformedRpcError'
}

/**
 * Maximum number of CBOR values in one request or response, including values inside lists and maps. Without this limit,
 * validating 1 MB of empty values would take seconds and hundreds of megabytes. The limit is enough for a frame of
 * rows, which has at most 65,536 bytes plus one row.
 */
const MAX_VALUES = 131_072

class BoundedTokenizer extends Tokenizer {
  #left = MAX_VALUES

  override next(): ReturnType<Tokenizer['next']> {
    if (this.#left-- === 0) throw new Error(`it has more than ${MAX_VALUES} values`)
    return super.next()
  }
}

/** Describes only the first problem, because there may be thousands. */
function firstFault(error: z.ZodError): string {
  const issue = error.issues[0]
  if (issue === undefined) return 'it does not match the schema'
  const more = error.issues.length > 1 ? `, and ${error.issues.length - 1} more` : ''
  return `${issue.path.join('.') || 'it'}: ${issue.message.slice(0, 500)}${more}`
}

/**
 * Decodes what a peer sent and checks it against the method's schema.
 *
 * @throws {MalformedRpcError} when the bytes are not CBOR or do not match the schema. No other error is thrown
 */
export function readPayload<M extends RpcMethod, Part extends 'request' | 'response'>(
  method: M,
  part: Part,
  bytes: Uint8Array,
  from: string,
  onDecoded?: (unchecked: unknown) => void
): Part extends 'request' ? RpcRequest<M> : RpcResponse<M> {
  let value: unknown
  try {
    value = decode(bytes, { tokenizer: new BoundedTokenizer(bytes) })
  } catch (error) {
    const message = `Peer ${from} sent a ${part} of ${method.name} that is not CBOR: ${errorMessage(error)}`
    throw new MalformedRpcError(message, { cause: error })
  }
  onDecoded?.(value)
  const checked = method[part].safeParse(value)
  if (!checked.success) {
    throw new MalformedRpcError(`Peer ${from} sent a malformed ${part} of ${method.name}: ${firstFault(checked.error)}`)
  }
  return checked.data as Part extends 'request' ? RpcRequest<M> : RpcResponse<M>
}

/** Encodes a request or response as CBOR. Fields that are `undefined` are left out. */
export const writePayload = (value: unknown): Uint8Array => encode(value, { ignoreUndefinedProperties: true })
