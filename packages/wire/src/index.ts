/**
 * Messaging between libp2p peers over long-lived streams, with framing, multiplexing and flow control.
 * {@link createLinks} sends small one-way messages that may be dropped. {@link createRpc} makes calls that have a
 * response.
 *
 * @packageDocumentation
 */

export { asError, errorMessage } from '@quorate/base'
export * from './errors.ts'
export type { Libp2pHost, WireLogger } from './host.ts'
export { boundedYamux } from './library-patches/bounded-yamux.ts'
export { fastNoise } from './library-patches/fast-noise.ts'
export { createLinks, type FrameLinks, type LinksHandler } from './links/links.ts'
export type { LinksInit } from './links/peer-link.ts'
export {
  greetingBytes,
  INVITED,
  SecretMismatchError,
  type SecretProblem,
  type SecretProtectorInit,
  secretProtector
} from './private-network/private-network.ts'
export { createRpc, type RpcCallOptions, type RpcEndpoint, type RpcInit } from './rpc/rpc.ts'
export type { RpcContext, RpcHandler, RpcLimits } from './rpc/rpc-handler.ts'
export { FRAME_HEADER_BYTES, FrameParser } from './streams/frame-parser.ts'
export type { Frame } from './streams/framed-stream.ts'
export { ReadGate } from './streams/read-gate.ts'
export { StreamSocket } from './streams/stream-socket.ts'
export { type TlsComponents, tls } from './tls/tls.ts'
