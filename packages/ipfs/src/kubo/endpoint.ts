/**
 * Converts `ipfs_connector.ipfshttp.node_multiaddress` to the address of Kubo's RPC API. Called by `kubo-connector.ts`.
 */

import { multiaddr } from '@multiformats/multiaddr'
import { IpfsRequestError } from '../errors.ts'

export type Endpoint = { readonly secure: boolean } & (
  | { readonly host: string; readonly port: number }
  | { readonly socketPath: string }
)

/**
 * Parses the multiaddress of Kubo's RPC API. It accepts a TCP address such as `/ip4/…/tcp/…` or `/dns4/…/tcp/…`,
 * optionally followed by `/https` or `/tls`. It also accepts `/unix/<path>`.
 *
 * @throws {IpfsRequestError} `bad-request` for any other kind of multiaddress
 */
export function parseEndpoint(address: string): Endpoint {
  // Unix addresses are parsed by hand. The JavaScript multiaddr library requires the slashes in the path to be escaped,
  // but IPFS Cluster does not escape them.
  if (address.startsWith('/unix/')) {
    const path = decodeURIComponent(address.slice('/unix/'.length))
    return { secure: false, socketPath: path.startsWith('/') ? path : `/${path}` }
  }
  const components = multiaddr(address).getComponents()
  const secure = components.some(({ name }) => name === 'https' || name === 'tls')
  const host = components.find(({ name }) => ['ip4', 'ip6', 'dns', 'dns4', 'dns6'].includes(name))?.value
  const port = components.find(({ name }) => name === 'tcp')?.value
  if (host === undefined || port === undefined) {
    throw new IpfsRequestError(`node_multiaddress ${address} is neither a TCP address nor a Unix socket`, 'bad-request')
  }
  return { secure, host, port: Number(port) }
}
