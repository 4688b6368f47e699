/** The settings of a peer that `Daemon.join` starts without `init`. */

import { freePort } from './daemon.ts'

/** Free ports on loopback, a private IPFS node, and no other listeners. @param own - further variables */
export async function invitedSettings(own: NodeJS.ProcessEnv) {
  const ports = { swarmPort: await freePort(), apiPort: await freePort() }
  const env = {
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.swarmPort}`,
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.apiPort}`,
    CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: '',
    CLUSTER_DNS_LISTENMULTIADDRESS: '',
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: '',
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '',
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '',
    CLUSTER_EMBEDDED_NETWORK: 'private',
    CLUSTER_EMBEDDED_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0',
    ...own
  }
  return { env, ports }
}
