/** Keeps `@helia/bitswap` from aborting the idle streams on which other nodes request blocks. Used by the embedded IPFS node. */

import type { Stream } from '@libp2p/interface'

/** The beginning of the error with which the library aborts a stream. */
const TIMED_OUT = 'Incoming Bitswap stream timed out'

/**
 * The library aborts a stream after ten seconds without a message, but Kubo uses one stream as long as it is connected. When a message on it fails, Kubo
 * requests no more blocks from this node until it connects again. The option `maxInboundStreams` limits the streams of each connection, and they end with it.
 *
 * A long `messageReceiveTimeout` is no way out, because its timer keeps a closed stream in memory.
 */
export function ignoreBitswapTimeout(stream: Stream): void {
  const abort = stream.abort.bind(stream)
  stream.abort = (error) => {
    if (!error.message.startsWith(TIMED_OUT)) abort(error)
  }
}
