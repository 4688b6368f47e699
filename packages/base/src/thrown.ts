/** Helpers for caught values, which may be something other than an `Error`. */

/**
 * The message of a caught value, for a log line or another error. For an `AggregateError`, or an error that a
 * failed disposal has suppressed, returns the messages of all errors.
 */
export const errorMessage = (thrown: unknown): string => [...new Set(messagesOf(thrown))].join('; ')

/**
 * Returns the messages of a caught value. Some cryptic libp2p messages are replaced with text that an operator can
 * understand.
 */
function messagesOf(thrown: unknown): string[] {
  if (thrown instanceof AggregateError && thrown.errors.length > 0) return thrown.errors.flatMap(messagesOf)
  if (thrown instanceof Error && 'suppressed' in thrown && 'error' in thrown)
    return [thrown.suppressed, thrown.error].flatMap(messagesOf)
  const message = thrown instanceof Error ? thrown.message : String(thrown)
  if (OWN_ADDRESS.test(message)) return ['the only known address is that of this peer itself']
  if (NO_ANSWER.test(message)) return ['no answer in time']
  const other = UNEXPECTED_PEER.exec(message)?.slice(1).find(Boolean)
  return [other === undefined ? message : `another peer, ${other}, answers at its address`]
}

/**
 * Matches the errors of Noise and libp2p for a dial that reached a different peer ID. Either the machine has a new
 * identity, or the address was reassigned to another machine.
 */
const UNEXPECTED_PEER =
  /^Payload identity key (\S+) does not match expected remote identity key|^Expected remote peer \S+ but connected to (\S+)/

/** Matches the timeout errors of libp2p and Node.js. */
const NO_ANSWER = /^The operation was aborted( due to timeout)?$/

/**
 * Matches libp2p's error for a peer none of whose addresses may be dialled. The connection gater refuses only this
 * host's own addresses, so that must be the cause.
 */
const OWN_ADDRESS = /^The connection gater denied all addresses/

/** Returns the caught value as an `Error`, for interfaces that require one. */
export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

/** The `code` of a caught value, such as `ENOENT`. */
export const errorCode = (thrown: unknown): unknown => (thrown as { code?: unknown } | null | undefined)?.code

/** Calls `read`, typically a parser, and returns its result. Returns undefined if it throws. */
export function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}

/**
 * Returns a handler for `catch` that replaces an expected error with `fallback`, and rethrows any other error.
 *
 * @param expected - the `code` or the class of the error
 * @example readdir(folder).catch(fallbackOn('ENOENT', []))
 */
export function fallbackOn<T = undefined>(expected: string | (new (...args: never[]) => Error), fallback?: T) {
  return (thrown: unknown): NoInfer<T> => {
    if (typeof expected === 'string' ? errorCode(thrown) === expected : thrown instanceof expected) return fallback as T
    throw thrown
  }
}
