/**
 * The IPFS proxy, which offers Kubo's RPC API on top of the cluster. With Kubo as the IPFS node, it passes the commands
 * that do not concern the cluster on to Kubo.
 *
 * @packageDocumentation
 */

export { createIpfsProxy } from './ipfs-proxy.ts'
