/** Helpers for caught values, which may be something other than an `Error`. */

/** The message of a caught value, for a log line or another error. For an `AggregateError`, returns the messages of its errors. */
export const errorMessage = (thrown: unknown): string => [...new Set(messagesOf(thrown))].join('; ')

/** Says some errors of libp2p in words that help an operator. */
function messagesOf(thrown: unknown): string[] {
  if (thrown instanceof AggregateError && thrown.errors.length > 0) return thrown.errors.flatMap(messagesOf)
  const message = thrown instanceof Error ? thrown.message : String(thrown)
  if (OWN_ADDRESS.test(message)) return ['the only known address is that of this peer itself']
  if (NO_ANSWER.test(message)) return ['no answer in time']
  const other = UNEXPECTED_PEER.exec(message)?.slice(1).find(Boolean)
  return [other === undefined ? message : `another peer, ${other}, answers at its address`]
}

/** How Noise and libp2p say that a machine has a new identity, or its address belongs to another machine now. */
const UNEXPECTED_PEER =
  /^Payload identity key (\S+) does not match expected remote identity key|^Expected remote peer \S+ but connected to (\S+)/

/** How libp2p and Node say that an attempt took too long. */
const NO_ANSWER = /^The operation was aborted( due to timeout)?$/

/** How libp2p says that none of the addresses may be dialled. Only a host's own addresses are refused. */
const OWN_ADDRESS = /^The connection gater denied all addresses/

/** Returns the caught value as an `Error`, for interfaces that require one. */
export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

/** The `code` of a caught value, such as `ENOENT`. */
export const errorCode = (thrown: unknown): unknown => (thrown as { code?: unknown } | null | undefined)?.code

/** The result of a parser; undefined if it throws. */
export function orUndefined<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
