/** Warns if mDNS cannot work on this machine, because the library hides that its queries fail. */

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { errorCode, type Logger } from '@quorate/base'

/** Connecting a UDP socket only looks up the route, and sends nothing. */
export async function checkMulticastRoute(logger: Logger): Promise<void> {
  try {
    await using socket = createSocket('udp4')
    socket.connect(5353, '224.0.0.251')
    await once(socket, 'connect')
  } catch (error) {
    logger.warn(
      { error: errorCode(error) },
      'mDNS cannot find other nodes, because this machine has no route for multicast. Add one with "ip route add 224.0.0.0/4 dev INTERFACE", or set cluster.mdns_interval to 0s'
    )
  }
}
