/**
 * Prevents `@helia/bitswap` from aborting idle streams on which other nodes request blocks. Quorate itself does not use
 * this patch. It is exported for programs written against earlier releases.
 */

import type { Stream } from '@libp2p/interface'

/** The start of the error message with which `@helia/bitswap` aborts an idle stream. */
const TIMED_OUT = 'Incoming Bitswap stream timed out'

/**
 * Makes an inbound stream ignore the idle timeout of `@helia/bitswap`.
 *
 * The library aborts a stream after ten seconds without a message, but Kubo reuses one stream for as long as it is
 * connected. If sending on that stream fails, Kubo requests no more blocks from this node until it reconnects. Idle
 * streams cannot pile up, because `maxInboundStreams` limits the streams per connection, and they close with their
 * connection.
 *
 * Setting a long `messageReceiveTimeout` is not an alternative, because its timer keeps a closed stream in memory.
 */
export function ignoreBitswapTimeout(stream: Stream): void {
  const abort = stream.abort.bind(stream)
  stream.abort = (error) => {
    if (!error.message.startsWith(TIMED_OUT)) abort(error)
  }
}
