/**
 * Prints errors in the format of `ipfs-cluster-ctl`, so that existing scripts keep working. If the peer returns an
 * error or does not respond, the error is written to standard output, as the JSON object `{code, message}` or as three
 * lines of text. All other errors are written to standard error.
 */

import { printable, printableError } from '@quorate/base/printable'
import { ApiError, DecodeError, encodeJson, errorBodyCodec, TransportError, WaitFailedError } from '@quorate/client'
import { jsonIndentSpaces } from './context.ts'
import { BrokenPipeError, CtlError, type ExitCode, exitCodes, type Io, QuietExit } from './io.ts'

/**
 * Returns the message of an API or connection error, followed by a hint if an option or environment variable may fix
 * it.
 */
export function withAdvice(error: ApiError | TransportError): string {
  if (error instanceof ApiError) {
    const isUnknown = error.code === 'unauthorized'
    return isUnknown
      ? `${error.message}. Set QUORATE_TOKEN to a valid access token, or set CLUSTER_CREDENTIALS=<user>:<password>`
      : error.message
  }
  // These codes mean that the peer does not use TLS. Often HTTPS was only enabled implicitly, because a password or
  // token was given.
  const code = (error.cause as NodeJS.ErrnoException | undefined)?.code
  const isPlain = code === 'EPROTO' || code === 'ERR_SSL_WRONG_VERSION_NUMBER'
  return isPlain
    ? `${error.message}. To send a password or token without HTTPS, add --force-http before the command`
    : error.message
}

/** Prints an error, and returns the exit code for it. The returned promise never rejects. */
export async function reportFailure(error: unknown, io: Io, json: boolean): Promise<ExitCode> {
  try {
    return await report(error, io, json)
  } catch {
    // The output is closed, so the error cannot be printed.
    return exitCodes.failed
  }
}

async function report(error: unknown, io: Io, json: boolean): Promise<ExitCode> {
  if (error instanceof BrokenPipeError) return exitCodes.ok
  if (error instanceof QuietExit) return error.exitCode
  if (io.signal.aborted) {
    await io.writeErr(`error : ${printableError(io.signal.reason)}\n`)
    return exitCodes.cancelled
  }
  if (error instanceof ApiError || error instanceof TransportError) {
    // As in `ipfs-cluster-ctl`, code 0 means that the peer did not answer, and the exit code is then 1 instead of 2.
    const code = error instanceof ApiError ? error.status : 0
    const body = { code, message: withAdvice(error) }
    const text = json
      ? encodeJson(errorBodyCodec.encode(body), jsonIndentSpaces)
      : `An error occurred:\n  Code: ${code}\n  Message: ${printable(body.message)}`
    await io.writeOut(`${text}\n`)
    return error instanceof ApiError ? exitCodes.refused : exitCodes.failed
  }
  if (error instanceof CtlError) {
    const isTopic = error.exitCode === exitCodes.unknownCommand
    await io.writeErr(`${isTopic ? '' : `error ${printable(error.doing)}: `}${printableError(error)}\n`)
    return error.exitCode
  }
  if (error instanceof WaitFailedError) {
    await io.writeErr(`error waiting for pin status: ${printableError(error)}\n`)
    return exitCodes.failed
  }
  const doing = error instanceof DecodeError ? 'reading the answer' : ''
  await io.writeErr(`error ${doing}: ${printableError(error)}\n`)
  return exitCodes.failed
}
