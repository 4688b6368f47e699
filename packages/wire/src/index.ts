/**
 * Messages between libp2p peers over one long-lived stream per peer, with framing, multiplexing and flow control. There are links for small messages
 * that may be dropped, and calls with answers.
 *
 * @packageDocumentation
 */

export { asError, errorMessage } from '@quorate/base'
export { boundedYamux } from './bounded-yamux.ts'
export { bulkNoise } from './bulk-noise.ts'
export { quietLengths } from './deprecated.ts'
export * from './errors.ts'
export { fastNoise } from './fast-noise.ts'
export { FRAME_HEADER_BYTES, FrameParser } from './frame-parser.ts'
export type { Frame } from './framed-stream.ts'
export { free } from './free.ts'
export type { Libp2pHost, WireLogger } from './host.ts'
export { createLinks, type FrameLinks, type LinksHandler, type LinksInit } from './links.ts'
export {
  greetingBytes,
  INVITED,
  SecretMismatchError,
  type SecretProblem,
  type SecretProtectorInit,
  secretProtector
} from './private-network.ts'
export { ReadGate } from './read-gate.ts'
export { createRpc, type RpcCallOptions, type RpcEndpoint, type RpcInit } from './rpc.ts'
export type { RpcContext, RpcHandler, RpcLimits } from './rpc-handler.ts'
export { StreamSocket } from './stream-socket.ts'
